"""Installation on plain Kubernetes, without any OpenShift types, following docs/without-openshift.md."""

import datetime as dt

import pytest
import yaml

from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL, POOL_LABEL
from dpu_shared.host_config import HostConfig
from dpu_shared.node_report import NodeReport, State
from tests.cluster import health
from tests.install.conftest import opened
from tests.install.helm import RELEASE
from tests.install.shell import Shell
from tests.unit.docpages import blocks, page
from tools.lab.cluster import audit
from tools.lab.cluster.client import is_ready
from tools.lab.kubelets import faults, simulated_nodes
from tools.lab.stage import CONFIG, config

pytestmark = pytest.mark.long

AGENTS = "apps/v1/DaemonSet", "dpu-agent", "tenant-1"
OVNKUBE = "apps/v1/DaemonSet", "ovnkube-node", "tenant-1"
NEWER = "registry.example.com/dpu/dpu-agent@sha256:" + "b7" * 32
HEALTHY = {**health.WANTED, "HostsConfigured": "True"}
ROLE = "node-role.kubernetes.io/dpu"


@pytest.fixture
def site(tmp_path):
    with opened(tmp_path / "site", on_openshift=False) as made:
        yield made


@pytest.fixture
def shell(site, tmp_path):
    made = Shell(site.helm, tmp_path)
    made.record_push()
    return made


def test_tenant_is_served_without_openshift(site, shell):
    stage, admin = site.stage, site.stage.lab.infra.admin
    install, verify = [text for _, text in blocks(page("without-openshift.md"))]
    shell.run(install)
    stage.tenant_namespace()
    for host in ("dpu-host-1", "dpu-host-2"):  # only dpu-0 has the role, so these hosts need their own network
        stage.lab.tenant.admin.patch(
            "v1/Node", host, {"metadata": {"labels": {DPU_HOST_LABEL: None, POOL_LABEL: None}}}
        )
    note(stage, "annotations", **{"dpu.openshift.io/tenant-node": "dpu-host-0"}, **report("dpu-0"))
    (shell.folder / "tenant-1.yaml").write_text(yaml.safe_dump(config()))
    output = shell.run("dpu-operator check -f tenant-1.yaml").splitlines()
    missing = [line for line in output if not line.startswith("ok ")]
    assert [line.split()[:3] for line in missing] == [["unknown", "tenant", "image"]], "a registry may have it"
    admin.create(config(poolName="dpu", ovnKubeImage="registry.example.com/ovnkube:v1"))
    wait_healthy(stage)
    assert "dpu-agent" in shell.run(verify)

    faults.hold(admin, "tenant-1", "dpu-agent")
    stage.wait_condition("MachineConfigApplied", "False", reason="NoPodReady")
    faults.release(admin, "tenant-1", "dpu-agent")
    wait_healthy(stage)
    note(stage, "labels", **{ROLE: None})
    stage.wait_condition("MachineConfigApplied", "False", reason="NoMachines")
    note(stage, "labels", **{ROLE: ""})
    wait_healthy(stage)

    served = admin.get(*OVNKUBE)["metadata"]["generation"]
    site.helm.release("upgrade", "--reset-then-reuse-values", "--set", f"images.agent={NEWER}")
    stage.wait(lambda: agents(stage) == [NEWER], "the newer agent on the DPU")
    wait_healthy(stage)
    assert admin.get(*OVNKUBE)["metadata"]["generation"] == served

    site.helm("uninstall", RELEASE, "-n", RELEASE, "--wait", "--timeout=60s")
    assert admin.list(CONFIG) == []
    stage.wait(
        lambda: not health.created_objects(stage),
        "the created objects to be garbage-collected",
        health.COLLECTED_WITHIN,
    )
    requests = audit.requests(stage.lab.infra.audit_log, user=stage.account.user)
    assert {each.group for each in requests if "openshift.io" in each.group} == {"dpu.openshift.io"}
    assert [str(each) for each in requests if each.code == 403] == []


def report(node):
    """Return the annotations that a DPU's agent would write."""
    now, config_hash = dt.datetime.now(dt.UTC), HostConfig().config_hash()
    node_report = NodeReport(
        State.READY, "It is configured.", config_hash, f"boot-{node}", now, simulated_nodes.SIMULATED_AGENT
    )
    return node_report.to_annotations()


def note(stage, part, **values):
    stage.lab.infra.admin.patch("v1/Node", "dpu-0", {"metadata": {part: values}})


def wait_healthy(stage):
    def holds():
        found = stage.conditions()
        by_pods = found.get("MachineConfigApplied", {}).get("reason") == "AppliedByDaemonSet"
        return by_pods and {kind: each["status"] for kind, each in found.items()} == HEALTHY

    stage.wait(holds, "tenant-1/cluster to be healthy")


def agents(stage):
    """Return the images of the ready agent pods."""
    pods = stage.lab.infra.admin.list("v1/Pod", "tenant-1", labels="app=dpu-agent")
    return [pod["spec"]["containers"][0]["image"] for pod in pods if is_ready(pod)]
