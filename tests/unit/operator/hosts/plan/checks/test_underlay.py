"""A DPU with a wrong tunnel address, or without a next hop, is found before its host is drained."""

from dataclasses import replace

import pytest

from dpu_operator.model.kinds import CONFIG_MAP, NODE
from dpu_operator.model.objects import Ref
from dpu_shared.underlay_report import ADDRESS_LIMIT, Attachment, DpuAddress, UnderlayReport
from tests.unit.operator.hosts.check_findings import FORBIDDEN, findings
from tests.unit.operator.hosts.hand_over_world import DPU, HOST, gateway, mac_of
from tests.unit.operator.hosts.unprepared_clusters import obj
from tools.lab.hosts import workers

NODE_ADDRESS = "192.0.2.131"
MANAGEMENT = DpuAddress(NODE_ADDRESS, "oob_net0", Attachment.MANAGEMENT)
SECOND = DpuAddress("198.51.100.7", "br-ex", Attachment.BRIDGE)
GOOD = UnderlayReport("br-ex", (replace(SECOND, address=NODE_ADDRESS),), default_gateway="192.0.2.1")
BOTH = replace(GOOD, addresses=(MANAGEMENT, SECOND))
UNROUTED = replace(GOOD, default_gateway="")
STOCK = UnderlayReport("ovsbr1", (MANAGEMENT,))
SUBFUNCTION = replace(GOOD, addresses=(DpuAddress(NODE_ADDRESS, "enp3s0f0s0", Attachment.OTHER),))

CASES = {
    "older agent": (None, "", None, ""),
    "address and route on the bridge": (GOOD, "", None, ""),
    "node address on the management port": (BOTH, "", "failed", "management interface oob_net0"),
    "unused address on the bridge": (BOTH, "", "failed", "bridge's address 198.51.100.7"),
    "bridge without an address": (STOCK, "GATEWAY_NEXTHOP=192.0.2.1", "failed", "Give ovsbr1 an address"),
    "NODE_IP on the bridge": (BOTH, "NODE_IP=198.51.100.7", None, ""),
    "provisioned address on the bridge": (replace(BOTH, encap_ip=SECOND.address), "", None, ""),
    "provisioned management address": (replace(BOTH, encap_ip=NODE_ADDRESS), "", "failed", "ovn-encap-ip"),
    "NODE_IP of another machine": (GOOD, "NODE_IP=198.51.100.8", "failed", "Remove that setting"),
    "rejected NODE_IP": (GOOD, "NODE_IP=192.0.2.31", None, ""),
    "too many addresses": (replace(GOOD, addresses=(SECOND,) * ADDRESS_LIMIT), "", "warning", "not among"),
    "subfunction": (SUBFUNCTION, "", "warning", "may not offload"),
    "no default route": (UNROUTED, "", "failed", "no default route through br-ex"),
    "GATEWAY_NEXTHOP": (UNROUTED, "GATEWAY_NEXTHOP=192.0.2.1", None, ""),
    "rejected GATEWAY_NEXTHOP": (UNROUTED, "GATEWAY_NEXTHOP=router", "failed", "has no next hop"),
    "provisioned next hop": (replace(UNROUTED, next_hop="192.0.2.1"), "", None, ""),
    "unread": (UnderlayReport("br-ex", error="It timed out."), "", "pending", "It timed out."),
}


def set_node_address(world, address):
    world.infra.patch_now(Ref(NODE, None, DPU), {"status": {"addresses": [{"type": "InternalIP", "address": address}]}})


@pytest.fixture(autouse=True)
def dpu_in_the_hosts_subnet(world):
    set_node_address(world, NODE_ADDRESS)


def results(command):
    return [result for result, _ in findings(command)]


@pytest.mark.parametrize("case", CASES)
def test_check_follows_the_start_script(world, command, case):
    report, variable, result, message = CASES[case]
    world.report(underlay=report)
    world.infra.put(obj(CONFIG_MAP, "env-overrides", "tenant-1", data={DPU: variable}))
    found = findings(command)
    assert [(kind, message in text) for kind, text in found] == ([(result, True)] if result else []), found


@pytest.mark.parametrize(
    ("node", "subnet", "expected"),
    [("worker-0", "", []), ("worker-0", "192.0.2.0/24", ["failed"]), (HOST, "", ["failed"])],
)
def test_dpu_in_another_subnet_uses_a_neighbours_gateway(world, command, node, subnet, expected):
    for each in world.api.list("v1/Node"):
        world.annotate(each["metadata"]["name"], {workers.GATEWAY: None})
    routed = {"ip-addresses": ["192.0.2.31/24"], "next-hops": ["192.0.2.1"]}
    world.annotate(HOST, {workers.GATEWAY: gateway(mac_of(0), **routed)})
    world.annotate(node, {workers.GATEWAY: gateway(mac_of(0 if node == HOST else 9), **routed)})
    set_node_address(world, SECOND.address)
    world.report(underlay=UnderlayReport("br-ex", (SECOND,), router_subnet=subnet))
    assert results(command) == expected


def test_local_gateway_needs_no_next_hop(world, command):
    ref = Ref(CONFIG_MAP, "openshift-ovn-kubernetes", "ovnkube-config")
    conf = world.tenant.objects[ref]["data"]["ovnkube.conf"]
    world.tenant.patch_now(ref, {"data": {"ovnkube.conf": conf.replace("mode=shared", "mode=local")}})
    world.report(underlay=UNROUTED)
    assert "failed" not in results(command)


def test_unreadable_overrides_only_warn(world, command):
    world.report(underlay=UNROUTED)
    world.infra.refuse = lambda _, ref: FORBIDDEN if ref.kind == CONFIG_MAP else None
    assert [result for result, message in findings(command) if "next hop" in message] == ["warning"]


def test_command_stops_before_any_change(world, command):
    world.report(underlay=STOCK)
    assert "management interface oob_net0" in command.hand_over(code=3).err
    assert world.tenant.writes == []


async def test_operator_holds_only_a_host_that_is_not_served(world, operator):
    world.report(underlay=STOCK)
    await operator.reaches("HostCheckFailed", names=[HOST])
    assert "oob_net0" in operator.pending()[HOST]
    assert not world.node(HOST)["spec"].get("unschedulable")

    world.report(underlay=GOOD)
    await operator.reaches("HostsMoved")

    world.report(underlay=STOCK)
    await operator.restart()
    await operator.step()
    assert operator.reason == "HostsMoved"
    world.assert_served()
