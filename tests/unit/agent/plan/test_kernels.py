"""Tests for DPUs on 2026 kernels, whose new devices are not mistaken for a host or a fault."""

from dataclasses import replace

import pytest

from dpu_agent.model.decision import Stage
from dpu_agent.model.observation import EswitchMode
from dpu_agent.model.steps import AddPort, SetSwitchdev
from dpu_agent.plan.compose import plan
from dpu_agent.plan.ports import host_pf_macs
from tests.unit.agent.worlds import (
    F0,
    F1,
    MACS,
    actions,
    early_boot,
    healthy,
    legacy,
    portless,
    reasons,
    with_function,
    with_satellites,
)

KERNELS = pytest.mark.parametrize("external", [True, False], ids=["Linux 7.2", "later kernels"])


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
