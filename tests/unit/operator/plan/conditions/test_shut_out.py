"""What the conditions report about the hosts of DPUs that were shut out."""

import datetime as dt

import pytest

from dpu_operator.commands.check.plan.prerequisites import dpu_access
from dpu_operator.model.clusters import DpuPermissions, Seen, TenantKey, Visibility
from dpu_operator.plan.tenant.dpu_role import SHUT_OUT, WITHDRAWN, format_shut_out
from tests.unit.operator.certificates import world_with
from tests.unit.operator.example_world import NOW, healthy

VALID = "TenantCredentialsValid"


def role(annotations):
    return {"metadata": {"annotations": annotations}}


def test_denial_is_reported_when_its_time_has_passed():
    world = world_with("certificate")
    end = NOW + dt.timedelta(seconds=5)
    denials = {"dpu-host-0": end, "dpu-host-1": end + dt.timedelta(hours=1)}
    world.tenant_object(TenantKey.DPU_ROLE, role({SHUT_OUT: format_shut_out(denials)}))
    assert (world.condition(VALID).reason, world.plan().wake_at) == ("Valid", end)

    world.infra_changes["now"] = end
    assert world.condition(VALID).reason == world.condition("Degraded").reason == "ShutOutOverdue"
    assert "renewals for dpu-host-0, so" in dpu_access(world.infra(), world.tenant).message
    assert world.plan().wake_at > end


@pytest.mark.parametrize("seen", [Seen(Visibility.FORBIDDEN), role({SHUT_OUT: ""}), role({SHUT_OUT: "a=b,,="})])
def test_role_without_a_readable_denial_is_not_reported(seen):
    world = world_with("certificate")
    world.tenant_object(TenantKey.DPU_ROLE, seen)
    assert world.condition(VALID).reason == "Valid"


def test_denial_is_ignored_without_node_identity():
    world = healthy()
    world.tenant_object(TenantKey.DPU_ROLE, role({SHUT_OUT: "dpu-host-0=2020-01-01T00:00:00Z"}))
    assert world.condition(VALID).reason == "Valid"


@pytest.mark.parametrize(("withdrawn", "remedy"), [("dpu-host-0", "with --admit"), ("dpu-host-1", "tenant-rbac")])
def test_withdrawn_host_has_its_own_remedy(withdrawn, remedy):
    world = world_with("certificate")
    world.tenant_object(TenantKey.DPU_ROLE, role({WITHDRAWN: withdrawn}))
    assert world.condition(VALID).reason == "Valid"
    world.infra_changes["dpu_permissions"] = DpuPermissions(
        impersonate_nodes=False, refused=("system:node:dpu-host-0",)
    )
    assert remedy in world.condition(VALID).message
