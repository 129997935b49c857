"""`DpuVm`: a virtual DPU that starts from a snapshot in seconds, and the operations that tests perform on it."""

import shlex
import shutil
import tempfile
import time
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from types import TracebackType
from typing import TYPE_CHECKING, Self

from tools.programs.errors import LabError
from tools.virtual_dpu.image import build
from tools.virtual_dpu.qemu.deadline import Deadline
from tools.virtual_dpu.qemu.guestagent import GuestAgent, GuestSilentError, Result
from tools.virtual_dpu.qemu.machine import CONSOLE, SERIAL
from tools.virtual_dpu.qemu.qmp import Qmp

if TYPE_CHECKING:
    from tools.programs import processes
    from tools.virtual_dpu.qemu.machine import Machine

HOST = "10.0.2.2"
"""The address at which the guest reaches this machine's loopback."""

FUNCTIONS = ("0000:03:00.0", "0000:03:00.1")
KNOBS = "/sys/kernel/debug/virtual_bluefield"

RULES = """\
# As a DPU's system names them: uplinks by their port's name, the host's PF with a suffix, VFs as they are.
SUBSYSTEM=="net", ACTION=="add", DRIVERS=="mlx5_core", ATTR{phys_port_name}=="p[0-9]", NAME="$attr{phys_port_name}"
SUBSYSTEM=="net", ACTION=="add", DRIVERS=="mlx5_core", ATTR{phys_port_name}=="c[0-9]pf[0-9]", \
NAME="$attr{phys_port_name}hpf"
SUBSYSTEM=="net", ACTION=="add", DRIVERS=="mlx5_core", ATTR{phys_port_name}=="c[0-9]pf[0-9]vf*", \
NAME="$attr{phys_port_name}"
"""
RULES_FILE = "/etc/udev/rules.d/82-net-setup-link.rules"

BRIDGE_ADDRESS = "172.31.0.10"
WIRE_ADDRESS = "172.31.0.1"
HOST_ADDRESS = "172.31.0.20"


def far(namespace: str, netdev: str, address: str) -> str:
    """Return a guest script that moves a netdev into its own network namespace, to simulate another machine."""
    return f"""set -e
        ip netns add {namespace}
        ip link set {netdev} netns {namespace}
        ip -n {namespace} link set lo up
        ip -n {namespace} link set {netdev} up
        ip -n {namespace} address add {address}/24 dev {netdev}
        """


class GuestCommandError(LabError):
    """A guest command that was required to succeed has failed."""


class DpuVm:
    """A virtual DPU. As a context manager, it is started on entry and removed on exit."""

    def __init__(self, folder: Path | None = None, *, count_instructions: bool = False) -> None:
        """`folder` holds sockets and logs, and must be a short path. By default it is a temporary directory.

        With `count_instructions` (see `Machine`), the guest boots from scratch, because the snapshot has another clock.
        """
        self._count_instructions = count_instructions
        self._own_folder = folder is None
        self.folder = folder or Path(tempfile.mkdtemp(prefix="dpu-vm-"))
        self._machine: Machine | None = None
        self._qemu: processes.Process | None = None
        self._agent: GuestAgent | None = None
        self._has_turn = False
        self.started_in = 0.0
        self.rebooted = False
        """Whether the guest has rebooted, and so lost the snapshot's memory, including the preloaded agent."""

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, value: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.remove()

    @property
    def console(self) -> Path:
        """The log of the guest's serial console."""
        return self.folder / CONSOLE

    @property
    def serial(self) -> Path:
        """The socket of the guest's serial console, on which root is logged in."""
        return self.folder / SERIAL

    def start(self) -> None:
        """Restore the snapshot (booted, OVS running, no card), building any missing parts first."""
        parts = build.parts()
        if not self._has_turn:
            build.turn.take()
            self._has_turn = True
        began = time.monotonic()
        self.folder.mkdir(parents=True, exist_ok=True)
        machine = self.machine(parts)
        for socket in (machine.qmp, machine.guest_agent, machine.serial):
            socket.unlink(missing_ok=True)
        self._machine = machine
        self._qemu = build.start(machine)
        self.rebooted = False
        try:
            qmp = Qmp(machine.qmp)
            build.cont(qmp)
            qmp.close()
            self._agent = GuestAgent(machine.guest_agent)
            if machine.incoming is None:
                build.wait_running(self._agent)
            build.wake(self._agent, timeout=60)
        except LabError as error:
            message = (
                f"{error.problem} QEMU's log:\n{self._qemu.log_tail()}\nThe console's end:\n{self.console_tail()}\n"
            )
            self.stop()
            raise LabError(message, error.remedy) from error
        self.started_in = time.monotonic() - began

    def machine(self, parts: build.Parts) -> "Machine":
        """Return the machine that `start` runs."""
        if self._count_instructions:
            return replace(parts.fresh(self.folder), count_instructions=True)
        return parts.restored(self.folder)

    def stop(self) -> None:
        """Stop QEMU, discarding the guest's writes, and release the lock for other processes."""
        self._end()
        if self._has_turn:
            self._has_turn = False
            build.turn.give_back()

    def _end(self) -> None:
        if self._agent is not None:
            self._agent.close()
            self._agent = None
        if self._qemu is not None:
            self._qemu.kill()
            self._qemu = None

    def remove(self) -> None:
        """Stop the machine and delete its temporary directory."""
        self.stop()
        if self._own_folder:
            shutil.rmtree(self.folder, ignore_errors=True)

    @property
    def running(self) -> bool:
        return self._qemu is not None and self._qemu.alive()

    def cold(self) -> None:
        """Replace the machine with a new one restored from the snapshot."""
        self._end()
        self.start()

    def reset(self, *, timeout: float = build.BOOT_TIMEOUT, failing: str = "") -> None:
        """Simulate a power loss and wait for the guest to boot. The disk is kept; memory and the card are lost.

        Raises LabError if any unit other than `failing` fails.
        """
        before = self.boot_id()
        self.rebooted = True
        self._control("system_reset")
        deadline = Deadline(timeout)
        while True:
            self.agent.close()
            try:
                if self.agent.run(["cat", "/proc/sys/kernel/random/boot_id"], timeout=5).stdout.strip() != before:
                    break
            except GuestSilentError:
                time.sleep(0.1)
            if deadline.over():
                raise LabError(f"The guest did not boot again within {timeout:g} s:\n{self.console_tail()}\n", "")
        build.wait_running(self.agent, timeout=timeout, failing=failing)
        build.wake(self.agent, timeout=30)

    @property
    def agent(self) -> GuestAgent:
        """The connection to qemu-guest-agent."""
        if self._agent is None:
            raise LabError("This virtual DPU isn't running.", "Start it.")
        return self._agent

    def run(self, command: str, *, timeout: float = 60, stdin: str | None = None) -> Result:
        """Run a shell command in the guest and return its result, whatever its exit code."""
        return self.agent.run(
            ["/bin/bash", "-c", command], timeout=timeout, stdin=None if stdin is None else stdin.encode()
        )

    def sh(self, command: str, *, timeout: float = 60) -> str:
        """Run a shell command in the guest and return its output. Raises GuestCommandError if it fails."""
        result = self.run(command, timeout=timeout)
        if not result.ok:
            raise GuestCommandError(
                f"In the guest this exited with {result.rc}: {command}\n{result.stderr or result.stdout}", ""
            )
        return result.stdout

    def read(self, path: str) -> str:
        """Read a file in the guest."""
        return self.sh(f"cat {shlex.quote(path)}")

    def write(self, path: str, text: str, *, mode: int = 0o644) -> None:
        """Write a file in the guest, creating its parent directories."""
        quoted = shlex.quote(path)
        command = f'mkdir -p "$(dirname {quoted})" && cat >{quoted} && chmod {mode:o} {quoted}'
        result = self.run(command, stdin=text)
        if not result.ok:
            raise GuestCommandError(f"The guest's {path} can't be written: {result.stderr}", "")

    def service(self, name: str, command: str, *, environment: Mapping[str, str] | None = None) -> None:
        """Start a command in the guest as a transient unit, without waiting. `journal` returns its output."""
        settings = " ".join(f"--setenv={shlex.quote(f'{key}={value}')}" for key, value in (environment or {}).items())
        self.sh(
            f"systemd-run --quiet --collect --unit={shlex.quote(name)} {settings} /bin/bash -c {shlex.quote(command)}"
        )

    def journal(self, unit: str) -> str:
        """Return a unit's log for the current boot."""
        return self.sh(f"journalctl --boot --no-pager --output=cat --unit={shlex.quote(unit)}")

    def boot_id(self) -> str:
        return self.read("/proc/sys/kernel/random/boot_id").strip()

    def console_tail(self, lines: int = 25) -> str:
        """Return the last lines of the guest's serial console."""
        return build.tail(self.console, lines)

    # the card

    def insert_card(self, *, rules: str | None = RULES, **parameters: str | int) -> None:
        """Install the udev rules and insert the card: both functions in legacy mode, host PFs present, no VFs."""
        if rules is not None:
            self.write(RULES_FILE, rules)
        arguments = " ".join(f"{name}={value}" for name, value in parameters.items())
        # Reload the rules first. An uplink gets only one `add` event, so a later rule would never rename it.
        self.sh(f"udevadm control --reload && insmod /opt/dpu/virtual_bluefield.ko {arguments} && udevadm settle")

    def remove_card(self) -> None:
        """Remove the card, in any mode."""
        self.sh("rmmod virtual_bluefield && udevadm settle")

    def knob(self, function: int, name: str, value: str | float | tuple[str | int, ...]) -> None:
        """Set a knob (a debugfs setting) of function 0 or 1; tools/virtual_dpu/module/README.md lists them."""
        arguments = " ".join(map(str, value)) if isinstance(value, tuple) else str(value)
        self.sh(f"printf %s {shlex.quote(arguments)} >{KNOBS}/{FUNCTIONS[function]}/{name}")

    def knob_value(self, function: int, name: str) -> str:
        """Return a knob's current value."""
        return self.read(f"{KNOBS}/{FUNCTIONS[function]}/{name}").strip()

    def mode(self, function: int) -> str:
        """Return the eswitch mode: legacy, switchdev or none.

        This bypasses devlink, so injected faults do not apply.
        """
        return self.knob_value(function, "mode")

    # the network around the card

    def bridge(self, uplink: str = "p0") -> None:
        """Create br-ex with the node's address and default route, as configure-ovs does.

        The uplink is `p0`, `bond0` (both ports) or `p0.100`.
        """
        self.sh(f"/usr/local/sbin/make-br-ex {uplink}")

    def wire_side(self, function: int = 0) -> None:
        """Simulate a peer at the far end of an uplink: a namespace `wire` with WIRE_ADDRESS."""
        self.sh(far("wire", f"wire{function}", WIRE_ADDRESS))

    def host_side(self, function: int = 0) -> None:
        """Simulate the host: a namespace `host` with its PF and HOST_ADDRESS, reached through the representor."""
        self.sh(far("host", f"hostpf{function}", HOST_ADDRESS))

    def _control(self, command: str, **arguments: str) -> None:
        if self._machine is None:
            raise LabError("This virtual DPU isn't running.", "Start it.")
        qmp = Qmp(self._machine.qmp)
        qmp.execute(command, **arguments)
        qmp.close()
