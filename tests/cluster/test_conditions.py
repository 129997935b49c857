"""Each condition follows its fault and recovers, with the same message in the status, Events and log."""

import datetime as dt
import re
import shlex
import subprocess
import time

import pytest

from dpu_shared.node_report import NodeReport, State
from tests.cluster import health
from tests.cluster.agent_reports import report
from tools.lab.cluster.client import name_of
from tools.lab.kubelets import faults
from tools.lab.lab import DPUS
from tools.lab.stage import CONFIG
from tools.lab.tenant.credentials import OPERATOR
from tools.lab.tenant.tenant import NAMESPACE
from tools.programs import binaries
from tools.programs.waiting import slowness

pytestmark = pytest.mark.core

DOCUMENTED_SECONDS = 5.0
"""Seconds within which a condition must reflect the start or end of an outage."""
UNREACHABLE = "TenantClusterApiServerUnreachable"
DAEMON_SET = "apps/v1/DaemonSet"
RELEASE = "release.openshift.io/version"
COPIES = {"ovnkube-config": "ovnkube-config", "tenant-cluster-ca.crt": "kube-root-ca.crt"}
"""The copies in the interconnect topology, mapped to their sources."""


def within(stage, kind, status, began):
    """Wait for a condition and assert that it changed within DOCUMENTED_SECONDS of `began`."""
    found = stage.wait_condition(kind, status)
    took = time.monotonic() - began
    assert took < DOCUMENTED_SECONDS, f"{kind}={status} after {took:.1f} s"
    return found


def copies(stage):
    """Return the resourceVersion of each copy, which changes with every write."""
    admin = stage.lab.infra.admin
    return {
        name: admin.get("v1/ConfigMap", name, "tenant-1")["metadata"]["resourceVersion"]
        for name in COPIES
        if admin.find("v1/ConfigMap", name, "tenant-1")
    }


def copied(stage):
    """Return whether each copy's data equals its source's."""
    infra, tenant = stage.lab.infra.admin, stage.lab.tenant.admin
    for name, original in COPIES.items():
        copy, source = infra.find("v1/ConfigMap", name, "tenant-1"), tenant.find("v1/ConfigMap", original, NAMESPACE)
        if copy is None or source is None or copy["data"] != source["data"]:
            return False
    return True


def change_tenant(stage, text):
    """Make a harmless change to ovnkube-config in the tenant."""
    stage.lab.tenant.admin.patch("v1/ConfigMap", "ovnkube-config", {"data": {"lab-note": text}}, NAMESPACE)


def copied_value(stage):
    """Return the value written by `change_tenant`, as found in the copy."""
    copy = stage.lab.infra.admin.find("v1/ConfigMap", "ovnkube-config", "tenant-1") or {}
    return (copy.get("data") or {}).get("lab-note")


def daemon_set(stage):
    """Return the operator's DaemonSet."""
    return stage.lab.infra.admin.get(DAEMON_SET, "ovnkube-node", "tenant-1")


def test_healthy_resource_has_all_conditions(stage):
    resource = stage.resource()
    found = stage.conditions()
    assert {kind: each["status"] for kind, each in found.items()} == health.WANTED
    for each in found.values():
        assert each["reason"]
        assert each["message"][-1] in ".'", each
        assert each["observedGeneration"] == resource["metadata"]["generation"]
    assert resource["status"]["dpus"] == {"total": 3, "mapped": 3, "configured": 0, "unwell": []}


def test_status_event_and_log_share_one_message(stage):
    admin, uid = stage.lab.infra.admin, stage.resource()["metadata"]["uid"]
    log_offset = len(stage.process.text())

    def events():
        return admin.list("v1/Event", "tenant-1", fields=f"involvedObject.uid={uid}")

    before = {each["metadata"]["name"] for each in events()}
    stage.lab.tenant.network().set("cut")
    stage.wait_condition(UNREACHABLE, "True")
    stage.wait_condition("Degraded", "True")
    status = {f"{each['type']}={each['status']}: {each['message']}" for each in stage.conditions().values()}

    def events_recorded():
        return {each["message"] for each in events() if each["metadata"]["name"] not in before}

    def logged():
        lines = re.findall(r" INFO +tenant-1/cluster: (\w+=\w+) \w+: (.+)", stage.process.text()[log_offset:])
        return {f"{what}: {message}" for what, message in lines}

    kinds = {UNREACHABLE, "TenantObjectsSynced", "TenantCredentialsValid", "Degraded"}
    stage.wait(
        lambda: {each.partition("=")[0] for each in events_recorded() & logged()} >= kinds,
        "the Events and log lines",
    )
    assert events_recorded() == logged()
    assert events_recorded() <= status
    warnings = {each["message"].partition("=")[0] for each in events() if each["type"] == "Warning"} & kinds
    assert {UNREACHABLE, "Degraded"} <= warnings


def test_pod_security_rejection_suggests_a_fix(stage):
    admin, enforce = stage.lab.infra.admin, "pod-security.kubernetes.io/enforce"
    admin.patch("v1/Namespace", "tenant-1", {"metadata": {"labels": {enforce: "baseline"}}})
    stage.wait(lambda: "baseline" in str(admin.get("v1/Namespace", "tenant-1")), "the label")
    assert stage.conditions()["OvnKubeReady"]["status"] == "True", "running pods are kept"
    for pod in admin.list("v1/Pod", "tenant-1", labels="app=ovnkube-node"):
        admin.delete("v1/Pod", name_of(pod), "tenant-1")
    message = stage.wait_condition("OvnKubeReady", "False", reason="PodsRefused")["message"]
    assert "Namespace tenant-1 admits baseline pods only" in message

    command = shlex.split(message.split("`")[1])
    assert command[0] == "kubectl"
    subprocess.run(
        [binaries.path("kubectl"), "--kubeconfig", stage.lab.infra.direct_kubeconfig, *command[1:]], check=True
    )
    # The DaemonSet controller backs off after each rejected pod.
    stage.wait_condition("OvnKubeReady", "True", timeout=60)


def test_outage_and_recovery_are_reported_in_5s(stage):
    before, operand = copies(stage), daemon_set(stage)["metadata"]["generation"]
    began, clock = time.monotonic(), dt.datetime.now(dt.UTC)
    stage.lab.tenant.network().set("cut")
    found = within(stage, UNREACHABLE, "True", began)
    turned = dt.datetime.fromisoformat(found["lastTransitionTime"])
    assert -1 <= (turned - clock).total_seconds() < DOCUMENTED_SECONDS
    assert "127.0.0.1" in found["message"]
    # Unknown states are reported as Unknown, not False, and running pods are not touched.
    stage.wait_condition("TenantObjectsSynced", "Unknown", reason="TenantNotAnswering")
    stage.wait_condition("TenantCredentialsValid", "Unknown", reason="NotVerified")
    assert "TenantClusterApiServerUnreachable" in stage.wait_condition("Degraded", "True")["message"]
    now = stage.conditions()
    assert {kind: now[kind]["status"] for kind in ("OvnKubeReady", "Available", "MachineConfigApplied")} == {
        "OvnKubeReady": "True", "Available": "True", "MachineConfigApplied": "True",
    }  # fmt: skip
    assert copies(stage) == before
    assert daemon_set(stage)["metadata"]["generation"] == operand
    began = time.monotonic()
    stage.lab.tenant.network().set("pass")
    within(stage, UNREACHABLE, "False", began)
    health.wait_healthy(stage)
    assert copies(stage) == before


def test_change_during_outage_is_synced_afterwards(stage):
    stage.lab.tenant.network().set("cut")
    stage.wait_condition(UNREACHABLE, "True")
    change_tenant(stage, "made during the cut")
    began = time.monotonic()
    stage.lab.tenant.network().set("pass")
    stage.wait(lambda: copied_value(stage) == "made during the cut", "the change to arrive")
    assert time.monotonic() - began < DOCUMENTED_SECONDS * slowness()


def test_slow_tenant_is_not_unreachable(stage):
    # A frozen stream is detected after 75 s of silence; tests/wire covers that with a fake clock.
    mark = stage.conditions()[UNREACHABLE]["lastTransitionTime"]
    stage.lab.tenant.network().set("slow", 300)
    change_tenant(stage, "slowly")
    stage.wait(lambda: copied_value(stage) == "slowly", "the change to arrive")
    assert stage.conditions()[UNREACHABLE]["lastTransitionTime"] == mark


@pytest.mark.exhaustive
def test_survives_tenant_api_server_restart(stage):
    before = copies(stage)
    stage.lab.tenant.restart_api()
    began = time.monotonic()
    within(stage, UNREACHABLE, "False", began)
    assert copies(stage) == before
    change_tenant(stage, "after the restart")
    stage.wait(lambda: copied_value(stage) == "after the restart", "the next change to arrive")
    health.wait_healthy(stage)


@pytest.mark.exhaustive
def test_survives_infra_api_server_restart(stage):
    running, before = stage.process.process, copies(stage)
    stage.lab.infra.restart_api()
    change_tenant(stage, "after the restart of infra")
    stage.wait(lambda: copied_value(stage) == "after the restart of infra", "the next change to be written", 60)
    assert stage.process.alive()
    assert stage.process.process is running
    stage.lab.infra.admin.patch(CONFIG, "cluster", {"spec": {"kubeConfigFile": "other"}}, "tenant-1")
    stage.wait_condition("TenantCredentialsValid", "False", reason="SecretNotFound", timeout=60)
    assert copies(stage)["tenant-cluster-ca.crt"] == before["tenant-cluster-ca.crt"]


def test_copies_follow_their_sources(stage):
    assert copied(stage)
    change_tenant(stage, "new")
    stage.wait(lambda: copied_value(stage) == "new", "the change to arrive")
    stage.lab.tenant.admin.patch("v1/ConfigMap", "ovnkube-config", {"data": {"lab-note": None}}, NAMESPACE)
    stage.wait(lambda: copied(stage), "the key to be removed")
    assert copied_value(stage) is None


@pytest.mark.parametrize(
    "harm",
    [
        {"data": {"ca.crt": "not what the tenant has"}},
        {"data": {"extra": "a key that the tenant has not"}},
        {"metadata": {"annotations": {"dpu.openshift.io/copied-from": "elsewhere"}}},
    ],
    ids=["a changed key", "an extra key", "another origin"],
)
def test_edited_copy_is_repaired(stage, harm):
    admin = stage.lab.infra.admin
    before = admin.get("v1/ConfigMap", "tenant-cluster-ca.crt", "tenant-1")

    def is_restored():
        now = admin.get("v1/ConfigMap", "tenant-cluster-ca.crt", "tenant-1")
        return bool(now["data"] == before["data"] and _notes(now) == _notes(before))

    harmed = admin.patch("v1/ConfigMap", "tenant-cluster-ca.crt", harm, "tenant-1")
    assert harmed["metadata"]["resourceVersion"] != before["metadata"]["resourceVersion"]
    stage.wait(is_restored, "the copy to be restored")


def _notes(item):
    return item["metadata"]["annotations"]


def test_deleted_copy_is_recreated(stage):
    stage.lab.infra.admin.delete("v1/ConfigMap", "ovnkube-config", "tenant-1")
    stage.wait(lambda: copied(stage), "the copy to be recreated")


def test_copy_is_deleted_and_restored_with_source(stage):
    admin, operand = stage.lab.infra.admin, daemon_set(stage)["metadata"]
    stage.lab.tenant.admin.delete("v1/ConfigMap", "ovnkube-config", NAMESPACE)
    found = stage.wait_condition("TenantObjectsSynced", "False", reason="TenantObjectMissing")
    assert "ConfigMap ovnkube-config does not exist in the tenant" in found["message"]
    stage.wait(lambda: admin.find("v1/ConfigMap", "ovnkube-config", "tenant-1") is None, "the copy to be deleted")
    # Derived objects and pods are kept.
    assert daemon_set(stage)["metadata"]["generation"] == operand["generation"]
    assert stage.conditions()["OvnKubeReady"]["status"] == "True"
    stage.lab.contents.restore()
    health.wait_healthy(stage)
    assert copied(stage)
    assert daemon_set(stage)["metadata"]["uid"] == operand["uid"]


def test_copy_is_deleted_only_after_list_confirms(stage):
    tenant, infra = stage.lab.tenant.admin, stage.lab.infra.admin
    role = tenant.get("rbac.authorization.k8s.io/v1/Role", OPERATOR, NAMESPACE)
    unlisted = {"verbs": ["watch"]}
    rules = [rule | unlisted if "configmaps" in rule["resources"] else rule for rule in role["rules"]]
    tenant.replace(role | {"rules": rules})
    tenant.delete("v1/ConfigMap", "ovnkube-config", NAMESPACE)
    found = stage.wait_condition("TenantObjectsSynced", "False", reason="TenantAccessDenied")
    assert "ovnkube-config" in found["message"]
    assert infra.find("v1/ConfigMap", "ovnkube-config", "tenant-1")
    stage.lab.credentials.install()
    stage.wait(lambda: infra.find("v1/ConfigMap", "ovnkube-config", "tenant-1") is None, "the copy to be deleted", 60)
    stage.wait_condition("TenantObjectsSynced", "False", reason="TenantObjectMissing")


def test_ovnkube_ready_follows_pod_readiness(stage):
    faults.hold(stage.lab.infra.admin, "tenant-1", "ovnkube-node")
    found = stage.wait_condition("OvnKubeReady", "False", reason="NoPodReady")
    assert "None of 3 pods" in found["message"]
    stage.wait_condition("Available", "False", reason="NoPodReady")
    assert stage.conditions()["Degraded"]["status"] == "False"  # starting pods are not a fault yet
    faults.release(stage.lab.infra.admin, "tenant-1", "ovnkube-node")
    assert "All 3 pods" in stage.wait_condition("OvnKubeReady", "True")["message"]
    stage.wait_condition("Available", "True")


def annotate(stage, node, **annotations):
    """Set `dpu.openshift.io/` annotations on a Node."""
    notes = {f"dpu.openshift.io/{key.replace('_', '-')}": value for key, value in annotations.items()}
    stage.lab.infra.admin.patch("v1/Node", node, {"metadata": {"annotations": notes}})


@pytest.mark.parametrize(
    ("annotation", "message"),
    [
        (None, "2 of 3 DPUs are mapped to a tenant node. dpu-1 has no tenant node. Annotate the Node"),
        ("dpu-host-0", "More than one DPU is mapped to the tenant's node dpu-host-0: dpu-0, dpu-1."),
        (
            "dpu-host-9",
            "By annotation, dpu-1 is mapped to dpu-host-9, but the tenant has no such node. Correct the name, or let",
        ),
        ("worker-0", "the tenant's node worker-0, which is not labelled network.operator.openshift.io/dpu-host"),
    ],
    ids=["nothing", "another's", "unknown", "not a DPU host"],
)
def test_nodes_mapped_requires_one_to_one_mapping(stage, annotation, message):
    annotate(stage, "dpu-1", tenant_node=annotation)
    assert message in stage.wait_condition("NodesMapped", "False")["message"]
    # A DPU that is mapped to an ordinary worker only waits for its hand-over. Its former host is the problem.
    waits = annotation == "worker-0"
    degraded = stage.wait_condition("Degraded", "True")["message"]
    assert degraded.startswith("No DPU serves" if waits else "NodesMapped: ")
    assert stage.resource()["status"]["dpus"]["unwell"] == ([] if waits else ["dpu-1"])
    assert stage.resource()["status"]["findings"]["hostsWithoutDpu"] == ["dpu-host-1"]
    # The other DPUs are not affected.
    variables = stage.lab.infra.admin.get("v1/ConfigMap", "ovnkube-node-env", "tenant-1")["data"]
    assert "dpu-host-0" in variables["dpu-0"]
    assert "TENANT_K8S_NODE" not in variables.get("dpu-1", "")
    annotate(stage, "dpu-1", tenant_node="dpu-host-1")
    stage.wait_condition("NodesMapped", "True")
    stage.wait_condition("Degraded", "False")


def test_env_overrides_map_unannotated_dpu(stage):
    annotate(stage, "dpu-1", tenant_node=None)
    stage.wait_condition("NodesMapped", "False")
    overrides = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "env-overrides", "namespace": "tenant-1"},
        "data": {"dpu-1": "TENANT_K8S_NODE=dpu-host-1\n"},
    }
    stage.lab.infra.admin.create(overrides)
    stage.wait_condition("NodesMapped", "True")


def test_version_aligned_requires_matching_image(stage):
    running = daemon_set(stage)
    for name in ("ovnkube-node-dpu-host", "ovnkube-node"):
        stage.lab.tenant.admin.patch(DAEMON_SET, name, {"metadata": {"annotations": {RELEASE: "4.21.0"}}}, NAMESPACE)
    found = stage.wait_condition("VersionAligned", "False", reason="VersionDiffers")
    assert "4.21.0" in found["message"]
    assert "4.20.3" in found["message"]
    stage.wait(lambda: stage.resource()["status"]["tenantVersion"] == "4.21.0", "the status to have the release")
    now = daemon_set(stage)["spec"]["template"]["spec"]["containers"]
    assert [each["image"] for each in now] == [
        each["image"] for each in running["spec"]["template"]["spec"]["containers"]
    ]
    infra = {"metadata": {"annotations": {RELEASE: "4.21.0"}}}
    stage.lab.infra.admin.patch(DAEMON_SET, "ovnkube-node", infra, "openshift-ovn-kubernetes")
    assert "4.21.0" in stage.wait_condition("VersionAligned", "True")["message"]


@pytest.mark.parametrize(
    ("harm", "reason", "message", "degraded"),
    [
        (
            lambda stage: report(stage, "dpu-2", boot_id="the boot before"),
            "StaleReport",
            "another configuration or boot",
            "False",
        ),
        (
            lambda stage: report(stage, "dpu-2", config_hash="of yesterday"),
            "StaleReport",
            "another configuration or boot",
            "False",
        ),
        (
            lambda stage: report(stage, "dpu-2", State.DEGRADED, "The eswitch refused."),
            "Degraded",
            "dpu-2: The eswitch refused.",
            "True",
        ),
        (
            lambda stage: report(stage, "dpu-2", State.REBOOT_REQUIRED, "It waits."),
            "RebootRequired",
            "Reboot it when its host",
            "True",
        ),
    ],
    ids=["a stale boot id", "a stale hash", "a degraded host", "a pending reboot"],
)
def test_hosts_configured_requires_current_reports(stage, harm, reason, message, degraded):
    for node in DPUS:
        report(stage, node)
    stage.wait_condition("HostsConfigured", "True")
    assert stage.resource()["status"]["dpus"]["configured"] == 3
    harm(stage)
    found = stage.wait_condition("HostsConfigured", "False", reason=reason)
    assert message in found["message"]
    assert "2 of 3 DPUs" in found["message"]
    stage.wait_condition("Degraded", degraded)
    report(stage, "dpu-2")
    stage.wait_condition("HostsConfigured", "True")
    gone = dict.fromkeys(NodeReport(State.READY).to_annotations())
    for node in DPUS:
        stage.lab.infra.admin.patch("v1/Node", node, {"metadata": {"annotations": gone}})
    stage.wait_condition("HostsConfigured", "Unknown", reason="NotReported")
