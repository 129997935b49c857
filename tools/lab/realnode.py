"""An infra node whose pods really run: the operator's container becomes a local process.

Deployments, Jobs, scheduling and admission are real Kubernetes; this module acts as the kubelet for pods of the
operator's image. The process gets its container's arguments and environment, its pod's name and namespace, and a token
for its ServiceAccount. Unlike a real pod, it finds the cluster through KUBECONFIG and serves its probes on a free
loopback port. Its log is named after the container, and later pods append to it.
"""

import datetime as dt
import sys
import threading
import time
import urllib.error
import urllib.request
from dataclasses import dataclass
from pathlib import Path
from typing import Self

from tools.lab import system_pods
from tools.lab.cluster.client import ApiError, Object, is_ready
from tools.lab.cluster.controlplane import ControlPlane
from tools.lab.kubelets import kubelet, simulated_nodes
from tools.lab.operator_run import Account, OperatorProcess, operator_environment
from tools.programs.ports import free_port

HEARTBEAT = 10.0
"""Seconds between node heartbeats. A node counts as lost after 40 s without one."""
PROBE_PERIOD = 10.0
"""The default periodSeconds of a probe."""
PROGRAM = (sys.executable, "-m", "dpu_operator.cli")
"""The entry point of the operator's image."""
POD = """
hostname "$0"
mount -t tmpfs pod /var/run
mkdir -p /var/run/secrets/kubernetes.io/serviceaccount
printf %s "$1" > /var/run/secrets/kubernetes.io/serviceaccount/namespace
shift
exec "$@"
"""
"""Gives the process its pod's identity: the host name, and the ServiceAccount's namespace file."""


@dataclass
class Container:
    """A started container, its probe URL ('' if none), and whether its restart policy is Always.

    Exited containers are never restarted. This node behaves as if it were always in the restart back-off.
    """

    process: OperatorProcess
    probe: str
    restarts_always: bool
    passed_at: float = float("-inf")

    def ready(self) -> bool:
        """Return whether the container is running, and has not failed its probe for three periods.

        The kubelet keeps probing a ready container (kubernetes pkg/kubelet/prober/worker.go).
        """
        if time.monotonic() - self.passed_at > PROBE_PERIOD and (not self.probe or _responds(self.probe)):
            self.passed_at = time.monotonic()
        return time.monotonic() - self.passed_at < 3 * PROBE_PERIOD and self.process.alive()

    def phase(self) -> str:
        """Return the pod's phase."""
        if self.process.alive() or self.restarts_always:
            return "Running"
        return "Failed" if self.process.process is None or self.process.process.exit_code() else "Succeeded"


class RealNode:
    """A node with a control plane's labels and taints. As a context manager, it stops all its processes on exit."""

    def __init__(self, infra: ControlPlane, folder: Path, name: str = "master-0") -> None:
        self.name = name
        self._infra = infra
        self._folder = folder
        self.releases: dict[str, Path] = {}
        """For the image of an earlier release, a folder with that release's files. Other images run this checkout."""
        self._containers: dict[str, Container] = {}
        self._over = threading.Event()
        self._thread = threading.Thread(target=self._run, name=name, daemon=True)

    def __enter__(self) -> Self:
        role = {"node-role.kubernetes.io/master": "", "node-role.kubernetes.io/control-plane": ""}
        item = simulated_nodes.node(self.name, "127.0.0.1", role, arch="amd64")
        del item["metadata"]["annotations"], item["metadata"]["labels"]["node-role.kubernetes.io/worker"]
        item["spec"] = {"taints": [{"key": "node-role.kubernetes.io/master", "effect": "NoSchedule"}]}
        self._infra.admin.create(item)
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._over.set()
        self._thread.join()
        for each in self._containers.values():
            if each.process.alive():
                each.process.kill()

    def _run(self) -> None:
        beat = 0.0
        while not self._over.wait(0.1):
            if time.monotonic() - beat > HEARTBEAT:
                beat = time.monotonic()
                alive = {"status": {"conditions": [_condition(ready=True)]}}
                self._infra.admin.patch("v1/Node", self.name, alive, None, "status")
            pods = self._infra.admin.list("v1/Pod", fields=f"spec.nodeName={self.name}")
            for pod in pods:
                try:
                    self._sync_pod(pod)
                except ApiError as error:
                    if error.status != 404:  # the pod was deleted meanwhile
                        raise

    def _sync_pod(self, pod: Object) -> None:
        if pod["spec"]["containers"][0]["image"] == system_pods.IMAGE:
            kubelet.sync_pod(self._infra.admin, pod)
            return
        meta = pod["metadata"]
        known = self._containers.get(meta["uid"])
        if meta.get("deletionTimestamp"):
            if known and known.process.alive():
                known.process.terminate()
            self._infra.admin.delete("v1/Pod", meta["name"], meta["namespace"], grace=0)
            return
        if known is None:
            known = self._containers[meta["uid"]] = self._started(pod)
        before = pod.get("status") or {}
        phase = known.phase()
        ready = known.ready()
        if (before.get("phase"), is_ready(pod)) != (phase, ready):
            status: Object = {
                "phase": phase,
                "podIP": "127.0.0.1",
                "hostIP": "127.0.0.1",
                "conditions": [_condition(ready=ready)],
            }
            if phase == "Failed" and known.process.process:
                status["containerStatuses"] = [_exited(pod, known.process.process.exit_code())]
            self._infra.admin.patch("v1/Pod", meta["name"], {"status": status}, meta["namespace"], "status")

    def _started(self, pod: Object) -> Container:
        (container,) = pod["spec"]["containers"]
        meta = pod["metadata"]
        port = free_port()
        account = Account(self._infra, meta["namespace"], pod["spec"]["serviceAccountName"])
        kubeconfig = account.write_kubeconfig(self._folder / f"{meta['name']}.kubeconfig")
        here = f"127.0.0.1:{port}"
        ports = {each["name"]: f"0.0.0.0:{each['containerPort']}" for each in container.get("ports") or []}
        probe = (container.get("readinessProbe") or {}).get("httpGet") or {}
        arguments = list(container["args"])
        if probe:
            arguments = [word.replace(ports[probe["port"]], here) for word in arguments]
        given = {each["name"]: each["value"] for each in container.get("env") or []}
        if release := self.releases.get(container["image"]):
            given["PYTHONPATH"] = python_path(release)
        process = OperatorProcess(
            ["unshare", "--uts", "--mount", "sh", "-ec", POD, meta["name"], meta["namespace"], *PROGRAM, *arguments],
            self._folder,
            {**operator_environment(), **given, "KUBECONFIG": str(kubeconfig)},
            name=container["name"],
        )
        process.start()
        restarts_always = pod["spec"]["restartPolicy"] == "Always"
        return Container(process, f"http://{here}{probe['path']}" if probe else "", restarts_always)


def python_path(release: Path) -> str:
    """Return the PYTHONPATH with which PROGRAM is that of another release."""
    return f"{release / 'operator'}:{release / 'shared'}"


def _exited(pod: Object, code: int | None) -> Object:
    """Return the status of the pod's container, from which a Job's podFailurePolicy reads the exit code."""
    (container,) = pod["spec"]["containers"]
    return {"name": container["name"], "image": container["image"], "state": {"terminated": {"exitCode": code}}}


def _condition(*, ready: bool) -> Object:
    now = dt.datetime.now(dt.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    return {
        "type": "Ready", "status": str(ready), "reason": "Lab", "lastHeartbeatTime": now, "lastTransitionTime": now
    }  # fmt: skip


def _responds(url: str) -> bool:
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=2) as response:
            return bool(response.status == 200)
    except (urllib.error.URLError, OSError):
        return False
