"""`maxDisruption` protects a host that may have traffic, and never keeps one offline."""

from dataclasses import replace

import pytest

from dpu_agent.model.observation import EarlyFailure, EarlyStage, EswitchMode
from dpu_agent.model.steps import RestartVswitchd, SetSwitchdev
from dpu_agent.plan.compose import plan
from dpu_agent.plan.offline_host import is_host_offline
from dpu_agent.plan.verdict import verdict
from dpu_shared.host_config import Mode
from tests.unit.agent import example_machines as w
from tests.unit.agent.machine_model import after

COLD = {
    "first boot": w.first_boot(),
    "no mode yet": w.with_function(w.first_boot(), w.F0, mode=EswitchMode.NONE),
    "a bond": w.on_bond(w.first_boot()),
    "a VLAN": w.on_vlan(w.first_boot()),
    "in a pod": replace(w.first_boot(), configuration=replace(w.first_boot().configuration, at_boot=False)),
    "failed at boot": replace(w.first_boot(), early=EarlyStage(failures=(EarlyFailure(w.F0, "No.", "Wait."),))),
    "back in legacy mode": w.legacy(w.healthy(), w.F0),
}
LINKS_DOWN = w.with_netdev(w.with_netdev(w.healthy(), "c1pf0hpf", up=False), "c1pf0vf0", up=False)


@pytest.mark.parametrize("world", COLD.values(), ids=COLD)
def test_offline_host_is_connected_without_a_wait(world):
    while (found := plan(world)).steps:
        assert (found.held, found.if_drained) == ((), ())
        world = after(world, found.steps[0])
    assert verdict(found).as_configured
    assert not found.host_offline


@pytest.mark.parametrize("function", [w.F0, w.F1])
@pytest.mark.parametrize("evidence", [{"host_pf_pages": 4096}, {"has_own_vfs": True}], ids=str)
def test_host_with_a_port_in_legacy_mode_is_protected(function, evidence):
    found = plan(w.with_function(w.first_boot(), function, **evidence))
    assert w.held(found) == [SetSwitchdev(w.F0), SetSwitchdev(w.F1), RestartVswitchd()]
    assert found.if_drained


def test_port_that_only_the_host_uses_is_protected():
    idle = w.legacy(w.healthy(), w.F1)
    assert w.actions(plan(idle)) == [SetSwitchdev(w.F1)]
    assert w.held(plan(w.with_running_host(idle))) == [SetSwitchdev(w.F1)]


@pytest.mark.parametrize("name", ["c1pf0hpf", "c1pf0vf0", "c1pf1hpf"])
def test_any_representor_may_carry_traffic(name):
    assert is_host_offline(LINKS_DOWN)
    assert not is_host_offline(w.with_netdev(LINKS_DOWN, name, up=True))
    assert not is_host_offline(w.with_netdev(LINKS_DOWN, name, name="renamed"))


def test_unread_netdevs_are_no_evidence():
    assert not is_host_offline(w.unseen(replace(w.first_boot(), netdevs=()), "sysfs"))


def test_bridge_builder_is_not_interrupted():
    found = plan(replace(w.first_boot(), network_setup="ovs-configuration.service"))
    assert not {SetSwitchdev(w.F0), RestartVswitchd()} & set(w.actions(found))


@pytest.mark.parametrize(("world", "offline"), [(w.first_boot(), True), (w.legacy_in_use(), False)])
def test_report_only_reports_an_offline_host(world, offline):
    found = plan(w.configured(world, mode=Mode.REPORT_ONLY))
    assert found.steps == ()
    assert verdict(found).message.startswith("The host is offline") is offline
