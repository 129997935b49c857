"""Everything that can be checked while the host still has its network is checked before any change."""

import datetime as dt
import json

import pytest

from dpu_operator.hosts.plan.checks.card import SOURCE_ROUTING
from dpu_operator.hosts.plan.names import DEVICE_PLUGIN_REF, NETWORK_REF, SRIOV_CONFIG_REF
from dpu_operator.kube.errors import ApiError, Unreachable
from dpu_operator.kube.leader import PLACE
from dpu_operator.model.kinds import (
    CONFIG_MAP,
    INFRASTRUCTURE,
    MACHINE_CONFIG,
    NETWORK_ATTACHMENT,
    NETWORK_CONFIG_POLICY,
    NETWORK_STATE,
    NODE,
    OVN_KUBE_CONFIG,
    SECRET,
    SRIOV_POLICY,
)
from dpu_operator.model.objects import Ref
from dpu_shared.card_report import CardReport
from dpu_shared.node_report import State
from tests.unit.card_telemetry import settings
from tests.unit.exhaustive_cases import exhaustive_except
from tests.unit.operator.cli_runner import CONFIG as RESOURCE_FILE
from tests.unit.operator.hosts.check_findings import FORBIDDEN, findings
from tests.unit.operator.hosts.hand_over_world import DPU, HOST, gateway, mac_of, pod
from tests.unit.operator.hosts.unprepared_clusters import HOSTS, obj, port
from tools.lab.cluster import mco_rules
from tools.lab.hosts import neighbours, sriov_operator, workers

PORT = port(mac=mac_of(0))
ONBOARD = port("eno1", vendor="8086", deviceID="1521", pciAddress="0000:01:00.0", mac=mac_of(9))
CONFIG = Ref(OVN_KUBE_CONFIG, "tenant-1", "cluster")
CARDS = "sriovnetwork.openshift.io/v1/SriovNetworkNodeState"


def worker_config(world, **spec):
    config = obj(MACHINE_CONFIG, "10-site", spec=spec)
    config["metadata"]["labels"] = {mco_rules.ROLE: "worker"}
    world.tenant.put(config)
    world.settle()


def enable(world, **options):
    world.tenant.patch_now(NETWORK_REF, {"spec": {"defaultNetwork": {"ovnKubernetesConfig": options}}})


def egress_nodes(world, *names):
    for name in names:
        world.label(name, **{"k8s.ovn.org/egress-assignable": ""})


def network(world, role):
    config = json.dumps({"type": "ovn-k8s-cni-overlay", "topology": "layer2", "role": role})
    head = {"apiVersion": NETWORK_ATTACHMENT.api_version, "kind": NETWORK_ATTACHMENT.kind}
    world.tenant.put(head | {"metadata": {"name": "blue", "namespace": "shop"}, "spec": {"config": config}})


def ipv6_dpu(world, name):
    addresses = [{"type": "InternalIP", "address": "2001:db8::7"}]
    world.infra.patch_now(Ref(NODE, None, name), {"status": {"addresses": addresses}})


def nmstate_file(world, name):
    files = [{"path": f"/etc/nmstate/openshift/{name}.yml"}]
    worker_config(world, config={"ignition": {"version": "3.2.0"}, "storage": {"files": files}})


def nmstate_policy(world, interface, **selector):
    spec = {"nodeSelector": selector, "desiredState": {"interfaces": [{"name": interface, "state": "up"}]}}
    world.tenant.put(obj(NETWORK_CONFIG_POLICY, "site", spec=spec))


def network_state(world, *interfaces):
    world.tenant.put(obj(NETWORK_STATE, HOST, status={"currentState": {"interfaces": list(interfaces)}}))


def address_elsewhere(world, *cidrs, routes="configured"):
    world.annotate(HOST, {SOURCE_ROUTING: routes})
    world.cards(HOST, ONBOARD, PORT)
    cidrs = json.dumps(["192.0.2.31/24", *cidrs])
    world.annotate(HOST, {workers.GATEWAY: gateway(ONBOARD["mac"]), "k8s.ovn.org/host-cidrs": cidrs})


def set_condition(world, kind, **fields):
    world.infra.patch_now(CONFIG, {"status": {"conditions": [{"type": kind, "status": "False", **fields}]}})


def reject(server, error, name=None):
    server.refuse = lambda _, ref: error if name in (None, ref.name) else None


def unreachable_for_dpus(world):
    async def create(*_):
        raise Unreachable("no such host")

    world.dpu_account.create = create


def swap_mappings(world):
    world.annotate_dpu("dpu-0", **{"dpu.openshift.io/tenant-node": HOSTS[1]})
    world.annotate_dpu("dpu-1", **{"dpu.openshift.io/tenant-node": HOSTS[0]})


def cordoned_member(world):
    world.label(HOSTS[1], **{workers.POOL_LABEL: "", workers.NETWORK_LABEL: ""})
    world.settle()
    world.annotate(HOSTS[1], {mco_rules.DESIRED: world.node(HOSTS[1])["metadata"]["annotations"][mco_rules.CURRENT]})
    world.spec(HOSTS[1], unschedulable=True)


DENIED = ApiError(403, "Forbidden", 'admission webhook "node" denied the request: not allowed to set')
VLAN = {"name": "vlan7", "vlan": {"base-iface": workers.PORT, "id": 7}}
FAILURES = {
    "hosted tenant": (
        lambda w: w.tenant.put(obj(INFRASTRUCTURE, "cluster", status={"controlPlaneTopology": "External"})),
        "does not support hosted tenants",
    ),
    "not prepared": (
        lambda w: w.tenant.remove(next(ref for ref in w.tenant.objects if ref.kind == SRIOV_POLICY)),
        "dpu-management-ens1f0np0-8 is missing. Run `dpu-operator hosts prepare` first",
    ),
    "not mapped": (
        lambda w: (w.report(), w.annotate_dpu(DPU, **{"dpu.openshift.io/tenant-node": ""})),
        "Hosts that can be handed over: dpu-host-1 and dpu-host-2.",
    ),
    "control plane": (lambda w: w.label(HOST, **{"node-role.kubernetes.io/master": ""}), "control plane node"),
    "node is a DPU": (lambda w: w.label(HOST, **{"network.operator.openshift.io/dpu": ""}), "treats it as a DPU"),
    "last worker": (
        lambda w: w.remove_nodes("worker-0", "master-0", "master-1", "master-2"),
        "Add a worker without a DPU",
    ),
    "no operator": (lambda w: w.infra.remove(PLACE), "No operator runs"),
    "older operator": (
        lambda w: w.infra.put(obj(CONFIG_MAP, "ovnkube-node-scripts", "tenant-1", data={"ovnkube.sh": ""})),
        "Upgrade the operator first",
    ),
    "resource deleted": (lambda w: set_condition(w, "MachineConfigApplied", reason="Removing"), "is being deleted"),
    "not synced": (lambda w: set_condition(w, "TenantObjectsSynced", message="IPv6."), "is False. IPv6."),
    "agent silent": (lambda w: w.report(time=dt.datetime(2026, 1, 1, tzinfo=dt.UTC)), "its agent has not reported for"),
    "agent not ready": (lambda w: w.report(state=State.REBOOT_REQUIRED), "is not ready for its host"),
    "DPU cordoned": (
        lambda w: w.infra.patch_now(Ref(NODE, None, DPU), {"spec": {"unschedulable": True}}),
        "is cordoned or not Ready",
    ),
    "IPsec": (lambda w: enable(w, ipsecConfig={"mode": "Full"}), "IPsec between nodes (mode Full) breaks hosts"),
    "primary network": (lambda w: network(w, "primary"), "(shop/blue) breaks hosts"),
    "last egress node": (lambda w: egress_nodes(w, HOST), "No node would get an egress address"),
    "DPU with IPv6": (lambda w: ipv6_dpu(w, DPU), "Set NODE_IP"),
    "MTU too small": (lambda w: w.report(bridge_mtu=1400), "has an MTU of 1400"),
    "tenant unreachable from the DPU": (lambda w: w.report(tenant_api="no such host"), "(no such host)"),
    "mappings swapped": (swap_mappings, "shows that dpu-0 sits in dpu-host-0"),
    "no impersonation": (
        lambda w: reject(w.dpu_account, FORBIDDEN, f"system:node:{HOST}"),
        f"may not impersonate system:node:{HOST}",
    ),
    "no Secret": (lambda w: w.infra.remove(Ref(SECRET, "tenant-1", "tenant-kubeconfig")), "tenant-kubeconfig"),
    "old webhook, address unknown": (
        lambda w: (reject(w.webhook_account, DENIED), address_elsewhere(w, "10.0.0.5/24")),
        "Upgrade the tenant to 4.21",
    ),
    "host silent": (lambda w: w.set_ready(HOST, "Unknown", "Kubelet stopped posting."), '"Kubelet stopped posting"'),
    "host degraded": (
        lambda w: w.annotate(HOST, {mco_rules.STATE: "Degraded", mco_rules.REASON: "no space left"}),
        "no space left",
    ),
    "pool paused": (lambda w: w.set_pool("dpu-host", paused=True), "MachineConfigPool dpu-host is paused"),
    "pool full": (cordoned_member, "Its maxUnavailable is 1, and dpu-host-1 is cordoned."),
    "no link": (lambda w: w.cards(HOST, PORT | {"linkSpeed": "-1 Mb/s"}), "has no link"),
    "port down": (lambda w: w.cards(HOST, PORT | {"linkAdminState": "down"}), "is switched off"),
    "InfiniBand": (lambda w: w.cards(HOST, PORT | {"linkType": "IB"}), "is not in Ethernet mode"),
    "no functions in firmware": (lambda w: w.cards(HOST, PORT | {"totalvfs": 0}), "SRIOV_EN=1"),
    "SR-IOV sync failed": (
        lambda w: w.api.patch(
            CARDS, HOST, {"status": {"syncStatus": "Failed", "lastSyncError": "cannot allocate memory"}}, workers.SRIOV
        ),
        '"cannot allocate memory"',
    ),
    "device plugin gate": (
        lambda w: (w.tenant.patch_now(SRIOV_CONFIG_REF, {"spec": {"featureGates": None}}), w.settle()),
        "sriov-device-plugin has an init container",
    ),
    "address elsewhere": (lambda w: address_elsewhere(w, "192.0.2.5/32"), "is on another port than ens1f0np0"),
    "address elsewhere, no routes": (lambda w: address_elsewhere(w, "10.0.0.5/24", routes=None), "reverse-path filter"),
    "address elsewhere, by NMState": (
        lambda w: (address_elsewhere(w, "10.0.0.5/24"), network_state(w, {"name": workers.PORT})),
        "which has none",
    ),
    "bond": (lambda w: w.cards(HOST, PORT, ONBOARD | {"mac": PORT["mac"]}), "shares its MAC address with eno1"),
    "bond, with the way to the table": (
        lambda w: w.cards(HOST, PORT, ONBOARD | {"mac": PORT["mac"]}),
        "docs/host-checks.md#bonds-and-vlans",
    ),
    "bond, by NMState": (
        lambda w: network_state(w, {"name": "bond0", "link-aggregation": {"port": [workers.PORT]}}),
        "is in the bond bond0",
    ),
    "bond, by kernel argument": (
        lambda w: worker_config(w, kernelArguments=[f"bond=bond0:eno1,{workers.PORT}:mode=1"]),
        "is under a bond",
    ),
    "VLAN, by NMState": (lambda w: network_state(w, VLAN | {"controller": "br-ex"}), "on the VLAN vlan7"),
    "VLAN, by ovnkube": (
        lambda w: w.annotate(HOST, {workers.GATEWAY: gateway(mac_of(0), **{"vlan-id": "70"})}),
        "in VLAN 70",
    ),
    "NMState file of the host": (lambda w: nmstate_file(w, HOST), "/etc/nmstate/openshift/dpu-host-0.yml"),
    "NMState file of all nodes": (lambda w: nmstate_file(w, "cluster"), "/etc/nmstate/openshift/cluster.yml"),
    "NMState policy": (lambda w: nmstate_policy(w, "br-ex"), "NodeNetworkConfigurationPolicy site configures br-ex"),
    "pod without controller": (lambda w: w.tenant.put(pod("alone", owner=None)), "recreate pod shop/alone"),
}
HARMLESS = {
    "nothing": lambda w: None,
    "another DPU with IPv6": lambda w: ipv6_dpu(w, "dpu-1"),
    "another host's card": lambda w: w.cards(HOSTS[1]),
    "another host's permissions": lambda w: reject(w.dpu_account, FORBIDDEN, f"system:node:{HOSTS[1]}"),
    "cordoned node of another pool": lambda w: w.spec(HOSTS[1], unschedulable=True),
    "larger pool": lambda w: (cordoned_member(w), w.set_pool("dpu-host", maxUnavailable="100%")),
    "VLAN beside the address": lambda w: network_state(w, VLAN),
    "second address on the port": lambda w: (
        address_elsewhere(w),
        network_state(w, {"name": workers.PORT, "ipv4": {"address": [{"ip": "10.0.0.5"}]}}),
    ),
    "another node's NMState file": lambda w: nmstate_file(w, "worker-0"),
    "NMState policy for other nodes": lambda w: nmstate_policy(w, "br-ex", role="storage"),
    "NMState policy for another interface": lambda w: nmstate_policy(w, "eno2"),
}
WARNINGS = {
    "old webhook": (lambda w: reject(w.webhook_account, DENIED), "so the hand-over writes it"),
    "one of two egress nodes": (lambda w: egress_nodes(w, HOST, "worker-0"), "it gets no egress address"),
    "secondary network": (lambda w: network(w, "secondary"), "(shop/blue) has a limit"),
    "BGP": (lambda w: enable(w, routeAdvertisements="Enabled"), "Run FRR on the DPUs"),
    "second address unknown": (lambda w: address_elsewhere(w, "10.0.0.5/24"), "other IPv4 addresses is on ens1f0np0"),
    "DPUs' server unreachable": (unreachable_for_dpus, "no such host"),
    "storage driver": (
        lambda w: w.tenant.put(pod("csi-nodeplugin", owner="DaemonSet", hostNetwork=True)),
        "The taint will keep shop/csi-nodeplugin off dpu-host-0 once",
    ),
    "DaemonSet with a pod network": (
        lambda w: w.tenant.put(pod("virt-handler", owner="DaemonSet")),
        "The pods of shop/virt-handler are evicted",
    ),
    "tolerant DaemonSet": (
        lambda w: w.tenant.put(pod("agent", owner="DaemonSet", tolerations=[{"operator": "Exists"}])),
        "The pods of shop/agent tolerate the taint and will get no network",
    ),
}


@pytest.mark.parametrize("case", FAILURES)
def test_hand_over_is_rejected(world, command, case):
    arrange, message = FAILURES[case]
    arrange(world)
    outcome = command.hand_over(code=3)
    assert message in outcome.err
    assert (outcome.out, world.tenant.writes) == ("", [])


def test_hand_over_is_rejected_if_the_resource_is_only_in_a_file(world, command):
    world.infra.remove(CONFIG)
    outcome = command.hand_over("-f", RESOURCE_FILE, code=3)
    assert "is not in the infra cluster" in outcome.err
    assert (outcome.out, world.tenant.writes) == ("", [])


@pytest.mark.parametrize(
    "case", exhaustive_except(HARMLESS, "nothing", "second address on the port", "NMState policy for another interface")
)
def test_hand_over_is_not_rejected(world, command, case):
    HARMLESS[case](world)
    assert findings(command) == []


@pytest.mark.parametrize(
    "case", exhaustive_except(WARNINGS, "old webhook", "DPUs' server unreachable", "tolerant DaemonSet")
)
def test_warning_comes_before_the_first_change(world, command, case):
    arrange, message = WARNINGS[case]
    arrange(world)
    assert message in command.hand_over().out.partition("Cordon and taint")[0]


def test_firmware_settings_only_warn(world, command):
    world.report(card=CardReport(settings=settings()))
    assert findings(command) == []
    world.report(card=CardReport(settings=settings(stored={"SRIOV_EN": 0}, restricted=False, error="busy")))
    assert [result for result, _ in findings(command)] == ["warning"] * 3
    assert "`mstconfig -d 0000:03:00.0 set SRIOV_EN=1`" in command.hand_over().out.partition("Cordon and taint")[0]


def test_firmware_command_is_shown_for_a_host_without_functions(world, command):
    world.cards(HOST, PORT | {"totalvfs": 0})
    world.report(card=CardReport(settings=settings(now={"PF_NUM_OF_VF_VALID": 1})))
    assert "set PF_NUM_OF_VF_VALID=0`" in command("hand-over", HOST, "--dry-run", code=3).out


def test_command_waits_for_the_device_plugin_to_be_updated(world, command, monkeypatch):
    world.tenant.patch_now(DEVICE_PLUGIN_REF, {"spec": {"template": {"spec": {"initContainers": [{"name": "init"}]}}}})
    with monkeypatch.context() as stalled:
        stalled.setattr(sriov_operator, "render_device_plugin", lambda _: True)
        assert "to remove the init container" in command.waits("hand-over")
    assert world.tenant.writes == []


@pytest.mark.exhaustive
def test_command_waits_for_another_hosts_hand_over(world, command):
    command.interrupt_after(2)
    command.confirmed("hand-over", HOSTS[1], code=130)
    world.tenant.writes.clear()
    assert command.waits("hand-over").startswith("Waiting for dpu-host-1 (it is being handed over) to return.")
    assert world.tenant.writes == []
    command.confirmed("hand-over", HOSTS[1], code=0)
    command.hand_over()


def test_host_without_its_own_network_is_not_rejected(world, command):
    command.interrupt_after(2)
    command.hand_over(code=130)
    world.infra.remove(PLACE)
    assert "Warning: No operator runs" in command.hand_over().out


TAKE_BACK_FAILURES = {
    "host silent": (lambda w: w.set_ready(HOST, "Unknown"), "must be fixed at its console"),
    "pool full": (lambda w: w.spec("worker-0", unschedulable=True), "and worker-0 is cordoned."),
    "pool paused": (lambda w: w.set_pool("worker", paused=True), "MachineConfigPool worker is paused"),
    "pod without controller": (lambda w: w.tenant.put(pod("alone", owner=None)), "recreate pod shop/alone"),
}


@pytest.mark.parametrize("case", exhaustive_except(TAKE_BACK_FAILURES, "host silent", "pool full"))
def test_take_back_is_rejected(served, command, case):
    assert findings(command, "take-back") == []
    served.tenant.writes.clear()
    arrange, message = TAKE_BACK_FAILURES[case]
    arrange(served)
    assert message in command.take_back(code=3).err
    assert served.tenant.writes == []


def test_take_back_keeps_the_labels_of_a_host_that_falls_silent(served, command):
    command.meanwhile = lambda: served.cordoned() and served.set_ready(HOST, "Unknown")
    served.tenant.put(pod("web"))
    assert command.waits("take-back").startswith(f"Waiting for the kubelet of {HOST} to report.")
    assert neighbours.is_silent(served.node())
    assert served.labels().keys() >= {workers.NETWORK_LABEL, workers.POOL_LABEL}


def test_take_back_rejects_a_dpu(world, command):
    outcome = command.exactly("take-back", DPU, "-f", RESOURCE_FILE, "--tenant-kubeconfig=infra", "--yes", code=3)
    assert f"{DPU} is a DPU, not a host." in outcome.err
    assert world.infra.writes == []
