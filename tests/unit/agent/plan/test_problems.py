"""Tests for each problem in isolation: the DPU's resulting state, the steps it blocks, and its message."""

from dataclasses import replace

import pytest

from dpu_agent.model.decision import Blocks
from dpu_agent.model.observation import (
    Bridge,
    Configuration,
    EswitchMode,
    Flavour,
    Interface,
    OvsPort,
    Port,
    Rules,
)
from dpu_agent.plan.compose import plan
from dpu_shared.node_report import State
from tests.unit.agent.example_machines import (
    F0,
    F1,
    configured,
    first_boot,
    foreign_port,
    function_of,
    healthy,
    host_pf_port,
    internal,
    our_port,
    patch,
    portless,
    problem_of,
    server_with_card,
    unseen,
    uplink_on,
    uplink_port,
    with_bridge,
    with_function,
    with_ovs,
    with_port,
    without_host_pf,
)

ALL, BRIDGE, NOTHING = Blocks.ALL, Blocks.BRIDGE, Blocks.NOTHING
BLOCKED, DEGRADED, PROGRESSING = State.BLOCKED, State.DEGRADED, State.PROGRESSING
BOND = OvsPort("bond0", (Interface("p0", "system", 1), Interface("p1", "system", 2)))


def without(world, address):
    return replace(world, functions=tuple(one for one in world.functions if one.address != address))


def br_ex(*ports):
    return with_bridge(healthy(), "br-ex", ports=(internal("br-ex"), *ports))


def reversed_bridges():
    ovs = healthy().ovs
    assert ovs is not None
    return configured(with_ovs(healthy(), bridges=(*reversed(ovs.bridges), Bridge("br-a"))), bridge="b")


def host_pf_elsewhere(name):
    ports = (uplink_port(0), replace(host_pf_port(0), netdev=name))
    world = with_function(portless(), F0, ports=ports)
    return replace(world, netdevs=tuple(one for one in world.netdevs if not one.name.startswith("c1pf0")))


def two_hosts(name):
    second = Port(7 << 16, Flavour.PCI_PF, name, controller=2, external=True, pf=0)
    return with_function(healthy(), F0, ports=(*function_of(healthy(), F0).ports, second))


def hostless():
    """Return a DPU whose host is powered off, so that the card shows none of the host's functions."""
    world = without_host_pf(without_host_pf(portless(), F0), F1)
    return with_function(world, F0, ports=world.functions[0].ports[:1])


EDITED, UNKNOWN = (replace(healthy(), rules=rules) for rules in (Rules.EDITED, Rules.UNKNOWN))
GAP = replace(healthy(), functions=(healthy().functions[0], replace(healthy().functions[1], address="0000:03:00.2")))
BROKEN = Configuration(problem="The host configuration is not valid JSON.", hint="Restore it.")
UNRESPONSIVE = with_function(healthy(), F1, mode=EswitchMode.UNKNOWN)

# fmt: off
PROBLEMS = {
    # The machine, its configuration, and the card.
    "no sign of a DPU": (replace(server_with_card(), functions=()), "NotADpu", BLOCKED, ALL, ("PowerEdge R750",)),
    "the host that holds the card": (server_with_card(), "HostWithCard", BLOCKED, ALL, ("x86_64 host", "0000:5e:00.0")),
    "a wrong configuration, with its own message": (
        replace(healthy(), configuration=BROKEN), "ConfigInvalid", BLOCKED, ALL, (f"{BROKEN.problem} {BROKEN.hint}",)),
    "the second function without the first": (without(healthy(), F0), "FunctionMissing", BLOCKED, ALL, (F0,)),
    "the same on a fresh DPU": (without(first_boot(), F0), "FunctionMissing", BLOCKED, ALL, (F0,)),
    "half of a dual-port card": (without(first_boot(), F1), "FunctionMissing", BLOCKED, ALL, ("2-port",)),
    "functions with a gap": (GAP, "FunctionMissing", BLOCKED, NOTHING, (F1,)),
    "an unresponsive eswitch": (UNRESPONSIVE, "EswitchUnseen", DEGRADED, NOTHING, (F1,)),
    **{f"an eswitch, since {what} does not respond": (
        unseen(UNRESPONSIVE, what), "EswitchUnseen", DEGRADED, NOTHING, (f"The part {what} did not respond. ",))
       for what in ("devlink", F1)},
    # udev, and parts that could not be read.
    "edited rules": (EDITED, "UdevRulesEdited", DEGRADED, NOTHING, ()),
    "rules that could not be read": (UNKNOWN, "Unseen", DEGRADED, NOTHING, ()),
    "rules that could not be read since udev is dead": (unseen(UNKNOWN, "udev"), "Unseen", DEGRADED, NOTHING, ()),
    **{f"{what} that did not respond": (
        unseen(healthy(), what), "Unseen", DEGRADED, NOTHING, (f"The part {what} did not respond. Look after {what}.",))
       for what in ("udev", "sysfs", "links", "anything")},
    # The bridge.
    "no such bridge yet": (
        configured(healthy(), bridge="br-wan"), "BridgeAbsent", PROGRESSING, BRIDGE,
        ("br-wan", "(it has: br-ex, br-int)")),
    "no such bridge among several": (
        reversed_bridges(), "BridgeAbsent", PROGRESSING, BRIDGE, ("(it has: br-a, br-ex, br-int)",)),
    "no bridge at all": (with_ovs(healthy(), bridges=()), "BridgeAbsent", PROGRESSING, BRIDGE, ("(it has: none)",)),
    "a bridge in user space": (
        with_bridge(portless(), "br-ex", datapath_type="netdev"), "BridgeNotKernel", BLOCKED, BRIDGE, ()),
    "a bridge without ports": (with_bridge(healthy(), "br-ex", ports=()), "UplinkAbsent", PROGRESSING, BRIDGE, ()),
    "a bridge with a patch port only": (br_ex(patch("to-br-int")), "UplinkAbsent", PROGRESSING, BRIDGE, ()),
    "a bridge with our port only": (br_ex(our_port()), "UplinkAbsent", PROGRESSING, BRIDGE, ()),
    **{f"a bridge on {name}": (br_ex(uplink_on(name)), "UplinkAbsent", BLOCKED, BRIDGE, (name,))
       for name in ("oob_net0", "bond0", "p0.100")},
    "two uplinks": (br_ex(uplink_on("p0"), uplink_on("p1")), "SeveralUplinks", BLOCKED, BRIDGE, ("p0, p1",)),
    "a bond made by Open vSwitch": (br_ex(BOND), "SeveralUplinks", BLOCKED, BRIDGE, ("p0, p1",)),
    # The host PF and its port.
    "no host PF, which may be late or the card's mode": (
        hostless(), "HostPfAbsent", PROGRESSING, BRIDGE,
        (F0, "separated-host mode", f"mstconfig -d {F0}")),
    "a host PF without a netdev": (host_pf_elsewhere(""), "HostPfAbsent", PROGRESSING, BRIDGE, ("namespace",)),
    "a host PF whose netdev is not here": (
        host_pf_elsewhere("elsewhere"), "HostPfAbsent", PROGRESSING, BRIDGE, ("namespace",)),
    "two hosts": (two_hosts("c2pf0hpf"), "SeveralHostPfs", BLOCKED, BRIDGE, ("c1pf0hpf, c2pf0hpf",)),
    "two hosts, one without a netdev": (two_hosts(""), "SeveralHostPfs", BLOCKED, BRIDGE, ("c1pf0hpf, 458752",)),
    "a broken foreign port": (
        with_port(healthy(), "br-ex", foreign_port(ofport=-1, error="could not open c1pf0hpf")),
        "ForeignPortBroken", DEGRADED, NOTHING, ("could not open c1pf0hpf", "del-port br-ex c1pf0hpf")),
    "a broken port with our tag that NetworkManager made": (
        with_port(healthy(), "br-ex", replace(our_port(ofport=-1), network_manager=True)),
        "ForeignPortBroken", DEGRADED, NOTHING, ("ofport -1",)),
}
# fmt: on


@pytest.mark.parametrize(("world", "reason", "state", "blocks", "phrases"), PROBLEMS.values(), ids=PROBLEMS)
def test_problem_is_reported_and_blocks_its_steps(world, reason, state, blocks, phrases):
    found = plan(world)
    problem = problem_of(found, reason)
    assert (problem.state, problem.blocks) == (state, blocks)
    assert [word for word in phrases if word not in f"{problem.message} {problem.hint}"] == []
    assert (found.steps, found.held) == ((), ())
