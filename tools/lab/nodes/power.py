"""The process that is a node's power supply: it boots the node, and cleans up when the node stops.

SIGTERM cuts the power. The kernel sends it when the lab exits for any reason, so even a killed test leaves no process,
mount, link or cgroup. Run it in a private mount namespace, as `Node.boot` does.
"""

import argparse
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from tools.lab.nodes import cgroups, network
from tools.lab.nodes.system import ROOT_USER, USERS

PID_FILE = "init.pid"
"""The PID of the node's systemd as this machine sees it, in the node's directory."""
_ROOT = "/mnt"
"""The node's root is mounted here, because its user may not enter the directories of the lab or the cache."""
_UNSHARED = ("--mount", "--net", "--ipc", "--uts", "--pid", "--time")
_WAIT_THEN_RUN = 'read -r pid _ </proc/self/stat && echo "$pid" && read -r _ && exec "$@" </dev/null >&2'
"""Prints its PID on this machine, waits for a line, and then runs its arguments."""


def run(folder: Path, system: Path, number: int) -> None:
    """Boot the node, and return when it has stopped."""
    layers = f"lowerdir={system},upperdir={folder / 'disk'},workdir={folder / 'overlay'}"
    subprocess.run(["mount", "-t", "overlay", "-o", layers, "overlay", _ROOT], check=True)
    # containerd stacks overlays itself, which is not possible on top of one.
    subprocess.run(["mount", "--bind", folder / "containerd", f"{_ROOT}/var/lib/containerd"], check=True)
    script = Path(__file__).with_name("boot.sh").read_text()
    with (
        cgroups.delegated(f"dpu-lab-{os.getpid()}-{folder.name}", ROOT_USER) as groups,
        _user_namespace() as user,
        _paused(
            "nsenter", f"--target={user}", "--user", "unshare", *_UNSHARED, "--fork", "--kill-child",
            f"--boottime=-{int(time.clock_gettime(time.CLOCK_BOOTTIME))}",
            then=["unshare", "--cgroup", "sh", "-c", script, "boot.sh", _ROOT, *groups],
        ) as (process, init),
        network.connected(init, number),
    ):  # fmt: skip
        assert process.stdin is not None
        for group in groups.values():
            (group / "cgroup.procs").write_text(str(init))
        (folder / PID_FILE).write_text(str(init))
        process.stdin.write("\n")
        process.stdin.flush()
        process.wait()


@contextmanager
def _user_namespace() -> Iterator[int]:
    """Yield the PID of a process in a new user namespace, whose root is `ROOT_USER`."""
    with _paused("unshare", "--user", then=[]) as (_, pid):
        for kind in ("uid", "gid"):
            Path(f"/proc/{pid}/{kind}_map").write_text(f"0 {ROOT_USER} {USERS}\n")
        yield pid


@contextmanager
def _paused(*wrapper: str, then: list[str]) -> Iterator[tuple["subprocess.Popen[str]", int]]:
    """Start a shell under `wrapper` that runs `then` after a line of input. Yield the process and the shell's PID."""
    command = [*wrapper, "sh", "-c", _WAIT_THEN_RUN, "sh", *then]
    env = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}
    with subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=env, cwd="/"
    ) as process:
        assert process.stdout is not None
        pid = int(process.stdout.readline() or sys.exit(f"`{' '.join(wrapper)}` failed."))
        handle = os.pidfd_open(pid)
        try:
            yield process, pid
        finally:
            # Killing the first process of a PID namespace kills all of them.
            with suppress(ProcessLookupError):
                signal.pidfd_send_signal(handle, signal.SIGKILL)
            os.close(handle)


def _cut_power(*_: object) -> None:
    signal.signal(signal.SIGTERM, signal.SIG_IGN)  # a second signal must not interrupt the cleanup
    sys.exit(0)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="tools.lab.nodes.power")
    parser.add_argument("folder", type=Path)
    parser.add_argument("system", type=Path)
    parser.add_argument("number", type=int)
    signal.signal(signal.SIGTERM, _cut_power)
    run(**vars(parser.parse_args()))
