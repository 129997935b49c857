"""An installation on real nodes, made with the commands of the manual."""

import contextlib
import json
import shutil
from dataclasses import dataclass

import yaml

from tests import rbac_audit
from tests.install.helm import RELEASE, Helm
from tests.install.shell import Shell
from tests.nodes.node_images import REGISTRY, Images
from tests.unit.docpages import blocks, page, section
from tools.lab import system_pods
from tools.lab.cluster.client import name_of
from tools.lab.nodes import network
from tools.lab.nodes.lab import NodeLab, node_lab
from tools.lab.stage import CONFIG, config
from tools.lab.tenant.approver import approving
from tools.programs.waiting import eventually

SPACE, DPU, HOST = "tenant-1", "dpu-0", "dpu-host-0"


def manual(name, heading):
    """Return the code blocks of a section of the manual."""
    return [text for _, text in blocks(section(page(name), heading))]


def containers(pod):
    """Return the statuses of a pod's containers by name, including its init containers."""
    kinds = ("initContainerStatuses", "containerStatuses")
    return {each["name"]: each for kind in kinds for each in pod["status"].get(kind, ())}


@contextlib.contextmanager
def opened(folder, *, tenant_network=False):
    """Start both clusters, without nodes. With `tenant_network`, the caller runs ovnkube and its approver."""
    images = Images.build()
    helm = Helm(folder, folder / "lab/infra/direct.kubeconfig")
    shell = Shell(helm, folder, variables={"NO_PROXY": network.GATEWAY})
    with (
        node_lab(folder / "lab", tenant_network=tenant_network) as lab,
        contextlib.nullcontext() if tenant_network else approving(lab.tenant.admin),
    ):
        yield Site(lab, shell, images)
    rbac_audit.save_requests(lab)
    for data in ("infra/etcd", "tenant/etcd"):
        shutil.rmtree(lab.folder / data, ignore_errors=True)


@dataclass
class Site:
    """The clusters, an administrator's shell, and one tenant with one DPU."""

    lab: NodeLab
    shell: Shell
    images: Images

    @property
    def infra(self):
        return self.lab.infra.admin

    @property
    def tenant(self):
        return self.lab.tenant.admin

    def add_nodes(self, cluster, **numbers):
        """Boot nodes, whose names have `_` for `-`, and wait until they are Ready."""
        nodes = [self.lab.add_node(name.replace("_", "-"), number, cluster) for name, number in numbers.items()]
        for node in nodes:
            self.lab.wait_ready(node.name, cluster)
        return nodes

    def install(self, agent_digest):
        """Install the operator as "Without OpenShift" prints it."""
        self.shell.record_push(self.images.operator(self.lab.registry), agent_digest)
        self.shell.run(manual("without-openshift.md", "## Steps")[0])

    def add_tenant(self, *options, **spec):
        admin = self.lab.tenant.network_access("admin", "system:masters")
        (self.shell.folder / "tenant-admin.kubeconfig").write_text(admin.kubeconfig())
        (self.shell.folder / "tenant-1.yaml").write_text(yaml.safe_dump(config(**spec)))
        self.shell.run(f"kubectl annotate node {DPU} dpu.openshift.io/tenant-node={HOST}")
        command = manual("add-tenant.md", "## With one command")[0].strip()
        self.shell.run(" ".join([command, "--yes", *options]))

    def upgrade(self, *options):
        """Run `helm upgrade` with the values of the installation and these options."""
        chart = f"{RELEASE} charts/{RELEASE} -n {RELEASE}"
        self.shell.run(f"helm upgrade {chart} --reset-then-reuse-values {' '.join(options)}")

    def status(self):
        return self.infra.get(CONFIG, "cluster", SPACE).get("status", {})

    def conditions(self):
        return {each["type"]: each for each in self.status().get("conditions", [])}

    def pods(self, app):
        return self.infra.list("v1/Pod", SPACE, labels=f"app={app}")

    def operator_pods(self):
        return self.infra.list("v1/Pod", RELEASE, labels="app.kubernetes.io/component=operator")

    @contextlib.contextmanager
    def history(self, kind=CONFIG, namespace=SPACE):
        """Yield a list that, after the block, has every version that objects of this kind had during it."""
        start = self.infra.request("GET", self.infra.resource(kind).path(namespace))["metadata"]["resourceVersion"]
        versions = []
        yield versions
        events = self.infra.watch(kind, namespace, since=start, seconds=2)
        versions += [event["object"] for event in events if event["type"] != "BOOKMARK"]

    def wait(self, probe, what, timeout=120):
        return eventually(probe, what, timeout=timeout, on_timeout=self.describe)

    def wait_ready(self):
        self.wait(lambda: self.status().get("state") == "Ready", "the OVNKubeConfig to be Ready", timeout=300)

    def wait_condition(self, kind, status, *, reason="", contains="", timeout=120):
        """Wait until a condition has this status and, if given, this reason and message text. Return it."""

        def found():
            now = self.conditions().get(kind, {})
            matches = now.get("status") == status and reason in ("", now["reason"]) and contains in now["message"]
            return now if matches else None

        return self.wait(found, f"{kind} to be {status} {reason} {contains}".rstrip(), timeout)

    def describe(self):
        """Return the conditions, the containers that are not ready, and the latest warnings."""
        conditions = [each for one in self.infra.list(CONFIG) for each in one.get("status", {}).get("conditions", [])]
        lines = ["", *(f"{each['type']}={each['status']} {each['reason']}: {each['message']}" for each in conditions)]
        for pod in self.infra.list("v1/Pod"):
            lines.append(f"{name_of(pod)} on {pod['spec'].get('nodeName')}: {pod['status']['phase']}")
            unready = [each for each in containers(pod).values() if not each["ready"]]
            lines += [f"  {each['name']}: {json.dumps([each['state'], each['lastState']])}" for each in unready]
        warnings = self.infra.list("v1/Event", fields="type=Warning,reason!=MissingClusterDNS")
        warnings.sort(key=lambda event: int(event["metadata"]["resourceVersion"]))
        return "\n".join([*lines, *(f"{each['involvedObject']['name']}: {each['message']}" for each in warnings[-15:])])


def serve_one_host(site):
    """Install everything for a DPU without a card, with drains of its host, and wait until it is Ready."""
    lab = site.lab
    lab.keep_tenant_nodes(HOST, "worker-0")
    system_pods.set_topology(lab.tenant.admin, "SingleReplica")
    _, dpu = site.add_nodes(lab.infra, infra_0=10, dpu_0=20)
    dpu.sh("ovs-vsctl add-br br-ex")
    site.add_nodes(lab.tenant, worker_0=30, dpu_host_0=31)
    site.install(site.images.agent_without_card(lab.registry))
    ovnkube = f"{REGISTRY}/ovnkube@{site.images.ovnkube(lab.registry)}"
    site.add_tenant(ovnKubeImage=ovnkube, maintenance={"drainHosts": "Enabled"})
    site.wait_ready()
