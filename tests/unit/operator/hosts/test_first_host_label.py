"""The first host gets the tenant's own label, although no DaemonSet shows its value yet."""

import pytest

from dpu_operator.hosts.plan.names import OFFLOAD_REF
from dpu_operator.model.clusters import TenantKey
from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL as KEY
from dpu_operator.plan.nodes.host_label import as_label, find_host_label
from tests.unit.operator.example_world import TENANT_NAMESPACE
from tests.unit.operator.hosts.hand_over_world import HOST


def require_value(world):
    world.tenant.remove(TenantKey.DPU_HOST_DAEMON_SET.ref(TENANT_NAMESPACE))
    world.tenant.patch_now(OFFLOAD_REF, {"data": {"dpu-host-mode-label": f"{KEY}=true"}})


async def test_operator_sets_the_configured_value(world, operator):
    require_value(world)
    await operator.restart()
    operator.hosts = {"names": [HOST]}
    await operator.until(lambda: KEY in world.labels())
    assert world.labels()[KEY] == "true"


def test_command_plans_the_configured_value(world, command):
    require_value(world)
    assert f"Label it {KEY}=true," in command("hand-over", HOST, "--dry-run", code=0).out


@pytest.mark.parametrize("setting", ["", KEY, f"{KEY}=", f"{KEY}=a b", f"{KEY}={'a' * 64}", "in valid=true"])
def test_empty_or_invalid_setting_gives_no_value(setting):
    found = find_host_label(None, None, {"data": {"dpu-host-mode-label": setting}})
    assert as_label(found) == (KEY, "")
