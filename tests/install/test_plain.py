"""Installation on plain Kubernetes, without any OpenShift types, following docs/without-openshift.md."""

import base64
import datetime as dt

import pytest
import yaml

from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL, POOL_LABEL
from dpu_shared.host_config import HostConfig
from dpu_shared.node_report import NodeReport, State
from tests.cluster import health
from tests.install.helm import RELEASE
from tests.install.install_site import opened
from tests.install.shell import Shell
from tests.unit.docpages import blocks, page, section
from tools.images.registry_server import PASSWORD, USER, locked_registry, pull_secret
from tools.lab.cluster import audit
from tools.lab.cluster.client import is_ready
from tools.lab.cluster.pki import Authority
from tools.lab.kubelets import faults, simulated_nodes
from tools.lab.stage import CONFIG, config
from tools.lab.tenant.tenant import NAMESPACE as TENANT_NAMESPACE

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
    install, verify = commands("## Steps")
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


def test_pull_secret_lets_the_operator_find_the_tenants_image(site, shell, tmp_path):
    stage, lab = site.stage, site.stage.lab
    authority = Authority.make("registry")
    (tmp_path / "ca.crt").write_text(authority.cert)
    (folder := tmp_path / "registry").mkdir()
    with locked_registry(folder, authority) as registry:
        image = f"{registry.host}/ovn@{registry.list('ovn', 'v1')}"
        for name in ("ovnkube-node", "ovnkube-node-dpu-host"):
            set_tenant_image(lab, name, image)

        install, _ = commands("## Steps")
        shell.run(f"{install.strip()} --set env.SSL_CERT_FILE={tmp_path / 'ca.crt'}")
        stage.tenant_namespace()
        note(stage, "annotations", **{"dpu.openshift.io/tenant-node": "dpu-host-0"}, **report("dpu-0"))
        lab.infra.admin.create(config(poolName="dpu", allowedImageRepositories=[registry.host]))

        def message():
            return stage.conditions().get("VersionAligned", {}).get("message", "")

        stage.wait(lambda: "authentication is required" in message(), "the registry to require a login")
        assert ovnkube_images(stage) == set()

        login = pull_secret({registry.host: (USER, PASSWORD)})["data"][".dockerconfigjson"]
        (tmp_path / "pull-secret.json").write_bytes(base64.b64decode(login))
        (create,) = commands("## Follow the tenant's image")
        shell.run(create)
        stage.wait(lambda: ovnkube_images(stage) == {image}, "the DPUs to get the tenant's image", 120)


def commands(heading):
    return [text for _, text in blocks(section(page("without-openshift.md"), heading))]


def set_tenant_image(lab, name, image):
    admin, kind = lab.tenant.admin, "apps/v1/DaemonSet"
    containers = admin.get(kind, name, TENANT_NAMESPACE)["spec"]["template"]["spec"]["containers"]
    pod = {"containers": [container | {"image": image} for container in containers]}
    admin.patch(kind, name, {"spec": {"template": {"spec": pod}}}, TENANT_NAMESPACE)


def ovnkube_images(stage):
    found = stage.lab.infra.admin.list("apps/v1/DaemonSet", "tenant-1")
    pods = [each["spec"]["template"]["spec"] for each in found if each["metadata"]["name"] == "ovnkube-node"]
    return {container["image"] for pod in pods for container in pod["containers"]}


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
