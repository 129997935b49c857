"""The agent reports where the DPU's addresses and its default route are."""

from dataclasses import replace

import pytest

from dpu_agent.model.observation import Bridge, BridgeBuilder, DefaultRoute, IpAddress, IpNetwork, OvnSettings
from dpu_agent.output.replay import from_json, to_json
from dpu_agent.plan.compose import plan
from dpu_agent.plan.underlay import needs_addresses
from dpu_agent.plan.verdict import verdict
from tests.unit.agent import example_machines as w

ADDRESS = "192.0.2.131"
GATEWAY = "192.0.2.1"


def addressed(link, address=ADDRESS, **settings):
    world = w.with_port(w.healthy(), "br-ex", w.internal("vtep0"))
    management = Bridge("br-oob", ports=(w.internal("br-oob"), w.uplink_on("tmfifo_net0")))
    world = w.with_ovs(world, bridges=(*world.ovs.bridges, management), ovn=OvnSettings(**settings))
    network = IpNetwork((IpAddress(link, address),), (DefaultRoute(link, GATEWAY),), ("oob_net0", "tmfifo_net0"))
    return replace(world, netdevs=(*world.netdevs, w.netdev("vtep0", 50)), ip_network=network)


@pytest.mark.parametrize(
    ("link", "attachment"),
    [("br-ex", "bridge"), ("vtep0", "bridge"), ("oob_net0", "management"), ("br-oob", "management"), ("p1", "other")],
)
def test_address_is_reported_without_affecting_the_verdict(link, attachment):
    found = plan(from_json(to_json(addressed(link))))
    assert [each.attachment for each in found.underlay.addresses] == [attachment]
    assert verdict(found).as_configured


def test_masquerade_address_is_left_out():
    assert plan(addressed("br-ex", "169.254.0.2")).underlay.addresses == ()


@pytest.mark.parametrize(
    ("link", "interface", "counts"),
    [
        ("br-ex", "", True),
        ("oob_net0", "", False),
        ("br-ex", "missing", True),
        ("br-ex", "vtep0", True),
        ("vtep0", "vtep0", False),
        ("br-ex", "p1", False),
    ],
)
def test_only_the_gateway_bridges_route_counts(link, interface, counts):
    report = plan(addressed(link, gateway_interface=interface)).underlay
    assert report.default_gateway == (GATEWAY if counts else "")


@pytest.mark.parametrize(
    ("encap_ip", "override", "expected"), [(ADDRESS, "", ADDRESS), (ADDRESS, ADDRESS, ""), ("192.0.2.9", "", "")]
)
def test_only_a_provisioned_tunnel_address_counts(encap_ip, override, expected):
    assert plan(addressed("br-ex", encap_ip=encap_ip, encap_override=override)).underlay.encap_ip == expected


def test_addresses_are_read_unless_a_port_is_lost():
    assert needs_addresses(w.healthy())
    assert needs_addresses(w.first_boot())
    assert not needs_addresses(w.portless())


@pytest.mark.parametrize(
    ("unit", "hint"),
    [("ovs-configuration.service", "move that address"), ("nmstate.service", "NMState"), ("", "Put a physical port")],
)
def test_hint_for_a_management_uplink_survives_a_reboot(unit, hint):
    world = w.with_port(w.without_port(w.healthy(), "br-ex", "p0"), "br-ex", w.uplink_on("oob_net0"))
    found = plan(replace(world, bridge_builder=BridgeBuilder(unit, ended=True)))
    assert hint in w.problem_of(found, "UplinkAbsent").hint
