"""Reads the card's firmware versions and health reporters through devlink, and its link speeds from /sys."""

import errno
from collections.abc import Callable, Iterable
from pathlib import Path

from pyroute2 import NetlinkError
from pyroute2.netlink import devlink

from dpu_agent.dpu.abandonable import AbandonableCalls
from dpu_agent.dpu.netlink.channel import Message
from dpu_agent.dpu.netlink.devlink import GET_SECONDS, send
from dpu_agent.machine import MachineError
from dpu_shared.card_report import Firmware, HealthReporter

_HINT = "A firmware recovery may be in progress. If this persists, see `journalctl -k -g mlx5_core`."
_VERSION = "fw.version"
"""The name under which mlx5 reports both versions (Linux 6.12, mlx5/core/devlink.c, `mlx5_devlink_info_get`)."""
_NO_VERSION = ("0.0.0000", "255.255.65535")
"""What mlx5 reports, without an error, if the firmware lacks the query or fails it (fw.c, `mlx5_fw_version_query`)."""


class KernelCard:
    """Implements `machine.Card`. `sys` is the machine's /sys."""

    def __init__(self, sys: Path) -> None:
        self._sys = sys
        self._calls = AbandonableCalls(_HINT)

    def firmware(self, function: str) -> Firmware:
        found = self._query(f"The firmware query for {function}", lambda: send(devlink.DEVLINK_CMD_INFO_GET, function))
        return Firmware(_version(found, "RUNNING"), _version(found, "STORED"))

    def health(self, function: str) -> tuple[HealthReporter, ...]:
        # Since Linux 6.3, the uplink's reporters `tx` and `rx` are on an auxiliary device (mlx5/core/en/devlink.c).
        auxiliary = (self._sys / "bus/pci/devices" / function).glob("mlx5_core.eth.*")
        devices = [("pci", function), *(("auxiliary", each.name) for each in auxiliary)]

        def dump() -> list[Message]:
            return [message for device in devices for message in _health_of(*device)]

        return reporters(self._query(f"The health query for {function}", dump))

    def speed(self, netdev: str) -> int | None:
        def read() -> int | None:
            try:
                speed = int((self._sys / "class/net" / netdev / "speed").read_text())
            except (OSError, ValueError):  # EINVAL if the link is down or its driver reports no speed
                return None
            return speed if speed > 0 else None

        # Reading this file takes the RTNL lock, which all netdevs share.
        return self._calls.run("The query for link speeds", read, seconds=GET_SECONDS)

    def _query(self, subject: str, request: Callable[[], list[Message]]) -> list[Message]:
        try:
            return self._calls.run(subject, request, seconds=GET_SECONDS)
        except (NetlinkError, OSError) as error:
            raise MachineError(f"{subject} failed: {error.args[-1]}.", _HINT) from error


def _version(messages: Iterable[Message], kind: str) -> str:
    for message in messages:
        for version in message.get_attrs(f"DEVLINK_ATTR_INFO_VERSION_{kind}"):
            if version.get_attr("DEVLINK_ATTR_INFO_VERSION_NAME") == _VERSION:
                value = str(version.get_attr("DEVLINK_ATTR_INFO_VERSION_VALUE"))
                return "" if value in _NO_VERSION else value
    return ""


def _health_of(bus: str, device: str) -> list[Message]:
    """List a device's reporters. Kernels before 6.6 list those of all devices."""
    try:
        found = send(devlink.DEVLINK_CMD_HEALTH_REPORTER_GET, device, dump=True, bus=bus)
    except NetlinkError as error:
        if bus != "pci" and error.code == errno.ENODEV:  # the auxiliary device is older than its devlink instance
            return []
        raise
    names = ("DEVLINK_ATTR_BUS_NAME", "DEVLINK_ATTR_DEV_NAME")
    return [message for message in found if tuple(map(message.get_attr, names)) == (bus, device)]


def reporters(messages: Iterable[Message]) -> tuple[HealthReporter, ...]:
    """Return a function's health reporters. Those of the same name are merged, because each port can have one."""
    found: dict[str, HealthReporter] = {}
    for message in messages:
        reporter = message.get_attr("DEVLINK_ATTR_HEALTH_REPORTER")
        name, state, errors, recoveries = (
            reporter.get_attr(f"DEVLINK_ATTR_HEALTH_REPORTER_{key}")
            for key in ("NAME", "STATE", "ERR_COUNT", "RECOVER_COUNT")
        )
        before = found.get(name, HealthReporter(name, healthy=True))
        healthy = before.healthy and state == 0  # DEVLINK_HEALTH_REPORTER_STATE_HEALTHY
        found[name] = HealthReporter(name, healthy, before.errors + errors, before.recoveries + recoveries)
    return tuple(found[name] for name in sorted(found))
