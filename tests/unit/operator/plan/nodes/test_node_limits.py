"""Tests for the limits on how much work the tenant's Nodes and node affinity can cause in a plan."""

import dataclasses
import json

import pytest

from dpu_operator.model.clusters import TenantKey
from dpu_operator.plan.nodes import mac_addresses, mapping
from dpu_operator.plan.nodes.host_gateway import ADDRESS_LIMIT, Gateways
from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL
from dpu_operator.plan.nodes.mac_addresses import ANNOTATION_LIMIT, CLAIMANT_LIMIT, ENCAP_ANNOTATION, GATEWAY_ANNOTATION
from dpu_shared.node_report import HOST_PF_MACS, LENGTH_LIMIT
from tests.unit.operator.example_world import healthy
from tests.unit.operator.plan.plan_inputs import example_tenant

MAC = "0c:42:a1:00:00:01"


def node(name, annotation, value):
    return {"metadata": {"name": name, "annotations": {annotation: value}}}


def gateway(addresses=1, hops=1, length=0):
    written = {"ip-addresses": ["192.0.2.7/24"] * addresses, "next-hops": ["192.0.2.1"] * hops}
    return json.dumps({"default": written}).ljust(length)


@pytest.mark.parametrize(
    ("field", "limit"), [("addresses", ADDRESS_LIMIT), ("hops", ADDRESS_LIMIT), ("length", ANNOTATION_LIMIT)]
)
@pytest.mark.parametrize("over", [False, True])
def test_gateway_is_read_up_to_each_limit(field, limit, over):
    gateways = Gateways([node("worker", GATEWAY_ANNOTATION, gateway(**{field: limit + over}))], set())
    assert (gateways.of_host("192.0.2.9", "198.51.100.1") is None) is over
    assert [f"more than {limit} " in remark for remark in gateways.remarks] == [True] * over


@pytest.mark.parametrize("annotation", [GATEWAY_ANNOTATION, ENCAP_ANNOTATION])
def test_condition_names_the_node_with_a_long_annotation(annotation):
    world = healthy()
    long = [node(name, annotation, gateway(3000, 3000)) for name in ("worker-8", "worker-9")]
    world.tenant = dataclasses.replace(world.tenant, nodes=(*world.tenant.nodes, *long))
    mapped = world.condition("NodesMapped")
    assert mapped.reason == "Mapped"
    assert f"Node worker-8, annotation {annotation} has more than {ANNOTATION_LIMIT} characters" in mapped.message
    assert "2 Nodes" in mapped.message


@pytest.mark.parametrize(
    ("key", "values", "usable"),
    [
        ("k" * mapping.LABEL_LIMIT, ["v" * mapping.LABEL_LIMIT], True),
        ("k" * (mapping.LABEL_LIMIT + 1), [], False),
        (DPU_HOST_LABEL, ["v" * (mapping.LABEL_LIMIT + 1)], False),
        (DPU_HOST_LABEL, ["v"] * mapping.LABEL_VALUE_LIMIT, True),
        (DPU_HOST_LABEL, ["v"] * (mapping.LABEL_VALUE_LIMIT + 1), False),
        (DPU_HOST_LABEL, [["v"]], False),
    ],
    ids=["longest", "long key", "long value", "most values", "many values", "not a string"],
)
def test_host_label_is_used_up_to_each_limit(key, values, usable):
    def select(daemon_set):
        terms = [{"matchExpressions": [{"key": key, "operator": "In", "values": values}]}]
        affinity = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}
        daemon_set["spec"]["template"]["spec"]["affinity"] = {"nodeAffinity": affinity}

    world = healthy()
    world.edit_tenant(TenantKey.DPU_HOST_DAEMON_SET, select)
    mapped = world.condition("NodesMapped")
    assert (mapped.reason != "TenantNodesUnknown") is usable
    assert usable or "DaemonSet ovnkube-node-dpu-host" in mapped.message


@pytest.mark.parametrize(("hosts", "more"), [(CLAIMANT_LIMIT - 1, f"{CLAIMANT_LIMIT - 4} more"), (500, "many more")])
def test_hosts_sharing_a_mac_are_counted_up_to_a_limit(hosts, more):
    tenant = dataclasses.replace(example_tenant(), card_macs={f"host-{n}": frozenset([MAC]) for n in range(hosts)})
    (finding,) = mac_addresses.find([node("dpu-0", HOST_PF_MACS, MAC)], tenant).values()
    assert finding.problem.what.endswith(f" and {more}.")


def test_mac_addresses_are_read_up_to_the_length_limit():
    assert mac_addresses.reported(node("dpu-0", HOST_PF_MACS, MAC.ljust(LENGTH_LIMIT))) == {MAC}
    assert not mac_addresses.reported(node("dpu-0", HOST_PF_MACS, MAC.ljust(LENGTH_LIMIT + 1)))
