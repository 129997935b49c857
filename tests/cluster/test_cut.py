"""A long tenant outage. The test mostly waits, so it has its own file and therefore its own worker."""

import time

import pytest

from tests.cluster import longcut, spaces
from tools.lab.tenant.tenant import NAMESPACE
from tools.programs.waiting import slowness

PROMISED = 5.0
UNREACHABLE, SYNCED = "TenantClusterApiServerUnreachable", "TenantObjectsSynced"


def noted(stage, space, note):
    """Return whether the copy in a namespace has this note."""
    copy = stage.lab.infra.admin.get("v1/ConfigMap", "ovnkube-config", space)
    return bool(copy["data"].get("lab-note") == note)


@pytest.mark.timeout(longcut.SECONDS + 900)
def test_recovers_from_two_minute_outage(stage, long_cut):
    tenant = stage.lab.tenant.admin
    long_cut.begin()
    # tenant-1 still reaches the same cluster, which shows that the operator keeps working meanwhile.
    tenant.patch("v1/ConfigMap", "ovnkube-config", {"data": {"lab-note": "early"}}, NAMESPACE)
    stage.wait(lambda: noted(stage, "tenant-1", "early"), "the change to reach the resource that is not cut off")
    long_cut.wait()
    found = stage.conditions(longcut.SPACE)
    assert (found[UNREACHABLE]["status"], found[SYNCED]["status"]) == ("True", "Unknown")
    assert long_cut.made() == long_cut.before
    tenant.patch("v1/ConfigMap", "ovnkube-config", {"data": {"lab-note": "late"}}, NAMESPACE)
    began = time.monotonic()
    long_cut.repair()
    stage.wait_condition(UNREACHABLE, "False", namespace=longcut.SPACE)
    assert time.monotonic() - began < PROMISED * slowness()
    stage.wait(lambda: noted(stage, longcut.SPACE, "late"), "what was changed meanwhile to arrive")
    stage.wait(lambda: spaces.settled(stage, longcut.SPACE), "all to be well")
    assert {name: uid for name, (uid, _) in long_cut.made().items()} == {
        name: uid for name, (uid, _) in long_cut.before.items()
    }
    assert long_cut.same_operator()
