"""`dpu-operator hosts` on two real control planes: its output works with kubectl, and `prepare` is idempotent."""

import re
import subprocess
from concurrent.futures import ThreadPoolExecutor

from dpu_operator import cli
from dpu_shared.node_report import State
from dpu_shared.steps import Disruption
from tests.cluster.agent_reports import report
from tests.cluster.hosts_command import apply_change_when_permitted, hosts, tenant
from tools.lab.cluster import mco
from tools.lab.hosts.workers import CHASSIS_ID, NETWORK_LABEL, POOL_LABEL, system_id
from tools.lab.lab import DPUS
from tools.lab.stage import config
from tools.lab.tenant.credentials import HOSTS
from tools.programs import binaries

__all__ = ["hosts", "tenant"]

START = "Cordon and taint"


def writes(stage):
    """Count the command's writes. Object versions would not work, because other controllers write the status."""
    return stage.lab.tenant.audit_log.read_text().count("fieldManager=dpu-operator-hosts")


def test_prepare_is_idempotent_and_repairs_drift(idle, hosts, tenant):
    code, printed = hosts("prepare", "--print=yaml", "--ip-forwarding")
    assert (code, "\n# kubectl patch networks.operator.openshift.io cluster" in printed) == (0, True)
    code, output = hosts("prepare", "--ip-forwarding")
    assert (code, output.count("  creates ")) == (0, 6), output
    before = writes(idle)
    assert hosts("prepare", "--ip-forwarding")[1].endswith("objects up to date.\n")
    assert writes(idle) == before > 0

    network = tenant.get("operator.openshift.io/v1/Network", "cluster")
    gateway = network["spec"]["defaultNetwork"]["ovnKubernetesConfig"]["gatewayConfig"]
    assert (gateway["ipForwarding"], network["spec"]["clusterNetwork"] != []) == ("Global", True)
    (ours,) = (each for each in network["metadata"]["managedFields"] if each["manager"] == "dpu-operator-hosts")
    assert re.findall(r"f:(\w+)", str(ours["fieldsV1"]))[-1:] == ["ipForwarding"]

    tenant.patch(
        mco.POOL, "dpu-host", {"spec": {"maxUnavailable": 3, "nodeSelector": {"matchLabels": {POOL_LABEL: "x"}}}}
    )
    assert "  changes MachineConfigPool dpu-host: spec.nodeSelector" in hosts("prepare")[1]
    spec = tenant.get(mco.POOL, "dpu-host")["spec"]
    assert (spec["maxUnavailable"], spec["nodeSelector"]) == (3, {"matchLabels": {POOL_LABEL: ""}})


def test_printed_manifests_match_prepare(idle, hosts, tenant):
    code, printed = hosts("prepare", "--print=yaml")
    assert code == 0
    kubectl = [binaries.path("kubectl"), "--kubeconfig", str(idle.lab.tenant.admin_kubeconfig)]
    done = subprocess.run([*kubectl, "apply", "-f", "-"], input=printed, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert "objects up to date" in hosts("prepare")[1]
    assert "network.operator.openshift.io/dpu-host" not in tenant.get("v1/Node", HOSTS[0])["metadata"]["labels"]


def assert_gather_saves_the_hosts_objects(lab, folder):
    gather = ["gather", f"--dest={folder}", f"--kubeconfig={lab.infra.admin_kubeconfig}", "--max-dpus=0"]
    assert cli.main([*gather, f"--tenant-kubeconfig={lab.infra.admin_kubeconfig}"]) == 1
    assert cli.main([*gather, f"--tenant-kubeconfig={lab.tenant.admin_kubeconfig}"]) in (0, 3)
    (saved,) = (folder / "tenants").iterdir()
    files = {f"{path.parent.name}/{path.stem}" for path in saved.rglob("*.yaml")}
    assert files >= {
        "machineconfigpools/dpu-host",
        "machineconfigs/99-dpu-host-no-open-vswitch",
        "sriovnetworknodepolicies/dpu-pods-ens1f0np0-8",
        f"sriovnetworknodestates/{HOSTS[0]}",
        "network-attachment-definitions/dpu",
    }
    assert cli.main(["render", f"--tenant={saved}", f"--infra={folder / 'infra'}"]) == 0


def test_hosts_are_handed_over_and_taken_back(idle, hosts, tenant, tmp_path):
    stage, dpu, host = idle, DPUS[0], HOSTS[0]
    stage.process.start()
    stage.lab.infra.admin.create(config())
    stage.wait_condition("MachineConfigApplied", "True")
    report(stage, dpu, State.REBOOT_REQUIRED, "The eswitch is in legacy mode.", waits_for=Disruption.LINK_FLAP)
    for each in DPUS[1:]:
        report(stage, each)
    stage.wait_condition("HostsConfigured", "False", reason="WaitingForHandOver")
    assert hosts("prepare")[0] == 0

    stage.lab.credentials.install(nodes=HOSTS[1:])
    code, output = hosts("hand-over", host)
    assert (code, f"may not impersonate system:node:{host}" in output) == (3, True), output
    stage.lab.credentials.install()

    with ThreadPoolExecutor() as background:
        agent = background.submit(apply_change_when_permitted, stage, dpu, host)
        code, output = hosts("hand-over", host, "--timeout=2m")
    assert (code, output.splitlines()[-1]) == (0, f"{dpu} provides the network of {host}."), output
    agent.result()
    assert output.count("Warning") == 1
    node = tenant.get("v1/Node", host)
    assert node["metadata"]["labels"].keys() >= {NETWORK_LABEL, POOL_LABEL}
    assert node["metadata"]["annotations"][CHASSIS_ID] == system_id(host)
    assert not node["spec"].get("unschedulable")

    for pool in ("dpu-host", "worker"):
        tenant.patch(mco.POOL, pool, {"spec": {"maxUnavailable": 2}})
    code, output = hosts("hand-over", "--all", "--no-verify", "--max-unavailable=2", "--timeout=2m")
    assert (code, output.splitlines()[-1]) == (0, "3 of 3 hosts done."), output
    stage.wait(lambda: stage.resource()["status"]["state"] == "Ready", "Ready without a second reboot of any DPU")
    assert hosts("list")[1].count("  Served") == len(HOSTS)
    assert "The tenant rejected the selector" in hosts("take-back", "--selector=a b")[1]
    assert hosts("remove")[0] == 3
    assert_gather_saves_the_hosts_objects(stage.lab, tmp_path / "case")

    stage.process.terminate()
    code, output = hosts("take-back", f"--selector={POOL_LABEL}", "--max-unavailable=2", "--timeout=2m")
    assert code == 0, output
    events = re.findall(r"(?m)^(\S+): (Cordon and taint|Uncordon)", output)
    assert events[:4] == [(host, START), (host, "Uncordon"), (HOSTS[1], START), (HOSTS[2], START)], output
    for each in HOSTS:
        assert tenant.get("v1/Node", each)["metadata"]["labels"].keys().isdisjoint({NETWORK_LABEL, POOL_LABEL})
    code, output = hosts("hand-over", HOSTS[1])
    assert (code, "No operator runs" in output) == (3, True), output
    assert hosts("remove")[0] == 0
    assert tenant.find(mco.POOL, "dpu-host") is None
    assert "nothing to remove" in hosts("remove")[1]
