"""Tests for the machine model itself: it applies valid steps, and rejects what no real machine would do."""

from dataclasses import replace

import pytest

from dpu_agent.model.observation import Bridge, EswitchMode, Rules
from dpu_agent.model.steps import (
    AddPort,
    InstallRules,
    MovePort,
    RemovePort,
    RestartVswitchd,
    SetLink,
    SetOffload,
    SetSwitchdev,
    Step,
    TriggerUdev,
)
from tests.unit.agent import example_machines as w
from tests.unit.agent.machine_model import ImpossibleError, UselessError, after, check, settled


def done(world, action):
    return after(world, Step(action, "A test."))


POSSIBLE = [
    w.healthy(),
    w.first_boot(),
    w.early_boot(),
    w.ofed_names(),
    w.untold(),
    w.one_port(),
    w.server_with_card(),
    w.legacy(w.healthy(), w.F0),
]


@pytest.mark.parametrize("world", POSSIBLE)
def test_fixture_worlds_are_consistent(world):
    check(world)
    assert settled(world) == world, "nothing is left to be taken up"


@pytest.mark.parametrize(
    "world",
    [
        replace(w.healthy(), functions=w.healthy().functions * 2),
        replace(w.healthy(), netdevs=(*w.healthy().netdevs, w.netdev("p0", 99))),
        replace(w.healthy(), netdevs=(*w.healthy().netdevs, w.netdev("new", 4))),
        w.with_function(w.healthy(), w.F0, mode=EswitchMode.LEGACY),
        w.with_function(w.healthy(), w.F0, driver=""),
        w.with_function(w.healthy(), w.F0, ports=(w.uplink_port(0),) * 2),
        w.with_ovs(w.healthy(), bridges=(Bridge("a"), Bridge("a"))),
        w.with_port(w.healthy(), "br-int", w.our_port()),
        w.with_port(w.healthy(), "br-int", w.our_port("nothing", 5)),
        w.with_port(w.healthy(), "br-ex", w.our_port(ofport=3, error="it is broken")),
    ],
)
def test_inconsistent_world_is_rejected(world):
    with pytest.raises(ImpossibleError):
        check(world)


@pytest.mark.parametrize(
    "action",
    [
        SetSwitchdev(w.F0),
        TriggerUdev("p0"),
        TriggerUdev("nothing"),
        AddPort("br-ex", "c1pf0hpf"),
        RemovePort("br-ex", "nothing"),
        SetLink("nothing"),
    ],
)
def test_model_rejects_invalid_steps(action):
    with pytest.raises(ImpossibleError):
        done(w.healthy(), action)


@pytest.mark.parametrize("action", [InstallRules(), TriggerUdev("c1pf0hpf"), SetLink("c1pf0hpf")])
def test_a_step_without_effect_is_noticed(action):
    with pytest.raises(UselessError):
        done(w.healthy(), action)


def test_model_rejects_overwriting_edited_rules_and_restarting_dead_vswitchd():
    with pytest.raises(ImpossibleError):
        done(replace(w.healthy(), rules=Rules.EDITED), InstallRules())
    with pytest.raises(ImpossibleError):
        done(w.with_ovs(w.healthy(), vswitchd=""), RestartVswitchd())
    with pytest.raises(ImpossibleError):
        done(replace(w.healthy(), ovs=None), SetOffload(enabled=True))


@pytest.mark.parametrize(("rules", "name"), [(Rules.PRESENT, "c1pf0hpf"), (Rules.ABSENT, "enp3s0f0nc1pf0")])
def test_switchdev_mode_brings_the_host_pf_under_the_name_that_the_rules_give(rules, name):
    world = done(replace(w.early_boot(), rules=rules), SetSwitchdev(w.F0))
    assert [one.name for one in world.netdevs if one.phys_port_name == "c1pf0"] == [name]


def test_rename_breaks_the_open_vswitch_port():
    world = done(w.renamed(w.healthy(), "c1pf0hpf", "eth3"), TriggerUdev("eth3"))
    (port,) = [port for port in w.ports_of(world, "br-ex") if port.name == "eth3"]
    assert "No such device" in port.interfaces[0].error


def test_a_moved_port_is_gone_from_where_it_was():
    world = w.with_port(w.portless(), "br-int", w.our_port())
    world = done(world, MovePort("br-int", "br-ex", "c1pf0hpf"))
    assert "c1pf0hpf" in {port.name for port in w.ports_of(world, "br-ex")}
    assert "c1pf0hpf" not in {port.name for port in w.ports_of(world, "br-int")}
