"""Tests for DPUs on newer kernels, whose devlink layout and new devices are not mistaken for a host or a fault."""

from dataclasses import replace

import pytest

from dpu_agent.model.decision import Stage
from dpu_agent.model.observation import EswitchMode, Flavour, Port
from dpu_agent.model.steps import AddPort, SetSwitchdev
from dpu_agent.model.telemetry import CardReadings
from dpu_agent.plan.card import card_report
from dpu_agent.plan.compose import plan
from dpu_agent.plan.ports import host_pf_macs
from tests.unit.agent.example_machines import (
    F0,
    F1,
    MACS,
    actions,
    auxiliary,
    early_boot,
    first_boot,
    function_of,
    healthy,
    legacy,
    netdev,
    ofed_names,
    on_bond,
    on_vlan,
    one_port,
    portless,
    reasons,
    renamed,
    uplink_on,
    with_function,
    with_netdev,
    with_port,
    with_satellites,
    without_host_pf,
    without_port,
)

KERNELS = pytest.mark.parametrize("external", [True, False], ids=["Linux 7.2", "later kernels"])
WORLDS = {
    "healthy": healthy(),
    "first boot": first_boot(),
    "early boot": early_boot(),
    "lost port": portless(),
    "one port": one_port(),
    "vendor names": ofed_names(),
    "renamed uplink": renamed(portless(), "p0", "enp3s0f0np0"),
    "second port": with_port(without_port(healthy(), "br-ex", "p0"), "br-ex", uplink_on("p1")),
    "both ports": with_port(healthy(), "br-ex", uplink_on("p1")),
    "bond": on_bond(portless()),
    "bond without offload": on_bond(healthy(), offloaded="disabled"),
    "VLAN": on_vlan(portless()),
    "no carrier": with_netdev(healthy(), "p0", operstate="down"),
    "no host PF": without_host_pf(portless(), F0),
    "reverted": legacy(healthy(), F0),
    "satellite": with_satellites(portless(), external=True),
}


@pytest.mark.parametrize("world", WORLDS.values(), ids=WORLDS)
def test_devlink_layout_changes_neither_plan_nor_report(world):
    for stage in Stage:
        assert plan(auxiliary(world), stage) == plan(world, stage)
    current, older = (card_report(each, CardReadings(), None) for each in (auxiliary(world), world))
    assert (current.uplink, current.ports) == (older.uplink, older.ports)


def test_host_is_connected_with_the_auxiliary_layout():
    assert actions(plan(auxiliary(portless()))) == [AddPort("br-ex", "c1pf0hpf")]
    assert plan(auxiliary(healthy())).host_connected


def test_host_is_connected_beside_a_scalable_function():
    """NVIDIA's system has its own names, and creates a scalable function whose representor is on the same eswitch."""
    world = auxiliary(renamed(portless(), "c1pf0hpf", "pf0hpf"))
    representor = Port((3 << 16) | 0x8001, Flavour.PCI_SF, "en3f0pf0sf1", controller=0, pf=0)
    world = with_function(world, F0, ports=(*function_of(world, F0).ports, representor))
    world = replace(world, netdevs=(*world.netdevs, netdev("en3f0pf0sf1", 70, F0, "pf0sf1")))
    assert actions(plan(world)) == [AddPort("br-ex", "pf0hpf")]


@KERNELS
@pytest.mark.parametrize("listed", [True, False], ids=["by devlink", "by names"])
def test_satellite_pf_is_not_a_host_pf(external, listed):
    world = with_satellites(healthy(), external=external, listed=listed)
    assert (plan(world).problems, plan(world).steps, plan(world).held) == ((), (), ())
    lost = with_satellites(portless(), external=external, listed=listed)
    assert actions(plan(lost)) == [AddPort("br-ex", "c1pf0hpf")]


@KERNELS
def test_satellite_pf_mac_is_not_reported(external):
    assert host_pf_macs(with_satellites(healthy(), external=external)) == tuple(sorted(MACS.values()))


def test_satellite_pf_does_not_block_mode_change():
    itself = with_satellites(healthy(), external=False).functions[-1]
    world = replace(early_boot(), functions=(*early_boot().functions, itself))
    assert plan(world, Stage.EARLY).problems == ()
    assert actions(plan(world, Stage.EARLY)) == [SetSwitchdev(F0), SetSwitchdev(F1)]


def test_uplink_without_eswitch_is_reported():
    world = with_function(legacy(healthy(), F0), F0, mode=EswitchMode.UNSUPPORTED)
    assert "NotEswitchManager" in reasons(plan(world))
