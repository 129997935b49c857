"""Tests for diagnosing a DPU that is not ready: which step it waits at, who must act, and what is broken."""

import copy
import dataclasses
import datetime as dt

import pytest

from dpu_operator.model.clusters import Visibility
from dpu_operator.model.kinds import CONFIG_MAP
from dpu_operator.model.leases import HostLeases
from dpu_operator.model.objects import Ref
from dpu_operator.plan.ovnkube.daemonset import DPU_CONF
from dpu_operator.plan.pods import symptoms, underlay
from dpu_operator.plan.pods.waiting import GRACE_PERIOD, ORDER, current_pods, next_deadline, waits, wanted_leases
from dpu_operator.plan.tenant.topology import Topology
from dpu_shared.node_report import NodeReport, State
from tests.unit.operator.plan.plan_inputs import example_infra, example_tenant

NOW = dt.datetime(2026, 5, 20, 12, 0, tzinfo=dt.UTC)
CONTAINERS = ("ovn-controller", "northd", "nbdb", "sbdb", "ovnkube-controller")
MAPPED = {"dpu-0": "dpu-host-0", "dpu-1": "dpu-host-1", "dpu-2": "dpu-host-2"}
ANNOTATIONS = {
    symptoms.SUBNETS: '{"default":["10.129.4.0/23"]}',
    symptoms.MGMT_PORT: '{"PfId":0,"FuncId":0}',
    symptoms.DPU_HOST_ADDR: '{"ipv4":"192.0.2.31/24"}',
    "k8s.ovn.org/node-encap-ips": '["198.51.100.31"]',
    "k8s.ovn.org/l3-gateway-config": "{}",
    symptoms.CHASSIS_ID: "5f1c",
}
DAEMON_SET = {
    "metadata": {"name": "ovnkube-node", "annotations": {"deprecated.daemonset.template.generation": "2"}},
    "spec": {"minReadySeconds": 40},
    "status": {"desiredNumberScheduled": 3, "updatedNumberScheduled": 3},
}


def pod(dpu="dpu-1", *, ready=False, age=60, generation=2, **states):
    """Return a pod whose containers are running, except those that are given a state."""
    born = (NOW - dt.timedelta(seconds=age)).isoformat().replace("+00:00", "Z")
    running = {"running": {"startedAt": born}}
    return {
        "metadata": {
            "name": f"ovnkube-node-{dpu}",
            "creationTimestamp": born,
            "labels": {"pod-template-generation": str(generation), "controller-revision-hash": f"h{generation}"},
        },
        "spec": {"nodeName": dpu},
        "status": {
            "conditions": [{"type": "Ready", "status": "True" if ready else "False", "lastTransitionTime": born}],
            "initContainerStatuses": [
                {"name": name, "ready": True, "restartCount": 0}
                | states.get(name.replace("-", "_"), {"state": {"terminated": {"exitCode": 0}}})
                for name in ("wait-for-mapping", "wait-for-agent")
            ],
            "containerStatuses": [
                {"name": name, "image": "registry.example/ovnkube@sha256:1", "restartCount": 0}
                | {"ready": name != "ovnkube-controller", "state": running}
                | states.get(name.replace("-", "_"), {})
                for name in CONTAINERS
            ],
        },
    }


def put(made, name, state):
    """Set the state of one container, and return the pod."""
    for kind in ("initContainerStatuses", "containerStatuses"):
        for each in made["status"][kind]:
            if each["name"] == name:
                each.update(state)
    return made


def ended(log_text, *, restarts=5, code=1):
    return {
        "ready": False,
        "restartCount": restarts,
        "state": {"waiting": {"reason": "CrashLoopBackOff", "message": "back-off"}},
        "lastState": {"terminated": {"exitCode": code, "message": log_text}},
    }


def fatal(log_text):
    return (
        "I0520 12:00:00.000000    7 start.go:1] Starting.\nF0520 12:00:01.000000    7 ovnkube.go:137] failed to run: "
        f"{log_text}\n"
    )


def infra_with(*pods, **changes):
    world = dataclasses.replace(example_infra(), pods=pods, pods_visibility=Visibility.PRESENT, now=NOW)
    return dataclasses.replace(world, **changes)


def tenant_with(node="dpu-host-1", *, without=(), **changes):
    """Return the example tenant, in which `node` has every annotation except those in `without`."""
    tenant = example_tenant()
    nodes = copy.deepcopy(tenant.nodes)
    for each in nodes:
        if each["metadata"]["name"] == node:
            each["metadata"]["annotations"] = {k: v for k, v in ANNOTATIONS.items() if k not in without}
    return dataclasses.replace(tenant, nodes=nodes, **changes)


def found(infra, tenant=None, topology=Topology.INTERCONNECT):
    return waits(infra, tenant or tenant_with(), daemon_set=DAEMON_SET, mapped=MAPPED, topology=topology)


def one(infra, tenant=None, topology=Topology.INTERCONNECT):
    (wait,) = found(infra, tenant, topology)
    assert wait.dpu == "dpu-1"
    assert wait.what
    assert wait.remedy[0].isupper()
    assert not wait.what.endswith(".")
    assert not wait.remedy.endswith(".")
    assert "{" not in wait.what + wait.remedy
    return wait


def test_ready_or_unseen_pods_give_no_waits():
    assert found(infra_with(pod(ready=True))) == ()
    assert found(infra_with(pod(), pods_visibility=Visibility.FORBIDDEN)) == ()
    assert waits(infra_with(pod()), tenant_with(), daemon_set=None, mapped=MAPPED, topology=None) == ()


def reporting(**seen):
    """Return a cluster in which dpu-1's pod exited for lack of a signed certificate, and its agent reports `seen`."""
    infra = infra_with(pod(ovnkube_controller=ended(fatal("certificate signing request is not signed"))))
    nodes = copy.deepcopy(infra.nodes)
    for node in nodes:
        node["status"].setdefault("nodeInfo", {})["bootID"] = "this"
        report = NodeReport(State.READY, boot_id="this", **seen)
        node["metadata"].setdefault("annotations", {}).update(report.to_annotations())
    return dataclasses.replace(infra, nodes=nodes)


def test_small_mtu_is_reported_with_both_values():
    needed = underlay.tenant_mtu(tenant_with()).needed
    assert needed == 1458
    fits, small = one(reporting(bridge_mtu=needed, uplink_mtu=needed)), one(reporting(bridge_mtu=needed - 1))
    assert "MTU" not in fits.what
    assert (small.reason, small.blocks) == ("OvnKubeFailing", True)
    assert small.what == "its bridge has an MTU of 1457, and the tenant's packets need 1458"
    assert "its uplink has an MTU of 1400" in one(reporting(bridge_mtu=9000, uplink_mtu=1400)).what


def test_held_mtu_is_not_blamed_for_a_failing_pod():
    infra = reporting(bridge_mtu=1400)
    running = {Ref(CONFIG_MAP, infra.namespace, DPU_CONF): {"data": {"ovnkube.conf": "[default]\nmtu=1300\n"}}}
    assert "MTU" in one(infra).what
    assert "MTU" not in one(dataclasses.replace(infra, live={**infra.live, **running})).what


@pytest.mark.parametrize(
    ("seen", "expected"),
    [
        ({"tenant_api": "api.tenant.example can't be resolved."}, "(api.tenant.example can't be resolved)"),
        ({"tenant_api": "ok", "clock_offset": 301}, "its clock is 301 s ahead of the tenant's"),
        ({"tenant_api": "ok", "clock_offset": -4000}, "its clock is 4000 s behind the tenant's"),
    ],
)
def test_agents_tenant_api_check_is_the_first_cause(seen, expected):
    assert expected in one(reporting(**seen)).what
    assert expected not in one(reporting(tenant_api="ok", clock_offset=299)).what


@pytest.mark.parametrize(
    ("lacks", "reason", "names"),
    [
        (symptoms.SUBNETS, "WaitingForClusterManager", "ovnkube-control-plane"),
        (symptoms.MGMT_PORT, "WaitingForHost", "ovnkube-node-dpu-host on dpu-host-1"),
        (symptoms.DPU_HOST_ADDR, "WaitingForHost", "ovnkube-node-dpu-host on dpu-host-1"),
    ],
)
def test_missing_node_annotation_shows_who_must_act(lacks, reason, names):
    wait = one(infra_with(pod()), tenant_with(without=(lacks,)))
    assert wait.reason == reason
    assert lacks in wait.what
    assert "dpu-host-1" in wait.what
    assert names in wait.remedy
    assert not wait.blocks


def test_order_is_subnet_then_mgmt_port_then_address():
    every = (symptoms.SUBNETS, symptoms.MGMT_PORT, symptoms.DPU_HOST_ADDR)
    for iteration in range(3):
        assert every[iteration] in one(infra_with(pod()), tenant_with(without=every[iteration:])).what


def test_central_ovn_needs_nothing_from_the_host():
    tenant = tenant_with(without=(symptoms.MGMT_PORT, symptoms.DPU_HOST_ADDR))
    assert one(infra_with(pod()), tenant, Topology.CENTRAL).reason == "SomePodsNotReady"


@pytest.mark.parametrize(
    ("lacks", "expected"),
    [
        ("k8s.ovn.org/node-encap-ips", "has not published its tunnel address yet"),
        ("k8s.ovn.org/l3-gateway-config", "has not set up its gateway yet"),
        ("", "ovnkube-controller is not ready yet"),
    ],
)
def test_ovnkubes_own_pending_step_is_reported(lacks, expected):
    wait = one(infra_with(pod()), tenant_with(without=(lacks,)))
    assert wait.reason == "SomePodsNotReady"
    assert expected in wait.what


def test_containers_that_are_not_ready_are_named():
    late = {"ready": False}
    wait = one(infra_with(pod(ovnkube_controller={"ready": True}, nbdb=late, sbdb=late)))
    assert wait.what.startswith("nbdb and sbdb are not ready yet")


KNOWN = {
    (
        "failed to create management port for network blue_net: management port resource not allocated for network "
        "blue_net (annotation missing or invalid)"
    ): (
        "OvnKubeFailing",
        "primary user-defined network",
    ),
    'k8s.ovn.org/node-mgmt-port annotation not found for node "dpu-host-1"': ("WaitingForHost", "management port"),
    "k8s.ovn.org/primary-dpu-host-addr annotation not found": ("WaitingForHost", "address of dpu-host-1"),
    "failed to get VF representor for pfID: 0, vfIndex: 1: representor not found": (
        "WaitingForHost",
        "has no representor",
    ),
    "vf representor for pfID: 0, vfIndex: 7 not found": ("WaitingForHost", "has no representor"),  # 4.21 and 4.22
    "vf representor for pfID:0,vfIndex:7 not found": ("WaitingForHost", "has no representor"),  # 4.20
    (
        "failed to check existing management port: failed to lookup management port representor interface "
        "ovn-k8s-mp0 for network default: Link not found"
    ): ("WaitingForHost", "earlier boot"),
    (
        "Can't find neither renamed management port ovn-k8s-mp0 nor original representor device pf0vf0: "
        "Link not found, inconsistent state, crashing to recover with fresh start"
    ): (
        "WaitingForHost",
        "has no representor",
    ),
    "error in syncing cache for *v1.RouteAdvertisements informer": ("OvnKubeFailing", "may not read it"),
    "the Uplink feature cannot be enabled without also enabling Network Segmentation": (
        "OvnKubeFailing",
        "without another",
    ),
    "bridge for interface failed for br-ex: failed to find intfName for br-ex: failed to get ofport of -ex": (
        "OvnKubeFailing",
        "which port of the DPU's bridge is the uplink",
    ),
    'timed out waiting for node\'s: "dpu-host-1" logical switch: context deadline exceeded': (
        "WaitingForClusterManager",
        "subnet",
    ),
    "cannot initialize node without service account 'token'. Please provide one with --k8s-token argument": (
        "OvnKubeFailing",
        "token",
    ),
    "hybrid overlay is not supported with ovnkube-node mode dpu": ("OvnKubeFailing", "hybrid overlay"),
    "failed to parse config file /run/ovnkube-config/ovnkube.conf: failed to parse bool": (
        "OvnKubeFailing",
        "ovnkube.conf",
    ),
    "--ovnkube-node-mgmt-port-netdev must not be provided": ("OvnKubeFailing", "newer ovnkube"),
    "flag provided but not defined: -zone": ("OvnKubeFailing", "older ovnkube"),
    'invalid transport "geneve": must be empty (default OVN overlay) or "no-overlay"': ("OvnKubeFailing", "transport"),
    "could not create node proxy healthz server: found empty env variable POD_NAME": ("OvnKubeFailing", "DaemonSet"),
    "Changes to the switch have restarted ovnkube 3 times within an hour": ("OvnKubeFailing", "again and again"),
    "The ovnkube image has no python3": ("OvnKubeFailing", "can't run in this image"),
    "need to specify a mode for ovnkube": ("OvnKubeFailing", "no node name"),
    "invalid encap IP 198.51.100.31: does not exist": ("OvnKubeFailing", "address for its tunnels"),
    "IPv6 mode is not supported on a DPU enabled node": ("OvnKubeFailing", "IPv6"),
    'built-in join subnet "100.64.0.0/16" overlaps cluster subnet "100.64.0.0/14"': ("OvnKubeFailing", "overlap"),
    "gateway VLAN ID option: 3 is supported only in shared gateway mode": ("OvnKubeFailing", "VLAN"),
    "invalid dpu-node-lease-duration '40'": ("OvnKubeFailing", "lease"),
    "bridge for interface failed for br-ex1: failed to get uplink: Link not found": (
        "OvnKubeFailing",
        "gateway bridge",
    ),
    "failed to get uplink of br-ex: no such port": ("OvnKubeFailing", "which port of the DPU's bridge is the uplink"),
    "failed to start the node certificate manager: the provided node name cannot be empty": (
        "OvnKubeFailing",
        "certificate",
    ),
    "failed to start the node certificate manager: certificate was not signed: context deadline exceeded": (
        "OvnKubeFailing",
        "not signed",
    ),
    "failed to run kubelet restart tracker: failed to connect to systemd": ("OvnKubeFailing", "DaemonSet"),
    "Health checking listen failed: listen tcp 10.129.2.2:9107: bind: cannot assign requested address": (
        "OvnKubeFailing",
        "only dpu-host-1 has",
    ),
    "could not find subnet on DPU matching node IP 192.0.2.31": ("OvnKubeFailing", "subnet of dpu-host-1"),
    'dpu host interface was not found for bridge "br-ex"': ("OvnKubeFailing", "host PF's representor"),
    "timed out waiting for the node zone dpu-host-1 to match the OVN Southbound db zone": (
        "OvnKubeFailing",
        "dpu-host-1's zone",
    ),
    "failed to get ovn-controller pid : open /run/ovn/ovn-controller.pid: no such file": (
        "OvnKubeFailing",
        "ovn-controller does not run",
    ),
    (
        'admission webhook "node.network-node-identity.openshift.io" denied the request: '
        'user "x" is not allowed to set k8s.ovn.org/node-chassis-id on node "dpu-host-1": '
        "k8s.ovn.org/node-chassis-id cannot be changed once set"
    ): (
        "OvnKubeFailing",
        "chassis ID other than that of",
    ),
    (
        'admission webhook "node.network-node-identity.openshift.io" denied the request: user: '
        '"system:admin" is not allowed to set the following annotations on node: "dpu-host-1": [k8s.ovn.org/zone-name]'
    ): (
        "OvnKubeFailing",
        "node identity webhook",
    ),
}


@pytest.mark.parametrize("log_text", KNOWN)
def test_known_exit_message_has_a_meaning_and_a_remedy(log_text):
    reason, meaning = KNOWN[log_text]
    tenant = tenant_with(without=(symptoms.SUBNETS, symptoms.MGMT_PORT, symptoms.DPU_HOST_ADDR))
    wait = one(infra_with(pod(ovnkube_controller=ended(fatal(log_text)))), tenant)
    assert (wait.reason, wait.blocks) == (reason, reason == "OvnKubeFailing")
    assert meaning in wait.what


def test_table_covers_every_known_message():
    tried = {symptoms.read(expected).symptom for expected in KNOWN}
    left = [each.pattern.pattern for each in symptoms.SYMPTOMS if each not in tried]
    assert left == [
        r"failed to connect to (?:unix|ssl):|database connection failed|error while connecting to (?:nb|sb|ovs)",
    ]
    assert symptoms.read("failed to find uplink of br-ex").symptom is not None
    assert symptoms.read("failed to connect to unix:/run/ovn/ovnnb_db.sock").symptom is not None


@pytest.mark.parametrize(
    ("cause", "meaning"),
    [
        ("dial tcp: lookup api.tenant.example on 192.0.2.53:53: no such host", "can't resolve"),
        ("tls: failed to verify certificate: x509: certificate has expired or is not yet valid", "by the DPU's clock"),
        ("tls: failed to verify certificate: x509: certificate signed by unknown authority", "does not trust"),
        ("dial tcp 192.0.2.1:6443: connect: no route to host", "can't reach"),
        ("dial tcp 192.0.2.1:6443: i/o timeout", "can't reach"),
        ("the server has asked for the client to provide credentials: Unauthorized", "rejects ovnkube"),
        ('failed calling webhook "x": dial tcp 192.0.2.1:443: connect: connection refused', ""),
    ],
)
def test_api_connection_error_outranks_the_timeout(cause, meaning):
    for last, fallback in (
        ("failed to start the node certificate manager: timed out waiting for the condition", "has not signed"),
        ("error in syncing cache for *v1.Pod informer", "may not read it"),
    ):
        log_text = f"E0520 11:59:50.000000 1 x.go:1] Post: {cause}\n{fatal(last)}"
        assert (meaning or fallback) in one(infra_with(pod(ovnkube_controller=ended(log_text)))).what
    assert (meaning or "container ovnkube-controller exited") in one(
        infra_with(pod(ovnkube_controller=ended(fatal(f"something new: {cause}"))))
    ).what
    early = f"E0520 11:59:50.000000 1 x.go:1] Post: {cause}\n{fatal('invalid encap IP 192.0.2.1: does not exist')}"
    assert "tunnels" in one(infra_with(pod(ovnkube_controller=ended(early)))).what


def test_exit_for_a_since_added_annotation_is_ignored():
    crashed = ended(fatal("k8s.ovn.org/node-mgmt-port annotation not found"))
    assert one(infra_with(pod(ovnkube_controller=crashed))).reason == "SomePodsNotReady"


@pytest.mark.parametrize(
    ("restarts", "reason"), [(0, "SomePodsNotReady"), (1, "SomePodsNotReady"), (2, "OvnKubeFailing")]
)
def test_single_exit_does_not_count_as_broken(restarts, reason):
    for expected in ("invalid encap IP 198.51.100.31: does not exist", "something new"):
        assert one(infra_with(pod(ovnkube_controller=ended(fatal(expected), restarts=restarts)))).reason == reason


def test_unknown_exit_message_is_stripped_and_truncated():
    wait = one(infra_with(pod(ovnkube_controller=ended(fatal("x" * 300 + " the cause\x1b[0m.")))))
    assert wait.reason == "OvnKubeFailing"
    assert wait.what.startswith("container ovnkube-controller exited with code 1: …x")
    assert wait.what.endswith("the cause [0m")
    assert len(wait.what) < 270
    assert "oc logs --previous" in wait.remedy


def test_newest_recognized_line_is_used():
    early, late = (
        fatal("IPv6 mode is not supported on a DPU enabled node"),
        fatal("invalid encap IP 192.0.2.1: does not exist"),
    )
    assert "tunnels" in one(infra_with(pod(ovnkube_controller=ended(early + late + "2026-05-20T12:00:00Z bye.")))).what


@pytest.mark.parametrize(
    "state", ["ImagePullBackOff", "ErrImagePull", "InvalidImageName", "CreateContainerConfigError"]
)
def test_unstartable_container_quotes_the_kubelet(state):
    waiting = {"ready": False, "state": {"waiting": {"reason": state, "message": "manifest unknown"}}}
    for name in ("wait-for-mapping", "northd"):
        wait = one(infra_with(put(pod(), name, waiting)))
        assert wait.reason == "OvnKubeFailing"
        assert f"{name} can't start ({state}: manifest unknown)" in wait.what
        assert ("spec.ovnKubeImage" in wait.remedy) is (state != "CreateContainerConfigError")


def test_clean_exit_is_not_blamed():
    assert one(infra_with(pod(nbdb=ended("changed: it ends", code=0)))).reason == "SomePodsNotReady"


def test_ovnkubes_exit_outranks_other_containers():
    wait = one(infra_with(pod(nbdb=ended("nbdb says"), ovnkube_controller=ended("ovnkube says"))))
    assert "ovnkube says" in wait.what


RUNNING = {"ready": False, "state": {"running": {}}}
WAITING = {"ready": False, "state": {"waiting": {"reason": "PodInitializing"}}}


def in_init(name):
    made = put(pod(), name, RUNNING)
    later = CONTAINERS if name == "wait-for-agent" else ("wait-for-agent", *CONTAINERS)
    for each in later:
        put(made, each, WAITING)
    return made


def test_wait_for_mapping_blames_mapping_or_kubelet():
    infra = infra_with(in_init("wait-for-mapping"))
    (wait,) = waits(infra, tenant_with(), daemon_set=DAEMON_SET, mapped={}, topology=Topology.INTERCONNECT)
    assert wait.reason == "WaitingForMapping"
    assert "NodesMapped" in wait.remedy
    reported = one(infra)
    assert reported.reason == "SomePodsNotReady"
    assert "about to learn that it serves dpu-host-1" in reported.what


def test_wait_for_agent_quotes_the_agent():
    infra = infra_with(in_init("wait-for-agent"))
    assert "has not reported" in one(infra).what
    nodes = copy.deepcopy(infra.nodes)
    report = NodeReport(State.BLOCKED, "The eswitch needs a reboot. Allow it.").to_annotations()
    next(n for n in nodes if n["metadata"]["name"] == "dpu-1")["metadata"]["annotations"].update(report)
    wait = one(dataclasses.replace(infra, nodes=nodes))
    assert wait.reason == "WaitingForAgent"
    assert wait.what == "its dpu-agent is Blocked: The eswitch needs a reboot. Allow it"
    ready = NodeReport(State.READY, "All is as configured.").to_annotations()
    next(n for n in nodes if n["metadata"]["name"] == "dpu-1")["metadata"]["annotations"].update(ready)
    assert "the pod has not seen that yet" in one(dataclasses.replace(infra, nodes=nodes)).what


def test_not_ready_node_outranks_the_pods_state():
    infra = infra_with(pod(ovnkube_controller=ended("gone")))
    nodes = copy.deepcopy(infra.nodes)
    (ready,) = (
        c for n in nodes if n["metadata"]["name"] == "dpu-1" for c in n["status"]["conditions"] if c["type"] == "Ready"
    )
    ready.update(status="Unknown", message="Kubelet stopped posting node status.")
    wait = one(dataclasses.replace(infra, nodes=nodes))
    assert wait.reason == "DpuAway"
    assert wait.what == "its node is not Ready (Kubelet stopped posting node status)"
    assert not wait.blocks


def test_unschedulable_pod_is_broken():
    made = pod()
    made["status"]["conditions"].append({"type": "PodScheduled", "status": "False", "message": "Insufficient memory."})
    wait = one(infra_with(made))
    assert (wait.reason, wait.what) == ("OvnKubeFailing", "its pod cannot be scheduled (Insufficient memory)")


def lease(renewed):
    return {"spec": {"holderIdentity": "ovnkube-dpu-node", "leaseDurationSeconds": 40, "renewTime": renewed}}


@pytest.mark.parametrize(
    ("renewed", "expected"),
    [
        ("2026-05-20T11:59:30.000000Z", ""),
        (
            "2026-05-20T11:58:00.000000Z",
            "; its lease expired at 11:58:40 UTC, so new pods on dpu-host-1 get no network",
        ),
        (None, "; no DPU has renewed the lease of dpu-host-1 yet"),
    ],
)
def test_expired_lease_is_reported_with_its_time(renewed, expected):
    without = one(infra_with(pod())).what
    wait = one(infra_with(pod()), tenant_with(leases=HostLeases({"dpu-host-1": lease(renewed)}, NOW)))
    assert wait.what.startswith(without + expected)
    assert ("lease" in wait.what) == bool(expected)


def test_dpu_is_late_after_ten_minutes():
    young, old = pod(age=599), pod(age=600)
    assert not one(infra_with(young)).late
    assert one(infra_with(old)).late
    assert one(infra_with(old)).blocks
    assert next_deadline(DAEMON_SET, [young, old, pod(ready=True)], NOW) == NOW + dt.timedelta(seconds=1)
    assert next_deadline(DAEMON_SET, [old], NOW) is None
    assert dt.timedelta(minutes=10) == GRACE_PERIOD


def test_newly_unready_pod_gets_a_new_grace_period():
    made = pod(age=90000)
    made["status"]["conditions"][0]["lastTransitionTime"] = "2026-05-20T11:59:00Z"
    assert not one(infra_with(made)).late


def test_waits_are_sorted_by_severity_then_name():
    broken = ended("no")
    pods = [pod("dpu-2", ovnkube_controller=broken), pod("dpu-1"), pod("dpu-0", ovnkube_controller=broken)]
    assert [(w.dpu, w.reason) for w in found(infra_with(*pods))] == [
        ("dpu-0", "OvnKubeFailing"),
        ("dpu-2", "OvnKubeFailing"),
        ("dpu-1", "SomePodsNotReady"),
    ]
    assert len(set(ORDER)) == len(ORDER)


def again_ready(expected, *, age, restarts=5):
    """Return a ready pod whose ovnkube has exited before."""
    return pod(ready=True, age=age, ovnkube_controller=ended(fatal(expected), restarts=restarts) | {"ready": True})


def test_crashing_pod_is_trusted_after_min_ready_seconds():
    broken = "invalid encap IP 198.51.100.31: does not exist"
    wait = one(infra_with(again_ready(broken, age=39)))
    assert wait.reason == "OvnKubeFailing"
    assert wait.stops
    assert broken in wait.what
    assert "it has just become ready again, which may not last" in wait.what
    assert next_deadline(DAEMON_SET, [again_ready(broken, age=39)], NOW) == NOW + dt.timedelta(seconds=1)
    assert found(infra_with(again_ready(broken, age=40))) == ()
    assert next_deadline(DAEMON_SET, [again_ready(broken, age=40)], NOW) is None


def test_already_broken_dpu_stops_a_rollout_until_late():
    broken = one(infra_with(pod(ovnkube_controller=ended("no"))))
    never_served = dataclasses.replace(broken, before=True)
    assert [wait.stops for wait in (broken, never_served)] == [True, True]
    assert [dataclasses.replace(wait, late=True).stops for wait in (broken, never_served)] == [True, False]


def test_pod_without_a_crash_loop_is_trusted_at_once():
    assert found(infra_with(pod(ready=True, age=1))) == ()
    assert found(infra_with(again_ready("invalid encap IP 198.51.100.31: does not exist", age=1, restarts=1))) == ()
    assert found(infra_with(again_ready(f"{symptoms.MGMT_PORT} annotation not found", age=1))) == ()


def test_late_dpu_sorts_first_within_a_reason():
    assert [w.dpu for w in found(infra_with(pod("dpu-0"), pod("dpu-1", age=3600)))] == ["dpu-1", "dpu-0"]


def test_pod_is_current_by_generation_or_revision_hash():
    new, old = pod("dpu-0"), pod("dpu-1", generation=1)
    assert current_pods(DAEMON_SET, [new, old]) == {"ovnkube-node-dpu-0"}
    back = pod("dpu-2", generation=1)
    back["metadata"]["labels"]["controller-revision-hash"] = "h2"
    assert current_pods(DAEMON_SET, [new, old, back]) == {"ovnkube-node-dpu-0", "ovnkube-node-dpu-2"}
    assert current_pods(DAEMON_SET, [old]) == {"ovnkube-node-dpu-1"}, "the controller counts it as updated"
    rolling = {**DAEMON_SET, "status": {"desiredNumberScheduled": 3, "updatedNumberScheduled": 0}}
    assert current_pods(rolling, [old]) == frozenset()


def test_leases_are_read_for_a_few_unready_dpus():
    infra = infra_with(pod("dpu-0"), pod("dpu-1", ready=True), pod("dpu-9"))
    assert wanted_leases(infra, MAPPED) == ("dpu-host-0",)
    many = [pod(f"dpu-{i:03}") for i in range(30)]
    assert len(wanted_leases(infra_with(*many), {f"dpu-{i:03}": f"host-{i:03}" for i in range(30)})) == 5


def test_malformed_statuses_are_tolerated():
    for status in ({}, {"containerStatuses": "none"}, {"conditions": [3]}, {"containerStatuses": [{"lastState": 3}]}):
        made = {"metadata": {"name": "odd"}, "spec": {}, "status": status}
        assert [wait.reason for wait in found(infra_with(made))] == ["SomePodsNotReady"]


def run_of(started, finished, code=1, reason="Error"):
    """Return the state of a container that ran between these numbers of seconds ago."""
    times = {"startedAt": started, "finishedAt": finished}
    times = {name: f"{NOW - dt.timedelta(seconds=ago):%Y-%m-%dT%H:%M:%SZ}" for name, ago in times.items()}
    return {"terminated": {"exitCode": code, "reason": reason, "message": "no such thing", **times}}


def rebooted(last_state, *, ago, ready=False):
    """Return a pod after its DPU's second reboot. Its init containers completed `ago` seconds ago."""
    init = {"restartCount": 2, "state": run_of(ago + 1, ago, 0, "Completed")}
    ovnkube = {"restartCount": 3, "ready": ready, "lastState": last_state}
    return pod(ready=ready, age=5, wait_for_mapping=init, wait_for_agent=init, ovnkube_controller=ovnkube)


@pytest.mark.parametrize(
    "last_state",
    [
        pytest.param(run_of(200, 30, 255, "Unknown"), id="power cut"),
        pytest.param(run_of(5, 5, 255, "Unknown"), id="power cut, and a clock that was set back"),
        pytest.param({"terminated": {"exitCode": 137, "reason": "ContainerStatusUnknown"}}, id="wiped by CRI-O"),
        pytest.param(run_of(200, 100, 137), id="killed at shutdown"),
    ],
)
def test_reboot_is_not_a_crash(last_state):
    assert found(infra_with(rebooted(last_state, ago=10, ready=True))) == ()
    wait = one(infra_with(rebooted(last_state, ago=10)))
    assert (wait.reason, wait.what) == ("SomePodsNotReady", "ovnkube-controller is not ready yet")


@pytest.mark.parametrize(("ago", "reason"), [(20, "SomePodsNotReady"), (90, "OvnKubeFailing")])
def test_crashes_after_a_reboot_become_a_loop_after_a_minute(ago, reason):
    wait = one(infra_with(rebooted(run_of(12, 10, 255), ago=ago)))
    assert wait.reason == reason
    assert "exited with code 255: no such thing" in wait.what


@pytest.mark.parametrize(("ran", "reason"), [(86400, "SomePodsNotReady"), (30, "OvnKubeFailing")])
def test_crash_after_a_long_run_is_not_a_loop(ran, reason):
    crashed = {"restartCount": 7, "lastState": run_of(ran, 10)}
    assert one(infra_with(pod(ovnkube_controller=crashed))).reason == reason


def test_running_init_container_hides_earlier_exits():
    waiting = {"ready": False, "restartCount": 2, "state": {"running": {"startedAt": "2026-05-20T11:59:00Z"}}}
    killed = {"lastState": run_of(200, 100, 137)}
    made = pod(wait_for_agent=waiting | killed, ovnkube_controller={"restartCount": 2} | killed)
    assert one(infra_with(made)).reason == "WaitingForAgent"
