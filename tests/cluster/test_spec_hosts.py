"""The operator hands hosts over as `spec.hosts` says, with only the permissions that `hosts manifests` prints."""

import dataclasses
import datetime as dt
import json
import re
import shlex
import subprocess
import sys
from contextlib import contextmanager

import pytest

from dpu_operator import cli
from dpu_operator.model.consent import FOR_ALL
from dpu_operator.model.objects import UNSERVED_TAINT
from dpu_operator.plan.nodes.host_label import FAILURE
from tests.cluster import health, root_cause
from tests.cluster.agent_reports import report
from tests.cluster.printed_files import follow_comments
from tests.cluster.spec_hosts_site import FIRST, GIT, ROLLED_OUT, SECOND, THIRD, simulated_probes, site
from tests.install.earlier_releases import Release
from tools import yamlfiles
from tools.lab.cluster import mco, mco_rules
from tools.lab.cluster.client import ApiError, Client, is_ready, name_of
from tools.lab.cluster.writegate import WriteGate
from tools.lab.hosts import pod_functions, sriov_operator, workers
from tools.lab.hosts.workers import NETWORK_LABEL
from tools.lab.lab import DPUS
from tools.lab.realnode import python_path
from tools.lab.stage import CONFIG, config, manifests
from tools.lab.tenant.credentials import HOSTS, NAMESPACE, OPERATOR, PODS, mint
from tools.programs.waiting import eventually

__all__ = ["site"]


@pytest.mark.timeout(900)
def test_example_for_git_is_rolled_out_and_stays_in_sync(site, capsys):
    infra, stage, error = site.lab.infra, site.stage, ["timed out"]
    sync = ("--server-side", "--force-conflicts", "-f")
    for dpu in DPUS:
        report(stage, dpu, boot_time=dt.datetime.now(dt.UTC))  # recreatePods waits for it
    assert site.command("preview", "-f", str(GIT / "infra/ovnkubeconfig.yaml")) == 0
    assert [line.split()[:2] for line in capsys.readouterr().out.splitlines()[1:]] == [
        [FIRST, "HandOver"],
        [SECOND, "HandOver"],
    ]

    site.kubectl(infra, "apply", *sync, GIT / "infra")
    site.wait("HostCheckFailed", "hosts manifests")
    assert site.standard() == ["Stalled"]
    assert (site.states(), site.admitted()) == ([None] * 3, set())

    def attempt(number):
        infra.admin.patch(CONFIG, "cluster", {"spec": {"hosts": {"attempt": number}}}, "tenant-1")

    with simulated_probes(site, error):
        site.consent()
        site.wait("HostMoveFailed", "set spec.hosts.attempt to 2")
        assert (site.states(), site.standard()) == (["HandingOver", None, None], ["Stalled"])
        assert "spec.hosts.attempt" in stage.conditions()["Degraded"]["message"]
        assert site.admitted() == {FIRST, SECOND}, "the third DPU's claim admits nothing"

        error[0], before = "", site.writes()
        stage.process.restart()
        infra.admin.patch(CONFIG, "cluster", {"spec": {"hosts": {"timeoutSeconds": 600}}}, "tenant-1")
        generation = stage.resource()["metadata"]["generation"]
        stage.wait(lambda: site.status()["observedGeneration"] == generation, "the new operator's status")
        assert (stage.conditions()[ROLLED_OUT]["reason"], site.writes()) == ("HostMoveFailed", before)

        attempt(2)
        site.wait("HandingOver")
        stage.wait(lambda: site.standard() == ["Reconciling"], "the rollout to go on")
        site.kubectl(infra, "wait", "okc/cluster", "-n=tenant-1", f"--for=condition={ROLLED_OUT}", "--timeout=3m")
    assert site.states() == ["HandedOver", "HandedOver", None]
    assert site.status()["hosts"] == {"total": 2, "done": 2, "pending": [], "failures": [], "checks": []}
    stage.wait(lambda: not site.standard(), "the resource to be current")
    finished = f"provides the network of {SECOND}"
    stage.wait(lambda: finished in str(infra.admin.list("v1/Event", "tenant-1")), "the Event for the last host")
    # `diff` exits with 1 if a sync would change anything.
    site.kubectl(infra, "diff", *sync, GIT / "infra")
    site.kubectl(site.lab.tenant, "diff", *sync, GIT / "tenant")


@pytest.mark.timeout(600)
def test_only_take_back_takes_a_host_back(site):
    site.consent()
    site.set_hosts(names=[FIRST], paused=True)
    site.wait("HostsPaused")
    assert [(each["name"], each["action"]) for each in site.status()["hosts"]["pending"]] == [(FIRST, "HandOver")]
    assert (site.states(), site.admitted()) == ([None] * 3, set())

    site.hold_in_reboot(names=[FIRST, SECOND])
    assert site.status()["state"] == "HandingOver 0/2"
    site.set_hosts()
    site.release()
    site.stage.wait(lambda: ROLLED_OUT not in site.stage.conditions(), "the host under way to be finished", 90)
    assert (site.states(), "hosts" in site.status()) == (["HandedOver", None, None], False)

    site.set_hosts(names=[FIRST], takeBack=[FIRST])
    site.wait("HostsMoved")
    assert site.states() == ["TakenBack", None, None]
    assert NETWORK_LABEL not in site.tenant.get("v1/Node", FIRST)["metadata"]["labels"]
    assert site.command("hand-over", FIRST, "--yes") == 3


@pytest.mark.timeout(600)
def test_new_host_is_served_without_a_reboot_and_then_maintained(site):
    site.consent()
    tenant, stage = site.tenant, site.stage
    stage.wait(lambda: mco_rules.target_config(tenant.get(mco.POOL, "dpu-host")), "the pool to be rendered")
    node = workers.as_joined(tenant.get("v1/Node", FIRST), mco_rules.target_config(tenant.get(mco.POOL, "dpu-host")))
    tenant.delete("v1/Node", FIRST)
    tenant.create(node)
    tenant.patch("v1/Node", FIRST, {"spec": {"taints": None}})  # no controller here removes that of a new node
    with simulated_probes(site, [""]):
        site.set_hosts(names=[FIRST], verification="Enabled")
        site.wait("HostsMoved")
    served = tenant.get("v1/Node", FIRST)
    assert served["status"]["nodeInfo"]["bootID"] == node["status"]["nodeInfo"]["bootID"]
    assert (is_ready(served), served["spec"].get("unschedulable"), site.admitted()) == (True, None, {FIRST})

    tenant.patch("rbac.authorization.k8s.io/v1/ClusterRole", PODS, {"rules": []})
    tenant.patch("v1/Node", FIRST, {"spec": {"taints": None}})
    stage.wait(lambda: site.admitted() and tenant.get("v1/Node", FIRST)["spec"].get("taints"), "the repair")
    tenant.patch(sriov_operator.CONFIG, "default", {"spec": {"disablePlugins": None}}, workers.SRIOV)
    site.wait("HostsDrifted", "disablePlugins")
    (remedy,) = re.findall("`kubectl (.*)`", stage.conditions()[ROLLED_OUT]["message"])
    site.kubectl(site.lab.tenant, *shlex.split(remedy))
    site.wait("HostsMoved")


@pytest.mark.long
@pytest.mark.timeout(900)
def test_rollout_that_0_3_0_has_stopped_continues_with_its_consent(site, tmp_path):
    stage, release, error = site.stage, Release.unpack("0.3.0", tmp_path / "release"), ["timed out"]
    stage.process.terminate()
    stage.account.install(manifests(release.folder / "charts" / "dpu-network-operator"))
    old = dataclasses.replace(stage.process, env={**stage.process.env, "PYTHONPATH": python_path(release.folder)})
    site.kubectl(
        site.lab.tenant, "apply", "--server-side", "--force-conflicts", "-f", release.folder / "charts/gitops/tenant"
    )
    with simulated_probes(site, error):
        old.start()
        try:
            site.set_hosts(names=[FIRST, SECOND], verification="Enabled")
            site.wait("HostMoveFailed")
        finally:
            old.terminate()
            stage.install()
        assert FAILURE not in site.tenant.get("v1/Node", FIRST)["metadata"]["annotations"]
        error[0] = ""
        stage.process.start()
        stage.wait(lambda: FAILURE in site.tenant.get("v1/Node", FIRST)["metadata"]["annotations"], "the failure")
        assert site.states() == ["HandingOver", None, None]
        site.set_hosts(names=[FIRST, SECOND], verification="Enabled", attempt=2)
        site.wait("HostsMoved")
    assert site.states() == ["HandedOver", "HandedOver", None]


@pytest.mark.long
@pytest.mark.timeout(600)
def test_command_takes_over_and_the_operator_yields(site):
    site.consent()
    site.hold_in_reboot(names=[FIRST])
    tenant = f"--tenant-kubeconfig={site.lab.tenant.admin_kubeconfig}"
    words = ["take-back", FIRST, "--yes", "--timeout=3m", "-f", GIT / "infra/ovnkubeconfig.yaml", tenant]
    with subprocess.Popen([sys.executable, "-m", "dpu_operator.cli", "hosts", *words]) as command:
        site.stage.wait(lambda: site.states()[0] == "TakingBack", "the command to take the host over")
        site.release()
    assert command.returncode == 0
    site.wait("MovedByCommand", f"has taken {FIRST} back")
    assert site.states() == ["TakenBack", None, None]
    site.kubectl(site.lab.tenant, "annotate", "node", FIRST, "dpu.openshift.io/host-state-")
    site.wait("HostsMoved")


@pytest.mark.long
@pytest.mark.timeout(900)
def test_operator_is_killed_after_each_write(site):
    site.consent()
    stage, tenant, kills = site.stage, site.lab.tenant, 0
    stage.process.kill()
    site.lab.infra.admin.apply(config(hosts={"names": [FIRST], "verification": "Disabled"}))
    with WriteGate(tenant, mint(tenant.admin, NAMESPACE, OPERATOR)) as gate:
        health.put_kubeconfig(stage, gate.access().kubeconfig())
        while site.states()[0] != "HandedOver":
            gate.allow(1)
            stage.process.start()
            stage.wait(gate.reached.is_set, "the next write", timeout=120)
            stage.process.kill()
            kills += 1
            assert kills < 30, f"every start repeats a write: {gate.writes}"
    health.put_kubeconfig(stage, health.good_kubeconfig(stage))
    stage.process.start()
    site.wait("HostsMoved")
    assert kills >= 5, "one for the preparation, the cordon, the pool, the label and the uncordon"
    assert not site.tenant.get("v1/Node", FIRST)["spec"].get("unschedulable")


@pytest.mark.long
@pytest.mark.timeout(900)
@pytest.mark.parametrize("which", ["tenant", "infra"])
def test_hand_over_outlasts_an_api_server(site, which):
    site.consent()
    site.hold_in_reboot(names=[FIRST, SECOND])
    cluster = getattr(site.lab, which)
    cluster.proxy.set("cut")
    site.release()
    site.stage.wait(lambda: site.tenant.get(mco.POOL, "dpu-host")["status"]["updatedMachineCount"], "the reboot")
    if which == "tenant":
        site.wait("HostsUnknown")
    cluster.proxy.set("pass")
    site.wait("HostsMoved")
    assert site.states() == ["HandedOver", "HandedOver", None]


@pytest.mark.long
@pytest.mark.timeout(600)
def test_host_whose_label_is_removed_does_not_start(site):
    site.consent()
    site.kubectl(site.lab.tenant, "label", "node", *HOSTS, "rack=r7")
    site.hold_in_reboot(selector={"matchLabels": {"rack": "r7"}})
    site.kubectl(site.lab.tenant, "label", "node", FIRST, SECOND, "rack-")
    site.release()
    site.wait("HostsMoved")
    assert site.states() == ["HandedOver", None, "HandedOver"]
    site.kubectl(site.lab.tenant, "label", "node", THIRD, "rack-")
    site.wait("NoHostSelected")
    assert site.states() == ["HandedOver", None, "HandedOver"]


@pytest.mark.long
@pytest.mark.timeout(900)
def test_stuck_take_backs_leave_the_other_hosts_in_service(site):
    site.consent()
    site.set_hosts(names=HOSTS)
    site.stage.wait(lambda: site.states() == ["HandedOver"] * 3, "all hosts to be served", timeout=180)
    site.tenant.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "stuck"}})
    site.tenant.apply(
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default", "namespace": "stuck"}}
    )
    owner = {"apiVersion": "example.com/v1", "kind": "Database", "name": "db", "uid": "1", "controller": True}
    for host in HOSTS:
        metadata = {"name": host, "namespace": "stuck", "ownerReferences": [owner], "finalizers": ["example.com/keep"]}
        spec = {"nodeName": host, "hostNetwork": True, "containers": [{"name": "db", "image": "db"}]}
        site.tenant.create({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})

    def third_host_waits():
        pending = {each["name"]: each["message"] for each in site.status()["hosts"]["pending"]}
        return pending.get(THIRD, "").count("which has failed") == 2

    def all_are_back():
        assert sum(not is_ready(node) for node in site.tenant.list("v1/Node")) <= 1
        return site.states() == ["TakenBack"] * 3

    try:
        site.set_hosts(names=HOSTS, takeBack=HOSTS, timeoutSeconds=60)
        site.stage.wait(third_host_waits, "two take-backs to time out", timeout=200)
        assert site.states() == ["TakingBack", "TakingBack", "HandedOver"]
    finally:
        for host in HOSTS:
            site.tenant.patch("v1/Pod", host, {"metadata": {"finalizers": None}}, "stuck")
    site.stage.wait(all_are_back, "all hosts to be taken back", timeout=240)


def may_patch(site, host):
    account = Client(site.lab.credentials.access())
    try:
        account.request("PATCH", f"/api/v1/nodes/{host}?dryRun=All", {}, content_type="application/merge-patch+json")
    except ApiError:
        return False
    finally:
        account.close()
    return True


@pytest.mark.long
@pytest.mark.timeout(600)
def test_consent_of_a_sibling_is_reported_until_it_is_shared(site, tmp_path, capsys):
    stage, infra = site.stage, site.lab.infra
    maintenance = {"drainHosts": "Enabled", "taintHosts": "Enabled"}
    own = config(hosts={"names": [SECOND], "verification": "Disabled"}, maintenance=maintenance)
    sibling = config("tenant-2", poolName="dpu-b", hosts={"names": [FIRST]})
    types = ("HostTaintsApplied", "HostDrainProceeds", ROLLED_OUT)

    def run(words, *configs):
        file = tmp_path / "configs.json"
        file.write_text(json.dumps(configs))
        cli.main([*words, "-f", str(file)])
        return capsys.readouterr().out

    def consent(*configs):
        printed = tmp_path / "consent.yaml"
        printed.write_text(run(["hosts", "manifests", "--named-hosts", "--only=permissions"], *configs))
        follow_comments(site.lab.tenant, printed)

    def rejected_checks():
        lines = run(["check", f"--infra-kubeconfig={infra.admin_kubeconfig}"], own).splitlines()
        return {line.split()[2] for line in lines if FOR_ALL in line} - {"status"}

    site.consent()
    infra.admin.apply(own)
    site.wait("HostsMoved")
    consent(sibling)
    stage.wait(lambda: not may_patch(site, SECOND), "the policy to apply")
    assert rejected_checks() == {"drains", "taints", "consent"}
    stage.process.restart()  # instead of waiting for the next dry run
    for kind in types:
        stage.wait_condition(kind, "False", contains=FOR_ALL)

    consent(own, sibling)
    for kind in types:
        stage.wait_condition(kind, "True", timeout=90)
    assert rejected_checks() == set()
    assert [may_patch(site, host) for host in HOSTS] == [True, True, False]
    site.set_hosts(names=[SECOND])
    stage.wait(lambda: "HostDrainProceeds" not in stage.conditions(), "the drain gates to be removed")


@pytest.mark.parametrize("waits", [False, pytest.param(True, marks=pytest.mark.long)], ids=["at once", "once closed"])
def test_crashed_host_recovers_with_recreate_pods(site, waits):
    stage = site.stage
    tenant = site.tenant

    def set_maintenance(**settings):
        site.lab.infra.admin.patch(CONFIG, "cluster", {"spec": {"maintenance": settings}}, "tenant-1")

    def phases():
        return sorted(pod["status"]["phase"] for pod in tenant.list("v1/Pod", "shop"))

    def is_closed():
        return UNSERVED_TAINT in str(tenant.get("v1/Node", FIRST)["spec"])

    site.lab.credentials.install(maintenance=True, taints=True)
    site.consent()
    site.set_hosts(names=[FIRST])
    site.wait("HostsMoved")
    with example_workloads(tenant, "cart", "search"):
        stage.wait(lambda: phases() == ["Running"] * 2, "the pods to start")
        pod_functions.crash_host(tenant, FIRST)
        stage.process.restart()  # it reads finished pods at its start
        stage.wait_condition("HostPodsConnected", "False", reason="FinishedPods", contains="delete pod -n shop cart-")
        stage.wait(lambda: phases() == ["Failed", "Failed", "Pending", "Pending"], "the replacements")
        if waits:
            set_maintenance(taintHosts="Enabled")
            eventually(is_closed, "the host to be closed", timeout=200)
            root_cause.wait_for_cause(stage, DPUS[0], "has not connected 2 new pods", "delete pod -n shop cart-")
        set_maintenance(recreatePods="Enabled")
        stage.wait(lambda: phases() == ["Running"] * 2, "the replacements to start")
        eventually(lambda: not is_closed(), "the host to be reopened", timeout=150)


@contextmanager
def example_workloads(tenant, *names):
    """Run one replica of the example's Deployment under each name."""
    tenant.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop"}})
    tenant.apply({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default", "namespace": "shop"}})
    example, _ = yamlfiles.everything(GIT.parent / "workload.yaml")
    example["spec"]["replicas"] = 1
    for name in names:
        tenant.apply(json.loads(json.dumps(example).replace("web", name)))
    try:
        yield
    finally:
        for kind in ("apps/v1/Deployment", "apps/v1/ReplicaSet"):
            for item in tenant.list(kind, "shop"):
                tenant.delete(kind, name_of(item), "shop")
