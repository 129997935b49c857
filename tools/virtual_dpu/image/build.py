"""Build any missing parts of the virtual DPU, including the booted snapshot that every start restores."""

import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, closing, contextmanager
from dataclasses import dataclass, replace
from functools import cache
from pathlib import Path

from tools.programs import artifacts, processes
from tools.programs.errors import LabError
from tools.programs.progress import Progress
from tools.virtual_dpu import paths
from tools.virtual_dpu.image import guestkernel, kernel, needs, payload, rootfs
from tools.virtual_dpu.image.keys import digest
from tools.virtual_dpu.qemu.deadline import Deadline
from tools.virtual_dpu.qemu.guestagent import GuestAgent, GuestSilentError, Result
from tools.virtual_dpu.qemu.machine import Machine
from tools.virtual_dpu.qemu.qmp import Qmp, listens

WARM = 9900
"""The port of `guest/warm.py`, in the guest."""
BOOT_TIMEOUT = 240.0
"""A boot takes 15 s on an idle machine."""


SERVE = f"systemd-run --quiet --collect --unit=warm python3 /run/warm.py {WARM}"
"""The guest command that starts `guest/warm.py`, after `_LOAD` has copied it."""
SERVES = f"until (: </dev/tcp/127.0.0.1/{WARM}) 2>/dev/null; do sleep 0.05; done"
_LOAD = {"cat >/run/warm.py": paths.SERVER.read_text(), SERVE: "", SERVES: "", "udevadm settle; sync": ""}
"""The guest commands that preload the agent, each with its standard input."""


@dataclass(frozen=True)
class Parts:
    """The files needed to start a virtual DPU."""

    vmlinux: Path
    initrd: Path
    root: Path
    payload: Path
    booted: Path
    loaded: Path

    def restored(self, folder: Path) -> Machine:
        """Return the booted snapshot with the agent preloaded."""
        return self._saved(self.loaded, folder)

    def unloaded(self, folder: Path) -> Machine:
        """Return the booted snapshot from before the second disk, which has the agent, was mounted."""
        return self._saved(self.booted, folder)

    def _saved(self, saved: Path, folder: Path) -> Machine:
        return replace(self.fresh(folder), root=saved / "root.qcow2", root_format="qcow2", incoming=saved / "state")

    def fresh(self, folder: Path) -> Machine:
        """Return the machine before its first boot."""
        return Machine(folder, self.vmlinux, self.initrd, self.root, self.payload)


def parts() -> Parts:
    """Return all parts, building missing ones. A first build takes minutes; later calls only hash the sources."""
    _needs()
    guest = _kernel()
    vmlinux = guestkernel.vmlinux(guest)
    initrd = guestkernel.initrd(guest)
    root = rootfs.image(guest)
    disk = payload.image(guest)
    shown = Machine(Path("/folder"), vmlinux, initrd, root, Path("/payload"))
    booted = paths.host() / f"saved-{digest(_qemu(), *shown.words(Path('ssdt')))}"
    # A separate snapshot, so that a change to the agent rebuilds only this one, in seconds.
    loaded = paths.host() / f"loaded-{digest(booted.name, disk.name, paths.SERVER.read_bytes(), *_LOAD)}"
    found = Parts(vmlinux, initrd, root, disk, booted, loaded)
    artifacts.build_once(booted, "booting the virtual DPU once", lambda target: _save_booted(found, target))
    artifacts.build_once(loaded, "loading the agent into the virtual DPU", lambda target: _save_loaded(found, target))
    artifacts.forget_old(booted, "saved-*", keep=1)
    artifacts.forget_old(loaded, "loaded-*", keep=1)
    artifacts.forget_old(root, "root-*.ext4", keep=1)
    return found


class Turn:
    """A lock for running a virtual DPU, reentrant within the process.

    Each pytest worker has its own lock, and all other processes share one. A guest keeps one CPU busy, and guests that
    share a CPU become many times slower.
    """

    def __init__(self) -> None:
        self._holders = 0
        self._lock: AbstractContextManager[None] | None = None

    def take(self) -> None:
        """Wait until no other process holds this lock."""
        if self._holders == 0:
            place = os.environ.get("PYTEST_XDIST_WORKER", "gw0")
            self._lock = artifacts.locked(paths.host() / f"running-{place}", "a virtual DPU is running")
            self._lock.__enter__()
        self._holders += 1

    def give_back(self) -> None:
        """Release the lock. Call once for each `take`."""
        self._holders -= 1
        if self._holders == 0 and self._lock is not None:
            self._lock.__exit__(None, None, None)
            self._lock = None


turn = Turn()


def cont(qmp: Qmp) -> None:
    """Resume a restored machine."""
    qmp.wait_status("paused", "postmigrate", "prelaunch", "running", timeout=60)
    qmp.execute("cont")


def wake(agent: GuestAgent, *, timeout: float) -> None:
    """Set a restored guest's clock and mount its second disk, retrying until the guest responds."""
    deadline = Deadline(timeout)
    while True:
        try:
            result = agent.run(["/usr/local/sbin/wake", f"{time.time():.3f}"], timeout=timeout)
            break
        except GuestSilentError:
            if deadline.over():
                raise
    if not result.ok:
        raise LabError(f"The restored guest did not wake: {result.stderr}", "")


def wait_running(agent: GuestAgent, *, timeout: float = BOOT_TIMEOUT, failing: str = "") -> None:
    """Wait until systemd has finished booting. Raise LabError if any unit other than `failing` has failed."""
    deadline = Deadline(timeout)
    # Block in one command, because polling would occupy a whole guest CPU.
    wait = ["timeout", "8", "systemctl", "is-system-running", "--wait"]
    with Progress("waiting for the virtual DPU to boot"):
        while True:
            try:
                state = agent.run(wait, timeout=40).stdout.strip()
            except GuestSilentError:
                state = "not there yet"
                time.sleep(0.1)
            if state == "running":
                return
            if state == "degraded":
                failed = agent.run(["systemctl", "--failed", "--plain", "--no-legend"]).stdout
                if failing and [line.split()[0] for line in failed.splitlines()] == [failing]:
                    return
                raise LabError(f"In the guest, units failed:\n{failed}", "See the console's log.")
            if deadline.over():
                raise LabError(f"The guest was {state} after {timeout:g} s.", "See the console's log.")


@contextmanager
def running(what: Machine) -> Iterator[tuple[Qmp, GuestAgent]]:
    """Run the machine in QEMU for the duration of the block."""
    qemu = start(what)
    agent = GuestAgent(what.guest_agent)
    try:
        with closing(Qmp(what.qmp)) as qmp:
            yield qmp, agent
    except LabError as error:
        raise LabError(f"{error.problem} The console's end:\n{tail(what.console)}\n", error.remedy) from error
    finally:
        agent.close()
        qemu.kill()


def start(what: Machine) -> processes.Process:
    """Start QEMU and wait until it listens on its control socket."""
    qemu = processes.start("qemu", what.command(), what.folder)
    deadline = Deadline(60)
    while not listens(what.qmp):
        if not qemu.alive():
            raise LabError(f"QEMU exited immediately:\n{qemu.log_tail()}\n", "Fix the error and try again.")
        if deadline.over():
            qemu.kill()
            raise LabError(
                "QEMU did not offer its control socket within 60 s.", "See that the machine isn't overloaded."
            )
        time.sleep(0.005)
    return qemu


def tail(log: Path, lines: int = 25) -> str:
    """Return the last lines of a log."""
    return "\n".join(log.read_text(errors="replace").splitlines()[-lines:]) if log.exists() else "(nothing)"


def _save_booted(found: Parts, target: Path) -> None:
    """Boot once and save a snapshot of the memory and the root disk."""

    def become(_qmp: Qmp, agent: GuestAgent) -> None:
        wait_running(agent)
        _settle(agent)

    _save(found.fresh(target), "booting the virtual DPU once", become, target)


def _save_loaded(found: Parts, target: Path) -> None:
    """Save a snapshot with the agent already imported, which takes ten seconds on an emulated CPU."""

    def become(qmp: Qmp, agent: GuestAgent) -> None:
        cont(qmp)
        wake(agent, timeout=60)
        for command, text in _LOAD.items():
            result = agent.run(["/bin/bash", "-c", command], timeout=120, stdin=text.encode())
            if not result.ok:
                raise LabError(
                    f"The agent can't be loaded in the guest: {result.stderr.strip()}", "Run it by hand there."
                )

    _save(found.unloaded(target), "loading the agent into the virtual DPU", become, target)


def _save(what: Machine, doing: str, become: Callable[[Qmp, GuestAgent], None], target: Path) -> None:
    """Run `become` on a machine, then save it as `state` and `root.qcow2` in `target`."""
    target.mkdir()
    overlay = target / "root.qcow2"
    artifacts.step(
        "making the disk of the saved machine",
        ["qemu-img", "create", "-q", "-f", "qcow2", "-b", what.root, "-F", what.root_format, overlay],
    )
    folder = Path(tempfile.mkdtemp(prefix="dpu-boot-"))
    machine = replace(what, folder=folder, root=overlay, root_format="qcow2", keep_root=True)
    turn.take()
    try:
        with Progress(doing), running(machine) as (qmp, agent):
            become(qmp, agent)
            agent.close()
            qmp.execute("stop")
            qmp.migrate(f"exec:cat > {target / 'state'}", timeout=120)
            qmp.execute("quit")
    finally:
        turn.give_back()
        shutil.rmtree(folder, ignore_errors=True)


def _settle(agent: GuestAgent) -> None:
    """Warm up the programs that tests use, and finish pending work so that restored machines start idle."""
    script = (
        "udevadm settle; ovs-vsctl show >/dev/null; python3 -c 'import json, asyncio, socket'; "
        "devlink dev; sync; echo 3 >/proc/sys/vm/drop_caches"
    )
    result: Result = agent.run(["/bin/bash", "-c", script], timeout=60)
    if not result.ok:
        raise LabError(f"The guest is up, but not well: {result.stderr.strip()}", "See the console's log.")


@cache
def _needs() -> None:
    needs.require()


@cache
def _kernel() -> kernel.Kernel:
    return kernel.kernel()


@cache
def _qemu() -> str:
    output = subprocess.run(["qemu-system-x86_64", "--version"], capture_output=True, text=True, check=False).stdout
    return output.partition("\n")[0]
