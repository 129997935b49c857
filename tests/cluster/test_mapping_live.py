"""Mapping DPUs to tenant nodes on two real clusters: by annotation and MAC address, with changes and Events."""

import pytest

from dpu_shared.node_report import HOST_PF_MACS
from tests.cluster.health import HOST
from tools.lab.cluster.client import name_of

HOST_LABEL = "network.operator.openshift.io/dpu-host"
SRIOV = "openshift-sriov-network-operator"
CRD = "apiextensions.k8s.io/v1/CustomResourceDefinition"
STATE = "sriovnetwork.openshift.io/v1/SriovNetworkNodeState"
CARD = "0c:42:a1:7a:00:01"


def annotate(stage, node, tenant_node):
    note = {"dpu.openshift.io/tenant-node": tenant_node}
    stage.lab.infra.admin.patch("v1/Node", node, {"metadata": {"annotations": note}})


def variables(stage):
    return stage.lab.infra.admin.get("v1/ConfigMap", "ovnkube-node-env", "tenant-1")["data"]


def operand(stage):
    """Return what must not change with one DPU's variables: the DaemonSet's revision and its pods."""
    admin = stage.lab.infra.admin
    daemon_set = admin.get("apps/v1/DaemonSet", "ovnkube-node", "tenant-1")
    pods = admin.list("v1/Pod", "tenant-1")
    return {
        "template": daemon_set["spec"]["template"],
        "generation": daemon_set["metadata"]["generation"],
        "pods": sorted(pod["metadata"]["uid"] for pod in pods),
    }


def event_messages(stage, node):
    """Return the messages of the operator's Events on a Node, by reason."""
    admin = stage.lab.infra.admin
    uid = admin.get("v1/Node", node)["metadata"]["uid"]
    found = {}
    for event in admin.list("v1/Event", "default", fields=f"involvedObject.uid={uid}"):
        if event["source"].get("component") == "dpu-network-operator":
            assert event["involvedObject"]["kind"] == "Node"
            found.setdefault(event["reason"], []).append(event["message"])
    return found


def wait_for_event(stage, node, reason, expected):
    stage.wait(
        lambda: any(expected in message for message in event_messages(stage, node).get(reason, [])),
        f"the Event {reason} on {node}",
    )


@pytest.mark.parametrize(
    ("annotation", "reason", "expected"),
    [
        (None, "NotMapped", "dpu-1 has no tenant node."),
        ("dpu-host-9", "TenantNodeUnknown", "the tenant has no such node"),
        ("worker-0", "TenantNodeNotLabelled", "worker-0, which is not labelled"),
        ("dpu-host-0", "TenantNodeShared", "dpu-0, dpu-1. Correct all but one of them (dpu-0 keeps it meanwhile)."),
    ],
    ids=["nothing", "unknown", "not labelled", "another's"],
)
def test_bad_mapping_affects_only_its_own_dpu(stage, annotation, reason, expected):
    before, rest = operand(stage), {key: text for key, text in variables(stage).items() if key != "dpu-1"}
    earlier = event_messages(stage, "dpu-0").keys()  # Events from other tests remain in the lab
    annotate(stage, "dpu-1", annotation)
    assert expected in stage.wait_condition("NodesMapped", "False", reason=reason)["message"]
    wait_for_event(stage, "dpu-1", reason, expected)
    signal = {"dpu-1": f"HOST_WITH_OWN_NETWORK={annotation}\n"} if reason == "TenantNodeNotLabelled" else {}
    assert variables(stage) == rest | signal, "the DPU waits, and the other DPUs' variables are unchanged"
    assert not (event_messages(stage, "dpu-0").keys() - earlier) & {
        "TenantNodeShared",
        "NotMapped",
        "TenantNodeUnknown",
    }
    annotate(stage, "dpu-1", "dpu-host-1")
    stage.wait_condition("NodesMapped", "True")
    wait_for_event(stage, "dpu-1", "Mapped", "dpu-1 is mapped to the tenant's node dpu-host-1 (annotation).")
    assert operand(stage) == before, "changing one DPU's variables creates no new revision or pod"


def test_wrong_or_missing_host_label_is_reported(stage):
    admin = stage.lab.tenant.admin
    try:
        admin.patch("v1/Node", "dpu-host-2", {"metadata": {"labels": {HOST_LABEL: "true"}}})
        stage.wait_condition("NodesMapped", "False", reason="TenantNodeLabelValue")
        wait_for_event(stage, "dpu-2", "TenantNodeLabelValue", "selects an empty value")
        admin.patch("v1/Node", "dpu-host-2", {"metadata": {"labels": {HOST_LABEL: None}}})
        stage.wait_condition("NodesMapped", "False", reason="TenantNodeNotLabelled")
    finally:
        admin.patch("v1/Node", "dpu-host-2", {"metadata": {"labels": {HOST_LABEL: ""}}})
    stage.wait_condition("NodesMapped", "True")


def started(stage, node, container):
    """Report new container IDs for a DPU's ovnkube pod, as its kubelet would after a restart."""
    admin = stage.lab.infra.admin
    (pod,) = [pod for pod in admin.list("v1/Pod", "tenant-1") if pod["spec"]["nodeName"] == node]
    statuses = pod["status"]["containerStatuses"]
    for status in statuses:
        status["containerID"] = f"cri-o://{container}-{status['name']}"
    admin.patch("v1/Pod", name_of(pod), {"status": {"containerStatuses": statuses}}, "tenant-1", subresource="status")


def test_remapping_is_reported_until_restart(stage):
    started(stage, "dpu-1", "one")
    annotate(stage, "dpu-2", None)
    stage.wait_condition("NodesMapped", "False", reason="NotMapped")
    before = operand(stage)
    annotate(stage, "dpu-1", "dpu-host-2")
    wait_for_event(stage, "dpu-1", "TenantNodeChanged", "dpu-host-2 (annotation) instead of dpu-host-1")
    annotate(stage, "dpu-2", "dpu-host-1")
    found = stage.wait_condition("NodesMapped", "False", reason="TenantNodeChanged")
    assert (
        "dpu-1 is now mapped to the tenant's node dpu-host-2, but its ovnkube-node still serves dpu-host-1"
        in found["message"]
    )
    stage.wait_condition("Progressing", "True")
    started(stage, "dpu-1", "two")
    stage.wait_condition("NodesMapped", "True")
    assert operand(stage) == before
    assert variables(stage)["dpu-1"] == HOST + "TENANT_K8S_NODE=dpu-host-2\n"
    # Map it back and restart the container again, or later tests would wait for that restart.
    annotate(stage, "dpu-2", None)
    annotate(stage, "dpu-1", "dpu-host-1")
    stage.wait(
        lambda: variables(stage).get("dpu-1", "").startswith(HOST + "TENANT_K8S_NODE=dpu-host-1\n"),
        "dpu-1 to get its variables",
    )
    started(stage, "dpu-1", "three")
    annotate(stage, "dpu-2", "dpu-host-2")
    stage.wait_condition("NodesMapped", "True")
    stage.wait(lambda: variables(stage)["dpu-1"] == HOST + "TENANT_K8S_NODE=dpu-host-1\n", "the change to complete")


@pytest.fixture
def cards(stage):
    """Install the SR-IOV operator's node state CRD in the tenant, with no objects yet."""
    admin = stage.lab.tenant.admin
    admin.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": SRIOV}})
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    admin.apply(
        {
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            "metadata": {"name": "sriovnetworknodestates.sriovnetwork.openshift.io"},
            "spec": {
                "group": "sriovnetwork.openshift.io",
                "scope": "Namespaced",
                "names": {"plural": "sriovnetworknodestates", "kind": "SriovNetworkNodeState"},
                "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
            },
        }
    )
    stage.wait(lambda: _served(stage), "the tenant to serve SriovNetworkNodeStates")
    stage.lab.credentials.install(card_macs=True)
    yield stage
    admin.delete(CRD, "sriovnetworknodestates.sriovnetwork.openshift.io")


def _served(stage):
    found = stage.lab.tenant.admin.find(CRD, "sriovnetworknodestates.sriovnetwork.openshift.io") or {}
    conditions = (found.get("status") or {}).get("conditions") or []
    return any(each["type"] == "Established" and each["status"] == "True" for each in conditions)


def report_card(stage, node, mac):
    interface = {"mac": mac, "vendor": "15b3", "deviceID": "a2d6", "name": "ens1f0np0"}
    stage.lab.tenant.admin.apply(
        {
            "apiVersion": "sriovnetwork.openshift.io/v1",
            "kind": "SriovNetworkNodeState",
            "metadata": {"name": node, "namespace": SRIOV},
            "status": {"interfaces": [interface]},
        }
    )


def test_mac_address_maps_dpu_unless_annotated(cards):
    stage = cards
    before = operand(stage)
    report_card(stage, "dpu-host-1", CARD.upper())
    annotate(stage, "dpu-1", None)
    stage.wait_condition("NodesMapped", "False", reason="NotMapped")
    note = {"metadata": {"annotations": {HOST_PF_MACS: CARD}}}
    stage.lab.infra.admin.patch("v1/Node", "dpu-1", note)
    found = stage.wait_condition("NodesMapped", "True")
    assert "by the MAC addresses of their hosts' functions: dpu-1 in dpu-host-1." in found["message"]
    wait_for_event(stage, "dpu-1", "Mapped", f"dpu-1 is mapped to the tenant's node dpu-host-1 (MAC address {CARD}).")
    assert "TENANT_K8S_NODE=dpu-host-1\n" in variables(stage)["dpu-1"]
    # The mapping is kept when the tenant stops reporting the card.
    stage.lab.tenant.admin.delete(STATE, "dpu-host-1", SRIOV)
    annotate(stage, "dpu-2", "dpu-host-9")
    stage.wait_condition("NodesMapped", "False", reason="TenantNodeUnknown")
    assert "TENANT_K8S_NODE=dpu-host-1\n" in variables(stage)["dpu-1"]
    annotate(stage, "dpu-2", "dpu-host-2")
    report_card(stage, "dpu-host-1", CARD)
    # Another DPU is annotated with the same host.
    annotate(stage, "dpu-0", "dpu-host-1")
    stage.wait_condition("NodesMapped", "False", reason="TenantNodeShared")
    wait_for_event(stage, "dpu-1", "TenantNodeShared", "which is already mapped to dpu-0 by annotation")
    annotate(stage, "dpu-0", "dpu-host-0")
    stage.wait_condition("NodesMapped", "True")
    # If the annotation and the MAC address disagree, the annotation wins and the message warns about it.
    stage.lab.tenant.admin.delete(STATE, "dpu-host-1", SRIOV)
    report_card(stage, "dpu-host-2", CARD)
    annotate(stage, "dpu-1", "dpu-host-1")
    expected = f"By annotation, dpu-1 is mapped to dpu-host-1, and by its MAC address {CARD} to dpu-host-2."
    stage.wait(lambda: expected in stage.conditions()["NodesMapped"]["message"], "the conflict to be reported")
    assert stage.conditions()["NodesMapped"]["status"] == "True"
    wait_for_event(stage, "dpu-1", "TenantNodeDoubtful", expected)
    assert operand(stage) == before


def test_restart_does_not_repeat_events(stage):
    annotate(stage, "dpu-1", "dpu-host-7")  # a name that no other test uses
    stage.wait_condition("NodesMapped", "False", reason="TenantNodeUnknown")
    wait_for_event(stage, "dpu-1", "TenantNodeUnknown", "By annotation, dpu-1 is mapped to dpu-host-7")

    def events():
        found = stage.lab.infra.admin.list("v1/Event", "default")
        return sorted((name_of(each), each["metadata"]["resourceVersion"]) for each in found)

    before = events()
    stage.process.terminate()
    stage.process.start()
    annotate(stage, "dpu-2", "dpu-host-8")
    wait_for_event(stage, "dpu-2", "TenantNodeUnknown", "By annotation, dpu-2 is mapped to dpu-host-8")
    now = events()
    assert [name for name, _ in now if name.startswith("dpu-1.")] == [n for n, _ in before if n.startswith("dpu-1.")]
    assert set(before) <= set(now)
