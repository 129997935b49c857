"""A primary user-defined network on a host, with a real ovnkube from 4.23 on.

DPU_OVNKUBE names usr/bin/ovnkube in an unpacked image; see docs/testing.md.
"""

import json
import os
import subprocess

import pytest
import yaml

from dpu_operator.hosts.plan.virtual_functions import PRIMARY_LABEL
from tests.ovn.real import workload
from tests.ovn.real.cluster import HOST, WORKER
from tests.ovn.real.ovnkube import Ovnkube
from tests.ovn.real.site import ON_WORKER, Site
from tests.ovn.real.worker import DPU_HOST, PODS_NAMESPACE
from tests.unit.docpages import blocks, page

ATTACHMENT = "k8s.cni.cncf.io/v1/NetworkAttachmentDefinition"
FOR_HOSTS, FOR_WORKERS = f"{PODS_NAMESPACE}-blue-hosts", f"{PODS_NAMESPACE}-blue-workers"
"""Two namespaces of one network. The pod in each is named after it."""


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    """A host that is handed over, and a primary network with one pod on it and one on an ordinary worker."""
    if "DPU_OVNKUBE" not in os.environ:
        pytest.skip("DPU_OVNKUBE is not set to a real ovnkube")
    folder = tmp_path_factory.mktemp("site")
    ovnkube = Ovnkube(os.environ["DPU_OVNKUBE"], folder / "image")
    if not ovnkube.has_primary_networks:
        pytest.skip("this ovnkube is older than that of release 4.23")
    with Site(folder, ovnkube) as running:
        running.cluster.hosts("prepare", "--primary-networks=1")
        running.cluster.hosts("hand-over", HOST, "--timeout=10m")
        running.check_traffic("after the hand-over")
        create_network(running)
        running.create_pod(FOR_HOSTS, HOST, FOR_HOSTS)
        running.create_pod(FOR_WORKERS, WORKER, FOR_WORKERS)
        yield running


def has_vrfs():
    create = ["unshare", "--net", "ip", "link", "add", "blue", "type", "vrf", "table", "7"]
    return subprocess.run(create, capture_output=True, check=False).returncode == 0


def create_network(site):
    """Create the objects of docs/primary-networks.md, and extend the network to a namespace for ordinary workers."""
    tenant = site.cluster.tenant
    ((_, text),) = (each for each in blocks(page("primary-networks.md")) if "kind: UserDefinedNetwork" in each[1])
    for item in yaml.safe_load_all(text.replace(": shop", f": {FOR_HOSTS}")):
        tenant.create(item)
    metadata = {"name": FOR_WORKERS, "labels": {PRIMARY_LABEL: ""}}
    tenant.create({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})
    rendered = site.wait(lambda: tenant.find(ATTACHMENT, "blue", FOR_HOSTS), "the network's attachment")
    config = json.loads(rendered["spec"]["config"]) | {"netAttachDefName": f"{FOR_WORKERS}/blue"}
    copy = {"metadata": {"name": "blue", "namespace": FOR_WORKERS}, "spec": {"config": json.dumps(config)}}
    tenant.create({"apiVersion": rendered["apiVersion"], "kind": rendered["kind"], **copy})


def network_address(site, name):
    annotations = site.cluster.tenant.get("v1/Pod", name, name)["metadata"]["annotations"]
    return json.loads(annotations["k8s.ovn.org/pod-networks"])[f"{name}/blue"]["ip_address"].partition("/")[0]


def check_network(site, when):
    """Wait until the network's pods reach each other, and check that the default network does not reach them."""
    nodes = {FOR_HOSTS: site.host, FOR_WORKERS: site.worker}
    site.wait(lambda: all(node.sandbox(name) for name, node in nodes.items()), f"the network's pods {when}")

    def fetch(client, server):
        return workload.fetch_name(client.pid, network_address(site, server), workload.PORT)

    for client, server in ((FOR_HOSTS, FOR_WORKERS), (FOR_WORKERS, FOR_HOSTS)):
        sandbox = nodes[client].sandbox(client)
        site.wait(lambda: fetch(sandbox, server) == server, f"traffic from {client} {when}")  # noqa: B023 - called now
    assert fetch(site.worker.sandbox(ON_WORKER), FOR_HOSTS) != FOR_HOSTS


def test_pods_of_the_network_reach_only_each_other(site):
    check_network(site, "on the new network")
    assert len(site.host.sandbox(FOR_HOSTS).devices) == 2
    site.check_traffic("on the default network")


def test_ovnkube_restarts_on_host_and_dpu(site):
    """With a single management function, ovnkube fails at these starts."""
    if not has_vrfs():
        pytest.skip("this kernel has no VRFs, without which ovnkube fails at these starts on any node")
    site.host.restart_ovnkube()
    site.wait(lambda: site.host.is_ready(DPU_HOST), "the host's restarted ovnkube")
    with site.dpu.pod_stopped():
        check_network(site, "while the DPU's pod is stopped")
    site.wait(lambda: site.dpu.ready, "the DPU's new pod")
    check_network(site, "after the restarts")
    ports = json.loads(site.cluster.annotations(HOST)["k8s.ovn.org/node-mgmt-port"])
    assert sorted(port["FuncId"] for port in ports.values()) == [0, 1]
