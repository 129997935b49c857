"""A DPU that runs the pod of the operator's DaemonSet, with the ConfigMaps and Secrets of the infra cluster."""

import base64
import contextlib
import time

from tests.ovn.dpu import KUBELET_IP, SYSTEM_ID
from tests.ovn.pod import Machine, Pod
from tests.ovn.real import card as cards
from tests.ovn.real.cluster import DPU, INFRA_NAMESPACE
from tests.ovn.real.kubelet import Kubelet, describe
from tests.ovn.real.switch import TUN, Switch
from tests.ovn.real.systemd_standin import Systemd
from tools.lab.kubelets import faults

OVNKUBE = "ovnkube-controller"
PROBE_SECONDS = 3
"""Shorter than the DaemonSet's periods. Three failures still take longer than ovnkube's own repair, which takes 5 s."""


class Dpu(Kubelet):
    """A DPU as dpu-agent would configure it. No agent runs, so the init container that waits for it is skipped."""

    def __init__(self, folder, cluster, router):
        super().__init__(DPU)
        self._cluster = cluster
        self._services = contextlib.ExitStack()
        self.machine = Machine(folder / DPU, cluster.ovnkube.image)
        self._services.callback(self.machine.stop)
        self.card = cards.Card(folder / "card", self.machine)
        self.machine.mounts += [TUN, *self.card.dpu_mounts]
        router.plug_in(self.machine, cards.UPLINK, DPU)
        self.switch = None
        self.pod = None
        self.ready = False
        self._paused = self._initialized = self._started = False
        self._failures, self._next_probe = 0, 0.0
        self._files = {}

    def boot(self):
        self._services.callback(Systemd(self.machine).stop)
        self._services.callback(self._cluster.connect(self.machine).close)
        self.switch = Switch(self.machine, SYSTEM_ID, cards.UPLINK, KUBELET_IP, "02:00:00:00:02:31")
        self.switch.vsctl("add-port", "br-ex", cards.PORT_REPRESENTOR)

    def shut_down(self):
        self._services.close()

    @contextlib.contextmanager
    def pod_stopped(self):
        """Stop the pod, and let it be recreated after the block."""
        with self.lock:
            self._paused = True
            self._delete_pod()
        try:
            yield
        finally:
            self._paused = False

    def describe(self):
        name = OVNKUBE if self._initialized else "wait-for-mapping"
        return describe(f"{self.name} ({name})", self.pod and self.pod[name], self.last_error)

    def sync(self):
        daemon_set = self._cluster.infra.find("apps/v1/DaemonSet", "ovnkube-node", INFRA_NAMESPACE)
        if daemon_set is None or self._paused:
            return
        spec = daemon_set["spec"]["template"]["spec"]
        if self.pod is None or self.pod.spec != spec:
            self._delete_pod()
            fields = {"spec.nodeName": DPU, "metadata.name": "ovnkube-node-abcde", "status.hostIP": KUBELET_IP}
            self.pod = Pod(self.machine, spec, {}, fields=fields, env={"POLL_SECONDS": "1", "RETRY_SECONDS": "0.5"})
        self._sync_volumes()
        if self._initialize():
            self._run_containers()
            self._probe()
        self._report_readiness()

    def _delete_pod(self):
        for container in self.pod.containers.values() if self.pod else ():
            if container.running():
                container.stop()
        self.pod, self.ready, self._initialized = None, False, False

    def _sync_volumes(self):
        for volume in self.pod.spec["volumes"]:
            if secret := volume.get("secret"):
                name = secret["secretName"]
                data = self._cluster.infra.get("v1/Secret", name, INFRA_NAMESPACE)["data"]
                data = {key: base64.b64decode(value).decode() for key, value in data.items()}
            elif config_map := volume.get("configMap"):
                name = config_map["name"]
                data = self._cluster.infra.get("v1/ConfigMap", name, INFRA_NAMESPACE).get("data", {})
            else:
                continue
            before = self._files.get(name, {})
            for key, text in data.items() - before.items():
                self.pod.put(name, key, text)
            for key in before.keys() - data.keys():
                (self.pod.folder(name) / key).unlink()
            self._files[name] = data

    def _initialize(self):
        container = self.pod["wait-for-mapping"]
        exited = not container.running()
        self._initialized = exited and container.exit_code() == 0
        if exited and not self._initialized:
            container.start()
        return self._initialized

    def _run_containers(self):
        for entry in self.pod.spec["containers"]:
            container = self.pod[entry["name"]]
            if container.running():
                continue
            if container.name == OVNKUBE:
                self.ready, self._started, self._failures = False, False, 0
            # As the container runtime does, remove what is left of its processes.
            container.kill()
            container.start()
            if "lifecycle" in entry and not container.post_start().ok:
                container.kill()

    def _probe(self):
        if time.monotonic() < self._next_probe:
            return
        self._next_probe = time.monotonic() + PROBE_SECONDS
        ovnkube = self.pod[OVNKUBE]
        self._started = self._started or ovnkube.probe("startupProbe").ok
        if not self._started:
            return
        self.ready = ovnkube.probe("readinessProbe").ok
        self._failures = 0 if ovnkube.probe("livenessProbe").ok else self._failures + 1
        if self._failures >= ovnkube.spec["livenessProbe"]["failureThreshold"]:
            ovnkube.stop()

    def _report_readiness(self):
        """Make this pod's simulated kubelet in the infra cluster report the real readiness."""
        hold = None if self.ready else "true"
        for pod in self._cluster.infra.list("v1/Pod", INFRA_NAMESPACE, labels="app=ovnkube-node"):
            if pod["spec"].get("nodeName") == DPU and pod["metadata"].get("annotations", {}).get(faults.HOLD) != hold:
                patch = {"metadata": {"annotations": {faults.HOLD: hold}}}
                self._cluster.infra.patch("v1/Pod", pod["metadata"]["name"], patch, INFRA_NAMESPACE)
