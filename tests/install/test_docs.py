"""Follow the documentation from two empty clusters through installation, hand-over and maintenance to removal.

The test runs the commands of the task pages (`reader.PAGES`) as an administrator of both clusters, and checks after
each step that the result is as documented. The differences from a real site:
- The pods of the operator's image run as processes (`tools/lab/realnode.py`).
- Machines and their agents' reports are simulated: the test decides when a DPU boots.
- Each skipped command is listed with a reason. `test_olm.py` runs the OLM commands, and `test_plain.py` runs those for
  a cluster without OpenShift's APIs.
"""

import datetime as dt
import json
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.cluster import health
from tests.cluster.agent_reports import report
from tests.cluster.host_drains import SHOP, connect, cordoned, drain, held, power_cut, protect, run_pod
from tests.cluster.infra_release import images, infra, infra_image
from tests.install.helm import RELEASE
from tests.install.manual_fixtures import ADD_TENANT, pods_on, reader, stage
from tests.unit.docpages import page
from tools.lab.cluster import mco
from tools.lab.lab import DPUS, POOL
from tools.lab.stage import CONFIG
from tools.lab.tenant.credentials import HOSTS
from tools.lab.tenant.upgrade import NetworkOperator

__all__ = ["reader", "stage"]

pytestmark = pytest.mark.long

HOST_LABELS = ("network.operator.openshift.io/dpu-host", "node-role.kubernetes.io/dpu-host")
FUNCTION = {"limits": {"openshift.io/podvf": "1"}}
APPLY_BY_HAND = "dpu-operator check -f tenant-1.yaml\nkubectl apply"
NEXT = "4.21.3"
"""The tenant's next release, which the documented upgrade check is run against."""


@pytest.mark.timeout(1800)
def test_documented_lifecycle_from_install_to_removal(stage, reader):
    install_the_operator(stage, reader)
    prepare_the_tenant(reader)
    serve_the_tenant(stage, reader)
    hand_the_hosts_over(stage, reader)
    upgrade_the_tenant(stage, reader)
    drain_hosts(stage, reader)
    run_troubleshooting_commands(stage, reader)
    renew_the_credentials(stage, reader)
    remove_tenants(stage, reader)
    replace_the_operator(stage, reader)
    uninstall(stage, reader)
    reader.run_block("hosts take-back")
    host = stage.lab.tenant.admin.get("v1/Node", HOSTS[0])
    assert not HOST_LABELS & host["metadata"]["labels"].keys()
    assert not host["spec"].get("unschedulable")
    assert "deletes MachineConfigPool dpu-host" in reader.run_block("hosts remove")
    for fragment in ("--token-renewal off", '"paused":true', '"paused":false', "managed-by=dpu-network-operator"):
        reader.skip_block(fragment, "test_releases.py rolls back to earlier releases, and removes everything")
    for fragment in ("kubectl annotate node dpu-0 dpu-1", "kubectl delete crd"):
        reader.skip_block(fragment, "test_releases.py removes everything")
    reader.skip_block("--wait --timeout 12h", "test_topic_pages.py takes a host back with the same block")
    assert [text for _, text in reader.left] == []


def install_the_operator(stage, reader):
    reader.run_block("cat > tenant-1.yaml")
    reader.run_block("kind: MachineConfigPool")
    reader.run_block("kubectl label node dpu-0")
    stage.lab.wait_pool()
    for fragment in ("make push", "make images"):
        reader.skip_block(fragment, "tests/images builds and pushes them, with registries for that")
    for fragment in ("cosign sign", "cosign verify "):
        reader.skip_block(fragment, "tests/images signs and verifies them")
    reader.run_block("helm install dpu-network-operator")
    assert "successfully rolled out" in reader.run_block("kubectl rollout status")
    assert stage.lab.infra.admin.get("apps/v1/Deployment", RELEASE, RELEASE)["status"]["readyReplicas"] == 1
    reader.run_block("openshift.io/cluster-monitoring=true")
    reader.run_block("--set monitoring=true")
    reader.run_block("kubectl apply -f charts/dpu-network-operator/dashboards/console.yaml")
    for fragment in ("mkdir images", "docker://$MIRROR"):
        reader.skip_block(fragment, "tests/images copies them, with registries for that")
    reader.run_block("kind: ImageDigestMirrorSet")


def prepare_the_tenant(reader):
    reader.run_block("> accounts.yaml")
    reader.run_block("apply -f accounts.yaml")
    # The block's last command verifies the operator's account.
    reader.run_block("kubeconfig dpu-ovnkube tenant-dpus.kubeconfig")


def serve_the_tenant(stage, reader):
    stage.lab.install_dpus()
    reader.run_block("kubectl create namespace tenant-1")
    reader.run_block("kubectl create rolebinding dpu-network-operator-tenant")
    reader.run_block("--from-file=config=tenant-dpus.kubeconfig")
    reader.run_block("kubectl annotate node dpu-$i")
    reader.run_block("kind: MachineConfiguration\n")
    output = reader.run_block(APPLY_BY_HAND)  # its first command succeeds only if nothing is missing
    assert "tenant-1    cluster" in output
    stage.wait_condition("TenantObjectsSynced", "True")

    stage.wait_condition("MachineConfigApplied", "True")
    for dpu in DPUS:
        report(stage, dpu)
    stage.wait_condition("HostsConfigured", "True")
    stage.wait(lambda: "WaitingForHandOver" in reader.run_block("kubectl get okc -A"), "the documented status")


def boot(stage, dpu):
    """Simulate a DPU that boots and whose agent reports Ready."""
    boots = {"status": {"nodeInfo": {"bootID": str(uuid.uuid4())}}}
    stage.lab.infra.admin.patch("v1/Node", dpu, boots, subresource="status")
    report(stage, dpu)


def hand_the_hosts_over(stage, reader):
    assert "creates SriovNetworkNodePolicy" in reader.run_block("hosts prepare --tenant")
    assert "failed" not in reader.run_block("hand-over dpu-host-0 --dry-run")
    assert reader.run_block("hand-over dpu-host-0 --timeout").endswith(f"provides the network of {HOSTS[0]}.\n")
    # The lab's pods are simulated, and can't send traffic. tests/pod_path/test_verify.py covers the verification.
    assert reader.run_block("hand-over --all", timeout="no-verify --timeout").endswith("3 of 3 hosts done.\n")
    assert reader.run_block("hosts list").count("  Served") == len(HOSTS)
    for host in HOSTS:
        stage.wait(lambda host=host: host not in stage.conditions()["NodesMapped"]["message"], f"{host} to be mapped")
        assert not cordoned(stage, host)
    stage.wait_condition("OvnKubeReady", "True")
    stage.wait(lambda: stage.resource()["status"]["state"] == "Ready", "the first column to show Ready")
    assert reader.run_block("dpu-operator status").count(" Ready ") == 2 * len(DPUS)

    image = "--image=registry.example.com/web"
    reader.shell.run(f"tenant create deployment web -n {SHOP} {image}")
    reader.run_block("dpu.openshift.io/virtual-functions=")
    reader.run_block("hosts workload")
    reader.shell.run(f"tenant rollout status deployment web -n {SHOP} --timeout=60s")
    assert [pod for host in HOSTS for pod in pods_on(stage, host)]
    assert " dpu-host-" in reader.run_block("get pods -n shop")
    reader.shell.run(f"tenant scale deployment web -n {SHOP} --replicas=0")
    stage.wait(lambda: not stage.lab.tenant.admin.list("v1/Pod", SHOP), "the workload's pods to be gone")


def upgrade_the_tenant(stage, reader):
    assert "The DPUs can follow from " in reader.run_block(f"--upgrade-to {NEXT}")
    assert "TenantObjectsSynced" in reader.run_block('{.type}{" "}{.reason}')
    reader.run_block('"maxUnavailable":"10%"')
    assert stage.lab.infra.admin.get(mco.POOL, POOL)["spec"]["maxUnavailable"] == "10%"
    network = NetworkOperator(stage.lab.tenant.admin)
    infra(stage, NEXT)
    network.aim(NEXT)
    network.hosts(NEXT)
    stage.wait(lambda: images(stage) == dict.fromkeys(DPUS, infra_image(NEXT)), "the DPUs to be updated")
    network.nodes(NEXT)
    network.control_plane(NEXT)
    stage.wait(
        lambda: f"run ovnkube {NEXT} (image: infra)." in stage.conditions()["VersionAligned"]["message"],
        "the update to finish",
    )
    stage.wait_condition("OvnKubeReady", "True")
    reader.skip_block("oc adm release mirror", "it needs OpenShift's own program, and a registry with releases")


def drain_hosts(stage, reader):
    reader.add_fields("drainHosts: Enabled")
    reader.run_block("--maintenance")
    reader.run_block("--wait --timeout 10m")
    assert stage.conditions()["DrainGateReady"]["status"] == "True"
    stage.wait_condition("HostDrainProceeds", "True")
    columns = "custom-columns='NODE:"
    assert "No DPU is about to go down." in reader.run_block(columns)

    run_pod(stage, HOSTS[0], resources=FUNCTION)
    draining = drain(stage, DPUS[0])
    output, _ = draining.communicate(timeout=90)
    assert draining.returncode == 0, output.decode()
    assert pods_on(stage, HOSTS[0]) == []
    assert f"{HOSTS[0]}   true       " in reader.run_block(columns)
    boot(stage, DPUS[0])
    reader.shell.run(f"kubectl uncordon {DPUS[0]}")
    stage.wait(lambda: not held(stage, HOSTS[0]) and not cordoned(stage, HOSTS[0]), "the host to be released")

    assert "To stop a drain that you started, `kubectl uncordon` the DPU" in page("reboot-dpus.md")
    run_pod(stage, HOSTS[1], resources=FUNCTION)
    protect(stage)
    draining = drain(stage, DPUS[1])
    stage.wait_condition("HostDrainProceeds", "False", reason="EvictionRefused")
    assert cordoned(stage, HOSTS[1])
    draining.kill()
    draining.communicate()
    reader.shell.run(f"kubectl uncordon {DPUS[1]}")
    stage.wait(lambda: not held(stage, HOSTS[1]) and not cordoned(stage, HOSTS[1]), "the host to be released")
    assert pods_on(stage, HOSTS[1]) == ["web-0"]

    before = dt.datetime.now(dt.UTC) - dt.timedelta(hours=1)
    for index, name in ((0, "web-1"), (1, "web-0")):  # no DPU is drained, and both reboot
        if name not in pods_on(stage, HOSTS[index]):
            run_pod(stage, HOSTS[index], name, resources=FUNCTION)
        connect(stage, name, since=before)
        power_cut(stage, DPUS[index])
    stage.wait_condition("HostPodsConnected", "False", reason="NetworkLost")
    assert f"`kubectl delete pod -n {SHOP} web-1`" in stage.conditions()["HostPodsConnected"]["message"]
    assert 'pod "web-1" deleted' in reader.run_block("delete pod -n shop web-1")
    stage.lab.tenant.admin.delete("policy/v1/PodDisruptionBudget", "web", SHOP)
    reader.run_block('"recreatePods":"Enabled"')
    stage.wait_condition("HostPodsConnected", "True")
    stage.wait(lambda: not pods_on(stage, HOSTS[1]), "the evicted pod to terminate")
    assert "deleted" not in reader.run_block("status.phase=Failed")


def run_troubleshooting_commands(stage, reader):
    assert "TenantObjectsSynced" in reader.run_block("kubectl describe okc")
    assert "tenant-1/cluster" in {json.loads(line).get("resource") for line in stage.process.text().splitlines()}
    assert "case.tar.gz" in reader.run_block("dpu-operator gather", ends=3)  # simulated machines have no logs


def renew_the_credentials(stage, reader):
    before = stage.wait_condition("TenantCredentialsValid", "True")["message"]
    # The message shows the token's expiry to the minute, so a token created in the same minute would look the same.
    stage.wait(lambda: f"{dt.datetime.now(dt.UTC):%M} UTC" not in before, "the next minute", timeout=90)
    reader.run_block("new.kubeconfig")
    stage.wait(lambda: valid(stage) not in {"", before}, "the new kubeconfig's expiry date")
    assert reader.run_block(ADD_TENANT).count("  renews Secret ") == 2
    reader.run_block("--rebuilt")  # the tenant is still the same, so this only shows that the command is accepted
    assert "revokes all of their tokens" in reader.run_block("--revoke")
    stage.wait_condition("TenantCredentialsValid", "True")


def valid(stage):
    """The message of TenantCredentialsValid, while it is True."""
    condition = stage.conditions()["TenantCredentialsValid"]
    return str(condition["message"]) if condition["status"] == "True" else ""


def accept_outage(stage):
    """Allow a deletion while hosts are still handed over."""
    stage.lab.infra.admin.patch(CONFIG, "cluster", {"spec": {"deletionProtection": "Disabled"}}, "tenant-1")


def remove_tenants(stage, reader):
    accept_outage(stage)
    stage.lab.tenant.admin.delete("policy/v1/PodDisruptionBudget", "web", SHOP)
    # It returns once the pool's machines have dropped the MachineConfig and each host has its own network.
    with ThreadPoolExecutor() as beside:
        helped = beside.submit(follow_removal_steps, stage, reader)
        reader.run_block("kubectl delete okc cluster -n tenant-1\n", delete="delete --timeout=5m")
        assert gone(stage)
        assert sorted(helped.result()) == sorted(HOSTS)
    assert not any(cordoned(stage, host) for host in HOSTS)
    # The last documented step needs a host to take back.
    stage.lab.tenant.admin.patch("v1/Node", HOSTS[0], {"metadata": {"labels": dict.fromkeys(HOST_LABELS, "")}})
    assert health.OURS not in health.rendered_from(stage)

    again(stage, reader)
    stage.wait_condition("MachineConfigApplied", "True")
    stage.lab.mco.pause(POOL)
    accept_outage(stage)
    reader.shell.run("kubectl delete --wait=false okc cluster -n tenant-1")
    stage.wait(lambda: "the pool is paused" in removing(stage), "the removal to report that the pool is paused")
    reader.run_block("dpu.openshift.io/skip-pool-wait=true")
    stage.wait(lambda: gone(stage), "the resource to be deleted without waiting for its pool")
    stage.lab.mco.pause(POOL, paused=False)


def follow_removal_steps(stage, reader):
    """Follow the removal's instructions host by host, as an administrator would, and return the hosts."""
    helped = []
    while item := stage.lab.infra.admin.find(CONFIG, "cluster", "tenant-1"):
        condition = next((c for c in item["status"]["conditions"] if c["type"] == "HostDrainProceeds"), {})
        command = condition.get("message", "").partition("`dpu-operator ")[2].partition("`")[0].split()
        if condition.get("reason") == "HostWithoutNetwork" and command[-1] not in helped:
            reader.shell.run(" ".join(["dpu-operator", *command]).replace("ADMIN", "tenant-admin.kubeconfig"))
            helped.append(command[-1])
        time.sleep(0.2)
    return helped


def replace_the_operator(stage, reader):
    upgraded = reader.run_block("--reset-then-reuse-values \\\n    --set images.operator")
    assert "REVISION: 3" in upgraded  # the second one has enabled monitoring
    assert "Rollback was a success" in reader.run_block("helm rollback")


def uninstall(stage, reader):
    again(stage, reader)
    reader.shell.run(f"kubectl scale deployment {RELEASE} -n {RELEASE} --replicas=0")
    stage.wait(lambda: not stage.lab.infra.admin.list("v1/Pod", RELEASE), "the operator to be gone")
    reader.run_block("kubectl delete mc 99-dpu-dpu-network-operator")
    stage.wait(lambda: gone(stage), "the resource to be deleted without an operator")
    assert stage.lab.infra.admin.find(health.MACHINE_CONFIG, health.OURS) is None
    assert f'release "{RELEASE}" uninstalled' in reader.run_block("helm uninstall")


def again(stage, reader):
    """Serve the tenant again, without drains."""
    reader.run_block("cat > tenant-1.yaml")
    reader.run_block(APPLY_BY_HAND)
    stage.wait(lambda: stage.lab.infra.admin.find(health.MACHINE_CONFIG, health.OURS), "the MachineConfig")


def removing(stage):
    """Return what a removal waits for, or '' if nothing is being removed."""
    condition = stage.conditions().get("MachineConfigApplied", {})
    return str(condition["message"]) if condition.get("reason") == "Removing" else ""


def gone(stage):
    return stage.lab.infra.admin.find(CONFIG, "cluster", "tenant-1") is None
