"""Sends packets from the networks of pods, of nodes and of the outside."""

import contextlib
import time
from pathlib import Path

from tests.nodes.node_site import HOST
from tests.ovn.namespaces import fetch_name, network_of
from tests.pod_path.lab import workloads
from tests.pod_path.lab.background import repeating
from tests.pod_path.lab.machines import OUTSIDE_ADDRESS, WORKER
from tests.pod_path.lab.workloads import PORT

ON_HOST, ON_WORKER = "on-host", "on-worker"
"""The names of two servers, and of the NodePort Service of each."""
HOSTS_WORKLOAD = f"{workloads.SHOP}/deployment/{ON_HOST}"
_OUTSIDE = Path("/proc/thread-self/ns/net")
_NO_NETWORK = Path("/no-network")


def pod_network(site, pod):
    """Return the network namespace of a pod. The file does not exist if the pod's container has stopped."""
    node = site.lab.nodes[pod["spec"]["nodeName"]]
    container = pod["status"]["containerStatuses"][0]["containerID"].removeprefix("containerd://")
    try:
        pid = node.path(f"/run/containerd/io.containerd.runtime.v2.task/k8s.io/{container}/init.pid").read_text()
    except FileNotFoundError:
        return _NO_NETWORK
    return node.path(f"/proc/{pid}/ns/net")


def server(site, name):
    (pod,) = workloads.running(site, name)
    return pod


def has_traffic(site, pod):
    """Return whether a server on the host reaches the worker's Service, and the worker's pod reaches it."""
    service = workloads.expose(site, ON_WORKER)
    if fetch_name(pod_network(site, pod), service["clusterIP"], 80) != ON_WORKER:
        return False
    client = pod_network(site, server(site, ON_WORKER))
    return fetch_name(client, pod["status"]["podIP"], PORT) == pod["metadata"]["labels"]["app"]


def check(site, when):
    """Deploy both servers, and wait until all paths work at the same time."""
    workloads.deploy(site, ON_WORKER, WORKER)
    workloads.deploy(site, ON_HOST, HOST)
    site.wait(lambda: not broken_paths(site), f"traffic {when}", details=lambda: f"Broken: {broken_paths(site)}")


def check_new_pod(site, when):
    """Replace the host's server. Only a new pod shows that the DPU's ovnkube works."""
    for pod in workloads.running(site, ON_HOST):
        site.kubectl("delete", "pod", pod["metadata"]["name"])
    check(site, when)


@contextlib.contextmanager
def uninterrupted(site):
    """Assert that the host's server stays the same pod, and that all paths keep working during the block."""
    before = server(site, ON_HOST)["metadata"]["uid"]
    failures = []

    def try_paths():
        if broken := _confirmed_failures(site):
            failures.append((time.strftime("%X"), broken))

    with repeating(try_paths, 1):
        yield
    assert not failures, failures
    assert server(site, ON_HOST)["metadata"]["uid"] == before


def _confirmed_failures(site):
    """Return the broken paths if two rounds in a row have some.

    On a busy machine, the datapath in user space can miss one connection's timeout of a second.
    """
    first_round = broken_paths(site)
    return broken_paths(site) if first_round else {}


def broken_paths(site):
    """Try each path once, and return the error of those that fail."""
    pods = {name: pod for name in (ON_HOST, ON_WORKER) for pod in workloads.running(site, name)}
    if missing := {ON_HOST, ON_WORKER} - pods.keys():
        return dict.fromkeys(missing, "not running")
    paths = {"host to its pod": (ON_HOST, network_of(site.host), pods[ON_HOST]["status"]["podIP"], PORT)}
    for client, target in ((ON_HOST, ON_WORKER), (ON_WORKER, ON_HOST)):
        service = workloads.expose(site, target)
        source = pod_network(site, pods[client])
        paths[f"{client} to pod"] = (target, source, pods[target]["status"]["podIP"], PORT)
        paths[f"{client} to ClusterIP"] = (target, source, service["clusterIP"], 80)
        for node in (site.host, site.worker):
            node_port = (node.address, service["ports"][0]["nodePort"], OUTSIDE_ADDRESS)
            paths[f"outside to NodePort of {target} at {node.name}"] = (target, _OUTSIDE, *node_port)
    replies = {path: (target, fetch_name(*how)) for path, (target, *how) in paths.items()}
    return {path: reply for path, (target, reply) in replies.items() if reply != target}
