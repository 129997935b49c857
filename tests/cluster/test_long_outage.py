"""A long tenant outage. The test mostly waits, so it has its own file and therefore its own worker."""

import time

import pytest

from tests.cluster import outage, spaces
from tools.lab.tenant.tenant import NAMESPACE
from tools.programs.waiting import slowness

pytestmark = pytest.mark.long

DOCUMENTED_SECONDS = 5.0
UNREACHABLE, SYNCED = "TenantClusterApiServerUnreachable", "TenantObjectsSynced"


def noted(stage, space, note):
    """Return whether the copy in a namespace has this note."""
    copy = stage.lab.infra.admin.get("v1/ConfigMap", "ovnkube-config", space)
    return bool(copy["data"].get("lab-note") == note)


@pytest.mark.timeout(outage.SECONDS + 900)
def test_recovers_from_two_minute_outage(stage, long_outage):
    tenant = stage.lab.tenant.admin
    long_outage.begin()
    # tenant-1 still reaches the same cluster, which shows that the operator keeps working meanwhile.
    tenant.patch("v1/ConfigMap", "ovnkube-config", {"data": {"lab-note": "early"}}, NAMESPACE)
    stage.wait(lambda: noted(stage, "tenant-1", "early"), "the change to reach the resource that is not cut off")
    long_outage.wait()
    found = stage.conditions(outage.SPACE)
    assert (found[UNREACHABLE]["status"], found[SYNCED]["status"]) == ("True", "Unknown")
    assert long_outage.object_versions() == long_outage.before
    tenant.patch("v1/ConfigMap", "ovnkube-config", {"data": {"lab-note": "late"}}, NAMESPACE)
    began = time.monotonic()
    long_outage.repair()
    stage.wait_condition(UNREACHABLE, "False", namespace=outage.SPACE)
    assert time.monotonic() - began < DOCUMENTED_SECONDS * slowness()
    stage.wait(lambda: noted(stage, outage.SPACE, "late"), "the changes made during the outage to arrive")
    stage.wait(lambda: spaces.settled(stage, outage.SPACE), "all conditions to be healthy")
    assert {name: uid for name, (uid, _) in long_outage.object_versions().items()} == {
        name: uid for name, (uid, _) in long_outage.before.items()
    }
    assert long_outage.same_operator()
