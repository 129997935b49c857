"""Ready and /readyz follow the host's network, and nothing else."""

from dataclasses import replace

import pytest

from dpu_agent.model.decision import Failure, Stage
from dpu_agent.model.observation import Configuration, EswitchMode, Rules
from dpu_agent.plan.compose import plan
from dpu_agent.plan.verdict import verdict
from dpu_shared.host_config import HostConfig, Mode
from dpu_shared.node_report import State
from tests.unit.agent import example_machines as w


def unplugged(world, *names):
    for name in names:
        world = w.with_netdev(world, name, operstate="down")
    return world


def hung(address):
    return w.unseen(w.with_function(w.healthy(), address, mode=EswitchMode.UNKNOWN, ports=()), address)


BOND = w.on_bond(w.healthy())
SECOND_LEGACY = w.legacy(w.healthy(), w.F1)
INVALID = Configuration(problem="It is not valid JSON.", hint="Restore it.", last_good=HostConfig())
CUT_OFF = {
    "no carrier": (unplugged(w.healthy(), "p0"), "UplinkDown", "(p0: no carrier)"),
    "uplink set down": (w.with_netdev(w.healthy(), "p0", up=False), "UplinkDown", "what took p0 down"),
    "dead bond": (unplugged(BOND, "p0", "p1", "bond0"), "UplinkDown", "bond0: no carrier"),
    "dead bond without link monitoring": (unplugged(BOND, "p0", "p1"), "UplinkDown", "p1: no carrier"),
    "VLAN on a port without carrier": (unplugged(w.on_vlan(w.healthy()), "p0"), "UplinkDown", "p0: no carrier"),
    "frozen ovs-vswitchd": (w.unseen(w.healthy(), "vswitchd"), "VswitchdUnresponsive", "vswitchd"),
    "the uplink's function hangs": (hung(w.F0), "EswitchUnseen", w.F0),
    "lost port": (w.configured(w.portless(), mode=Mode.REPORT_ONLY), "ReportOnly", "add c1pf0hpf"),
    "representor down": (w.with_netdev(w.healthy(), "c1pf0hpf", up=False), "StepsPending", "c1pf0hpf up"),
    "a change to the path in progress": (w.with_bridge(w.healthy(), "br-ex", uplink=""), "StepsPending", "uplink"),
}
WARNINGS = {
    "second function waits for a boot": (w.with_netdev(SECOND_LEGACY, "p1", carries_host=True), "RebootRequired"),
    "second function is being changed": (SECOND_LEGACY, "StepsPending"),
    "second function hangs": (hung(w.F1), "EswitchUnseen"),
    "second function has no driver": (
        w.with_function(SECOND_LEGACY, w.F1, driver="", mode=EswitchMode.UNKNOWN),
        "FunctionWithoutDriver",
    ),
    "edited udev rules": (replace(w.healthy(), rules=Rules.EDITED), "UdevRulesEdited"),
    "last good configuration": (replace(w.healthy(), configuration=INVALID), "ConfigInvalid"),
    "new VF": (w.with_netdev(w.healthy(), "c1pf0vf0", unmanaged=False, awaits_udev=True), "UdevPending"),
}


@pytest.mark.parametrize(("world", "reason", "text"), CUT_OFF.values(), ids=CUT_OFF)
def test_broken_path_is_not_ready(world, reason, text):
    found = verdict(plan(world))
    assert (found.ready, found.serves, found.reason) == (False, False, reason)
    assert text in found.message
    # The operator evicts pods for that, so a DPU that is changing or can't be observed must not report it.
    assert found.cuts_host_off is (reason in ("UplinkDown", "ReportOnly"))


@pytest.mark.parametrize(("world", "reason"), WARNINGS.values(), ids=WARNINGS)
def test_harmless_problem_is_a_warning_only_while_the_path_works(world, reason):
    found = verdict(plan(world))
    assert (found.state, found.serves, found.as_configured, found.reason) == (State.READY, True, False, reason)
    assert found.message.startswith("The host's network is ready. Warning: ")
    assert not verdict(plan(unplugged(world, "p0"))).serves


@pytest.mark.parametrize(
    "world",
    [unplugged(w.healthy(), "p1"), unplugged(BOND, "p0"), w.with_netdev(w.healthy(), "p0", operstate="unknown")],
    ids=["unused port", "one port of a bond", "no operstate"],
)
def test_one_working_link_is_enough(world):
    assert verdict(plan(world)).as_configured


def test_failed_step_on_the_second_function_is_a_warning():
    found = plan(SECOND_LEGACY)
    result = verdict(found, [Failure(found.steps[0], "IPsec is configured.", "Stop it.")])
    assert (result.state, result.reason) == (State.READY, "StepFailed")


def test_pending_offload_serves_but_is_not_ready():
    found = verdict(plan(replace(w.with_ovs(w.healthy(), offload_set_under=w.VSWITCHD), rules=Rules.EDITED)))
    assert (found.state, found.serves) == (State.REBOOT_REQUIRED, True)


def test_link_flap_changes_nothing_that_pods_depend_on():
    before, during = plan(w.healthy()), plan(unplugged(w.healthy(), "p0"))
    assert replace(during, problems=(), host_connected=True) == before


def test_port_is_repaired_without_carrier():
    assert [step.name for step in plan(unplugged(w.portless(), "p0")).steps] == ["AddPort"]


def test_early_stage_ignores_link_and_vswitchd():
    assert verdict(plan(w.unseen(unplugged(w.healthy(), "p0"), "vswitchd"), Stage.EARLY)).as_configured
