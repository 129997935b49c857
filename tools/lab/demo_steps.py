"""Building blocks of the demo: its output, the commands that it shows, and its first steps."""

import os
import re
import shutil
import subprocess
import sys
import tempfile
import textwrap
import time
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import yaml

from tools.lab.cluster.client import is_ready
from tools.lab.hosts import sriov_operator
from tools.lab.lab import DPUS, Lab
from tools.lab.stage import Stage, config
from tools.lab.tenant.credentials import HOSTS
from tools.programs import binaries, progress
from tools.programs.errors import LabError
from tools.programs.progress import Progress

SPACE = "tenant-1"

# The files in the lab's directory that the manual's commands name.
CONFIG_FILE = f"{SPACE}.yaml"
TENANT_KUBECONFIG = "tenant-admin.kubeconfig"

TIMEOUT = 60.0
"""Timeout for one step in seconds, with room for a busy machine."""
_INDENT = "  "


class Steps:
    """Prints each step with the elapsed seconds, and shows progress during long waits."""

    def __init__(self) -> None:
        self._began = time.monotonic()

    def say(self, what: str) -> None:
        self.show(wrapped(f"{time.monotonic() - self._began:6.1f} s  {what}"))

    def show(self, text: str) -> None:
        progress.clear()
        print(text, flush=True)

    def waiting(self, what: str) -> Progress:
        return Progress(what, quiet=True)

    def run(self, lab: Lab, command: str, *, expected: int = 0, shows_output: bool = True) -> None:
        """Show a shell command, and run it in the lab's directory as the infra cluster's administrator."""
        self.show(f"$ {command}")
        programs = [str(Path(each).parent) for each in (sys.executable, binaries.path("kubectl"))]
        variables = {
            "PATH": os.pathsep.join([*programs, os.environ["PATH"]]),
            "KUBECONFIG": str(lab.infra.admin_kubeconfig),
            "KUBECACHEDIR": str(lab.folder / "kubectl-cache"),
            "TERM": "xterm",
            "NO_COLOR": "1",
            "COLUMNS": str(_width() - len(_INDENT)),
        }
        with self.waiting("running the command"):
            code, output = _run_on_terminal(command, lab.folder, os.environ | variables)
        if code != expected:
            raise LabError(f"`{command}` exited with {code}, expected {expected}:", f"\n{output}")
        if shows_output:
            self.show("\n".join(wrapped(_INDENT + line) for line in output.splitlines() if line))


def _run_on_terminal(command: str, folder: Path, variables: Mapping[str, str]) -> tuple[int, str]:
    """Return a command's exit code, and its output as a user would see it.

    Standard error goes to a file, because a command would draw its progress on a terminal.
    """
    argv = ["bash", "-o", "pipefail", "-c", command]
    screen, terminal = os.openpty()
    shown = b""
    with tempfile.TemporaryFile() as errors, os.fdopen(screen, "rb", buffering=0) as reader:
        child = subprocess.Popen(
            argv, cwd=folder, env=variables, stdin=subprocess.DEVNULL, stdout=terminal, stderr=errors
        )
        os.close(terminal)
        with child, suppress(OSError):  # reading fails when the command has exited
            while chunk := reader.read(4096):
                shown += chunk
        errors.seek(0)
        return child.returncode, (errors.read() + shown).decode()


def _width() -> int:
    return min(shutil.get_terminal_size((120, 24)).columns, 120)


def wrapped(line: str) -> str:
    """Wrap the last column of a line to the terminal's width, without splitting names."""
    width = _width()
    indent = max((gap.end() for gap in re.finditer("  +", line[: width // 2])), default=0)
    return textwrap.fill(line, width, subsequent_indent=" " * indent, break_long_words=False, break_on_hyphens=False)


class DemoHooks:
    """Hooks for the parts of the demo that depend on the kind of DPU. In this base class, all are simulated."""

    timeout = TIMEOUT
    """Timeout for one step, in seconds."""
    environment: Mapping[str, str] = {}
    """Additional environment variables for the operator."""
    note = "`make demo DPU=vm` adds a virtual DPU with the real agent and real packets."
    """What the demo says about the DPUs after it has listed what is simulated."""

    def installed(self, lab: Lab, steps: Steps) -> None:
        """Called after the clusters are up and before the operator starts."""

    def applied(self, lab: Lab, stage: Stage, steps: Steps) -> None:
        """Called after the DPUs have applied the MachineConfig."""

    def serving(self, lab: Lab, steps: Steps) -> None:
        """Called when the DPUs serve their hosts."""


def start_operator(stage: Stage, steps: Steps, hooks: DemoHooks, **spec: Any) -> None:
    """Follow docs/install.md until the operator runs. Write the files for a resource with these additional fields."""
    lab = stage.lab
    admin = stage.lab.infra.admin
    with steps.waiting("installing"):
        stage.install()
        stage.tenant_namespace(SPACE)
        # The fields that the tenant's administrator adds for `spec.hosts`. Its ConfigMap for hosts exists already.
        gates = {"blockDevicePluginUntilConfigured": False}
        lab.tenant.admin.apply(sriov_operator.settings(disablePlugins=["mellanox"], featureGates=gates))
        for dpu, host in zip(DPUS, HOSTS, strict=True):
            admin.patch("v1/Node", dpu, {"metadata": {"annotations": {"dpu.openshift.io/tenant-node": host}}})
    hooks.installed(lab, steps)
    stage.process.start()
    resource = config(SPACE, **spec)
    style = None if spec else False  # compact for the demo's output; otherwise so that a user can append fields
    (lab.folder / CONFIG_FILE).write_text(yaml.safe_dump(resource, sort_keys=False, default_flow_style=style))
    shutil.copy(lab.tenant.admin_kubeconfig, lab.folder / TENANT_KUBECONFIG)
    steps.say("dpu-operator runs in infra under its own least-privilege account, and has the tenant's kubeconfigs")


def configure_dpus(stage: Stage, steps: Steps, hooks: DemoHooks) -> None:
    """Create the resource, and wait until the DPUs are configured and their hosts can be handed over."""
    steps.run(stage.lab, f"kubectl apply -f {CONFIG_FILE}", shows_output=False)
    wait(stage, steps, "TenantObjectsSynced")
    steps.say("the tenant's OVN configuration and certificates are copied to infra")
    size = len(stage.lab.infra.admin.list("v1/Node", labels="network.operator.openshift.io/dpu"))
    wait(stage, steps, "MachineConfigApplied", timeout=hooks.timeout + size)
    hooks.applied(stage.lab, stage, steps)
    wait(stage, steps, "HostsConfigured", timeout=hooks.timeout)
    tenant = stage.lab.tenant.admin
    stage.wait(lambda: all(map(is_ready, tenant.list("v1/Node"))), "the hosts to be Ready", timeout=TIMEOUT + size)
    steps.say(f"{size} of {size} DPUs run the operator's MachineConfig, and their agents have connected the hosts")


def wait(stage: Stage, steps: Steps, kind: str, status: str = "True", *, timeout: float = TIMEOUT) -> None:
    """Wait for a condition to reach a status, printing progress meanwhile."""
    with steps.waiting(f"waiting for {kind}={status}"):
        stage.wait_condition(kind, status, namespace=SPACE, timeout=timeout)
