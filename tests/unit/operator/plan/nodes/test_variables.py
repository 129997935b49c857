"""Tests for each DPU's variables, and that a shell never interprets a value as code."""

import copy
import dataclasses
import json
import shlex
import subprocess

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dpu_operator.model.kinds import CONFIG_MAP
from dpu_operator.model.objects import HASH_ANNOTATION, Ref
from dpu_operator.plan.nodes.mapping import Assignment, MappedNode, NodeMapping
from dpu_operator.plan.nodes.variables import PERMITTED, TenantNetwork, assignments, containers, node_env
from tests.unit.operator.plan.nodes.rendered_variables import MAPPING, env_in, render_env
from tests.unit.operator.plan.plan_inputs import example_infra, has_problem_and_hint, seen

GOOD = {
    "OVN_KUBE_LOG_LEVEL": "5",
    "OVN_LOG_LEVEL": "dbg",
    "NODE_IP": "198.51.100.40",
    "MGMT_IFNAME": "c1pf0vf0",
    "GATEWAY_NEXTHOP": "192.0.2.1",
    "GATEWAY_VLANID": "4094",
    "GATEWAY_ROUTER_SUBNET": "192.0.2.0/24",
}


def test_each_mapped_dpu_has_its_tenant_node():
    config_map, problems = render_env()
    assert config_map["data"] == {"dpu-0": "TENANT_K8S_NODE=dpu-host-0\n", "dpu-1": "TENANT_K8S_NODE=dpu-host-1\n"}
    assert problems == []


def test_config_map_has_no_data_without_mapped_dpus():
    config_map = node_env(example_infra(), NodeMapping()).config_map
    assert "data" not in config_map


def node(name, address, *, prefix=24, nexthop=""):
    """Return a Node of either cluster. With `nexthop`, it has ovnkube's gateway annotation."""
    written = json.dumps({"default": {"ip-addresses": [f"{address}/{prefix}"], "next-hops": [nexthop]}})
    annotations = {"k8s.ovn.org/l3-gateway-config": written} if nexthop else {}
    status = {"addresses": [{"type": "Hostname", "address": name}, {"type": "InternalIP", "address": address}]}
    return {"metadata": {"name": name, "annotations": annotations}, "status": status}


def host_variables(*tenant_nodes, dpu="198.51.100.31", current=""):
    """Return the HOST_ variables of dpu-0, whose host is 192.0.2.31."""
    live = {Ref(CONFIG_MAP, "tenant-1", "ovnkube-node-env"): {"data": {"dpu-0": current}}}
    infra = dataclasses.replace(example_infra(), nodes=(node("dpu-0", dpu),), live=live)
    nodes = (node("dpu-host-0", "192.0.2.31", nexthop="192.0.2.99"), *tenant_nodes)
    text = node_env(infra, MAPPING, TenantNetwork(tenant_nodes=nodes)).config_map["data"]["dpu-0"]
    return {k: v for k, _, v in (line.partition("=") for line in text.splitlines()) if k.startswith("HOST_")}


NEIGHBOUR = node("worker-0", "192.0.2.21", nexthop="192.0.2.1")


def test_host_subnet_is_derived_from_neighbour_nodes():
    """The host's own Node is not used, because a DPU wrote its annotation."""
    correct = {"HOST_SUBNET": "192.0.2.0/24", "HOST_NEXTHOP": "192.0.2.1"}
    assert host_variables(NEIGHBOUR) == correct
    odd = node("worker-1", "192.0.2.22", nexthop="192.0.2.7")
    assert host_variables(odd, NEIGHBOUR, node("worker-2", "192.0.2.23", nexthop="192.0.2.1")) == correct, (
        "the most common value wins"
    )
    assert host_variables(node("worker-3", "203.0.113.4", nexthop="203.0.113.1"), NEIGHBOUR) == correct
    assert host_variables(NEIGHBOUR, dpu="192.0.2.131") == {}, "ovnkube finds it there"
    assert host_variables() == {}


def test_gateway_outlasts_the_last_neighbour():
    current = "HOST_NEXTHOP=192.0.2.7\nHOST_SUBNET=192.0.2.0/24\n"
    assert host_variables(current=current) == {"HOST_SUBNET": "192.0.2.0/24", "HOST_NEXTHOP": "192.0.2.7"}
    assert host_variables(NEIGHBOUR, current=current)["HOST_NEXTHOP"] == "192.0.2.1"
    assert host_variables(current=current.replace("192.0.2", "203.0.113")) == {}, "the host is in another subnet now"
    assert host_variables(current=current, dpu="192.0.2.131") == {}


@pytest.mark.parametrize(("published", "used"), [('{"ipv4":"192.0.2.31/24"}', "192.0.2.31"), ("[", "10.50.0.31")])
def test_gateway_follows_the_address_on_the_dpus_port(published, used):
    host = node("dpu-host-0", "10.50.0.31")
    host["metadata"]["annotations"]["k8s.ovn.org/primary-dpu-host-addr"] = published
    assert TenantNetwork(tenant_nodes=(host,)).address_of("dpu-host-0") == used


@pytest.mark.parametrize(
    "neighbour",
    [
        node("far", "203.0.113.4", nexthop="203.0.113.1"),
        node("a-dpus", "192.0.2.22", nexthop="198.51.100.1"),
        node("everywhere", "192.0.2.22", prefix=0, nexthop="192.0.2.1"),
        node("new", "fd00::4", nexthop="fd00::1"),
        {"metadata": {"name": "odd", "annotations": {"k8s.ovn.org/l3-gateway-config": "[7"}}},
        {"metadata": {"name": "odd", "annotations": {"k8s.ovn.org/l3-gateway-config": '{"default":{"next-hops":7}}'}}},
    ],
    ids=lambda value: value["metadata"]["name"],
)
def test_unrelated_neighbour_is_ignored(neighbour):
    assert host_variables(neighbour) == {}


def test_permitted_variables_reach_only_their_dpu():
    assert set(GOOD) == set(PERMITTED)
    config_map, problems = render_env(**GOOD)
    lines = config_map["data"]["dpu-0"].splitlines()
    assert lines == sorted([f"{k}={v}" for k, v in GOOD.items()] + ["TENANT_K8S_NODE=dpu-host-0"])
    assert config_map["data"]["dpu-1"] == "TENANT_K8S_NODE=dpu-host-1\n"
    assert problems == []


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("OVN_KUBE_LOG_LEVEL", "five"),
        ("OVN_KUBE_LOG_LEVEL", "\u0665"),
        ("OVN_LOG_LEVEL", "loud"),
        ("NODE_IP", "198.51.100"),
        ("NODE_IP", "2001:db8::1"),
        ("NODE_IP", "127.0.0.1"),
        ("NODE_IP", "0.0.0.0"),
        ("NODE_IP", "239.1.1.1"),
        ("NODE_IP", "169.254.1.1"),
        ("GATEWAY_NEXTHOP", "255.255.255.255"),
        ("GATEWAY_ROUTER_SUBNET", "0.0.0.0/0"),
        ("MGMT_IFNAME", "a/../../b"),
        ("MGMT_IFNAME", "$(id)"),
        ("MGMT_IFNAME", "a-name-that-is-too-long"),
        ("MGMT_IFNAME", "--flag"),
        ("GATEWAY_NEXTHOP", "gateway"),
        ("GATEWAY_VLANID", "4095"),
        ("GATEWAY_VLANID", "-1"),
        ("GATEWAY_ROUTER_SUBNET", "192.0.2.0"),
        ("GATEWAY_ROUTER_SUBNET", "192.0.2.0/33"),
    ],
)
def test_invalid_value_is_dropped_and_reported(name, value):
    config_map, problems = render_env(**{name: value})
    assert config_map["data"]["dpu-0"] == "TENANT_K8S_NODE=dpu-host-0\n"
    assert [p.reason for p in problems] == ["NodeVariableRefused"]
    assert name in problems[0].message
    assert has_problem_and_hint(problems[0].message)


@pytest.mark.parametrize("name", ["LD_PRELOAD", "PATH", "OVNKUBE_NODE_MGMT_PORT_NETDEV", "BASH_ENV"])
def test_unknown_variable_is_dropped_and_reported(name):
    config_map, problems = render_env(**{name: "x"})
    assert name not in config_map["data"]["dpu-0"]
    assert [p.reason for p in problems] == ["NodeVariableUnknown"]


def test_tenant_node_override_is_not_passed_through():
    config_map, problems = render_env(TENANT_K8S_NODE="another")
    assert config_map["data"]["dpu-0"] == "TENANT_K8S_NODE=dpu-host-0\n"
    assert problems == []


@given(st.sampled_from(sorted(PERMITTED)), st.text(st.characters(exclude_characters="\0\n\r"), max_size=30))
def test_values_cannot_inject_shell_code(name, value):
    config_map, _ = render_env(**{name: value})
    text = config_map["data"]["dpu-0"]
    for line in text.splitlines():
        tokens = shlex.split(line)
        assert len(tokens) == 1
        assert tokens[0].split("=")[0] in {name, "TENANT_K8S_NODE"}


def test_bash_reads_what_was_written():
    config_map, _ = render_env(**GOOD)
    script = config_map["data"]["dpu-0"] + "".join(f'echo "{name}=${name}"\n' for name in GOOD)
    out = subprocess.run(["bash", "-eu", "-c", script], capture_output=True, text=True, check=True).stdout
    assert out.splitlines() == [f"{name}={value}" for name, value in GOOD.items()]


def test_assignments_can_be_read_back():
    config_map, _ = render_env(**GOOD)
    assert assignments(config_map) == {"dpu-0": Assignment("dpu-host-0"), "dpu-1": Assignment("dpu-host-1")}
    assert assignments(None) == {}
    assert assignments({"data": {"a": 5, "b": "X=1", "c": "# TENANT_K8S_NODE by mac-address\n"}}) == {}


@pytest.mark.parametrize(
    "kept",
    [
        Assignment("dpu-host-0", by_mac=True),
        Assignment("dpu-host-0", before="dpu-host-2", container="cri-o://4f0c"),
        Assignment("dpu-host-0", by_mac=True, before="dpu-host-2", container="containerd://4f0c"),
    ],
)
def test_mapping_source_and_history_are_in_comments(kept):
    mapping = NodeMapping({"dpu-0": MappedNode("dpu-host-0", "mac-address")}, assignments={"dpu-0": kept})
    config_map = node_env(example_infra(), mapping).config_map
    assert assignments(config_map) == {"dpu-0": kept}
    tokens = shlex.split(config_map["data"]["dpu-0"], comments=True)
    assert tokens == ["TENANT_K8S_NODE=dpu-host-0"], "a shell ignores it"


def test_ovnkube_container_is_found_for_each_dpu():
    def pod(node, name, container, state="running"):
        return {
            "spec": {"nodeName": node},
            "status": {"containerStatuses": [{"name": name, "containerID": container, "state": {state: {"a": 1}}}]},
        }

    pods = [
        pod("dpu-0", "ovnkube-controller", "cri-o://1"),
        pod("dpu-1", "ovnkube-node", "cri-o://2"),
        pod("dpu-2", "ovn-controller", "cri-o://3"),
        pod("dpu-3", "ovnkube-controller", "cri-o://4", "waiting"),
        pod("dpu-4", "ovnkube-controller", "two words\n"),
        pod("dpu-5", "ovnkube-controller", None),
        {},
    ]
    assert containers(pods) == {"dpu-0": "cri-o://1", "dpu-1": "cri-o://2"}


# checks of a variable against the rest of the network


def tenant_node(name, address):
    return {
        "metadata": {"name": name},
        "status": {"addresses": [{"type": "Hostname", "address": name}, {"type": "InternalIP", "address": address}]},
    }


HOSTS = (tenant_node("dpu-host-0", "192.0.2.31"), tenant_node("dpu-host-1", "192.0.2.32"))


@pytest.mark.parametrize(
    ("around", "text", "name", "why"),
    [
        (TenantNetwork(tenant_nodes=HOSTS), "NODE_IP=192.0.2.32", "NODE_IP", "address of the tenant's node dpu-host-1"),
        (TenantNetwork(gateway_mode="local"), "GATEWAY_VLANID=3", "GATEWAY_VLANID", "gateway mode is local"),
        (
            TenantNetwork(tenant_nodes=HOSTS),
            "GATEWAY_ROUTER_SUBNET=198.51.100.0/24",
            "GATEWAY_ROUTER_SUBNET",
            "not contain the address 192.0.2.31 of dpu-host-0",
        ),
        (
            TenantNetwork(),
            "GATEWAY_ROUTER_SUBNET=192.0.2.0/24\nGATEWAY_NEXTHOP=198.51.100.1",
            "GATEWAY_NEXTHOP",
            "outside",
        ),
        (
            TenantNetwork(),
            "GATEWAY_ROUTER_SUBNET=192.0.2.0/24\nGATEWAY_NEXTHOP=192.0.2.255",
            "GATEWAY_NEXTHOP",
            "broadcast",
        ),
        (
            TenantNetwork(),
            "GATEWAY_ROUTER_SUBNET=192.0.2.0/24\nGATEWAY_NEXTHOP=192.0.2.0",
            "GATEWAY_NEXTHOP",
            "network or",
        ),
    ],
    ids=["a host's address", "a VLAN in local mode", "a foreign subnet", "an unreachable hop", "broadcast", "network"],
)
def test_value_that_would_break_ovnkube_is_rejected(around, text, name, why):
    found = env_in(around, dpu_0=text)
    assert f"{name}=" not in found.config_map["data"]["dpu-0"]
    (problem,) = found.problems
    assert problem.reason == "NodeVariableRefused"
    assert f"sets {name} for dpu-0" in problem.message
    assert why in problem.message
    assert has_problem_and_hint(problem.message)


@pytest.mark.parametrize(
    ("around", "text"),
    [
        (TenantNetwork(tenant_nodes=HOSTS), "NODE_IP=192.0.2.41"),
        (TenantNetwork(gateway_mode="shared"), "GATEWAY_VLANID=3"),
        (TenantNetwork(gateway_mode="local"), "GATEWAY_VLANID=0"),
        (TenantNetwork(tenant_nodes=HOSTS), "GATEWAY_NEXTHOP=192.0.2.1\nGATEWAY_ROUTER_SUBNET=192.0.2.0/24"),
        (TenantNetwork(), "GATEWAY_NEXTHOP=192.0.2.1\nGATEWAY_ROUTER_SUBNET=192.0.2.0/31"),
        (TenantNetwork(tenant_nodes=({"metadata": {"name": "dpu-host-0"}},)), "GATEWAY_ROUTER_SUBNET=198.51.100.0/24"),
        (TenantNetwork(tenant_nodes=({"status": {"addresses": [{}, "x"]}},)), "GATEWAY_NEXTHOP=192.0.2.1"),
    ],
)
def test_valid_or_uncheckable_value_is_passed_on(around, text):
    found = env_in(around, dpu_0=text)
    assert found.problems == []
    assert set(text.splitlines()) < set(found.config_map["data"]["dpu-0"].splitlines())


def test_duplicate_tunnel_address_is_dropped_for_both():
    found = env_in(TenantNetwork(), dpu_0="NODE_IP=198.51.100.40", dpu_1="NODE_IP=198.51.100.40")
    assert [p.reason for p in found.problems] == ["NodeVariableRefused"] * 2
    assert "NODE_IP" not in str(found.config_map["data"])
    assert "dpu-0, dpu-1" in found.problems[0].message


def test_one_dpus_change_changes_the_hash_of_the_map():
    one, _ = render_env()
    two, _ = render_env(NODE_IP="198.51.100.40")
    assert one["metadata"]["annotations"][HASH_ANNOTATION] != two["metadata"]["annotations"][HASH_ANNOTATION]


def overridden(written, *, labels=None):
    """Return the variables for these env-overrides, with `labels` added to dpu-0."""
    infra = example_infra()
    nodes = tuple(
        {**one, "metadata": {**one["metadata"], "labels": {**one["metadata"]["labels"], **(labels or {})}}}
        if one["metadata"]["name"] == "dpu-0"
        else one
        for one in infra.nodes
    )
    return node_env(dataclasses.replace(infra, nodes=nodes, env_overrides=seen(written)), MAPPING)


@pytest.mark.parametrize(
    "line",
    [
        "GATEWAY_NEXTHOP = 192.0.2.254",
        "GATEWAY_NEXTHOP: 192.0.2.254",
        "- GATEWAY_NEXTHOP=192.0.2.254",
        "GATEWAY-NEXTHOP=1",
    ],
)
def test_unparsable_line_is_reported(line):
    found = overridden({"data": {"dpu-0": f"# a comment\n\nOVN_LOG_LEVEL=dbg\n{line}\n"}})
    (problem,) = found.problems
    assert problem.what == f"ConfigMap env-overrides has a line for dpu-0 that is not NAME=VALUE: {line!r}."
    assert "OVN_LOG_LEVEL=dbg" in found.config_map["data"]["dpu-0"]


def test_byte_order_mark_is_ignored():
    found = overridden({"data": {"dpu-0": "\ufeffOVN_LOG_LEVEL=dbg\r\n"}})
    assert found.problems == []
    assert "OVN_LOG_LEVEL=dbg" in found.config_map["data"]["dpu-0"]


@pytest.mark.parametrize(
    ("written", "remark"),
    [
        ({"data": {"DPU-0": "OVN_LOG_LEVEL=dbg", "_master": "x"}}, "has the key DPU-0, but there is no such node."),
        ({"binaryData": {"DPU-0": "//5BAA=="}}, "has the key DPU-0, but there is no such node."),
        ({"data": {"dpu-2": "OVN_LOG_LEVEL=dbg"}}, "has the key dpu-2, but that node is not in pool dpu."),
        (
            {"data": {"dpu-0": "NODE_IP=198.51.100.40\nNODE_IP='198.51.100.41'"}},
            "sets NODE_IP more than once for dpu-0: the last one counts.",
        ),
        ({"data": {"dpu-0": "OVN_LOG_LEVEL=dbg\nexport OVN_LOG_LEVEL='dbg'\n"}}, ""),
    ],
)
def test_ineffective_override_is_reported(written, remark):
    found = overridden(written)
    assert found.problems == []
    assert found.remarks == ([f"ConfigMap env-overrides {remark}"] if remark else [])


def test_file_that_is_not_utf_8_is_reported():
    """`kubectl create configmap --from-file` stores such a file, as Windows PowerShell writes it, in binaryData."""
    (problem,) = overridden({"binaryData": {"dpu-0": "//5BAA=="}}).problems
    assert problem.what == "ConfigMap env-overrides has dpu-0 as binary data, because its file is not valid UTF-8."


def test_misspelt_config_map_name_is_reported():
    infra = dataclasses.replace(example_infra(), live={Ref(CONFIG_MAP, "tenant-1", "env-override"): {}})
    (remark,) = node_env(infra, MAPPING).remarks
    assert remark == "ConfigMap env-override is ignored: the one with variables for DPUs must be named env-overrides."


def test_role_label_with_a_value_is_reported():
    (remark,) = overridden({}, labels={"node-role.kubernetes.io/dpu": "true"}).remarks
    assert remark.endswith("`kubectl label node dpu-0 node-role.kubernetes.io/dpu= --overwrite`.")
    assert overridden({}).remarks == []


@pytest.mark.parametrize("label", ["node-role.kubernetes.io/DPU", "node-role/dpu", "dpu", ""])
@pytest.mark.parametrize("others", [(), ({"spec": {"poolName": "dpu-b"}},)], ids=["alone", "with another pool"])
def test_dpu_outside_the_pool_is_reported(label, others):
    """Other pools' selectors are unknown, so with other pools only a near miss of this pool's label is reported."""
    infra = example_infra()
    first = copy.deepcopy(infra.nodes[0])
    labels = first["metadata"]["labels"]
    labels.pop("node-role.kubernetes.io/dpu")
    labels |= {label: ""} if label else {}
    known = NodeMapping({"dpu-1": MAPPING.entries["dpu-1"]})
    found = node_env(dataclasses.replace(infra, nodes=(first, *infra.nodes[1:2]), others=others), known).remarks
    has = f"has the label {label}" if label else "is marked as a DPU"
    expected = (
        f"dpu-0 {has}, but pool dpu selects node-role.kubernetes.io/dpu: "
        "`kubectl label node dpu-0 node-role.kubernetes.io/dpu=`."
    )
    assert found == ([] if others and not label else [expected])
