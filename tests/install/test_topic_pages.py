"""Follow the pages about single topics in the lab of `test_releases.py`, with this checkout's release."""

import re
from contextlib import contextmanager
from types import SimpleNamespace

import pytest
import yaml

from tests.cluster.added_tenant import rejoin
from tests.cluster.agent_reports import report
from tests.cluster.infra_release import infra
from tests.cluster.spec_hosts_site import simulated_probes
from tests.install.manual_fixtures import ADD_TENANT, OFFLOAD_CONFIG, reader
from tests.install.reader import Reader
from tests.install.upgrade_fixtures import ADMIN, agents, site, stage
from tools.lab.cluster import mco
from tools.lab.cluster.client import name_of
from tools.lab.hosts import sriov_operator
from tools.lab.lab import DPUS
from tools.lab.tenant.tenant import NAMESPACE
from tools.lab.tenant.upgrade import NetworkOperator

__all__ = ["agents", "reader", "site", "stage"]

pytestmark = pytest.mark.long

PAGES = ("serve-hosts.md", "add-host.md", "verify.md", "features.md", "change-mtu.md", "primary-networks.md")
ATTACHMENT = "NetworkAttachmentDefinition"


@pytest.fixture
def topics(stage, reader, agents):
    """A reader of the pages, and a tenant whose DPUs are configured."""
    stage.lab.start_hosts()
    stage.lab.tenant.admin.delete(*OFFLOAD_CONFIG)  # the lab's names its own resource
    stage.lab.tenant.admin.apply(sriov_operator.settings())
    for step in ("helm install dpu-network-operator", "cat > tenant-1", "node dpu-$i", ADD_TENANT):
        reader.run_block(step)
    stage.wait_condition("HostsConfigured", "True", timeout=120)
    return Reader(reader.shell, pages=PAGES)


@pytest.mark.timeout(1200)
def test_commands_of_the_topic_pages_work(stage, topics):
    with simulated_probes(SimpleNamespace(tenant=stage.lab.tenant.admin), [""]):
        hand_over_from_a_file(topics)
        raise_the_mtu(stage, topics)
        assert topics.run_block("dpu-operator verify").startswith("ok ")
        add_a_host(stage, topics)
        take_a_host_back(stage, topics)

    assert "features" in topics.run_block("--upgrade-to 4.22.1", **{"4.22.1": "4.20.3"})
    topics.skip_block("--primary-networks", "the next test has a release for it")
    topics.skip_block("kind: UserDefinedNetwork", "tests/pod_path/test_primary_network.py applies it")
    assert topics.left == []


def test_hosts_are_prepared_for_primary_networks(stage, topics):
    network = NetworkOperator(stage.lab.tenant.admin)
    infra(stage, "4.23.0")
    for move in (network.aim, network.hosts, network.nodes, network.control_plane):
        move("4.23.0")
    metadata = {"name": "default", "namespace": NAMESPACE}  # ovnkube-control-plane creates it
    stage.lab.tenant.admin.create({"apiVersion": "k8s.cni.cncf.io/v1", "kind": ATTACHMENT, "metadata": metadata})
    topics.run_block("--primary-networks")
    assert stage.lab.tenant.admin.get(*OFFLOAD_CONFIG)["data"]["mgmt-port-resource-count"] == "4"


def test_taints_are_turned_on_and_removed_by_hand(stage, topics):
    page = Reader(topics.shell, pages=("failed-dpus.md",))
    page.add_fields("spec:\n  maintenance:\n    taintHosts: Enabled")
    page.add_fields("evictAfterSeconds")
    page.run_block(ADD_TENANT)
    page.run_block("--wait")
    assert stage.conditions()["HostTaintsApplied"]["status"] == "True"
    taints = [{"key": "dpu.openshift.io/unserved", "effect": "NoSchedule"}]
    stage.lab.tenant.admin.patch("v1/Node", "dpu-host-0", {"spec": {"taints": taints}})
    assert "untainted" in page.run_block("taint node")
    assert page.left == []


def test_repository_for_git_serves_the_hosts(stage, topics):
    """Server-side apply stands in for a sync."""
    page = Reader(topics.shell, pages=("gitops.md",))
    for step in ("mkdir", "patch sriovoperatorconfig", "ovnkubeconfig.yaml > site"):
        page.run_block(step)
    assert "dpu-host-1  HandOver" in page.run_block("hosts preview")
    for step in ("argocd-cm", "applications.yaml", "kustomizations.yaml"):
        page.skip_block(step, "the lab has neither Argo CD nor Flux; test_gitops.py checks their files")
    with simulated_probes(SimpleNamespace(tenant=stage.lab.tenant.admin), [""]):
        page.shell.run(f"kubectl --kubeconfig {ADMIN} apply --server-side -f site/tenant")
        page.shell.run("kubectl apply --server-side -f site/infra")
        stage.wait_condition("HostsRolledOut", "True", timeout=240)
    assert page.run_block("hosts list").count("  Served") == 2
    page.run_block("--only settings")
    assert "RoleBinding" not in (page.shell.folder / "site/tenant/hosts.yaml").read_text()
    assert page.left == []


def test_tenant_moves_to_certificates_and_shuts_a_dpu_out(stage, reader, agents):
    page, admin = Reader(reader.shell, pages=("dpu-credentials.md",)), stage.lab.infra.admin
    for step in ("helm install dpu-network-operator", "cat > tenant-1", "node dpu-$i"):
        reader.run_block(step)
    reader.shell.run(f"dpu-operator add-tenant -f tenant-1.yaml --tenant-kubeconfig {ADMIN} --dpu-credential token")
    stage.wait_condition("NodesMapped", "True", timeout=120)
    assert "revokes all of their tokens" in page.run_block("--dpu-credential certificate")
    stage.wait_condition("TenantCredentialsValid", "True", contains="and no token", timeout=120)
    assert "token:" not in page.run_block("describe secret")
    page.run_block("create configmap env-overrides")
    page.skip_block("rm -rf", "the lab's DPUs have no disks; test_script_certificate.py removes that folder")
    assert "deleted" in page.run_block("delete pod")
    node = admin.get("v1/Node", DPUS[2])
    try:
        assert "no longer lets the DPUs act for dpu-host-2" in page.run_block("--shut-out")
        assert "Applied." in page.run_block("get ovnkubeconfig", tenant_2="tenant-1")
    finally:
        rejoin(stage, node)
    assert page.left == []


def hand_over_from_a_file(topics):
    topics.add_fields("dpu-host-0, dpu-host-1]\n    maxUnavailable")
    for step in ("patch sriovoperatorconfig", "hosts manifests", "apply --server-side"):
        topics.run_block(step)
    assert "dpu-host-1  HandOver  It would be drained" in topics.run_block("hosts preview")
    topics.run_block("--wait", **{"12h": "8m"})
    watch = topics.skip_block("hosts list", "it does not end")
    assert topics.shell.watch(watch.strip(), until="2 Served").count("  Served") == 2


def add_a_host(stage, topics):
    topics.run_block("label node dpu-2")
    topics.run_block("annotate node dpu-2")
    file = topics.shell.folder / "tenant-1.yaml"
    resource = yaml.safe_load(file.read_text())
    resource["spec"]["hosts"]["names"].append("dpu-host-2")
    file.write_text(yaml.safe_dump(resource))
    topics.run_block("--wait", **{"12h": "8m"})
    assert host_state(stage, "dpu-host-2") == "HandedOver"
    stage.wait(lambda: stage.resource()["status"]["state"] == "Ready", "the first column to show Ready", timeout=120)
    assert topics.run_block("dpu-operator status").count(" Ready ") == 2 * len(DPUS)
    topics.run_block(ADD_TENANT)


def take_a_host_back(stage, topics):
    topics.add_fields("takeBack")
    topics.run_block("--wait", **{"12h": "8m"})
    assert host_state(stage, "dpu-host-1") == "TakenBack"


def host_state(stage, host):
    return stage.lab.tenant.admin.get("v1/Node", host)["metadata"]["annotations"].get("dpu.openshift.io/host-state")


def raise_the_mtu(stage, topics):
    """The tenant starts before the last DPU is ready, so that the operator must hold the change back."""
    network = NetworkOperator(stage.lab.tenant.admin)
    for dpu, mtu in zip(DPUS, (9000, 9000, 1500), strict=True):
        report(stage, dpu, bridge_mtu=mtu, uplink_mtu=mtu)
    topics.run_block('"from":1400')
    network.render_mtu()
    stage.wait_condition("OvnKubeReady", "False", reason="MtuTooSmall", contains=DPUS[2])
    assert dpus_mtu(stage) == {"mtu": "1400"}

    with rollout(stage, {"mtu": "8900", "routable-mtu": "1400"}):
        report(stage, DPUS[2], bridge_mtu=9000, uplink_mtu=9000)
    set_the_ports_mtu(stage, topics)
    with rollout(stage, {"mtu": "8900"}):
        topics.run_block('"migration":null')
        network.render_mtu()


def dpus_mtu(stage):
    text = stage.lab.infra.admin.get("v1/ConfigMap", "ovnkube-config-dpu", "tenant-1")["data"]["ovnkube.conf"]
    return dict(re.findall(r'(?m)^(mtu|routable-mtu)="(\d+)"', text))


@contextmanager
def rollout(stage, mtu):
    """After the block, wait until every DPU has a new pod with these settings. The third host is not handed over."""

    def pods():
        return {name_of(pod) for pod in stage.lab.infra.admin.list("v1/Pod", "tenant-1", labels="app=ovnkube-node")}

    before = pods()
    yield
    stage.wait(lambda: len(pods() - before) == len(DPUS), "a new pod on each DPU", timeout=180)
    stage.wait_condition("OvnKubeReady", "False", reason="WaitingForHandOver", contains="2 of 3 pods")
    assert dpus_mtu(stage) == mtu


def set_the_ports_mtu(stage, topics):
    # The pods of the verifications would block the hosts' drains, as long as nothing empties their namespaces.
    stage.lab.tenant.stop_program("kube-controller-manager")
    stage.lab.tenant.start_controller_manager("namespace-controller")
    config, tenant = topics.skip_block("kind: MachineConfig\n", "it is for the tenant"), stage.lab.tenant.admin
    topics.shell.run(f"kubectl --kubeconfig {ADMIN} apply -f -", stdin=config)

    def applied():
        sources = tenant.get(mco.POOL, "dpu-host")["status"]["configuration"]["source"]
        return "99-worker-dpu-port-mtu" in [each["name"] for each in sources]

    stage.wait(applied, "the hosts to run the MachineConfig", timeout=120)
