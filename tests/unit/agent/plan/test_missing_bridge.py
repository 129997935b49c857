"""Tests for the advice if the bridge or its uplink is missing. It is never to wait for what will not appear."""

from dataclasses import replace

import pytest

from dpu_agent.model.decision import Blocks
from dpu_agent.model.observation import Bridge, BridgeBuilder
from dpu_agent.plan.compose import plan
from dpu_agent.plan.missing_bridge import lacks_uplink
from dpu_shared.host_config import HostConfig
from dpu_shared.node_report import State
from tests.unit.agent.example_machines import (
    configured,
    foreign_port,
    healthy,
    internal,
    patch,
    problem_of,
    uplink_on,
    with_bridge,
    with_ovs,
)

OPENSHIFT, NMSTATE = "ovs-configuration.service", "nmstate.service"


def bridgeless(builder=None, *, at_boot=True, bridges=()):
    world = with_ovs(healthy(), bridges=bridges)
    return replace(world, bridge_builder=builder, configuration=replace(world.configuration, at_boot=at_boot))


def nvidias(datapath=""):
    """Return the two bridges that NVIDIA's system creates at its first boot."""
    return tuple(
        Bridge(f"ovsbr{n + 1}", datapath,
        (internal(f"ovsbr{n + 1}"), uplink_on(f"p{n}"), foreign_port(f"c1pf{n}hpf", 3)))
        for n in (0, 1)
    )  # fmt: skip


def absent(world):
    problem = problem_of(plan(world), "BridgeAbsent")
    assert problem.blocks is Blocks.BRIDGE
    return problem


@pytest.mark.parametrize("unit", [OPENSHIFT, NMSTATE])
def test_pending_builder_is_awaited_and_named(unit):
    problem = absent(bridgeless(BridgeBuilder(unit)))
    assert problem.state is State.PROGRESSING
    assert problem.hint == f"Wait for {unit}, which builds it at each boot; see `journalctl -b -u {unit}`."


def test_running_builder_is_awaited_despite_earlier_failure():
    world = replace(bridgeless(BridgeBuilder(OPENSHIFT, ended=True, failed=True)), network_setup=OPENSHIFT)
    assert absent(world).state is State.PROGRESSING
    assert absent(world).hint.startswith(f"Wait for {OPENSHIFT}")


@pytest.mark.parametrize("unit", [OPENSHIFT, NMSTATE])
def test_failed_builder_is_not_awaited(unit):
    problem = absent(bridgeless(BridgeBuilder(unit, ended=True, failed=True), bridges=nvidias()))
    assert problem.state is State.DEGRADED
    assert f"{unit}, which builds it, has failed" in problem.message
    assert f"`journalctl -b -u {unit}`" in problem.hint
    assert "Wait" not in problem.hint


def test_waits_for_networkmanager_if_built_bridge_disappears():
    """NetworkManager deletes and recreates its bridge whenever it starts."""
    problem = absent(bridgeless(BridgeBuilder(OPENSHIFT, ended=True)))
    assert problem.state is State.PROGRESSING
    assert "NetworkManager may be rebuilding it" in problem.hint


def test_suggests_other_bridge_with_the_uplink():
    for world in (
        bridgeless(at_boot=False, bridges=nvidias()),
        bridgeless(BridgeBuilder(), bridges=nvidias()),
        bridgeless(BridgeBuilder(OPENSHIFT, ended=True), bridges=nvidias()),
    ):
        problem = absent(world)
        assert problem.state is State.BLOCKED
        assert "set `bridge: ovsbr1` in spec.hostConfig" in problem.hint
        advised = replace(world.configuration, current=HostConfig(bridge="ovsbr1"))
        assert plan(replace(world, configuration=advised)).problems == ()


def test_unusable_bridge_is_not_suggested():
    problem = absent(bridgeless(BridgeBuilder(), bridges=nvidias("netdev")))
    assert problem.hint == "Create br-ex with a physical port of the card: no service on this machine creates it."


def test_old_observation_assumes_openshift_builder():
    assert absent(bridgeless()).hint.startswith(f"Wait for {OPENSHIFT}")


def test_missing_uplink_follows_the_same_rules():
    empty = with_bridge(healthy(), "br-ex", ports=(internal("br-ex"), patch("to-br-int")))
    waiting = problem_of(plan(replace(empty, bridge_builder=BridgeBuilder(NMSTATE))), "UplinkAbsent")
    assert (waiting.state, NMSTATE in waiting.hint) == (State.PROGRESSING, True)
    failed = problem_of(
        plan(replace(empty, bridge_builder=BridgeBuilder(NMSTATE, ended=True, failed=True))), "UplinkAbsent"
    )
    assert failed.state is State.DEGRADED


def test_builder_matters_only_if_bridge_is_missing():
    assert not lacks_uplink(healthy())
    assert lacks_uplink(bridgeless())
    assert lacks_uplink(configured(healthy(), bridge="br-wan"))
    assert not lacks_uplink(replace(healthy(), ovs=None))
