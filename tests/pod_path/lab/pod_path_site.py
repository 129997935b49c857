"""An installation with the whole path of a pod's packets: an ordinary worker, and a host with its DPU."""

import contextlib
import shlex
import subprocess
import sys
import time

from tests.install.helm import RELEASE
from tests.nodes import node_site as nodes
from tests.nodes.node_site import DPU, HOST, SPACE, containers
from tests.pod_path.lab import card as cards
from tests.pod_path.lab import machines, traffic
from tests.pod_path.lab.background import repeating
from tests.pod_path.lab.host_daemons import HostDaemons
from tests.pod_path.lab.machines import WORKER
from tests.pod_path.lab.neighbour_images import Neighbours
from tests.pod_path.lab.network_operator import NetworkOperator
from tools.lab import system_pods
from tools.lab.cluster import mco, mco_rules
from tools.lab.cluster.client import annotations_of, is_ready, name_of, namespace_of
from tools.lab.hosts import workers
from tools.lab.hosts.neighbours import FULL, ON_HOST
from tools.lab.nodes import network
from tools.lab.tenant.tenant import NAMESPACE
from tools.programs import binaries
from tools.programs.waiting import eventually

OVNKUBE = "ovnkube-controller"


@contextlib.contextmanager
def opened(folder, *tenant_options):
    """Yield a site whose host still is an ordinary worker. `tenant_options` are for `add-tenant`."""
    neighbours = Neighbours()
    binaries.require_newest_kubernetes()  # a tenant of release 4.23 has MutatingAdmissionPolicies
    with nodes.opened(folder, tenant_network=True) as clusters, contextlib.ExitStack() as running:
        site = Site(clusters, neighbours)
        site.boot()
        site.start_infra()
        site.start_tenant(running)
        site.add_tenant(*tenant_options, ovnKubeImage=neighbours.ovnkube.reference)
        site.wait_condition("HostsConfigured", "True")
        yield site


class Site(nodes.Site):
    def __init__(self, clusters, neighbours):
        super().__init__(clusters.lab, clusters.shell, clusters.images)
        self.neighbours = neighbours
        # The kubeconfigs that tests hand out must work in pods.
        self.lab.tenant.url = self.lab.tenant.network_access("admin").server
        self._began = time.monotonic()
        self._network_operator = NetworkOperator(self.lab.tenant, neighbours)
        self._card = cards.Card()
        self.worker = machines.Worker(self.lab, neighbours)
        self.host = machines.Host(self.lab, self._card, neighbours)
        self.dpu = machines.Dpu(self.lab, self._card, neighbours)

    def boot(self):
        self.lab.keep_tenant_nodes()
        workers.install(self.tenant, ())
        system_pods.set_topology(self.tenant, "SingleReplica")  # it has only one ordinary worker
        self._network_operator.install()
        self.neighbours.upload(self.lab.registry)
        machines.start_router()
        for machine in (self.dpu, self.worker, self.host):
            machine.boot()

    def start_infra(self):
        self.add_nodes(self.lab.infra, infra_0=10)
        self.lab.wait_ready(DPU, self.lab.infra)
        self.install(self.images.agent_without_card(self.lab.registry))

    def start_tenant(self, running):
        """Wait for the tenant's network, and start the stand-ins. They stop when the ExitStack `running` closes."""
        self.wait(lambda: sum(map(is_ready, self.tenant.list("v1/Node"))) == 2, "the tenant's own network")
        self._network_operator.enable_webhook()
        self.wait(self._network_operator.webhook_is_enforced, "the identity webhook")
        metadata = {"labels": {"node-role.kubernetes.io/worker": ""}, "annotations": {mco_rules.REAL: ""}}
        for name in (WORKER, HOST):
            self.tenant.patch("v1/Node", name, {"metadata": metadata})
        port = {"name": cards.PORT, "mac": cards.PORT_MAC, "totalvfs": len(cards.FUNCTIONS)}
        self.tenant.apply(workers.card_state(self.tenant.get("v1/Node", HOST), **port))

        machine_config = mco.MachineConfigOperator(self.lab.tenant.network_access("dpu-lab-mco", "system:masters"))
        machine_config.start()
        running.callback(machine_config.stop)
        daemons = HostDaemons(self.tenant, self.host, self._card, self.neighbours.device_plugin)
        running.enter_context(repeating(daemons.sync, 2))
        running.enter_context(repeating(self._network_operator.sync, 2))
        running.enter_context(repeating(self._card.follow_host, 0.2))
        running.enter_context(repeating(self._card.follow_dpu, 0.5))
        self.wait(lambda: all(map(is_ready, self.tenant.list("v1/Pod", NAMESPACE))), "the tenant's ovnkube to be ready")

    def run(self, *words):
        """Run a command of `dpu-operator` as the administrator of both clusters."""
        files = (
            "-f", "tenant-1.yaml", "--tenant-kubeconfig=tenant-admin.kubeconfig",
            f"--infra-kubeconfig={self.lab.infra.direct_kubeconfig}",
        )  # fmt: skip
        command = ["env", f"NO_PROXY={network.GATEWAY}", sys.executable, "-m", "dpu_operator.cli", *words, *files]
        done = subprocess.run(command, cwd=self.shell.folder, input="", capture_output=True, text=True, check=False)
        print(done.stdout, done.stderr, sep="", end="")
        return done

    def hosts(self, verb, *options):
        """Run a verb of `dpu-operator hosts`, assert that it succeeds, and return what it prints."""
        done = self.run("hosts", verb, *options, "--yes")
        assert done.returncode == 0, self.describe()
        return done.stdout

    def move_host(self, verb, *options):
        """Hand over or take back the host, although its server can run nowhere else."""
        return self.hosts(verb, HOST, "--timeout=10m", f"--allow-stranded={traffic.HOSTS_WORKLOAD}", *options)

    def hand_over(self):
        self.hosts("prepare")
        self.move_host("hand-over")

    def is_handed_over(self):
        return workers.NETWORK_LABEL in self.tenant.get("v1/Node", HOST)["metadata"]["labels"]

    def kubectl(self, *words):
        """Run kubectl in the tenant."""
        return self.shell.run(f"kubectl --kubeconfig tenant-admin.kubeconfig {shlex.join(words)}").strip()

    def annotations(self, node):
        return annotations_of(self.tenant.get("v1/Node", node))

    def wait_dpu_pod(self):
        """Wait until the DPU has a ready pod of the current template, and return it."""

        def current():
            daemon_set = self.infra.get("apps/v1/DaemonSet", "ovnkube-node", SPACE)
            status = daemon_set["status"]
            is_observed = status["observedGeneration"] == daemon_set["metadata"]["generation"]
            pods = self.pods("ovnkube-node") if is_observed and status.get("updatedNumberScheduled") else ()
            return next((pod for pod in pods if is_ready(pod) and "deletionTimestamp" not in pod["metadata"]), None)

        return self.wait(current, "the DPU's pod to be ready")

    def delete_dpu_pod(self):
        self.shell.run(f"kubectl delete pod -n {SPACE} -l app=ovnkube-node")

    @contextlib.contextmanager
    def dpu_pod_stopped(self):
        """Delete the DPU's pod, and keep its replacement Pending during the block."""
        self.lab.infra.stop_program("kube-scheduler")
        try:
            self.delete_dpu_pod()
            yield
        finally:
            self.lab.infra.start_scheduler()

    @contextlib.contextmanager
    def operator_stopped(self):
        scale = f"kubectl scale deployment --all -n {RELEASE} --replicas="
        self.shell.run(f"{scale}0")
        try:
            self.wait(lambda: not self.operator_pods(), "the operator to stop")
            yield
        finally:
            self.shell.run(f"{scale}1")

    def dpu_container_id(self):
        return containers(self.wait_dpu_pod())[OVNKUBE]["containerID"]

    def in_dpu_pod(self, *command):
        return self.shell.run(f"kubectl exec -n {SPACE} daemonset/ovnkube-node -c {OVNKUBE} -- {shlex.join(command)}")

    def sbctl(self, *words):
        """Run ovn-sbctl on the ordinary worker."""
        (pod,) = self.tenant.list("v1/Pod", NAMESPACE, labels=f"app={FULL}", fields=f"spec.nodeName={WORKER}")
        return self.kubectl("exec", "-n", NAMESPACE, name_of(pod), "-c", "sbdb", "--", "ovn-sbctl", *words)

    def restart_hosts_ovnkube(self):
        label = f"app={ON_HOST}"
        self.kubectl("delete", "pod", "-n", NAMESPACE, "-l", label)
        self.wait(lambda: any(map(is_ready, self.tenant.list("v1/Pod", NAMESPACE, labels=label))), "the host's ovnkube")

    def update_host(self):
        """Have the machine-config-operator drain and reboot the host, as it does at the end of an upgrade."""
        before = self.annotations(HOST)[mco_rules.CURRENT]
        metadata = {"generateName": "50-upgrade-", "labels": {mco_rules.ROLE: "dpu-host"}}
        config = {"apiVersion": f"{mco_rules.PREFIX}/v1", "kind": "MachineConfig", "metadata": metadata}
        self.tenant.create(config | {"spec": {"kernelArguments": ["upgraded"]}})
        self.wait(lambda: self.annotations(HOST)[mco_rules.CURRENT] != before, "the host's reboot")

    def wait(self, probe, what, timeout=300, *, details=str):
        result = eventually(probe, what, timeout=timeout, every=1, on_timeout=lambda: details() + self.describe())
        print(f"{time.monotonic() - self._began:6.0f} s  {what}", flush=True)
        return result

    def describe(self):
        """Add the tenant's pods that are not ready, each with its latest warning."""
        events = self.tenant.list("v1/Event", fields="type=Warning")
        events.sort(key=lambda event: int(event["metadata"]["resourceVersion"]))
        warnings = {event["involvedObject"].get("uid"): event["message"] for event in events}
        lines = [super().describe()]
        for pod in self.tenant.list("v1/Pod", fields="status.phase!=Succeeded,status.phase!=Failed"):
            if not is_ready(pod):
                lines.append(f"{namespace_of(pod)}/{name_of(pod)}: {warnings.get(pod['metadata']['uid'])}")
                lines += [f"  {name}: {each['state']} {each['lastState']}" for name, each in containers(pod).items()]
        return "\n".join(lines)
