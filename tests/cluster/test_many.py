"""Many resources in one operator: a restart with twenty tenants, and two resources that conflict."""

import subprocess
import sys
import time

import pytest

from dpu_operator.plan.diff import is_ours
from tests.cluster import health
from tests.cluster.spaces import machine_config, operating, resource, settled, spaces, statuses, writes_since
from tools.lab.cluster import audit
from tools.lab.cluster.client import name_of
from tools.lab.stage import CONFIG, Stage
from tools.lab.tenant.tenant import NAMESPACE

pytestmark = pytest.mark.long

TENANTS = [f"many-{number:02}" for number in range(20)]
IN_SERVICE = 5.0
"""Target in seconds, measured from the start of the process, including the interpreter."""
SLOW = 8
"""The target on a slow or busy machine, as a multiple of the libraries' import time. 3.6 to 5.4 were measured."""
COPY = "ovnkube-config"


@pytest.fixture
def twenty(idle, tmp_path):
    """Twenty settled tenants. The operator bypasses the lab's proxies, which would distort the timing."""
    direct = Stage(idle.lab, tmp_path)
    # Set a soft limit on open files that twenty tenants exceed, as forty would exceed the usual limit.
    direct.process.argv = ["sh", "-c", 'ulimit -Sn 32 && exec "$@"', "sh", *direct.process.argv]
    direct.account.write_kubeconfig(direct.kubeconfig, direct.account.access(idle.lab.infra.direct_url))
    kubeconfig = idle.lab.credentials.kubeconfig(server=idle.lab.tenant.direct_url)
    with spaces(direct, TENANTS, kubeconfig), operating(direct):
        for space in TENANTS:
            direct.lab.infra.admin.create(resource(space))
        for space in TENANTS:
            direct.wait(lambda space=space: settled(direct, space), f"{space} to settle", timeout=60)
        yield direct


def test_restart_with_20_tenants_is_fast_and_quiet(twenty):
    before = _start_of_its_libraries()
    seconds, writes = _restart(twenty, "changed meanwhile")
    written = sorted((each.verb, each.resource, each.namespace, each.name) for each in writes)
    assert written == [("patch", "configmaps", space, COPY) for space in TENANTS], "only changed objects are written"
    floor = max(before, _start_of_its_libraries())
    assert seconds <= max(IN_SERVICE, SLOW * floor), f"{seconds:.1f} s, where its libraries alone take {floor:.1f} s"


def _restart(stage, note):
    """Kill the operator, change the tenant and restart.

    Return the seconds until all copies are synced, and the writes.
    """
    stage.process.kill()
    before = statuses(stage)
    stage.lab.tenant.admin.patch("v1/ConfigMap", COPY, {"data": {"note": note}}, NAMESPACE)
    began, mark = time.monotonic(), audit.now()
    stage.process.start()
    stage.wait(lambda: _copied(stage, note), "the change in all namespaces", timeout=90)
    return time.monotonic() - began, writes_since(stage, mark, before)


def _start_of_its_libraries():
    """Return the seconds that importing kopf and the Kubernetes client takes on this machine right now."""
    began = time.monotonic()
    subprocess.run([sys.executable, "-c", "import kopf, kubernetes"], check=True)
    return time.monotonic() - began


def _copied(stage, note):
    copies = stage.lab.infra.admin.list("v1/ConfigMap", fields=f"metadata.name={COPY}")
    fresh = {each["metadata"]["namespace"] for each in copies if each["data"].get("note") == note}
    return fresh >= set(TENANTS)


@pytest.fixture(scope="module")
def running(installed):
    """A running operator, with spaces for two pairs of conflicting resources."""
    with spaces(installed, ["rival-a", "rival-b", "rival-c", "rival-d"]), operating(installed):
        yield installed


def test_second_resource_in_namespace_waits(running):
    first, second = resource("rival-a"), resource("rival-a", "other", poolName="rival-b")
    message = "OVNKubeConfig rival-a/cluster is in the same namespace and takes precedence, so this one is ignored."
    _second_waits_and_takes_over(running, first, second, message)


def test_second_resource_on_pool_waits(running):
    first, second = resource("rival-c"), resource("rival-d", poolName="rival-c")
    message = "OVNKubeConfig rival-c/cluster uses the pool rival-c and takes precedence, so this one is ignored."
    _second_waits_and_takes_over(running, first, second, message)


def _second_waits_and_takes_over(stage, first, second, message):
    admin = stage.lab.infra.admin
    (space, name), (other_space, other_name) = _place(first), _place(second)
    admin.create(first)
    stage.wait(lambda: settled(stage, space, name), "the first resource to settle")
    mark = audit.now()
    second = _create_later(stage, second)
    for kind in ("MachineConfigApplied", "Available", "Degraded"):
        status = "True" if kind == "Degraded" else "False"
        condition = stage.wait_condition(kind, status, reason="PoolConflict", namespace=other_space, name=other_name)
        assert condition["message"].startswith(message)
    assert settled(stage, space, name)
    wrote = audit.writes(stage.lab.infra.audit_log, user=stage.account.user, since=mark)
    assert {(each.resource, each.namespace, each.name) for each in wrote if each.resource != "events"} == {
        ("ovnkubeconfigs", other_space, other_name)
    }

    admin.delete(CONFIG, name, space)
    stage.wait(lambda: settled(stage, other_space, other_name), "the second resource to take over")
    assert admin.find(CONFIG, name, space) is None
    owner = f"{other_space}/{other_name}"
    pool = second["spec"]["poolName"]
    made = [admin.get(health.MACHINE_CONFIG, machine_config(pool))]
    made += [admin.get(kind, each, other_space) for kind, each in health.created_objects(stage, other_space)]
    assert len(made) == 10
    assert {is_ours(each, owner) for each in made} == {True}
    if space != other_space:
        stage.wait(
            lambda: not health.created_objects(stage, space),
            "the first resource's objects to be garbage-collected",
            health.COLLECTED_WITHIN,
        )

    admin.delete(CONFIG, other_name, other_space)
    stage.wait(lambda: admin.find(CONFIG, other_name, other_space) is None, "the second resource to be deleted")
    assert admin.find(health.MACHINE_CONFIG, machine_config(pool)) is None
    stage.wait(
        lambda: not health.created_objects(stage, other_space),
        "the created objects to be garbage-collected",
        health.COLLECTED_WITHIN,
    )


def _create_later(stage, item):
    """Create a resource with a later creationTimestamp than all others, given its one-second resolution."""
    admin = stage.lab.infra.admin
    born = max(each["metadata"]["creationTimestamp"] for each in admin.list(CONFIG))
    stage.wait(lambda: f"{audit.now():%Y-%m-%dT%H:%M:%SZ}" > born, "the next second")
    return admin.create(item)


def _place(item):
    return item["metadata"]["namespace"], name_of(item)
