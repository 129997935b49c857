"""Node names and addresses are replaced consistently, so that the relations between them are preserved."""

import ipaddress

import pytest

from dpu_operator.commands.gather.plan.hidden_names import HiddenNames, node_macs, node_names

NAMES = ("dpu-0", "master-0.lab.example.com", "master-0.other.example.com", "worker")
HIDDEN = HiddenNames(b"key", NAMES, ["0c:42:a1:00:00:01"])


def node(name, **annotations):
    addresses = [{"type": "Hostname", "address": f"{name}.example.com"}, {"type": "InternalIP", "address": "192.0.2.1"}]
    return {"metadata": {"name": name, "annotations": annotations}, "status": {"addresses": addresses}}


def test_node_has_the_same_alias_everywhere():
    other = HIDDEN.text("dpu-0")
    assert other.startswith("node-")
    for before, after in (("ovn-dpu-{}", "ovn-dpu-{}"), ("{}.17ab", "{}.17ab"), ('{{"{}":1}}', '{{"{}":1}}')):
        assert HIDDEN.text(before.format("dpu-0")) == after.format(other)


def test_nodes_with_the_same_short_name_stay_distinct():
    assert HIDDEN.text(NAMES[1]) != HIDDEN.text(NAMES[2])
    assert HIDDEN.text("etcd-master-0").startswith("etcd-node-")


@pytest.mark.parametrize(
    "text", ["dpu-00", "dpu-01 dpux-0", "a pool dpu", "4.20.3", "127.0.0.1", "255.255.0.0", "::1", "12:34:56"]
)
def test_other_text_is_unchanged(text):
    assert HIDDEN.text(text) == text


def test_subnet_membership_is_preserved():
    for subnet, member, stranger in (
        ("10.128.2.0/23", "10.128.3.7", "10.128.4.7"),
        ("fd01:0:0:2::/64", "fd01:0:0:2::7", "fd01:0:0:3::7"),
    ):
        other = ipaddress.ip_network(HIDDEN.text(subnet))
        assert str(other) != subnet
        assert ipaddress.ip_address(HIDDEN.text(member)) in other
        assert ipaddress.ip_address(HIDDEN.text(stranger)) not in other


def test_mac_address_is_replaced_in_every_format():
    found = HIDDEN.text("0c:42:a1:00:00:01 0C-42-A1-00-00-01 enx0c42a1000001 0c42a10300000001")
    plain, dashed, interface, switch = found.lower().split()
    assert plain.replace(":", "") == dashed.replace("-", "") == interface.removeprefix("enx")
    assert "0c42a1" not in found.lower()
    assert len(switch) == 16


def test_names_and_macs_are_collected_from_nodes():
    nodes = [node("dpu-0", macs="0c:42:a1:00:00:01,0c:42:a1:00:00:02")]
    assert node_names(nodes) == {"dpu-0", "dpu-0.example.com"}
    assert node_macs(nodes) == {"0c:42:a1:00:00:01", "0c:42:a1:00:00:02"}


def test_aliases_differ_between_runs():
    others = {HiddenNames(bytes([number]), map(str, range(100, 200))).text("150") for number in range(9)}
    assert len(others) > 1
