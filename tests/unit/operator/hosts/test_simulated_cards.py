"""A simulated host has its network only while its DPU connects it; see tools/lab/hosts/cards.py."""

from dpu_operator.model.fields import is_ready
from tests.unit.operator.hosts.hand_over_world import HOST
from tools.lab.hosts import cards, neighbours
from tools.lab.kubelets import faults


def power_dpu(world, *, on):
    notes = {faults.NOT_READY: None if on else "true"}
    world.infra_api.patch("v1/Node", cards.dpu_in(HOST), {"metadata": {"annotations": notes}})
    world.settle()


def boot_host(world, boot):
    world.api.patch("v1/Node", HOST, {"status": {"nodeInfo": {"bootID": boot}}}, None, "status")
    world.settle()


def boot_host_first(world):
    power_dpu(world, on=False)
    boot_host(world, "before its DPU")
    power_dpu(world, on=True)


def test_running_host_returns_with_its_dpu(world):
    power_dpu(world, on=False)
    assert neighbours.is_silent(world.node())
    power_dpu(world, on=True)
    assert is_ready(world.node())


def test_worker_that_boots_first_needs_another_boot(world):
    boot_host_first(world)
    assert neighbours.is_silent(world.node())
    boot_host(world, "after its DPU")
    assert is_ready(world.node())


def test_served_host_that_boots_first_returns_by_itself(served):
    boot_host_first(served)
    served.assert_served()
