"""Tests for the objects that a tenant's hosts need, in an order and form that its API server and operators accept."""

import dataclasses
import json

import pytest

from dpu_operator.hosts.plan.changes import changes, rebooting, unserved
from dpu_operator.hosts.plan.names import OFFLOAD_REF
from dpu_operator.model.kinds import (
    CONFIG_MAP,
    MACHINE_CONFIG,
    MACHINE_CONFIG_POOL,
    NODE,
    OPERATOR_NETWORK,
    SRIOV_CONFIG,
)
from dpu_operator.model.objects import HOST_LABEL, SRIOV_NAMESPACE, Ref, ref_of
from dpu_operator.plan.delivery.ignition import verify
from dpu_shared.node_report import HOST_PF_MACS, NodeReport, State
from tests.unit.operator.hosts.unprepared_clusters import HOSTS, Clusters, obj, policy, port

OURS = ("dpu-management-ens1f0np0-8", "dpu-pods-ens1f0np0-8")
GATE_OFF = {"featureGates": {"blockDevicePluginUntilConfigured": False}}


@pytest.fixture
def clusters():
    return Clusters()


def one(found, kind):
    (each,) = [each for each in found.objects if each["kind"] == kind.kind]
    return each


def kinds(found):
    return list(dict.fromkeys(each["kind"] for each in found.objects))


def policies(found):
    return {
        each["metadata"]["name"]: (each["spec"]["nicSelector"]["pfNames"], each["spec"]["numVfs"])
        for each in found.objects
        if each["kind"] == "SriovNetworkNodePolicy"
    }


def test_every_host_gets_its_objects_in_a_valid_order(clusters):
    found = clusters.plan()
    assert found.obstacles == ()
    assert [host.name for host in found.hosts] == list(HOSTS)
    assert kinds(found) == [
        "MachineConfigPool", "MachineConfig", "SriovOperatorConfig", "ConfigMap", "NetworkAttachmentDefinition", "Node",
        "SriovNetworkNodePolicy",
    ]  # fmt: skip
    assert policies(found) == {OURS[0]: (["ens1f0np0#0-0"], 8), OURS[1]: (["ens1f0np0#1-7"], 8)}
    assert clusters.apply(found) == {}


def test_webhook_rejects_policies_in_reverse_order(clusters):
    """Shows obstacle the order matters."""
    found = clusters.plan()
    backwards = dataclasses.replace(found, objects=found.objects[::-1])
    assert clusters.apply(backwards) == dict.fromkeys(OURS, "nodeSelector selects no node")


def test_once_applied_nothing_is_left_to_change(clusters):
    clusters.apply(clusters.plan())
    again = clusters.plan()
    assert changes(again.objects, clusters.observe()[1].live) == ()


def test_hosts_with_other_ports_get_their_own_policies(clusters):
    # On dpu-host-1, a different card has the interface name that the BlueField has on dpu-host-0.
    other = port(deviceID="1017", pciAddress="0000:01:00.0")
    clusters.cards("dpu-host-1", other, port("ens2f0np0", 8))
    clusters.cards("dpu-host-2", port(functions=16))
    found = clusters.plan()
    assert clusters.apply(found) == {}
    assert policies(found).keys() == {
        *OURS,
        "dpu-management-ens2f0np0-8",
        "dpu-pods-ens2f0np0-8",
        "dpu-management-ens1f0np0-16",
        "dpu-pods-ens1f0np0-16",
    }
    groups = {
        each["metadata"]["name"]: each["metadata"]["labels"][HOST_LABEL]
        for each in found.objects
        if each["kind"] == "Node"
    }
    assert groups == {"dpu-host-0": "ens1f0np0-8", "dpu-host-1": "ens2f0np0-8", "dpu-host-2": "ens1f0np0-16"}


def test_new_vf_count_gets_new_policies_and_names_old(
    clusters,
):
    clusters.apply(clusters.plan())
    for host in HOSTS:
        clusters.cards(host, port(functions=16))
    found = clusters.plan()
    assert clusters.apply(found) == {}
    (notes,) = [" ".join(clusters.plan().notes)]
    for name in OURS:
        assert f"`kubectl delete sriovnetworknodepolicy {name} -n {SRIOV_NAMESPACE}`" in notes


def test_host_that_lost_its_dpu_is_noted_not_changed(clusters):
    clusters.apply(clusters.plan())
    clusters.annotate_dpu("dpu-2", **{"dpu.openshift.io/tenant-node": "worker-0"})
    clusters.cards("worker-0", port())
    found = clusters.plan()
    assert [host.name for host in found.hosts] == ["dpu-host-0", "dpu-host-1", "worker-0"]
    assert any(f"`kubectl label node dpu-host-2 {HOST_LABEL}-`" in note for note in found.notes)


def test_machine_config_is_valid_and_only_for_hosts(clusters):
    found = clusters.plan()
    config = one(found, MACHINE_CONFIG)
    assert verify(config) == ()
    assert config["metadata"]["labels"]["machineconfiguration.openshift.io/role"] == "dpu-host"
    units = {unit["name"]: unit for unit in config["spec"]["config"]["systemd"]["units"]}
    enabled = [name for name, unit in units.items() if unit.get("enabled")]
    assert enabled == ["dpu-host-firewall.service", "dpu-host-rebind.service"]
    assert not any(unit.get("mask") for unit in units.values())


def test_pool_leaves_max_unavailable_to_the_administrator(clusters):
    assert "maxUnavailable" not in one(clusters.plan(), MACHINE_CONFIG_POOL)["spec"]


def test_only_existing_pool_members_will_reboot(clusters):
    found, (_, side) = clusters.plan(), clusters.observe()
    assert rebooting(changes(found.objects, side.live), side.tenant.nodes) == ()
    clusters.label("dpu-host-1", **{"node-role.kubernetes.io/dpu-host": ""})
    _, side = clusters.observe()
    assert rebooting(changes(found.objects, side.live), side.tenant.nodes) == ("dpu-host-1",)
    clusters.apply(found)
    _, side = clusters.observe()
    assert rebooting(changes(found.objects, side.live), side.tenant.nodes) == ()


# existing objects


def test_foreign_fields_in_shared_objects_are_kept(clusters):
    clusters.tenant.put(obj(SRIOV_CONFIG, "default", SRIOV_NAMESPACE, spec={"enableInjector": False, "logLevel": 2}))
    data = {
        "dpu-host-mode-label": f"{'network.operator.openshift.io/dpu-host'}=",
        "mgmt-port-resource-name": "openshift.io/bf2_vf",
    }
    clusters.tenant.put(obj(CONFIG_MAP, OFFLOAD_REF.name, OFFLOAD_REF.namespace, data=data))
    found = clusters.plan()
    assert one(found, SRIOV_CONFIG)["spec"] == {"enableInjector": False, "disablePlugins": ["mellanox"], **GATE_OFF}
    assert one(found, CONFIG_MAP)["data"] == {"mgmt-port-resource-name": "openshift.io/bf2_vf"}
    management = next(each for each in found.objects if each["metadata"]["name"] == OURS[0])
    assert management["spec"]["resourceName"] == "bf2_vf"
    (change,) = [
        each
        for each in changes(found.objects, clusters.observe()[1].live)
        if each.ref.kind in (CONFIG_MAP, SRIOV_CONFIG)
    ]
    assert [field.split()[0] for field in change.fields] == ["spec.disablePlugins", "spec.featureGates"]


def test_hand_written_policies_are_not_duplicated(clusters):
    by_label = {"network.operator.openshift.io/dpu-host": ""}
    clusters.tenant.put(policy("mine", by_label, {"vendor": "15b3", "pfNames": ["ens1f0np0#0-0"]}, resource="mgmtvf"))
    clusters.tenant.put(policy("my-pods", by_label, {"vendor": "15b3", "pfNames": ["ens1f0np0#1-7"]}, resource="podvf"))
    found = clusters.plan()
    assert (found.obstacles, policies(found)) == ((), {})
    assert any("mine, my-pods already assign the virtual functions of ens1f0np0" in note for note in found.notes)


def test_own_policies_can_reserve_functions_for_secondary_networks(clusters):
    for resource, functions in (("mgmtvf", "0-0"), ("podvf", "1-4"), ("netvf", "5-7")):
        port = {"pfNames": [f"ens1f0np0#{functions}"]}
        clusters.tenant.put(policy(resource, {"node-role.kubernetes.io/worker": ""}, port, resource=resource))
    found = clusters.plan()
    assert (found.obstacles, policies(found)) == ((), {})


def test_policy_that_takes_all_vfs_is_an_obstacle(clusters):
    clusters.tenant.put(policy("storage", {"node-role.kubernetes.io/worker": ""}, {"vendor": "15b3"}))
    found = clusters.plan()
    assert policies(found) == {}
    assert [obstacle.node for obstacle in found.obstacles] == list(HOSTS)
    assert "delete" not in found.obstacles[0].hint, "other nodes may use its functions"


@pytest.mark.parametrize(
    "nic", [{"deviceID": "a2d6"}, {"rootDevices": ["0000:03:00.0"]}, {"pfNames": ["enp3s0f0#0-3"]}], ids=str
)
def test_policy_can_select_the_port_by_any_field(clusters, nic):
    clusters.cards(HOSTS[0], port(altNames=["enp3s0f0"]))
    clusters.tenant.put(policy("storage", {"kubernetes.io/hostname": HOSTS[0]}, nic))
    assert [obstacle.node for obstacle in clusters.plan().obstacles] == [HOSTS[0]]


@pytest.mark.parametrize(
    "nic",
    [
        {"vendor": "8086"},
        {"vendor": "15b3", "pfNames": ["ens9f0"]},
        {"vendor": "15b3", "deviceID": "101d"},
        {"vendor": "15b3", "rootDevices": ["0000:65:00.0"]},
        {"netFilter": "openstack/NetworkID:1"},
        {},
    ],
    ids=str,
)
def test_policies_for_other_cards_are_no_obstacle(clusters, nic):
    clusters.tenant.put(policy("storage", {"node-role.kubernetes.io/worker": ""}, nic))
    assert policies(clusters.plan()).keys() == set(OURS)


def test_firmware_plugin_stays_on_for_other_mellanox_vfs(clusters):
    clusters.cards("worker-0", port("ens5f0", deviceID="1017", numVfs=4))
    found = clusters.plan()
    assert "disablePlugins" not in one(found, SRIOV_CONFIG)["spec"]
    assert one(found, SRIOV_CONFIG)["spec"].items() >= GATE_OFF.items()
    assert any("which ens5f0 of worker-0 may need" in note for note in found.notes)


def test_feature_gate_is_announced_until_it_is_off(clusters):
    assert any("is turned off for all SR-IOV nodes" in note for note in clusters.plan().notes)
    clusters.apply(clusters.plan())
    assert not any("SR-IOV nodes" in note for note in clusters.plan().notes)


def local_gateway(clusters):
    config = {"ovnKubernetesConfig": {"gatewayConfig": {"routingViaHost": True}}}
    clusters.tenant.patch_now(Ref(OPERATOR_NETWORK, None, "cluster"), {"spec": {"defaultNetwork": config}})


def address_elsewhere(clusters):
    clusters.cards(HOSTS[0], port(mac="02:00:00:00:01:00"))
    gateway = {"k8s.ovn.org/l3-gateway-config": '{"default":{"mac-address":"02:00:00:00:09:00"}}'}
    clusters.tenant.patch_now(Ref(NODE, None, HOSTS[0]), {"metadata": {"annotations": gateway}})


@pytest.mark.parametrize("cause", [local_gateway, address_elsewhere])
def test_forwarding_is_advised_only_if_a_host_forwards(clusters, cause):
    assert not any("ip-forwarding" in note for note in clusters.plan().notes)
    cause(clusters)
    found = clusters.plan()
    assert "Network" not in kinds(found)
    assert any("--ip-forwarding` enables that for every node" in note for note in found.notes)
    found = clusters.plan(ip_forwarding=True)
    gateway = one(found, OPERATOR_NETWORK)["spec"]["defaultNetwork"]["ovnKubernetesConfig"]["gatewayConfig"]
    assert gateway == {"ipForwarding": "Global"}
    clusters.apply(found)
    assert not any("ip-forwarding" in note for note in clusters.plan().notes)


def test_unserved_type_is_named_with_its_operator(clusters):
    found, (_, side) = clusters.plan(), clusters.observe()
    assert unserved(found.objects, side) == ()
    side = dataclasses.replace(side, unserved=frozenset({ref_of(one(found, SRIOV_CONFIG)).kind}))
    (missing,) = unserved(found.objects, side)
    assert "SriovOperatorConfig" in missing.what
    assert missing.hint.startswith("Install the SR-IOV Network Operator")


# the cards


@pytest.mark.parametrize(
    ("ports", "what", "remedy"),
    [
        ((), "reports no BlueField", "`lspci`"),
        ((port(deviceID="1017"),), "reports no BlueField", "`lspci`"),
        ((port(functions=0),), "has no virtual functions", "SRIOV_EN=1"),
        ((port(functions=1),), "leaves none for pods", "NUM_OF_VFS"),
        ((port(functions=200),), "supports at most 128", "NUM_OF_VFS=128"),
        ((port(""),), "no network device", "mlx5_core"),
        ((port(), port("ens4f0", pciAddress="0000:04:00.0")), "more than one BlueField", "agent"),
    ],
    ids=["no card", "another card", "off", "one", "too many", "no driver", "two cards"],
)
def test_unusable_card_blocks_only_its_host(clusters, ports, what, remedy):
    clusters.cards("dpu-host-1", *ports)
    found = clusters.plan()
    (obstacle,) = found.obstacles
    assert (obstacle.node, what in obstacle.what, remedy in obstacle.hint) == ("dpu-host-1", True, True)
    assert clusters.apply(found) == {}
    assert HOST_LABEL not in clusters.tenant.objects[Ref(NODE, None, "dpu-host-1")]["metadata"]["labels"]


def test_host_without_a_card_report_waits(clusters):
    clusters.tenant.remove(next(ref for ref in clusters.tenant.objects if ref.kind.kind == "SriovNetworkNodeState"))
    (obstacle,) = clusters.plan().obstacles
    assert "has not reported the network cards of dpu-host-0" in obstacle.what


def test_card_is_chosen_by_mac_and_uses_its_first_port(clusters):
    mac = "0c:42:a1:00:00:07"
    clusters.cards(
        "dpu-host-1",
        port("ens3f0"),
        port("ens4f1", mac="0C:42:A1:00:00:08", pciAddress="0000:04:00.1"),
        port("ens4f0", mac=mac.upper(), pciAddress="0000:04:00.0"),
    )
    clusters.annotate_dpu("dpu-1", **{HOST_PF_MACS: f"0c:42:a1:00:00:08,{mac}"})
    assert dict(clusters.plan().ports)["dpu-host-1"].name == "ens4f0"


@pytest.mark.parametrize(
    ("uplink", "address_on", "expected"),
    [(1, 9, "ens1f1"), (0, 1, "ens1f0"), (None, 1, "ens1f1"), (None, 9, "ens1f0"), (2, 0, None)],
)
def test_port_in_the_dpus_bridge_is_divided(clusters, uplink, address_on, expected):
    mac = "0c:42:a1:00:00:0{}".format
    clusters.cards(HOSTS[0], *(port(f"ens1f{n}", mac=mac(n), pciAddress=f"0000:03:00.{n}") for n in range(2)))
    report = NodeReport(State.READY, host_pf_macs=(mac(0), mac(1)), uplink_port=uplink)
    clusters.annotate_dpu("dpu-0", **report.to_annotations())
    gateway = {"k8s.ovn.org/l3-gateway-config": json.dumps({"default": {"mac-address": mac(address_on)}})}
    clusters.tenant.patch_now(Ref(NODE, None, HOSTS[0]), {"metadata": {"annotations": gateway}})
    found = clusters.plan()
    assert {host: each.name for host, each in found.ports}.get(HOSTS[0]) == expected
    assert bool(found.obstacles) == (expected is None)


def test_change_shows_only_short_values():
    live = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a", "namespace": "b"}, "data": {}}
    live["data"] = {"short": "1", "long": "x" * 100}
    (change,) = changes([live | {"data": {"short": "2", "long": "y", "new": "x" * 100}}], {ref_of(live): live})
    assert sorted(change.fields) == ["data.long is replaced", "data.new is added", 'data.short is "2", was "1"']
