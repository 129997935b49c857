"""The operator under test: its account in the infra cluster, a tenant's namespace, and its process.

This module is not called `operator.py`, because that would shadow the standard library's module.
"""

import os
import signal
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from tools import yamlfiles
from tools.lab.cluster.client import Client, Object, name_of
from tools.lab.cluster.controlplane import ControlPlane
from tools.lab.cluster.kubeconfig import Access
from tools.lab.cluster.openshift import wait_established
from tools.lab.tenant import credentials
from tools.programs import processes
from tools.programs.errors import LabError

PRIVILEGED = {f"pod-security.kubernetes.io/{mode}": "privileged" for mode in ("enforce", "audit", "warn")}


@dataclass(frozen=True)
class Account:
    """The operator's ServiceAccount in the infra cluster."""

    infra: ControlPlane
    namespace: str = "dpu-network-operator"
    name: str = "dpu-network-operator"

    @property
    def user(self) -> str:
        """The user name as it appears in the audit log."""
        return f"system:serviceaccount:{self.namespace}:{self.name}"

    def install(self, manifests: Sequence[Path]) -> None:
        """Create the namespace, apply the manifests (CRD, RBAC), and wait until the CRDs are established."""
        admin = self.infra.admin
        namespace(admin, self.namespace, {})
        items = [item for path in manifests for item in yamlfiles.everything(path)]
        rank = {"CustomResourceDefinition": 0, "Namespace": 0, "ServiceAccount": 1}
        for item in sorted(items, key=lambda each: rank.get(each["kind"], 2)):
            admin.apply(item)
        if admin.find("v1/ServiceAccount", self.name, self.namespace) is None:
            account = {"name": self.name, "namespace": self.namespace}
            admin.apply({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": account})
        wait_established(admin, {name_of(each) for each in items if each["kind"] == "CustomResourceDefinition"})

    def token(self, seconds: int = credentials.DAY) -> str:
        """Return a new token from the TokenRequest API."""
        return credentials.mint(self.infra.admin, self.namespace, self.name, seconds)

    def access(self, server: str | None = None) -> Access:
        """Return credentials that go through the infra cluster's proxy, or to `server`."""
        return Access(server or self.infra.url, self.infra.authority.cert, token=self.token())

    def write_kubeconfig(self, path: Path, access: Access | None = None) -> Path:
        """Write a kubeconfig for the operator's process."""
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch(mode=0o600)
        path.write_text((access or self.access()).kubeconfig(self.name, "infra", self.namespace))
        return path


def namespace(admin: Client, name: str, labels: Mapping[str, str] = PRIVILEGED) -> Object:
    """Create a namespace. By default it allows privileged pods, which ovnkube-node needs."""
    metadata = {"name": name, "labels": dict(labels)}
    return admin.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})


def kubeconfig_secret(
    admin: Client, space: str, text: str, name: str = "tenant-kubeconfig", key: str = "config"
) -> Object:
    """Create or update the kubeconfig Secret that an OVNKubeConfig refers to."""
    return admin.apply(
        {
            "apiVersion": "v1",
            "kind": "Secret",
            "metadata": {"name": name, "namespace": space},
            "type": "Opaque",
            "stringData": {key: text},
        }
    )


@dataclass
class OperatorProcess:
    """The operator's process, which can be stopped, killed and restarted. Every run appends to the same log."""

    argv: Sequence[str]
    folder: Path
    env: Mapping[str, str] = field(default_factory=dict)
    name: str = "operator"
    detach: bool = False
    process: processes.Process | None = None

    @property
    def log(self) -> Path:
        return self.folder / f"{self.name}.log"

    def start(self) -> processes.Process:
        if self.process is not None and self.process.alive():
            raise LabError(f"{self.name} is already running as process {self.process.pid}.", "Terminate it first.")
        environment = {"PYTHONUNBUFFERED": "1", **self.env}
        self.process = processes.start(
            self.name, self.argv, self.folder, env=environment, detach=self.detach, cwd=Path.cwd()
        )
        return self.process

    def alive(self) -> bool:
        return self.process is not None and self.process.alive()

    def terminate(self, grace: float = 10) -> int | None:
        """Send SIGTERM, then SIGKILL after the grace period. Return the exit code."""
        running = self._running()
        running.signal(signal.SIGTERM)
        if not running.wait(grace):
            running.kill()
        return running.exit_code()

    def kill(self) -> None:
        """Send SIGKILL, so that the operator cannot clean up."""
        self._running().kill()

    def restart(self) -> processes.Process:
        if self.alive():
            self.terminate()
        return self.start()

    def text(self) -> str:
        """Return the contents of the log."""
        return self.log.read_text(errors="replace") if self.log.exists() else ""

    def resident_mib(self) -> float:
        return self._running().resident_mib()

    def cpu_seconds(self) -> float:
        return self._running().cpu_seconds()

    def _running(self) -> processes.Process:
        if self.process is None:
            raise LabError(f"{self.name} was not started.", "Call start() first.")
        return self.process


def operator_environment() -> dict[str, str]:
    """Return environment overrides that keep the operator away from other clusters and external registries.

    The proxy points at a closed port, because the lab's releases are in no registry and the lab must stay offline.
    """
    elsewhere = {key: "" for key in ("KUBERNETES_SERVICE_HOST", "KUBECONFIG") if key in os.environ}
    return {**elsewhere, "HTTPS_PROXY": "http://127.0.0.1:9"}
