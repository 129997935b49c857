"""Tests for mapping a DPU to its tenant node by MAC address. A match must be unambiguous, and manual mappings win."""

import copy
import dataclasses
import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dpu_operator.model.objects import TENANT_NODE_ANNOTATION
from dpu_operator.plan.nodes import mac_addresses
from dpu_operator.plan.nodes.mapping import Assignment, MappedNode, map_nodes
from dpu_shared.node_report import HOST_PF_MACS
from tests.unit.operator.plan.plan_inputs import ABSENT, example_tenant, has_problem_and_hint, seen

HOST_LABEL = "network.operator.openshift.io/dpu-host"
TENANT = example_tenant()
M0, M1, M2, M3 = (f"0c:42:a1:00:00:0{n}" for n in range(4))


def dpu(name, *reported, annotation=""):
    notes = {HOST_PF_MACS: ",".join(reported)} if reported else {}
    if annotation:
        notes[TENANT_NODE_ANNOTATION] = annotation
    return {"metadata": {"name": name, "uid": f"uid-{name}", "annotations": notes}}


def tenant(**cards):
    """Return the example tenant, whose SR-IOV operator reports these cards."""
    node_macs = {
        name.replace("_", "-"): frozenset([found] if isinstance(found, str) else found) for name, found in cards.items()
    }
    return dataclasses.replace(TENANT, card_macs=node_macs)


def gateway(world, name, mac, *, tunnel="192.0.2.31"):
    """Annotate the node with this gateway MAC address and tunnel endpoint."""
    nodes = copy.deepcopy(world.nodes)
    (node,) = [n for n in nodes if n["metadata"]["name"] == name]
    node["metadata"]["annotations"] |= {
        mac_addresses.GATEWAY_ANNOTATION: json.dumps({"default": {"mode": "shared", "mac-address": mac}}),
        mac_addresses.ENCAP_ANNOTATION: json.dumps([tunnel]),
    }
    return dataclasses.replace(world, nodes=nodes)


def mapped(*dpus, tenant, env=ABSENT, current=None):
    return map_nodes(dpus, tenant=tenant, env_overrides=env, current=current)


@pytest.mark.parametrize(
    ("raw", "understood"),
    [
        ("0C:42:A1:00:00:01", M1),
        ("0c-42-a1-00-00-01", M1),
        ("0c42.a100.0001", M1),
        ("0c42a1000001", M1),
        (" 0c:42:a1:00:00:01 ", M1),
        ("00:00:00:00:00:00", ""),
        ("ff:ff:ff:ff:ff:ff", ""),
        ("01:00:5e:00:00:01", ""),
        ("0c:42:a1:00:00", ""),
        ("0c:42:a1:00:00:01:02", ""),
        ("0c:42:a1:00:00:0g", ""),
        ("\u0660c:42:a1:00:00:01", ""),
        ("none", ""),
        ("", ""),
    ],
)
def test_mac_address_is_normalized_or_rejected(raw, understood):
    assert mac_addresses.normalize(raw) == understood


def test_unannotated_dpu_is_mapped_by_mac_address():
    found = mapped(dpu("dpu-0", M0.upper(), M1), tenant=tenant(dpu_host_1=M1))
    assert found.entries == {"dpu-0": MappedNode("dpu-host-1", "mac-address", M1)}
    assert found.problems == {}
    assert found.assignments == {"dpu-0": Assignment("dpu-host-1", by_mac=True)}
    assert found.remark == "Found by the MAC addresses of their hosts' functions: dpu-0 in dpu-host-1."


def test_both_functions_of_a_card_give_one_mapping():
    found = mapped(dpu("dpu-0", M0, M1), tenant=tenant(dpu_host_1=(M0, M1)))
    assert found.entries["dpu-0"].tenant_node == "dpu-host-1"


def problem(found, name="dpu-0"):
    assert name not in found.entries
    message = found.problems[name]
    assert has_problem_and_hint(message.message)
    return message.reason, message.message


def test_unknown_mac_address_is_reported():
    reason, message = problem(mapped(dpu("dpu-0", M0), tenant=tenant(dpu_host_1=M1)))
    assert reason == "NotMapped"
    assert "no node of the tenant is known to have" in message


def test_mac_addresses_of_two_nodes_are_ambiguous():
    for world in (tenant(dpu_host_0=M0, dpu_host_1=M0), tenant(dpu_host_0=M0, dpu_host_1=M1)):
        reason, message = problem(mapped(dpu("dpu-0", M0, M1), tenant=world))
        assert reason == "MacAddressAmbiguous"
        assert "dpu-host-0 and dpu-host-1" in message


def test_mac_address_of_two_dpus_maps_neither():
    found = mapped(dpu("dpu-0", M0), dpu("dpu-1", M0), tenant=tenant(dpu_host_0=M0))
    for name in ("dpu-0", "dpu-1"):
        reason, message = problem(found, name)
        assert reason == "MacAddressAmbiguous"
        assert "reported by dpu-" in message


def test_two_cards_in_one_host_conflict():
    found = mapped(dpu("dpu-0", M0), dpu("dpu-1", M1), tenant=tenant(dpu_host_0=(M0, M1)))
    assert found.entries == {}
    assert problem(found, "dpu-1")[0] == "TenantNodeShared"


def test_unlabelled_host_is_proposed_but_not_used():
    reason, message = problem(mapped(dpu("dpu-0", M0), tenant=tenant(worker_0=M0)))
    assert reason == "TenantNodeNotLabelled"
    assert message.startswith(
        f"By its MAC address {M0}, dpu-0 is mapped to the tenant's node worker-0, which is not labelled"
    )


@pytest.mark.parametrize("env", [False, True])
def test_manual_mapping_of_another_dpu_wins(*, env):
    declared = "" if env else "dpu-host-0"
    overrides = seen({"data": {"dpu-1": "TENANT_K8S_NODE=dpu-host-0\n"}}) if env else ABSENT
    found = mapped(
        dpu("dpu-0", M0), dpu("dpu-1", annotation=declared), tenant=tenant(dpu_host_0=M0), env=overrides,
        current={"dpu-0": Assignment("dpu-host-0", by_mac=True)},
    )  # fmt: skip
    assert found.entries["dpu-1"].tenant_node == "dpu-host-0"
    reason, message = problem(found)
    assert reason == "TenantNodeShared"
    assert (
        f"By its MAC address {M0}, dpu-0 is mapped to the tenant's node dpu-host-0, which is already mapped to dpu-1"
        in message
    )


def test_annotation_overrides_mac_address_with_a_warning():
    found = mapped(dpu("dpu-0", M0, annotation="dpu-host-1"), tenant=tenant(dpu_host_0=M0))
    assert found.entries == {"dpu-0": MappedNode("dpu-host-1", "annotation")}
    assert found.problems == {}
    assert f"By annotation, dpu-0 is mapped to dpu-host-1, and by its MAC address {M0} to dpu-host-0." in found.remark
    assert has_problem_and_hint(found.remark)
    assert mapped(dpu("dpu-0", M0, annotation="dpu-host-0"), tenant=tenant(dpu_host_0=M0)).remark == ""


def test_invalid_annotation_mentions_the_mac_match():
    reason, message = problem(mapped(dpu("dpu-0", M0, annotation="dpu-host-9"), tenant=tenant(dpu_host_0=M0)))
    assert reason == "TenantNodeUnknown"
    assert message.endswith(f"By its MAC address {M0} it is in dpu-host-0.")


def test_mapping_survives_missing_card_reports():
    current = {"dpu-0": Assignment("dpu-host-1", by_mac=True)}
    for world in (tenant(), tenant(dpu_host_0=M3), tenant(dpu_host_0=M0, dpu_host_2=M1)):
        for agent in (dpu("dpu-0", M0, M1), dpu("dpu-0")):
            found = mapped(agent, tenant=world, current=current)
            assert found.entries["dpu-0"].tenant_node == "dpu-host-1", (
                "a missing or ambiguous match keeps the existing mapping"
            )
            assert found.assignments == current
    assert mapped(dpu("dpu-0"), tenant=tenant(), current={"dpu-0": Assignment("dpu-host-1")}).entries == {}


def test_card_moved_to_another_host_is_followed():
    current = {"dpu-0": Assignment("dpu-host-1", by_mac=True)}
    found = mapped(dpu("dpu-0", M0), tenant=tenant(dpu_host_2=M0), current=current)
    assert found.entries["dpu-0"].tenant_node == "dpu-host-2"


# the gateway's address


def test_former_gateway_mac_is_used_without_sriov():
    found = mapped(dpu("dpu-0", M0), tenant=gateway(tenant(), "dpu-host-0", M0.upper()))
    assert found.entries == {"dpu-0": MappedNode("dpu-host-0", "mac-address", M0)}


def test_gateway_mac_written_by_a_dpu_is_ignored():
    """A DPU that was mapped to the wrong node writes its own address there, which would confirm the mistake forever."""
    written = gateway(tenant(), "dpu-host-0", M0, tunnel="198.51.100.31")
    assert mapped(dpu("dpu-0", M0), tenant=written).entries == {}


def test_gateway_mac_has_the_lowest_priority():
    world = gateway(tenant(), "dpu-host-0", M0)
    assert mapped(dpu("dpu-0", M0, annotation="dpu-host-1"), tenant=world).remark == ""
    known = gateway(tenant(dpu_host_0=M3, dpu_host_1=M0), "dpu-host-0", M0)
    assert mapped(dpu("dpu-0", M0), tenant=known).entries["dpu-0"].tenant_node == "dpu-host-1"


@pytest.mark.parametrize(
    ("config", "tunnels"),
    [
        ("{", '["192.0.2.31"]'),
        ("[" * 100_000, '["192.0.2.31"]'),
        ('{"default": "x"}', '["192.0.2.31"]'),
        ('{"default": {"mac-address": 5}}', '["192.0.2.31"]'),
        (json.dumps({"default": {"mac-address": M0}}), "[]"),
        (json.dumps({"default": {"mac-address": M0}}), "{}"),
        (json.dumps({"default": {"mac-address": M0}}), "[[1]]"),
        (json.dumps({"default": {"mac-address": M0}}), ""),
    ],
)
def test_malformed_gateway_annotation_is_ignored(config, tunnels):
    world = gateway(tenant(), "dpu-host-0", M0)
    (node,) = [n for n in world.nodes if n["metadata"]["name"] == "dpu-host-0"]
    assert mac_addresses.gateway_mac(node) == M0
    node["metadata"]["annotations"] |= {
        mac_addresses.GATEWAY_ANNOTATION: config,
        mac_addresses.ENCAP_ANNOTATION: tunnels,
    }
    assert mac_addresses.gateway_mac(node) == ""


# properties

DPUS = tuple(f"dpu-{n}" for n in range(5))
NODES = ("dpu-host-0", "dpu-host-1", "dpu-host-2", "worker-0", "gone-0", "Not A Name")
MACS = (M0, M1, M2, M3, M0.upper(), "garbage", "00:00:00:00:00:00")
some_macs = st.lists(st.sampled_from(MACS), max_size=2)


@st.composite
def worlds(draw):
    dpus = [dpu(name, *draw(some_macs), annotation=draw(st.sampled_from(("", "", *NODES)))) for name in DPUS]
    cards = {node: frozenset(draw(some_macs)) for node in NODES[:4]}
    world = dataclasses.replace(TENANT, card_macs=cards)
    if draw(st.booleans()):
        world = gateway(world, "dpu-host-0", draw(st.sampled_from(MACS)))
    lines = {
        name: f"TENANT_K8S_NODE={draw(st.sampled_from(NODES))}\n"
        for name in sorted(draw(st.sets(st.sampled_from(DPUS))))
    }
    current = {
        name: Assignment(draw(st.sampled_from(NODES[:3])), by_mac=draw(st.booleans()))
        for name in sorted(draw(st.sets(st.sampled_from(DPUS))))
    }
    return dpus, world, seen({"data": lines}), current


@given(worlds(), st.randoms(use_true_random=False))
def test_mapping_is_one_to_one_and_explicit_hosts_win(drawn, order):
    dpus, world, env, current = drawn
    found = mapped(*dpus, tenant=world, env=env, current=current)
    given_out = [entry.tenant_node for entry in found.entries.values()]
    assert len(given_out) == len(set(given_out))
    assert set(given_out) <= {"dpu-host-0", "dpu-host-1", "dpu-host-2"}
    assert found.entries.keys() | found.problems.keys() == set(DPUS)
    assert not found.entries.keys() & found.problems.keys()
    assert found.assignments.keys() == found.entries.keys()
    for name, problem_ in found.problems.items():
        assert name in problem_.message
        assert has_problem_and_hint(problem_.message)
    lines = env.object["data"] if env.object else {}
    for each in dpus:
        name, notes = each["metadata"]["name"], each["metadata"]["annotations"]
        declared = notes.get(TENANT_NODE_ANNOTATION) or lines.get(name, "").strip().partition("=")[2]
        entry = found.entries.get(name)
        if entry is not None:
            assert (entry.source == "mac-address") == (not declared)
            assert not declared or entry.tenant_node == declared
    shuffled = list(dpus)
    order.shuffle(shuffled)
    nodes = list(world.nodes)
    order.shuffle(nodes)
    again = mapped(*shuffled, tenant=dataclasses.replace(world, nodes=tuple(nodes)), env=env, current=current)
    assert again == found


@given(worlds())
def test_mapping_is_idempotent(drawn):
    dpus, world, env, current = drawn
    first = mapped(*dpus, tenant=world, env=env, current=current)
    second = mapped(*dpus, tenant=world, env=env, current=dict(first.assignments))
    assert mapped(*dpus, tenant=world, env=env, current=dict(second.assignments)).entries == second.entries
    assert first.entries.items() <= second.entries.items()


def test_a_node_with_an_invalid_name_is_not_mapped():
    world = dataclasses.replace(TENANT, card_macs={"a\n$(echo MARK)": frozenset([M0])})
    reason, message = problem(mapped(dpu("dpu-0", M0), tenant=world))
    assert reason == "TenantNodeUnknown"
    assert "invalid name" in message
