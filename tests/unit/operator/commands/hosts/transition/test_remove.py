"""`dpu-operator hosts remove` deletes only what `prepare` created, and only if no host depends on it."""

import io

import pytest

from dpu_operator.hosts.plan import tenant_objects
from dpu_operator.hosts.plan.names import ATTACHMENT_REF, OFFLOAD_REF, SRIOV_CONFIG_REF
from dpu_operator.kube.errors import ApiError, Unreachable
from dpu_operator.model.kinds import MACHINE_CONFIG, POD, SERVICE_ACCOUNT
from dpu_operator.model.objects import ref_of
from tests.unit.matrix import exhaustive_except
from tests.unit.operator.commands.hosts.clusters import obj, policy
from tests.unit.operator.commands.hosts.transition.world import HOST
from tests.unit.operator.test_cli import CONFIG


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


@pytest.mark.parametrize("deletions", exhaustive_except(range(5), 3))
def test_interrupted_removal_resumes(world, command, deletions):
    error = ApiError(403, "Forbidden", "no")
    world.tenant.refuse = lambda verb, _: error if verb == "delete" and len(world.tenant.writes) == deletions else None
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
