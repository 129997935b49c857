"""The variables that follow the tenant Node: its chassis ID, and the signal that it has its own network."""

import dataclasses

import pytest

from dpu_operator.model.planned import Problem
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.nodes.mapping import MappedNode, NodeMapping
from dpu_operator.plan.nodes.variables import TenantNetwork, assignments, node_env, node_env_ref
from dpu_operator.plan.tenant.topology import Topology
from tests.unit.operator.plan.plan_inputs import example_infra, example_tenant, planned

LABEL = "network.operator.openshift.io/dpu-host"
UUID = "896e22c5-f40b-5128-b6f3-cb882f8a9e6f"
MAPPED = NodeMapping({"dpu-0": MappedNode("host", "annotation")})
UNMAPPED = NodeMapping(problems={"dpu-0": Problem(Reason.NOT_MAPPED, "It has no tenant node.", "Map it.")})
SERVING, SIGNAL = "TENANT_K8S_NODE=host\n", "HOST_WITH_OWN_NETWORK=host\n"


def node(name="host", *, labelled=True, chassis_id=UUID):
    labels = {LABEL: ""} if labelled else {}
    return {"metadata": {"name": name, "labels": labels, "annotations": {"k8s.ovn.org/node-chassis-id": chassis_id}}}


def variables(mapping, *nodes, topology=Topology.INTERCONNECT, before=""):
    infra = example_infra()
    infra = dataclasses.replace(infra, live={node_env_ref(infra.namespace): {"data": {"dpu-0": before}}})
    config_map = node_env(infra, mapping, TenantNetwork(topology, "shared", nodes, LABEL)).config_map
    return config_map.get("data", {}).get("dpu-0")


@pytest.mark.parametrize("chassis_id", [UUID, "worker-0.example.com", "a" * 128])
def test_valid_chassis_id_is_passed(chassis_id):
    assert variables(MAPPED, node(chassis_id=chassis_id)) == f"CHASSIS_ID={chassis_id}\n{SERVING}"


@pytest.mark.parametrize(("addresses", "missing"), [('[""]', True), ('["198.51.100.31"]', False), ("", False)])
def test_erased_tunnel_address_is_signalled(addresses, missing):
    host = node()
    host["metadata"]["annotations"]["k8s.ovn.org/node-encap-ips"] = addresses
    assert ("TUNNEL_ADDRESS_MISSING=true\n" in variables(MAPPED, host)) is missing


@pytest.mark.parametrize("chassis_id", ["", "-n", "a b", 'a"', "a=b", "$(id)", f"{UUID}\n", "a" * 129, 5])
def test_invalid_chassis_id_is_left_out(chassis_id):
    assert variables(MAPPED, node(chassis_id=chassis_id)) == SERVING


def test_central_ovn_adopts_no_chassis_id():
    assert variables(MAPPED, node(), topology=Topology.CENTRAL) == SERVING


def test_removing_the_label_signals_the_dpu():
    tenant = example_tenant()
    nodes = tuple(
        node("dpu-host-0", labelled=False) if each["metadata"]["name"] == "dpu-host-0" else each
        for each in tenant.nodes
    )
    config_map = planned(dataclasses.replace(tenant, nodes=nodes)).one("ConfigMap", "ovnkube-node-env")
    assert config_map["data"]["dpu-0"] == "HOST_WITH_OWN_NETWORK=dpu-host-0\n"
    assert "dpu-0" not in assignments(config_map)
    assert "HOST_WITH_OWN_NETWORK" not in config_map["data"]["dpu-1"]


@pytest.mark.parametrize("before", [SERVING, SIGNAL])
def test_signal_outlives_the_mapping(before):
    assert variables(UNMAPPED, node(labelled=False), before=before) == SIGNAL


@pytest.mark.parametrize("before", [SERVING, SIGNAL])
def test_no_signal_for_a_labelled_or_missing_node(before):
    assert variables(UNMAPPED, node(), before=before) is None
    assert variables(UNMAPPED, before=before) is None


def test_hand_over_withdraws_the_signal():
    assert variables(MAPPED, node(), before=SIGNAL) == f"CHASSIS_ID={UUID}\n{SERVING}"


def test_corrected_mapping_replaces_the_signal():
    mapping = dataclasses.replace(UNMAPPED, rejected={"dpu-0": "host"})
    nodes = (node(labelled=False), node("worker-0", labelled=False))
    assert variables(mapping, *nodes, before="HOST_WITH_OWN_NETWORK=worker-0\n") == SIGNAL
