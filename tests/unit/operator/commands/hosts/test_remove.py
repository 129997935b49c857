"""`dpu-operator hosts remove` deletes only what `prepare` created, and only if no host depends on it."""

import io

import pytest

from dpu_operator.hosts.plan import tenant_objects
from dpu_operator.hosts.plan.names import ATTACHMENT_REF, OFFLOAD_REF, POOL_REF, SRIOV_CONFIG_REF
from dpu_operator.kube.errors import ApiError, Unreachable
from dpu_operator.model.clusters import TenantKey
from dpu_operator.model.kinds import MACHINE_CONFIG, OVN_KUBE_CONFIG, POD, SERVICE_ACCOUNT
from dpu_operator.model.objects import ref_of
from dpu_operator.plan.cluster_identity import cluster_id
from dpu_operator.plan.nodes.host_label import PROGRESS
from tests.unit.exhaustive_cases import exhaustive_except
from tests.unit.operator.cli_runner import CONFIG
from tests.unit.operator.hosts.hand_over_world import HOST
from tests.unit.operator.hosts.unprepared_clusters import obj, policy


def lasting_objects(world):
    """Return the tenant's objects without those that other controllers create and delete."""
    rendered = {ref for ref in world.tenant.objects if ref.kind == MACHINE_CONFIG and ref.name.startswith("rendered-")}
    return {ref for ref in world.tenant.objects if ref.kind not in (POD, SERVICE_ACCOUNT)} - rendered


@pytest.mark.parametrize("release", [pytest.param("4.20.3", marks=pytest.mark.exhaustive), "4.23.1"])
def test_only_shared_settings_are_left(bare, command, release):
    bare.set_release(release)
    before, labels = lasting_objects(bare), bare.labels()
    bare.prepare()
    command.hand_over()
    command.take_back()
    bare.infra.cut(Unreachable("connection refused"))
    command.confirmed("remove", "-f", CONFIG, code=0)
    assert lasting_objects(bare) == before | {SRIOV_CONFIG_REF, OFFLOAD_REF}
    assert (bare.labels(), bare.states()) == (labels, [None] * 3)
    assert "has nothing to remove" in command.confirmed("remove", "-f", CONFIG, code=0).out


@pytest.mark.parametrize("partly", [pytest.param(False, marks=pytest.mark.exhaustive), True])
def test_host_without_its_own_network_blocks_the_removal(world, command, partly):
    if partly:
        command.interrupt_after(1)
    command.hand_over(code=None)
    world.tenant.writes.clear()
    assert f"do not have their own network: {HOST}." in command.confirmed("remove", code=3).err
    assert world.tenant.writes == []


def test_administrators_objects_stay(world, command):
    kept = [policy("storage", {"role": "storage"}, {"vendor": "8086"}), obj(ATTACHMENT_REF.kind, "dpu", "default")]
    stored = list(map(world.tenant.put, kept))
    command.confirmed("remove", code=0)
    assert all(each in world.tenant.objects.values() for each in stored)


@pytest.mark.parametrize("writes", exhaustive_except(range(8), 5))
def test_interrupted_removal_resumes(world, command, writes):
    error = ApiError(403, "Forbidden", "no")
    verbs = ("delete", "patch")
    world.tenant.refuse = lambda verb, _: error if verb in verbs and len(world.tenant.writes) == writes else None
    command.confirmed("remove", code=1)
    world.tenant.refuse = lambda _verb, _ref: None
    command.confirmed("remove", code=0)
    assert "has nothing to remove" in command.confirmed("remove", code=0).out


def test_dry_run_and_declined_prompt_change_nothing(world, command, monkeypatch):
    assert "  deletes MachineConfigPool dpu-host\n" in command("remove", "--dry-run", code=0).out
    terminal = io.StringIO("no\n")
    monkeypatch.setattr(terminal, "isatty", lambda: True)
    monkeypatch.setattr("sys.stdin", terminal)
    assert "you did not confirm" in command("remove", code=1).err
    assert world.tenant.writes == []


@pytest.mark.parametrize("make", [tenant_objects.pool, tenant_objects.attachment])
def test_object_that_existed_before_is_used_and_kept(bare, command, make):
    existing = make()
    del existing["metadata"]["labels"]
    bare.tenant.put(existing)
    command.confirmed("prepare", code=0)
    assert "up to date" in command.confirmed("prepare", code=0).out
    command.confirmed("remove", code=0)
    assert ref_of(existing) in bare.tenant.objects


def test_attachment_of_another_network_is_not_overwritten(bare, command):
    bare.tenant.put(obj(ATTACHMENT_REF.kind, "dpu", "default", spec={"config": '{"type": "macvlan"}'}))
    assert "defines another network" in command.confirmed("prepare", code=3).err
    assert bare.tenant.writes == []


@pytest.mark.parametrize(
    ("hosts", "tenant_id", "code"),
    [({}, "", 3), ({"takeBack": [HOST]}, "", 0), ({"paused": True}, "", 0), ({}, "another-tenant", 0)],
)
def test_sibling_that_selects_a_host_blocks_the_removal(world, command, hosts, tenant_id, code):
    status = {"tenantID": tenant_id or cluster_id(world.tenant.objects[TenantKey.CLUSTER_VERSION.ref("")])}
    spec = {"hosts": {"names": [HOST]} | hosts}
    world.infra.put(obj(OVN_KUBE_CONFIG, "cluster", "tenant-2", spec=spec, status=status))
    outcome = command.confirmed("remove", "-f", CONFIG, code=code)
    assert (f"tenant-2/cluster selects {HOST}" in outcome.err, not world.tenant.writes) == (bool(code),) * 2


def test_hand_over_that_begins_meanwhile_keeps_its_pool(world, command):
    def begin(verb, _ref):
        if verb == "delete":
            world.annotate(HOST, {PROGRESS: "HandingOver"})

    world.tenant.refuse = begin
    assert "The removal had begun" in command.confirmed("remove", code=3).err
    assert (world.states()[0], POOL_REF in world.tenant.objects) == ("HandingOver", True)


@pytest.mark.parametrize(("times", "code"), [(1, 0), (99, 1)])
def test_restored_object_is_removed_again_or_reported(world, command, times, code):
    restored = []

    def restore():
        if ATTACHMENT_REF not in world.tenant.objects and len(restored) < times:
            restored.append(world.tenant.put(tenant_objects.attachment()))

    command.meanwhile = restore
    outcome = command.confirmed("remove", code=code)
    assert restored
    assert ("keeps restoring" in outcome.err, ATTACHMENT_REF in world.tenant.objects) == (bool(code),) * 2
