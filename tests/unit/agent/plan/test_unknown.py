"""What could not be read is reported as unread, and leads to no other diagnosis."""

from dataclasses import replace

import pytest

from dpu_agent.model.observation import EswitchMode
from dpu_agent.model.steps import AddPort
from dpu_agent.plan.compose import plan
from dpu_agent.plan.ports import uplink_names
from dpu_agent.plan.verdict import verdict
from tests.unit.agent import example_machines as w


def hung(world, address):
    return w.unseen(w.with_function(world, address, mode=EswitchMode.UNKNOWN, ports=()), address)


@pytest.mark.parametrize(
    "world",
    [
        hung(w.healthy(), w.F0),
        hung(w.on_bond(w.healthy()), w.F1),
        hung(w.on_bond(w.healthy(), offloaded="disabled"), w.F1),
    ],
    ids=["port", "bond", "bond during a mode change"],
)
def test_hung_uplink_is_not_called_legacy(world):
    assert w.reasons(plan(world)) == ["EswitchUnseen"]
    assert not verdict(plan(world)).serves


def test_port_is_restored_while_the_uplink_hangs():
    assert w.actions(plan(hung(w.portless(), w.F0))) == [AddPort("br-ex", "c1pf0hpf")]


def test_uplink_that_is_being_recreated_is_not_foreign():
    world = hung(w.healthy(), w.F0)
    world = replace(world, netdevs=tuple(one for one in world.netdevs if one.function != w.F0))
    assert w.reasons(plan(world)) == ["EswitchUnseen"]


@pytest.mark.parametrize("world", [w.healthy(), w.auxiliary(w.healthy()), w.on_bond(w.healthy())])
def test_unread_netdevs_are_not_missing(world):
    assert w.reasons(plan(w.unseen(replace(world, netdevs=()), "sysfs"))) == ["Unseen"]


def test_representor_without_a_port_name_is_not_an_uplink():
    world = w.with_netdev(hung(w.healthy(), w.F0), "c1pf0vf0", phys_port_name="")
    assert set(uplink_names(world)) == {"p0", "p1"}


def test_satellite_pf_does_not_indicate_nic_mode_while_the_card_hangs():
    world = hung(hung(w.with_satellites(w.healthy(), external=False), w.F0), w.F1)
    assert set(w.reasons(plan(world))) == {"EswitchUnseen"}


@pytest.mark.parametrize(
    ("world", "address"),
    [(w.legacy(w.on_bond(w.healthy()), w.F1), w.F1), (w.with_function(w.healthy(), w.F0, mode=EswitchMode.NONE), w.F0)],
    ids=["second port of a bond", "switchdev_inactive"],
)
def test_existing_representor_is_not_called_missing(world, address):
    message = w.problem_of(plan(world), "HostPfPending").message
    assert f"because {address} is not in switchdev mode" in message
    assert "does not exist" not in message
