"""Run Helm on the lab's infra cluster as an administrator."""

import contextlib
import os
import signal
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from tools.lab.stage import AGENT_IMAGE, CHARTS
from tools.programs import binaries

RELEASE = "dpu-network-operator"
IMAGES = ("--set", f"images.operator=registry.example.com/dpu-operator:v1,images.agent={AGENT_IMAGE}")


@dataclass(frozen=True)
class Helm:
    """Helm with its settings and caches in one directory. Without a kubeconfig, it has no cluster."""

    folder: Path
    kubeconfig: Path | None = None

    def environment(self) -> dict[str, str]:
        """Return the environment that confines Helm to this directory and cluster."""
        kept = {key: value for key, value in os.environ.items() if not key.startswith(("HELM_", "KUBE"))}
        return {**kept, "HOME": str(self.folder), "KUBECONFIG": str(self.kubeconfig or os.devnull)}

    @contextlib.contextmanager
    def running(self, *args: str) -> Iterator[subprocess.Popen[bytes]]:
        """Run Helm in the background, and interrupt it when the block exits."""
        process = subprocess.Popen([binaries.path("helm"), *args], env=self.environment(), stderr=subprocess.DEVNULL)
        try:
            yield process
        finally:
            process.send_signal(signal.SIGINT)
            process.wait()

    def run_unchecked(self, *args: str) -> subprocess.CompletedProcess[str]:
        """Run Helm and return the result, whatever its exit code."""
        command = [binaries.path("helm"), *args]
        return subprocess.run(command, env=self.environment(), capture_output=True, text=True, check=False)

    def __call__(self, *args: str) -> str:
        """Run Helm, assert that it succeeds, and return its output."""
        ran = self.run_unchecked(*args)
        assert ran.returncode == 0, f"helm {' '.join(args)}\n{ran.stdout}{ran.stderr}"
        return ran.stdout

    def release(self, verb: str, *args: str, chart: Path = CHARTS) -> str:
        """`install` or `upgrade` the release, and wait until the operator runs."""
        return self(verb, RELEASE, str(chart), "-n", RELEASE, "--wait", "--timeout=60s", *IMAGES, *args)
