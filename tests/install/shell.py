"""A shell for running the commands in the documentation."""

import os
import shlex
import stat
import subprocess
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from tests.install import commands
from tests.install.helm import Helm
from tools.images import push
from tools.images.recipe import AGENT, OPERATOR
from tools.lab.operator_run import operator_environment
from tools.programs import binaries, directories


@contextmanager
def confirming_terminal():
    """Yield a terminal on which the user has typed yes for each prompt of a code block."""
    keyboard, terminal = os.openpty()
    try:
        os.write(keyboard, b"yes\n" * 3)
        yield terminal
    finally:
        os.close(terminal)
        os.close(keyboard)


@dataclass
class Shell:
    """A shell with `dpu-operator`, the repository's files, and `kubectl` and `helm` as the infra administrator."""

    helm: Helm
    folder: Path
    variables: dict[str, str] = field(default_factory=dict)

    def __post_init__(self):
        for name in ("kubectl", "helm"):
            self._program(name, binaries.path(name))
        installed = commands.environment(self.folder / "venv", commands.wheel(self.folder / "dist"))
        for name in ("dpu-operator", "kubectl-dpu"):
            self._program(name, str(installed / name))
        for name in ("charts", "examples"):
            (self.folder / name).symlink_to(directories.REPOSITORY / name)

    def _program(self, name, *argv):
        path = self.folder / "bin" / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(f'#!/bin/sh\nexec {shlex.join(argv)} "$@"\n')
        path.chmod(path.stat().st_mode | stat.S_IXUSR)

    def run(self, text, stdin="", ends=0, *, interactive=False):
        """Run a code block and return its output.

        Every command must succeed, except that the last must exit with `ends`. Shell functions persist between calls.
        """
        known = self.folder / ".functions"
        known.touch()
        with confirming_terminal() as terminal:
            source = {"stdin": terminal} if interactive or "dpu-operator hosts" in text else {"input": stdin}
            ran = subprocess.run(
                ["bash", "-euo", "pipefail", "-c", f"source {known}\n{text}\ndeclare -f > {known}"],
                cwd=self.folder, env=self._environment(), capture_output=True, text=True, check=False, **source,
            )  # fmt: skip
        assert ran.returncode == ends, f"{text}\n{ran.stdout}{ran.stderr}"
        return ran.stdout

    def record_push(self, operator="sha256:" + "a9" * 32, agent="sha256:" + "a9" * 32):
        """Write the files that `make push` leaves for images with these digests."""
        push.write_files(self.folder, self._environment()["REGISTRY"], {OPERATOR: operator, AGENT: agent})

    def on_terminal(self, command):
        """Run a command on a terminal of 80 columns. It must succeed. Return all that it has written there."""
        screen, terminal = os.openpty()
        env = self._environment() | {"TERM": "xterm", "COLUMNS": "80", "LINES": "40"}
        written = b""
        argv = ["bash", "-c", command]
        with subprocess.Popen(argv, cwd=self.folder, env=env, stdout=terminal, stderr=terminal) as ran:
            os.close(terminal)
            with suppress(OSError):  # the command has exited
                while chunk := os.read(screen, 4096):
                    written += chunk
            os.close(screen)
        assert ran.returncode == 0, f"{command}\n{written.decode()[-3000:]}"
        return written.decode()

    def watch(self, command, *, until):
        """Run a command that does not end on a terminal, and return what it has shown when `until` appears."""
        screen, terminal = os.openpty()
        env, shown = self._environment() | {"TERM": "xterm", "COLUMNS": "120", "LINES": "40"}, ""
        with subprocess.Popen(shlex.split(command), cwd=self.folder, env=env, stdout=terminal, stderr=terminal) as ran:
            os.close(terminal)
            try:
                while until not in shown:
                    shown += os.read(screen, 4096).decode()  # fails if the command has exited
            finally:
                ran.terminate()
                os.close(screen)
        return shown

    def _environment(self):
        return {
            **self.helm.environment(),
            "PATH": f"{self.folder / 'bin'}:{os.environ['PATH']}",
            "REGISTRY": "registry.example.com/dpu",
            "MIRROR": "mirror.example.com/dpu",
            "HTTPS_PROXY": operator_environment()["HTTPS_PROXY"],
            **self.variables,
        }
