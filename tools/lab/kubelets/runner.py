"""The process that simulates the kubelets of a cluster's nodes."""

import argparse
import sys
import threading
import time
from pathlib import Path

import yaml

from tools.lab.cluster.client import Client, Object, annotations_of, is_ready, name_of
from tools.lab.cluster.controlplane import ControlPlane
from tools.lab.cluster.informer import CONNECTION_ERRORS, Informer
from tools.lab.cluster.kubeconfig import Access
from tools.lab.kubelets import faults, kubelet, server
from tools.lab.kubelets.simulated_nodes import SIMULATED, SIMULATED_AGENT
from tools.programs import directories, processes

_AGENT_VERSION = "dpu.openshift.io/agent-version"
_AGENT_TIME = "dpu.openshift.io/agent-time"
_AGENT_HEARTBEAT = 60
"""Seconds between the reports of an agent that has nothing new."""
_PROGRAM = "kubelets"


def start_kubelets(cluster: ControlPlane, *, all_nodes: bool = False) -> None:
    """Start simulating the kubelets of the nodes that `simulated_nodes` builds, or of all nodes."""
    options = [str(cluster.folder), str(cluster.ports.kubelets), *(["--all-nodes"] if all_nodes else [])]
    argv = [sys.executable, "-m", __name__, *options]
    processes.start(_PROGRAM, argv, cluster.folder, detach=cluster.detach, cwd=directories.REPOSITORY)


def stop_kubelets(cluster: ControlPlane) -> None:
    """Stop the simulation. Nodes and pods keep their status."""
    cluster.stop_program(_PROGRAM)


class Kubelets:
    """Updates the status of each simulated node, and of its pods, whenever one of them changes."""

    def __init__(self, access: Access, port: int, *, all_nodes: bool) -> None:
        self._api = Client(access)
        self._port = port
        self._all_nodes = all_nodes
        self._wake = threading.Event()
        self._nodes, self._pods = (Informer(self._api, kind, self._wake.set) for kind in ("v1/Node", "v1/Pod"))
        self._synced: set[str] = set()
        """The resource versions of the nodes and pods that are up to date."""
        self._reports: dict[str, tuple[str, float]] = {}
        """For each simulated agent, the time in its report, and when that was first seen."""

    def run(self) -> None:
        """Run until the process is stopped."""
        self._nodes.start()
        self._pods.start()
        while True:
            self._wake.clear()
            nodes = {name: node for name, node in self._nodes.items().items() if self._simulates(node)}
            pods = [pod for pod in self._pods.items().values() if pod["spec"].get("nodeName") in nodes]
            synced = set()
            for sync, items in ((self._sync_node, nodes.values()), (self._sync_pod, pods)):
                for item in items:
                    try:
                        sync(item)
                        synced.add(_version(item))
                    except CONNECTION_ERRORS as error:
                        print(f"{name_of(item)}: {error}, trying again", file=sys.stderr, flush=True)
            self._synced = synced
            self._wake.wait(5 if len(synced) == len(nodes) + len(pods) else 0.2)

    def _simulates(self, node: Object) -> bool:
        return self._all_nodes or SIMULATED in annotations_of(node)

    def _sync_pod(self, pod: Object) -> None:
        if _version(pod) not in self._synced:
            kubelet.sync_pod(self._api, pod)

    def _sync_node(self, node: Object) -> None:
        if _version(node) not in self._synced:
            self._publish_server(node)
            kubelet.report_node(self._api, node, "held by the lab" if faults.NOT_READY in annotations_of(node) else "")
        has_agent = annotations_of(node).get(_AGENT_VERSION) == SIMULATED_AGENT
        if has_agent and is_ready(node) and faults.AGENT_STOPPED not in annotations_of(node):
            self._renew_report(node)

    def _publish_server(self, node: Object) -> None:
        """Record where the API server gets the logs of the node's pods, and runs commands in them."""
        endpoints = {"kubeletEndpoint": {"Port": self._port}}
        if node["status"].get("daemonEndpoints") != endpoints:
            addresses = [each for each in node["status"].get("addresses") or [] if each["type"] != "ExternalIP"]
            addresses.append({"type": "ExternalIP", "address": "127.0.0.1"})
            status = {"addresses": addresses, "daemonEndpoints": endpoints}
            self._api.patch("v1/Node", name_of(node), {"status": status}, None, "status")

    def _renew_report(self, node: Object) -> None:
        name = name_of(node)
        reported = annotations_of(node).get(_AGENT_TIME, "")
        if name not in self._reports or self._reports[name][0] != reported:
            self._reports[name] = reported, time.monotonic()
        elif time.monotonic() - self._reports[name][1] >= _AGENT_HEARTBEAT:
            self._api.patch("v1/Node", name, {"metadata": {"annotations": {_AGENT_TIME: kubelet.now()}}})
            del self._reports[name]


def _version(item: Object) -> str:
    return str(item["metadata"]["resourceVersion"])


def main() -> None:
    """Run until the process is stopped."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path, help="the cluster's directory")
    parser.add_argument("port", type=int, help="the loopback port for logs and commands")
    parser.add_argument("--all-nodes", action="store_true")
    options = parser.parse_args()
    server.start(options.folder, options.port)
    access = Access.read(yaml.safe_load((options.folder / "kubelets.kubeconfig").read_text()))
    Kubelets(access, options.port, all_nodes=options.all_nodes).run()


if __name__ == "__main__":
    main()
