"""A primary user-defined network on a host, with a real ovnkube from 4.23 on."""

import functools
import json
import subprocess

import pytest
import yaml

from dpu_operator.hosts.plan.virtual_functions import PRIMARY_LABEL
from tests.nodes.node_site import HOST
from tests.ovn.namespaces import fetch_name
from tests.pod_path.lab import traffic, workloads
from tests.pod_path.lab.machines import WORKER
from tests.pod_path.lab.neighbour_images import Ovnkube
from tests.pod_path.lab.pod_path_site import opened
from tests.unit.docpages import blocks, page

ATTACHMENT = "k8s.cni.cncf.io/v1/NetworkAttachmentDefinition"
FOR_HOSTS, FOR_WORKERS = "blue-hosts", "blue-workers"
"""Two namespaces of one network. The server in each is named after it."""


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    """A host that is handed over, and a primary network with one pod on it and one on an ordinary worker."""
    if not Ovnkube().has_primary_networks:
        pytest.skip("this ovnkube is older than that of release 4.23")
    with opened(tmp_path_factory.mktemp("site")) as running:
        running.hosts("prepare", "--primary-networks=1")
        running.move_host("hand-over")
        traffic.check(running, "after the hand-over")
        create_network(running)
        workloads.deploy(running, FOR_HOSTS, HOST, namespace=FOR_HOSTS)
        workloads.deploy(running, FOR_WORKERS, WORKER, namespace=FOR_WORKERS)
        yield running


def has_vrfs():
    create = ["unshare", "--net", "ip", "link", "add", "blue", "type", "vrf", "table", "7"]
    return subprocess.run(create, capture_output=True, check=False).returncode == 0


def create_network(site):
    """Create the objects of docs/primary-networks.md, and extend the network to a namespace for ordinary workers."""
    tenant = site.tenant
    ((_, text),) = (each for each in blocks(page("primary-networks.md")) if "kind: UserDefinedNetwork" in each[1])
    for item in yaml.safe_load_all(text.replace(": shop", f": {FOR_HOSTS}")):
        tenant.create(item)
    metadata = {"name": FOR_WORKERS, "labels": {PRIMARY_LABEL: ""}}
    tenant.create({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})
    rendered = site.wait(lambda: tenant.find(ATTACHMENT, "blue", FOR_HOSTS), "the network's attachment")
    config = json.loads(rendered["spec"]["config"]) | {"netAttachDefName": f"{FOR_WORKERS}/blue"}
    copy = {"metadata": {"name": "blue", "namespace": FOR_WORKERS}, "spec": {"config": json.dumps(config)}}
    tenant.create({"apiVersion": rendered["apiVersion"], "kind": rendered["kind"], **copy})


def network_pod(site, name):
    (pod,) = workloads.running(site, name, name)
    return pod


def network_address(site, name):
    annotations = network_pod(site, name)["metadata"]["annotations"]
    return json.loads(annotations["k8s.ovn.org/pod-networks"])[f"{name}/blue"]["ip_address"].partition("/")[0]


def check_network(site, when):
    """Wait until the network's pods reach each other, and check that the default network does not reach them."""
    for name in (FOR_HOSTS, FOR_WORKERS):
        site.wait(functools.partial(workloads.running, site, name, name), f"the pod {name} {when}")

    def reaches(client, server):
        return fetch_name(traffic.pod_network(site, client), network_address(site, server), workloads.PORT) == server

    for client, server in ((FOR_HOSTS, FOR_WORKERS), (FOR_WORKERS, FOR_HOSTS)):
        site.wait(functools.partial(reaches, network_pod(site, client), server), f"traffic from {client} {when}")
    assert not reaches(traffic.server(site, traffic.ON_WORKER), FOR_HOSTS)


def test_pods_of_the_network_reach_only_each_other(site):
    check_network(site, "on the new network")
    details = json.loads(network_pod(site, FOR_HOSTS)["metadata"]["annotations"]["k8s.ovn.org/dpu.connection-details"])
    assert len({each["vfId"] for each in details.values()}) == 2
    traffic.check(site, "on the default network")


def test_ovnkube_restarts_on_host_and_dpu(site):
    """With a single management function, ovnkube fails at these starts."""
    if not has_vrfs():
        pytest.skip("this kernel has no VRFs, without which ovnkube fails at these starts on any node")
    site.restart_hosts_ovnkube()
    with site.dpu_pod_stopped():
        check_network(site, "while the DPU's pod is stopped")
    site.wait_dpu_pod()
    check_network(site, "after the restarts")
    ports = json.loads(site.annotations(HOST)["k8s.ovn.org/node-mgmt-port"])
    assert sorted(port["FuncId"] for port in ports.values()) == [0, 1]
