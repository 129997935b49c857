"""Eswitches and their ports, through devlink over generic netlink.

Attribute numbers come from the kernel's uapi linux/devlink.h. They are declared here because pyroute2's table ends at
148, lacks the external flag and the controller, and decodes PORT_FUNCTION with the wrong names.
"""

import enum
import errno
from collections.abc import Sequence

from dpu_agent.dpu.abandonable import AbandonableCalls
from dpu_agent.dpu.events import Events
from dpu_agent.dpu.netlink import channel as netlink
from dpu_agent.dpu.netlink.channel import Message
from dpu_agent.dpu.netlink.devlink_errors import to_machine_error
from dpu_agent.machine import MachineError, Wake, Watch
from dpu_agent.model.observation import EswitchMode, Flavour, Port

GET_SECONDS = 3.0
"""Timeout for a query. A device does not respond while it changes mode, and an observation must not wait for that."""
SET_SECONDS = 20.0
"""How long other repairs wait for a mode change. A healthy card takes seconds, but faulty firmware can take minutes.
The change continues in the kernel after this timeout, and a later observation shows its result."""
_UNRESPONSIVE = (
    "Wait: a mode change or a firmware recovery may be in progress, and restarting the agent does not end it. "
    "If this persists, see `journalctl -k -g mlx5_core`, and reboot the DPU."
)
_GENERIC = 16  # NETLINK_GENERIC


class Command(enum.IntEnum):
    """`enum devlink_command`."""

    NEW = 3
    DEL = 4
    PORT_GET = 5
    PORT_NEW = 7
    PORT_DEL = 8
    ESWITCH_GET = 29
    ESWITCH_SET = 30


_EVENTS = {Command.NEW, Command.DEL, Command.PORT_NEW, Command.PORT_DEL}
"""The kernel has no event for a mode change, but ports appear or disappear with it."""

_LEGACY, _SWITCHDEV, _SWITCHDEV_INACTIVE = 0, 1, 2  # enum devlink_eswitch_mode
_MODES = {
    _LEGACY: EswitchMode.LEGACY,
    _SWITCHDEV: EswitchMode.SWITCHDEV,
    # Representors exist, but no traffic passes until the mode is set, so treat it as having no mode.
    _SWITCHDEV_INACTIVE: EswitchMode.NONE,
}
_FLAVOURS = {0: Flavour.PHYSICAL, 3: Flavour.PCI_PF, 4: Flavour.PCI_VF, 7: Flavour.PCI_SF}  # enum devlink_port_flavour


class DevlinkMessage(netlink.genlmsg):  # type: ignore[misc]
    """A devlink message with only the attributes that the agent uses."""

    nla_map = (
        (1, "BUS_NAME", "asciiz"),
        (2, "DEV_NAME", "asciiz"),
        (3, "PORT_INDEX", "uint32"),
        (7, "PORT_NETDEV_NAME", "asciiz"),
        (25, "ESWITCH_MODE", "uint16"),
        (77, "PORT_FLAVOUR", "uint16"),
        (78, "PORT_NUMBER", "uint32"),
        (127, "PORT_PCI_PF_NUMBER", "uint16"),
        (128, "PORT_PCI_VF_NUMBER", "uint16"),
        (145, "PORT_FUNCTION", "port_function"),
        (149, "PORT_EXTERNAL", "uint8"),
        (150, "PORT_CONTROLLER_NUMBER", "uint32"),
    )

    class port_function(netlink.nla):  # type: ignore[misc] # noqa: N801 - pyroute2 finds it by this name
        """`enum devlink_port_function_attr`."""

        nla_map = ((1, "HW_ADDR", "cdata"),)


def request(command: Command, function: str, *attributes: tuple[str, int]) -> Message:
    """Build a devlink request for one PCI function."""
    message: Message = DevlinkMessage()
    message["cmd"], message["version"] = int(command), 1
    message["attrs"] = [("BUS_NAME", "pci"), ("DEV_NAME", function), *attributes]
    return message


def port(message: Message) -> Port:
    """Convert a devlink message to a Port."""
    behind = message.get_attr("PORT_FUNCTION")
    address = behind.get_attr("HW_ADDR") if behind is not None else None
    return Port(
        index=message.get_attr("PORT_INDEX"),
        flavour=_FLAVOURS.get(message.get_attr("PORT_FLAVOUR"), Flavour.OTHER),
        netdev=message.get_attr("PORT_NETDEV_NAME") or "",
        controller=message.get_attr("PORT_CONTROLLER_NUMBER"),
        external=bool(message.get_attr("PORT_EXTERNAL")),
        pf=message.get_attr("PORT_PCI_PF_NUMBER"),
        vf=message.get_attr("PORT_PCI_VF_NUMBER"),
        number=message.get_attr("PORT_NUMBER"),
        hw_addr=address.hex(":") if address else "",
    )


class KernelDevlink:
    """Implements `machine.Devlink`. Each call opens its own socket, which an abandoned call keeps until it returns."""

    def __init__(self) -> None:
        self._family: netlink.Family | None = None
        self._calls = AbandonableCalls(_UNRESPONSIVE)

    def mode(self, function: str) -> EswitchMode:
        try:
            responses = self._request(function, request(Command.ESWITCH_GET, function), GET_SECONDS)
        except netlink.NetlinkError as error:
            mode = mode_from_error(error)
            if mode is None:
                raise to_machine_error(f"The eswitch of {function} cannot be read", error) from error
            return mode
        except OSError as error:
            raise _transport_error(f"about the eswitch of {function}", error) from error
        mode_number = responses[0].get_attr("ESWITCH_MODE") if responses else None
        if mode_number not in _MODES:
            raise MachineError(
                f"The eswitch of {function} is in mode {mode_number}, which this agent does not know.",
                "Upgrade the agent to a release that supports this kernel.",
            )
        return _MODES[mode_number]

    def set_switchdev(self, function: str) -> None:
        message = request(Command.ESWITCH_SET, function, ("ESWITCH_MODE", _SWITCHDEV))
        try:
            self._request(function, message, SET_SECONDS)
        except netlink.NetlinkError as error:
            raise to_machine_error(
                f"The kernel could not put the eswitch of {function} into switchdev mode", error
            ) from error
        except OSError as error:
            raise _transport_error(f"about the new mode of {function}", error) from error

    def ports(self, function: str) -> tuple[Port, ...]:
        def dump() -> list[Message]:
            kind = self._kind()
            with netlink.Channel(_GENERIC) as channel:
                return channel.dump(request(Command.PORT_GET, function), kind, DevlinkMessage)

        # Kernels before 6.6 list the ports of all devices, and block on any device that hangs. The list is therefore a
        # subject of its own, so that this function's mode can still be read and changed.
        try:
            found = self._calls.run(f"The devlink port list for {function}", dump, seconds=GET_SECONDS)
        except netlink.NetlinkError as error:
            raise to_machine_error(f"The ports of {function} cannot be listed", error) from error
        except OSError as error:
            raise _transport_error(f"about the ports of {function}", error) from error
        mine = [each for each in found if (each.get_attr("BUS_NAME"), each.get_attr("DEV_NAME")) == ("pci", function)]
        return tuple(sorted((port(each) for each in mine), key=lambda each: each.index))

    def watch(self, wake: Wake) -> Watch:
        """Call `wake` whenever a device or port is added or removed.

        Raises:
            MachineError: this kernel has no devlink.

        """
        try:
            group = self._calls.run("devlink", lambda: netlink.family("devlink"), seconds=GET_SECONDS).groups["config"]
            channel = netlink.Channel(_GENERIC)
            channel.join(group)
            return Events("devlink", channel.fileno(), lambda: is_relevant_event(channel.events()), wake, channel.close)
        except netlink.NetlinkError as error:
            raise to_machine_error("devlink cannot be watched", error, no_family=True) from error
        except OSError as error:
            raise _transport_error("about devlink", error) from error

    def _request(self, function: str, message: Message, seconds: float) -> list[Message]:
        def send() -> list[Message]:
            kind = self._kind()
            with netlink.Channel(_GENERIC) as channel:
                return channel.request(message, kind, DevlinkMessage)

        return self._calls.run(f"Function {function}", send, seconds=seconds)

    def _kind(self) -> int:
        if self._family is None:
            try:
                self._family = netlink.family("devlink")
            except netlink.NetlinkError as error:
                raise to_machine_error("devlink cannot be queried", error, no_family=True) from error
        return self._family.kind


def is_relevant_event(messages: Sequence[bytes]) -> bool:
    """Return whether a device or port was added or removed. The group also carries health, flash and trap events."""
    return any(len(message) > 16 and message[16] in _EVENTS for message in messages)


def mode_from_error(error: netlink.NetlinkError) -> EswitchMode | None:
    """Return the mode that an error from a mode query implies, or None if it is a real error."""
    return {errno.EINVAL: EswitchMode.NONE, errno.EOPNOTSUPP: EswitchMode.UNSUPPORTED}.get(error.code)


def _transport_error(about: str, error: OSError) -> MachineError:
    return MachineError(
        f"devlink cannot be queried {about}: {error}.", "Run the agent as root, on the DPU's own kernel."
    )
