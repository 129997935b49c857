"""A host is drained before its DPU goes down, with real evictions, disruption budgets and `kubectl drain`."""

import datetime as dt
import shlex
import subprocess
import time

import pytest

from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL, POOL_LABEL
from dpu_shared.node_report import HOST_DRAINED, State
from dpu_shared.steps import Disruption
from tests.cluster import health, root_cause
from tests.cluster.agent_reports import report
from tests.cluster.host_drains import (
    DRAINS,
    GATES,
    HOSTS,
    SHOP,
    connect,
    controllers_in,
    cordoned,
    dpu_returns,
    drain,
    drains,
    held,
    host,
    pods_on,
    power_cut,
    protect,
    run_pod,
    switch,
)
from tools.lab.cluster import mco_rules
from tools.lab.cluster.client import ApiError, annotations_of, name_of
from tools.lab.cluster.writegate import WriteGate
from tools.lab.lab import DPUS
from tools.lab.stage import CONFIG
from tools.lab.tenant.credentials import NAMESPACE, OPERATOR, mint
from tools.programs import binaries
from tools.programs.waiting import eventually

__all__ = ["drains"]


@pytest.fixture(scope="module")
def tenant_with_controllers(running_lab):
    with controllers_in(running_lab.tenant):
        yield


def gates(stage):
    return [name_of(pod) for pod in stage.lab.infra.admin.list("v1/Pod", "tenant-1", labels="app=dpu-drain-gate")]


def test_dpu_drain_waits_for_host_drain(drains):
    run_pod(drains, HOSTS[1])
    protect(drains)
    draining = drain(drains, DPUS[1])
    message = drains.wait_condition(DRAINS, "False", reason="EvictionRefused")["message"]
    assert "pod shop/web-0 can't be evicted from its host dpu-host-1" in message
    assert cordoned(drains, HOSTS[1])
    assert draining.poll() is None
    root_cause.wait_for_cause(
        drains, DPUS[1], "pod shop/web-0 can't be evicted", "kubectl patch pod -n tenant-1 dpu-drain-gate-"
    )
    drains.lab.tenant.admin.delete("policy/v1/PodDisruptionBudget", "web", SHOP)
    output, _ = draining.communicate(timeout=60)
    assert draining.returncode == 0, output.decode()
    assert pods_on(drains, HOSTS[1]) == []
    drains.wait_condition(DRAINS, "True", reason="HostDrained", contains="is cordoned until its DPU dpu-1")
    root_cause.wait_for_cause(drains, DPUS[1], "The host dpu-host-1 is cordoned until its DPU dpu-1 serves it again.")
    dpu_returns(drains, DPUS[1])
    drains.wait(lambda: not held(drains, HOSTS[1]), "the host to be released")
    assert not cordoned(drains, HOSTS[1])
    drains.wait_condition(DRAINS, "True", reason="NoDrain")
    drains.wait_condition(GATES, "True")


def test_manually_cordoned_host_stays_cordoned(drains):
    drains.lab.tenant.admin.patch("v1/Node", HOSTS[0], {"spec": {"unschedulable": True}})
    draining = drain(drains, DPUS[0])
    output, _ = draining.communicate(timeout=90)
    assert draining.returncode == 0, output.decode()
    assert held(drains, HOSTS[0])
    dpu_returns(drains, DPUS[0])
    drains.wait(lambda: not held(drains, HOSTS[0]), "the host to be released")
    assert cordoned(drains, HOSTS[0])
    drains.lab.tenant.admin.patch("v1/Node", HOSTS[0], {"spec": {"unschedulable": None}})


def test_cordoning_a_dpu_does_not_drain_its_host(drains):
    run_pod(drains, HOSTS[2])
    drains.lab.infra.admin.patch("v1/Node", DPUS[2], {"spec": {"unschedulable": True}})
    # Drain another DPU to prove that the operator has reconciled since the cordon.
    output, _ = drain(drains, DPUS[0]).communicate(timeout=90)
    assert held(drains, HOSTS[0]), output.decode()
    assert not held(drains, HOSTS[2])
    assert pods_on(drains, HOSTS[2]) == ["web-0"]


@pytest.mark.long
def test_tenant_outage_blocks_drain_until_override(drains):
    drains.lab.tenant.network().set("cut")
    drains.wait_condition("TenantClusterApiServerUnreachable", "True")
    draining = drain(drains, DPUS[1])
    message = drains.wait_condition(DRAINS, "False", reason="HostNotKnown")["message"]
    assert draining.poll() is None
    root_cause.wait_for_cause(drains, DPUS[1], "connection refused", "check that server")
    command = shlex.split(message.partition("`")[2].partition("`")[0])
    assert command[:4] == ["kubectl", "patch", "pod", "-n"], message
    config = f"--kubeconfig={drains.lab.infra.admin_kubeconfig}"
    subprocess.run([binaries.path("kubectl"), config, *command[1:]], check=True, capture_output=True)
    output, _ = draining.communicate(timeout=60)
    assert draining.returncode == 0, output.decode()


@pytest.mark.long
def test_drain_stays_blocked_across_upgrade(drains):
    """Earlier versions protected the gates with a PodDisruptionBudget, and used a second pod to detect a drain."""
    admin, where = drains.lab.infra.admin, "tenant-1"
    drains.process.kill()
    ours = admin.get("apps/v1/ReplicaSet", "dpu-drain-gate", where)
    meta = {key: ours["metadata"][key] for key in ("namespace", "labels", "annotations", "ownerReferences")}
    selector = {"matchLabels": {"app": "dpu-drain-gate"}}
    budget = {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": meta | {"name": "dpu-drain-gate"}}
    admin.create(budget | {"spec": {"maxUnavailable": 0, "selector": selector}})
    signal = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": meta | {"name": "dpu-drain-signal"}}
    labels = {"matchLabels": {"app": "dpu-drain-signal"}}
    pod = {"metadata": {"labels": labels["matchLabels"]}, "spec": ours["spec"]["template"]["spec"]}
    admin.create(signal | {"spec": {"replicas": 0, "selector": labels, "template": pod}})
    for gate in gates(drains):
        admin.patch("v1/Pod", gate, {"metadata": {"finalizers": None}}, where)
    run_pod(drains, HOSTS[1])
    draining = drain(drains, DPUS[1])
    eventually(lambda: admin.get("v1/Node", DPUS[1])["spec"].get("unschedulable"), "the DPU to be cordoned")
    assert draining.poll() is None
    drains.process.start()
    output, _ = draining.communicate(timeout=90)
    assert draining.returncode == 0, output.decode()
    assert pods_on(drains, HOSTS[1]) == []
    for kind, name in (("policy/v1/PodDisruptionBudget", "dpu-drain-gate"), ("apps/v1/ReplicaSet", "dpu-drain-signal")):
        drains.wait(lambda kind=kind, name=name: admin.find(kind, name, where) is None, f"{kind} {name} to be deleted")


@pytest.mark.long
def test_pool_update_drains_hosts_despite_crashes(drains):
    for index, name in enumerate(HOSTS):
        run_pod(drains, name, f"web-{index}")
    health.set_rolling(drains)
    gone = []

    def reboots():
        """Report for each DPU that has rebooted, and kill and restart the operator each time."""
        for index, dpu in enumerate(DPUS):
            node = drains.lab.infra.admin.get("v1/Node", dpu)
            notes = node["metadata"]["annotations"]
            if notes["dpu.openshift.io/agent-boot-id"] != node["status"]["nodeInfo"]["bootID"]:
                assert pods_on(drains, HOSTS[index]) == []
                gone.append(dpu)
                report(drains, dpu)
                drains.process.kill()
                drains.process.start()
        return len(gone) == len(DPUS) and not any(held(drains, name) or cordoned(drains, name) for name in HOSTS)

    drains.wait(reboots, "all DPUs to have rebooted, and their hosts to be in use", timeout=120)
    assert sorted(gone) == list(DPUS)


def test_link_flap_is_allowed_once_host_is_drained(drains):
    admin = drains.lab.infra.admin

    def drained_annotation():
        return admin.get("v1/Node", DPUS[0])["metadata"]["annotations"].get(HOST_DRAINED)

    run_pod(drains, HOSTS[0])
    report(drains, DPUS[0], State.BLOCKED, "It waits.", waits_for=Disruption.LINK_FLAP)
    boot = admin.get("v1/Node", DPUS[0])["status"]["nodeInfo"]["bootID"]
    drains.wait(lambda: drained_annotation() == boot, "the DPU's drained annotation to be set")
    assert pods_on(drains, HOSTS[0]) == []
    report(drains, DPUS[0])
    drains.wait(lambda: (drained_annotation() or "").startswith("ended"), "the DPU's drained annotation to be removed")
    assert cordoned(drains, HOSTS[0])
    time.sleep(1.1)  # report times have one-second resolution
    report(drains, DPUS[0])
    drains.wait(lambda: not held(drains, HOSTS[0]), "the host to be released")
    assert drained_annotation() is None


MAINTENANCE_KIND = "nodemaintenance.medik8s.io/v1beta1/NodeMaintenance"


@pytest.fixture
def maintenance_crd(drains):
    """Install the NodeMaintenance CRD in the tenant."""
    admin, names = drains.lab.tenant.admin, {"kind": "NodeMaintenance", "plural": "nodemaintenances"}
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    version = {"name": "v1beta1", "served": True, "storage": True, "schema": schema, "subresources": {"status": {}}}
    spec = {"group": "nodemaintenance.medik8s.io", "scope": "Cluster", "names": names, "versions": [version]}
    meta = {"name": "nodemaintenances.nodemaintenance.medik8s.io"}
    kind = "apiextensions.k8s.io/v1/CustomResourceDefinition"
    admin.create(
        {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": meta, "spec": spec}
    )

    def served():
        try:
            return admin.list(MAINTENANCE_KIND) == []
        except ApiError:
            return False

    eventually(served, "NodeMaintenances to be served")
    yield drains
    admin.delete(kind, meta["name"])


@pytest.mark.parametrize("before", [False, True], ids=["previously schedulable", "previously cordoned"])
def test_drain_uses_node_maintenance_if_available(maintenance_crd, *, before):
    admin = maintenance_crd.lab.tenant.admin
    run_pod(maintenance_crd, HOSTS[0])
    admin.patch("v1/Node", HOSTS[0], {"spec": {"unschedulable": before or None}})
    draining = drain(maintenance_crd, DPUS[0])
    maintenance_crd.wait(lambda: admin.list(MAINTENANCE_KIND), "a NodeMaintenance")
    (maintenance,) = admin.list(MAINTENANCE_KIND)
    assert maintenance["spec"]["nodeName"] == HOSTS[0]
    assert pods_on(maintenance_crd, HOSTS[0]) == ["web-0"]
    # Act as the node maintenance operator: evict the pods, and uncordon the node when the object is deleted.
    admin.evict(admin.get("v1/Pod", "web-0", SHOP))
    admin.patch(MAINTENANCE_KIND, name_of(maintenance), {"metadata": {"finalizers": ["dpu-test.invalid/uncordon"]}})
    admin.patch(MAINTENANCE_KIND, name_of(maintenance), {"status": {"phase": "Succeeded"}}, subresource="status")
    output, _ = draining.communicate(timeout=60)
    assert draining.returncode == 0, output.decode()
    dpu_returns(maintenance_crd, DPUS[0])

    def is_terminating():
        return "deletionTimestamp" in admin.get(MAINTENANCE_KIND, name_of(maintenance))["metadata"]

    maintenance_crd.wait(is_terminating, "the NodeMaintenance to be deleted")
    admin.patch("v1/Node", HOSTS[0], {"spec": {"unschedulable": None}})
    admin.patch(MAINTENANCE_KIND, name_of(maintenance), {"metadata": {"finalizers": None}})
    maintenance_crd.wait(lambda: not held(maintenance_crd, HOSTS[0]), "the host to be released")
    assert cordoned(maintenance_crd, HOSTS[0]) == before
    admin.patch("v1/Node", HOSTS[0], {"spec": {"unschedulable": None}})


@pytest.mark.long
def test_missing_drain_permissions_are_reported(drains):
    drains.lab.credentials.install()
    drains.process.restart()
    message = drains.wait_condition(DRAINS, "False", reason="DrainNotPermitted")["message"]
    assert "may not cordon nodes or evict pods" in message
    run_pod(drains, HOSTS[1])
    draining = drain(drains, DPUS[1])
    dpu = drains.lab.infra.admin
    eventually(lambda: dpu.get("v1/Node", DPUS[1])["spec"].get("unschedulable"), "the DPU to be cordoned")
    drains.lab.credentials.install(maintenance=True)
    drains.process.restart()  # otherwise it would take up to a minute to recheck
    output, _ = draining.communicate(timeout=90)
    assert draining.returncode == 0, output.decode()
    assert pods_on(drains, HOSTS[1]) == []


@pytest.mark.long
def test_permissions_revoked_mid_drain_are_reported(drains):
    run_pod(drains, HOSTS[1])
    protect(drains)
    draining = drain(drains, DPUS[1])
    drains.wait_condition(DRAINS, "False", reason="EvictionRefused")
    drains.lab.credentials.install()
    message = drains.wait_condition(DRAINS, "False", reason="DrainNotPermitted")["message"]
    assert "may not cordon nodes or evict pods" in message
    assert "`dpu-operator tenant-rbac --maintenance`" in message
    assert draining.poll() is None
    root_cause.wait_for_cause(drains, DPUS[1], "may not cordon nodes", "dpu-operator tenant-rbac --maintenance")
    drains.lab.tenant.admin.delete("policy/v1/PodDisruptionBudget", "web", SHOP)
    drains.lab.credentials.install(maintenance=True)
    drains.process.restart()  # otherwise it would take up to a minute to recheck
    output, _ = draining.communicate(timeout=90)
    assert draining.returncode == 0, output.decode()


@pytest.fixture
def restore_labels(drains):
    """Restore the hosts' labels after the test."""
    nodes = {name: host(drains, name)["metadata"]["labels"] for name in HOSTS}
    yield drains
    for name, labels in nodes.items():
        drains.lab.tenant.admin.patch("v1/Node", name, {"metadata": {"labels": labels}})
    health.repair(drains)
    health.start_and_wait(drains)


@pytest.mark.long
def test_deletion_drains_hosts_one_at_a_time(restore_labels):
    stage, tenant, infra = restore_labels, restore_labels.lab.tenant.admin, restore_labels.lab.infra.admin
    for index, name in enumerate(HOSTS):
        run_pod(stage, name, f"web-{index}")
        tenant.patch(
            "v1/Node", name, {"metadata": {"labels": {POOL_LABEL: None}}}
        )  # its own Open vSwitch was never disabled
    before = {dpu: _configuration(stage, dpu) for dpu in DPUS}
    infra.delete(CONFIG, "cluster", "tenant-1")
    helped = []

    def removed():
        """Take back each host that the operator asks for, and kill and restart the operator each time."""
        without = [HOSTS[index] for index, dpu in enumerate(DPUS) if _configuration(stage, dpu) != before[dpu]]
        assert len(without) <= len(helped) + 1
        if health.gone(stage):
            return True
        assert infra.find("apps/v1/DaemonSet", "ovnkube-node", "tenant-1"), "the budget still covers the other hosts"
        if len(without) > len(helped) and stage.conditions()[DRAINS]["reason"] == "HostWithoutNetwork":
            (name,) = set(without) - set(helped)
            assert pods_on(stage, name) == []
            assert cordoned(stage, name)
            message = stage.conditions()["MachineConfigApplied"]["message"]
            assert f"take-back --tenant-kubeconfig ADMIN {name}`" in message
            tenant.patch("v1/Node", name, {"metadata": {"labels": {DPU_HOST_LABEL: None}}})
            helped.append(name)
            stage.process.kill()
            stage.process.start()
        return False

    stage.wait(removed, "the resource to be gone", timeout=240)
    assert sorted(helped) == list(HOSTS)
    assert not any(held(stage, name) or cordoned(stage, name) for name in HOSTS)
    stage.wait(lambda: gates(stage) == [], "the gates to be gone")


def _configuration(stage, dpu):
    return annotations_of(stage.lab.infra.admin.get("v1/Node", dpu))[mco_rules.CURRENT]


@pytest.mark.parametrize(
    ("kind", "name", "namespace"), [(CONFIG, "cluster", "tenant-1"), ("v1/Namespace", "tenant-1", None)]
)
def test_forced_deletion_releases_hosts_and_gates(drains, kind, name, namespace):
    admin = drains.lab.infra.admin
    output, _ = drain(drains, DPUS[0]).communicate(timeout=90)
    assert held(drains, HOSTS[0]), output.decode()
    # The DPU is back, but its agent has not reported yet.
    admin.patch("v1/Node", DPUS[0], {"status": {"nodeInfo": {"bootID": "the next boot"}}}, subresource="status")
    admin.patch("v1/Node", DPUS[0], {"spec": {"unschedulable": None}})
    if namespace:
        admin.patch(kind, name, health.SKIP_WAIT, namespace)
    admin.delete(kind, name, namespace)
    drains.wait(lambda: admin.find(kind, name, namespace) is None, f"the {kind} to be gone", timeout=90)
    if namespace:
        drains.wait(lambda: gates(drains) == [], "the gates to be gone")
    else:
        drains.tenant_namespace(kubeconfig=health.good_kubeconfig(drains))
    assert not held(drains, HOSTS[0])
    assert not cordoned(drains, HOSTS[0])
    health.repair(drains)
    health.start_and_wait(drains)


@pytest.mark.long
def test_forced_deletion_during_downtime_releases_hosts(drains):
    admin = drains.lab.infra.admin
    output, _ = drain(drains, DPUS[0]).communicate(timeout=90)
    assert held(drains, HOSTS[0]), output.decode()
    drains.process.kill()
    admin.patch("v1/Node", DPUS[0], {"spec": {"unschedulable": None}})
    admin.patch(CONFIG, "cluster", health.SKIP_WAIT, "tenant-1")
    admin.delete(CONFIG, "cluster", "tenant-1")
    drains.process.start()
    drains.wait(lambda: health.gone(drains), "the resource to be gone", timeout=90)
    drains.wait(lambda: gates(drains) == [], "the gates to be gone")
    assert not held(drains, HOSTS[0])
    assert not cordoned(drains, HOSTS[0])
    health.repair(drains)
    health.start_and_wait(drains)


@pytest.mark.long
def test_deleting_an_ignored_resource_keeps_the_drain_blocked(drains):
    admin = drains.lab.infra.admin
    run_pod(drains, HOSTS[0])
    protect(drains)
    (gate,) = admin.list("v1/Pod", "tenant-1", labels="app=dpu-drain-gate", fields=f"spec.nodeName={DPUS[0]}")
    admin.patch("v1/Node", DPUS[0], {"spec": {"unschedulable": True}})
    admin.delete("v1/Pod", name_of(gate), "tenant-1")
    drains.wait_condition(DRAINS, "False", reason="EvictionRefused")
    admin.create(drains.resource() | {"metadata": {"name": "second", "namespace": "tenant-1"}})
    drains.wait_condition("Degraded", "True", reason="PoolConflict", name="second")
    admin.delete(CONFIG, "second", "tenant-1")
    drains.wait(lambda: admin.find(CONFIG, "second", "tenant-1") is None, "the second resource to be gone")
    assert name_of(gate) in gates(drains)


@pytest.mark.long
def test_pool_update_resumes_after_drain_timeout(drains):
    run_pod(drains, HOSTS[0])
    protect(drains)
    drains.lab.mco.timing(drain_timeout=2)
    health.set_rolling(drains)
    found = drains.wait_condition("MachineConfigApplied", "False", reason="NodeDegraded")
    assert "failed to drain node: dpu-0" in found["message"]
    drains.wait_condition(DRAINS, "False", reason="EvictionRefused")
    drains.lab.tenant.admin.delete("policy/v1/PodDisruptionBudget", "web", SHOP)

    def updated():
        for dpu in DPUS:  # agents report after each boot
            report(drains, dpu)
        return drains.conditions()["MachineConfigApplied"]["status"] == "True"

    drains.wait(updated, "the pool to be updated", timeout=90)
    assert pods_on(drains, HOSTS[0]) == []


@pytest.mark.long
def test_drain_survives_a_kill_after_each_write(drains):
    tenant, kills = drains.lab.tenant, 0
    for number in range(2):
        run_pod(drains, HOSTS[0], f"web-{number}")
    with WriteGate(tenant, mint(tenant.admin, NAMESPACE, OPERATOR), allowed=0) as gate:
        health.put_kubeconfig(drains, gate.access().kubeconfig())
        reached = "TenantClusterApiServerUnreachable"
        drains.wait(
            lambda: f":{gate.port} " in drains.conditions()[reached]["message"], "the operator to rely on the gate"
        )

        def killed(done):
            """Return `done()`. If a write is blocked, first kill the operator, allow one more write and restart it."""
            nonlocal kills
            if gate.holding.is_set():
                kills += 1
                drains.process.kill()
                gate.allow(1)
                drains.process.start()
            return done()

        draining = drain(drains, DPUS[0])
        drains.wait(lambda: killed(lambda: draining.poll() is not None), "the drain to end", timeout=120)
        output, _ = draining.communicate()
        assert draining.returncode == 0, output.decode()
        assert pods_on(drains, HOSTS[0]) == []
        dpu_returns(drains, DPUS[0])
        drains.wait(lambda: killed(lambda: not held(drains, HOSTS[0])), "the host to be released", timeout=60)
        assert not cordoned(drains, HOSTS[0])
        assert kills >= 4  # cordon, two evictions, uncordon
        gate.open()
        health.put_kubeconfig(drains, health.good_kubeconfig(drains))
        drains.wait_condition(DRAINS, "True", reason="NoDrain")


CONNECTED = "HostPodsConnected"


def test_pods_disconnected_by_reboot_are_reported(drains):
    switch(drains, "Disabled")
    drains.lab.credentials.install()
    before = dt.datetime.now(dt.UTC) - dt.timedelta(hours=1)
    for number in range(2):
        run_pod(drains, HOSTS[1], f"web-{number}")
        connect(drains, f"web-{number}", since=before)
    run_pod(drains, HOSTS[2], "elsewhere")
    power_cut(drains, DPUS[1])
    message = drains.wait_condition(CONNECTED, "False", reason="NetworkLost")["message"]
    assert message.startswith("2 pods on dpu-host-1 have had no network since its DPU dpu-1 rebooted")
    root_cause.wait_for_cause(drains, DPUS[1], "2 pods on dpu-host-1 ", "kubectl delete pod -n shop ")
    command = shlex.split(message.partition("`")[2].partition("`")[0])
    config = f"--kubeconfig={drains.lab.tenant.admin_kubeconfig}"
    subprocess.run([binaries.path("kubectl"), config, *command[1:]], check=True, capture_output=True)
    drains.wait_condition(CONNECTED, "True")
    assert pods_on(drains, HOSTS[2]) == ["elsewhere"]


def test_disconnected_pods_are_recreated_if_enabled(drains):
    drains.lab.infra.admin.patch(CONFIG, "cluster", {"spec": {"maintenance": {"recreatePods": "Enabled"}}}, "tenant-1")
    before = dt.datetime.now(dt.UTC) - dt.timedelta(hours=1)
    for index, host_ in enumerate(HOSTS):
        run_pod(drains, host_, f"web-{index}")
        connect(drains, f"web-{index}", since=before)
    run_pod(drains, HOSTS[0], "newer")
    connect(drains, "newer", since=dt.datetime.now(dt.UTC) + dt.timedelta(minutes=5))
    for dpu in DPUS:
        power_cut(drains, dpu)
    drains.wait(
        lambda: [pods_on(drains, each) for each in HOSTS] == [["newer"], [], []], "the older pods to be deleted"
    )
    drains.wait_condition(CONNECTED, "True")


def test_working_host_is_not_drained_while_another_is_cut_off(drains):
    report(drains, DPUS[1], State.DEGRADED, "The uplink p0 has no link.", cuts_host_off=True)
    with drain(drains, DPUS[0]) as draining:
        drains.wait_condition(DRAINS, "False", reason="OtherHostsAway", contains=f"{HOSTS[1]} (its DPU {DPUS[1]}")
        assert not cordoned(drains, HOSTS[0])
        report(drains, DPUS[1])
        assert draining.wait() == 0
