"""A hint is never given if the same observation rules it out."""

from dataclasses import replace

import pytest

from dpu_agent.model.observation import EswitchMode, Rules
from dpu_agent.plan.compose import plan
from dpu_shared.host_config import Mode
from tests.unit.agent.example_machines import (
    F0,
    F1,
    configured,
    early_boot,
    first_boot,
    foreign_port,
    healthy,
    netdev,
    portless,
    server_with_card,
    uplink_on,
    with_function,
    with_netdev,
    with_port,
    without_host_pf,
)


def in_pod(world):
    """Return the world as seen by an agent that runs as a pod, in a cluster without MachineConfigs."""
    return replace(world, configuration=replace(world.configuration, at_boot=False))


def report_only(world):
    return configured(world, mode=Mode.REPORT_ONLY)


def port_and_its_vlan():
    world = with_netdev(healthy(), "p0", upper=("p0.7",))
    world = replace(world, netdevs=(*world.netdevs, netdev("p0.7", 60, kind="vlan")))
    return with_port(world, "br-ex", uplink_on("p0.7"))


def several(functions):
    return replace(healthy(), functions=functions)


def broken_port():
    return with_port(healthy(), "br-ex", foreign_port(ofport=-1, error="no"))


ODD = with_function(first_boot(), F0, mode=EswitchMode.UNSUPPORTED)
GONE = without_host_pf(portless(), F0)
ALL_GONE = without_host_pf(replace(GONE, functions=tuple(replace(f, ports=f.ports[:1]) for f in GONE.functions)), F1)
# fmt: off
REMEDIES = {
    # the advice: an observation that it fits, and one that rules it out
    "to leave a pool": (server_with_card(), in_pod(server_with_card()), "HostWithCard", "MachineConfigPool"),
    "to leave a pool, for what is no DPU": (
        replace(server_with_card(), functions=()), in_pod(replace(server_with_card(), functions=())), "NotADpu",
        "MachineConfigPool"),
    "to restore a MachineConfig's file": (
        replace(healthy(), rules=Rules.EDITED), in_pod(replace(healthy(), rules=Rules.EDITED)), "UdevRulesEdited",
        "MachineConfig"),
    "to leave NIC mode, where the ARM side sees no functions": (
        several(()), several(healthy().functions[1:]), "FunctionMissing", "NIC mode"),
    "to see why the driver has not taken a function": (
        with_function(early_boot(), F1, driver=""), with_function(early_boot(), F1, driver="vfio-pci"),
        "FunctionWithoutDriver", "for the cause"),
    "to change the card's mode": (
        with_function(ODD, F1, mode=EswitchMode.UNSUPPORTED), ODD, "NotEswitchManager", "INTERNAL_CPU_MODEL"),
    "to leave separated-host mode": (ALL_GONE, GONE, "HostPfAbsent", "INTERNAL_CPU_MODEL"),
    "to bond two uplinks": (
        with_port(healthy(), "br-ex", uplink_on("p1")), port_and_its_vlan(), "SeveralUplinks", "bond"),
    "to leave the port to the agent": (broken_port(), report_only(broken_port()), "ForeignPortBroken", "adds its own"),
    "to wait for the representor": (first_boot(), report_only(first_boot()), "HostPfPending", "The agent adds it"),
}
# fmt: on


@pytest.mark.parametrize(("suits", "ruled_out", "reason", "phrase"), REMEDIES.values(), ids=REMEDIES)
def test_hint_is_given_only_if_it_fits_the_observation(suits, ruled_out, reason, phrase):
    for world, given in ((suits, True), (ruled_out, False)):
        (hint, *_) = [problem.hint for problem in plan(world).problems if problem.reason == reason]
        assert (phrase in hint) is given, hint
