"""One test for each variable of a DPU: where it comes from, and which of its sources wins.

The variables are those of the table "Variables of a DPU" in docs/mapping.md.
"""

import pytest

from dpu_operator.plan.nodes.variables import TenantNetwork, node_env
from dpu_operator.plan.tenant.topology import Topology
from tests.unit.exhaustive_cases import exhaustive_except
from tests.unit.operator.plan.nodes.rendered_variables import MAPPING, env_in, render_env
from tests.unit.operator.plan.ovnkube.script_box import Box, argv, central_box, option
from tests.unit.operator.plan.plan_inputs import central_tenant, example_infra, has_problem_and_hint, planned


@pytest.fixture
def box(tmp_path):
    """ovnkube's container in an interconnect topology, mapped to dpu-host-0."""
    box = Box(tmp_path, planned())
    box.maps()
    return box


def provisioned(box, **ids):
    """Make OVS return these external IDs, as `ovs-vsctl --if-exists get` prints them, and no others."""
    case_branches = [f"*external_ids:{name.replace('_', '-')}) echo '\"{value}\"' ;;" for name, value in ids.items()]
    box.fake("ovs-vsctl", run="\n".join(['case "$*" in', *case_branches, "esac"]))


def environment(container):
    """Return each variable of a container: its value, or the pod field that it refers to."""
    return {
        e["name"]: e["value"] if "value" in e else e["valueFrom"]["fieldRef"]["fieldPath"]
        for e in planned().container(container)["env"]
    }


def test_k8s_node_is_the_pods_node():
    names = [c["name"] for c in planned().pod["containers"] if c.get("env")]
    found = {name: environment(name)["K8S_NODE"] for name in names if "K8S_NODE" in environment(name)}
    assert set(found.values()) == {"spec.nodeName"}
    assert "ovnkube-controller" in found


def test_tenant_k8s_node_comes_only_from_the_mapping(box):
    config_map, _ = render_env(TENANT_K8S_NODE="another")
    assert config_map["data"]["dpu-0"] == "TENANT_K8S_NODE=dpu-host-0\n"
    # The value provisioned in OVS is ignored: it was never checked against the tenant or the other DPUs.
    provisioned(box, host_k8s_nodename="dpu-host-9")
    found = argv(box)
    assert option(found, "--init-node") == "dpu-host-0"
    assert not [word for word in found if "dpu-host-9" in word]


@pytest.mark.parametrize(
    ("override", "ovs", "marked", "here", "expected"),
    exhaustive_except(
        [
            ("", "", "", True, "198.51.100.31"),
            ("", "198.51.100.77", "", True, "198.51.100.77"),
            ("", "198.51.100.77", "", False, "198.51.100.31"),
            ("198.51.100.88", "198.51.100.77", "", True, "198.51.100.88"),
            ("", "198.51.100.77", "198.51.100.77", True, "198.51.100.31"),
            ("", "198.51.100.77", "198.51.100.88", True, "198.51.100.77"),
        ],
        ("", "198.51.100.77", "", True, "198.51.100.77"),
    ),
)
def test_node_ip_prefers_override_then_ovs_then_kubelet(box, override, ovs, marked, expected, *, here):
    """A value that a since removed override left in OVS (`marked`) does not count as provisioned."""
    assert environment("ovnkube-controller")["NODE_IP"] == "status.hostIP"
    box.maps(**({"NODE_IP": override} if override else {}))
    ids = {"ovn_encap_ip": ovs, "dpu_encap_override": marked}
    provisioned(box, **{name: value for name, value in ids.items() if value})
    box.fake("ip", "2: p0    inet 198.51.100.77/24\n" if here else "")
    assert option(argv(box), "--encap-ip") == expected


def test_mgmt_ifname_applies_only_up_to_4_13(tmp_path):
    central = env_in(TenantNetwork(Topology.CENTRAL), dpu_0="MGMT_IFNAME=pf0vf3")
    assert "MGMT_IFNAME=pf0vf3\n" in central.config_map["data"]["dpu-0"]
    assert (central.problems, central.remarks) == ([], [])
    for topology in (Topology.SINGLE_ZONE, Topology.INTERCONNECT):
        later = env_in(TenantNetwork(topology), dpu_0="MGMT_IFNAME=pf0vf3")
        assert "MGMT_IFNAME" not in later.config_map["data"]["dpu-0"]
        assert later.problems == []
        (remark,) = later.remarks
        assert "MGMT_IFNAME for dpu-0" in remark
        assert has_problem_and_hint(remark)
    box = central_box(tmp_path, central_tenant())
    assert option(argv(box), "--ovnkube-node-mgmt-port-netdev") == "c1pf0vf0", "the default"


def test_gateway_interface_is_the_bridge_unless_ovs_has_one(box):
    assert "interface=br-ex" in planned().one("ConfigMap", "ovnkube-config-dpu")["data"]["ovnkube.conf"]
    assert option(argv(box), "--gateway-interface") == ""
    provisioned(box, ovn_gw_interface="br-dpu")
    box.calls_file.unlink()
    assert option(argv(box), "--gateway-interface") == "", "ovnkube exits if it is given a bridge that does not exist"
    (box.folder / "net" / "br-dpu").mkdir()
    box.calls_file.unlink()
    assert option(argv(box), "--gateway-interface") == "br-dpu"


GATEWAY = {
    "GATEWAY_NEXTHOP": ("--gateway-nexthop", "ovn_gw_nexthop", "192.0.2.1", "192.0.2.254"),
    "GATEWAY_VLANID": ("--gateway-vlanid", "ovn_gw_vlanid", "7", "9"),
    "GATEWAY_ROUTER_SUBNET": ("--gateway-router-subnet", "ovn_gw_router_subnet", "192.0.2.0/24", "198.51.100.0/24"),
}


@pytest.mark.parametrize("name", exhaustive_except(GATEWAY, "GATEWAY_NEXTHOP"))
def test_gateway_variables_prefer_override_then_ovs(box, name):
    flag, external_id, override, ovs = GATEWAY[name]
    assert option(argv(box), flag) == "", "ovnkube detects it if it is not configured"
    provisioned(box, **{external_id: ovs})
    box.calls_file.unlink()
    assert option(argv(box), flag) == ovs
    box.maps(**{name: override})
    box.calls_file.unlink()
    assert option(argv(box), flag) == override


def test_next_hop_and_subnet_fall_back_to_the_hosts(box):
    host = {"HOST_NEXTHOP": "192.0.2.1", "HOST_SUBNET": "192.0.2.0/24"}

    def passed(**variables):
        box.maps(**host, **variables)
        box.calls_file.unlink(missing_ok=True)
        found = argv(box)
        return option(found, "--gateway-nexthop"), option(found, "--gateway-router-subnet")

    assert passed() == ("192.0.2.1", "192.0.2.0/24")
    assert passed(GATEWAY_NEXTHOP="192.0.2.254") == ("192.0.2.254", "")
    provisioned(box, ovn_gw_router_subnet="192.0.2.0/25")
    assert passed() == ("", "192.0.2.0/25")


def test_ovs_hostname_is_set_to_the_tenant_node(box):
    argv(box)
    set_calls = [call for call in box.calls("ovs-vsctl") if "set" in call]
    assert set_calls[0][-1] == "external_ids:hostname=dpu-host-0"


def test_log_levels_can_be_overridden(box):
    usual = environment("ovnkube-controller")["OVN_KUBE_LOG_LEVEL"]
    assert option(argv(box), "--loglevel") == usual
    box.maps(OVN_KUBE_LOG_LEVEL="5")
    box.calls_file.unlink()
    assert option(argv(box), "--loglevel") == "5"
    assert environment("ovn-controller")["OVN_LOG_LEVEL"] == "info"
    assert "OVN_LOG_LEVEL=dbg\n" in render_env(OVN_LOG_LEVEL="dbg")[0]["data"]["dpu-0"]


def test_pod_name_comes_from_the_pod(box):
    assert environment("ovnkube-controller")["POD_NAME"] == "metadata.name"


def test_host_pf_representor_is_not_a_variable():
    assert not [name for name in environment("ovnkube-controller") if "REPRESENTOR" in name]
    assert node_env(example_infra(), MAPPING).problems == []
