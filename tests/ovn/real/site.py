"""Two clusters, an ordinary node, a host with its DPU, and a router; and the traffic that must pass between them."""

import contextlib
import time

from tests.ovn.real import workload
from tests.ovn.real.cluster import HOST, WORKER, Cluster
from tests.ovn.real.dpu import Dpu
from tests.ovn.real.host import Host
from tests.ovn.real.network import OUTSIDE_ADDRESS, Router
from tests.ovn.real.worker import FULL, PODS_NAMESPACE, Worker
from tools.programs.waiting import eventually

ON_HOST, ON_WORKER = "on-host", "on-worker"
"""The names of the two pods, and of the NodePort Service of each."""
TIMEOUT = 60


class Site:
    """`with Site(...)` returns when both nodes run their own ovnkube, as workers do before a hand-over."""

    def __init__(self, folder, ovnkube):
        self._folder = folder
        self._began = time.monotonic()
        self._services = {}
        self._machines = []
        self.cluster = Cluster(folder, ovnkube)

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            stack.callback(self.cluster.stop)
            self.cluster.start()
            self.router = Router(self._folder / "router", self.cluster.ovnkube.image)
            stack.callback(self.router.stop)
            around = (self._folder, self.cluster, self.router)
            self.dpu = Dpu(*around)
            self.worker = Worker(*around, WORKER, "192.0.2.21")
            self.host = Host(*around, HOST, "192.0.2.31", self.dpu)
            self._machines = [self.dpu, self.worker, self.host]
            for machine in self._machines:
                stack.callback(machine.shut_down)
            self.dpu.boot()
            self.worker.boot(open_vswitch=True)
            self.host.boot(open_vswitch=True)
            for machine in self._machines:
                stack.callback(machine.stop_following)
                machine.follow_cluster()
            self._services = {name: self._create_service(name) for name in (ON_HOST, ON_WORKER)}
            self.wait(lambda: self.worker.is_ready(FULL) and self.host.is_ready(FULL), "the nodes' own ovnkube")
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_):
        self._stack.close()

    def wait(self, condition, what, *, details=str):
        """Wait for a condition. A timeout shows the last errors of every ovnkube."""

        def describe():
            return "\n".join([details(), *(machine.describe() for machine in self._machines)])

        result = eventually(condition, what, timeout=TIMEOUT, every=0.2, on_timeout=describe)
        print(f"{time.monotonic() - self._began:6.1f} s  {what}", flush=True)
        return result

    def create_pods(self, when):
        """Create the pods that are missing, and wait until both have a network."""
        for name, node in ((ON_HOST, self.host), (ON_WORKER, self.worker)):
            if not self.cluster.tenant.find("v1/Pod", name, PODS_NAMESPACE):
                self.create_pod(name, node.name)
        self.wait(lambda: self.host.sandbox(ON_HOST) and self.worker.sandbox(ON_WORKER), f"the pods {when}")

    def check_traffic(self, when):
        """Wait until all paths work at the same time."""
        self.create_pods(when)
        broken = {}

        def all_work():
            found = self.broken_paths()
            broken.clear()
            broken.update(found)
            return not broken

        self.wait(all_work, f"traffic {when}", details=lambda: f"Broken paths: {broken}")

    def broken_paths(self):
        """Try each path once, and return the error of those that fail."""
        pods = {ON_HOST: self.host.sandbox(ON_HOST), ON_WORKER: self.worker.sandbox(ON_WORKER)}
        paths = {"host to its pod": (ON_HOST, self.host.machine.pid, pods[ON_HOST].address, workload.PORT)}
        for client, server in ((ON_HOST, ON_WORKER), (ON_WORKER, ON_HOST)):
            service = self._services[server]["spec"]
            paths[f"{client} to pod"] = (server, pods[client].pid, pods[server].address, workload.PORT)
            paths[f"{client} to ClusterIP"] = (server, pods[client].pid, service["clusterIP"], 80)
            for node in (self.host, self.worker):
                target = (node.address, service["ports"][0]["nodePort"], OUTSIDE_ADDRESS)
                paths[f"outside to NodePort of {server} at {node.name}"] = (server, self.router.pid, *target)
        replies = {path: (server, workload.fetch_name(*how)) for path, (server, *how) in paths.items()}
        return {path: reply for path, (server, reply) in replies.items() if reply != server}

    def _create_service(self, name):
        spec = {"type": "NodePort", "selector": {"app": name}, "ports": [{"port": 80, "targetPort": workload.PORT}]}
        metadata = {"name": name, "namespace": PODS_NAMESPACE}
        return self.cluster.tenant.create({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec})

    def create_pod(self, name, node, namespace=PODS_NAMESPACE):
        spec = {
            "nodeName": node,
            "containers": [{"name": "server", "image": "server"}],
            "tolerations": [{"operator": "Exists"}],
        }
        metadata = {"name": name, "namespace": namespace, "labels": {"app": name}}
        metadata["ownerReferences"] = [
            {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": name, "uid": name, "controller": True}
        ]
        self.cluster.tenant.create({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
