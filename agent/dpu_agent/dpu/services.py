"""Controls systemd units with `systemctl`, which also works in the early stage, before D-Bus is up."""

import errno
from pathlib import Path

from dpu_agent.dpu import host_port_service
from dpu_agent.dpu.commands import Commands
from dpu_agent.machine import MachineError
from dpu_agent.model.observation import BridgeBuilder
from dpu_agent.paths import below

VSWITCHD = "ovs-vswitchd.service"
"""The unit has this name on both RHEL and Debian."""
EARLY = "dpu-agent-boot.service"
"""The unit that runs the early stage, if this machine has one; see `systemd/`."""
RESTART_SECONDS = 120.0
"""ovs-vswitchd takes up to 10 s to open a card's ports, and its unit times out after 300 s. If a restart finishes after
this timeout, the next observation notices."""
_CUSTOMIZED = "/etc/nmstate/openshift/applied"
"""If this file exists, machine-config-operator's `configure-ovs.sh` leaves the bridges to nmstate."""


class Systemd:
    """Implements `machine.Services` with systemd.

    Args:
        commands: runs `systemctl`.
        timeout: seconds to wait for a query.

    """

    def __init__(self, commands: Commands, *, timeout: float = 10.0) -> None:
        self._commands = commands
        self._timeout = timeout

    def restart_vswitchd(self) -> None:
        # openvswitch.service requires both daemons, and both are PartOf it. A plain restart would therefore also stop
        # ovsdb-server and everything that requires openvswitch.service, and a running configure-ovs.sh would roll back
        # its bridge.
        self._commands.run(
            "systemctl",
            "restart",
            "--job-mode=ignore-dependencies",
            VSWITCHD,
            seconds=RESTART_SECONDS,
            hint=f"See `systemctl status {VSWITCHD}` and `journalctl -u {VSWITCHD}` on the DPU.",
        )

    def install_host_port_service(self, settings: str) -> None:
        host_port_service.install(self._commands.root, settings)

    def host_port_settings(self) -> str:
        return host_port_service.read_settings(self._commands.root)

    def early_stage_pending(self) -> bool:
        try:
            # A unit has a job from the start of the boot until it has started, which for a oneshot means finished.
            job = self._commands.run(
                "systemctl", "show", "--value", "--property=Job", EARLY, seconds=self._timeout, hint=""
            )
        except MachineError as error:
            # A timeout means that systemd is busy booting. Without systemd, there is no early stage.
            return error.errno == errno.ETIMEDOUT
        return bool(job)

    def bridge_builder(self) -> BridgeBuilder:
        unit = bridge_builder_unit(self._commands.root)
        properties = "--property=LoadState,ActiveState,ExecMainExitTimestampMonotonic"
        output = self._commands.run("systemctl", "show", properties, unit, seconds=self._timeout, hint="")
        state = dict(line.split("=", 1) for line in output.splitlines() if "=" in line)
        if state.get("LoadState") != "loaded":
            return BridgeBuilder()
        running = state.get("ActiveState") in ("activating", "reloading")
        ended = not running and state.get("ExecMainExitTimestampMonotonic", "0") != "0"
        return BridgeBuilder(unit, ended=ended, failed=state.get("ActiveState") == "failed")


def bridge_builder_unit(root: Path) -> str:
    """Return the unit that builds br-ex on OpenShift. It is nmstate if an administrator has customized the bridge."""
    return "nmstate.service" if below(root, _CUSTOMIZED).exists() else "ovs-configuration.service"
