"""Eswitches and their ports, through devlink over generic netlink.

pyroute2's `DL` only lists devices and ports, so the requests are built here and sent on its generic netlink socket.
"""

import contextlib
import errno
import socket
import time
from collections.abc import Callable, Iterator
from typing import Any

from pyroute2 import GenericNetlinkSocket, NetlinkError
from pyroute2.netlink import NLM_F_ACK, NLM_F_DUMP, NLM_F_REQUEST, devlink, genlmsg, nla

from dpu_agent.dpu.abandonable import AbandonableCalls
from dpu_agent.dpu.events import Events
from dpu_agent.dpu.netlink.channel import Channel, Message, complete_dump, event_socket
from dpu_agent.dpu.netlink.devlink_errors import to_machine_error
from dpu_agent.machine import MachineError, WaitBudget, Wake, Watch
from dpu_agent.model.observation import EswitchMode, Flavour, Port

GET_SECONDS = 3.0
"""Timeout for a query. A device does not respond while it changes mode, and an observation must not wait for that."""
SET_SECONDS = 20.0
"""How long other repairs wait for a mode change. A healthy card takes seconds, but faulty firmware can take minutes.
The change continues in the kernel after this timeout, and a later observation shows its result."""
_SHORTEST = 0.1
"""Timeout once a `WaitBudget` is spent. A function that has recovered responds within it."""
_UNRESPONSIVE = (
    "Wait: a mode change or a firmware recovery may be in progress, and restarting the agent does not end it. "
    "If this persists, see `journalctl -k -g mlx5_core`, and reboot the DPU."
)
_DATAGRAM = 65536  # bytes; more than any event

_EVENTS = {devlink.DEVLINK_CMD_NEW, devlink.DEVLINK_CMD_DEL, devlink.DEVLINK_CMD_PORT_NEW, devlink.DEVLINK_CMD_PORT_DEL}
"""The kernel has no event for a mode change, but ports appear or disappear with it."""


# enum devlink_eswitch_mode
_LEGACY = 0
_SWITCHDEV = 1
_SWITCHDEV_INACTIVE = 2

_MODES = {
    _LEGACY: EswitchMode.LEGACY,
    _SWITCHDEV: EswitchMode.SWITCHDEV,
    # Representors exist, but no traffic passes until the mode is set, so treat it as having no mode.
    _SWITCHDEV_INACTIVE: EswitchMode.NONE,
}
_FLAVOURS = {0: Flavour.PHYSICAL, 3: Flavour.PCI_PF, 4: Flavour.PCI_VF, 7: Flavour.PCI_SF}  # enum devlink_port_flavour


class PortMessage(genlmsg):  # type: ignore[misc]
    """A devlink port, with attribute numbers from the kernel's uapi linux/devlink.h.

    pyroute2's `devlinkcmd` ends at attribute 148, so it lacks the external flag and the controller. It also decodes
    PORT_FUNCTION with the wrong table.
    """

    nla_map = (
        (1, "BUS_NAME", "asciiz"),
        (2, "DEV_NAME", "asciiz"),
        (3, "PORT_INDEX", "uint32"),
        (7, "PORT_NETDEV_NAME", "asciiz"),
        (77, "PORT_FLAVOUR", "uint16"),
        (78, "PORT_NUMBER", "uint32"),
        (127, "PORT_PCI_PF_NUMBER", "uint16"),
        (128, "PORT_PCI_VF_NUMBER", "uint16"),
        (145, "PORT_FUNCTION", "port_function"),
        (149, "PORT_EXTERNAL", "uint8"),
        (150, "PORT_CONTROLLER_NUMBER", "uint32"),
    )

    class port_function(nla):  # type: ignore[misc] # noqa: N801 - pyroute2 finds it by this name
        """`enum devlink_port_function_attr`."""

        nla_map = ((1, "HW_ADDR", "cdata"),)


def send(
    command: int,
    function: str,
    *attributes: tuple[str, int | str],
    reply: type[Message] = devlink.devlinkcmd,
    dump: bool = False,
    bus: str = "pci",
) -> list[Message]:
    """Send a devlink request for one device, and return the responses. Call it through `AbandonableCalls`.

    Args:
        command: one of pyroute2's `DEVLINK_CMD_*`.
        function: the PCI address, or the name of a device on another bus.
        attributes: further attributes, by their names in pyroute2's `devlinkcmd`.
        reply: the class that decodes the responses.
        dump: whether to request a list. Kernels before 6.6 return the entries of all devices.
        bus: the device's bus.

    Raises:
        NetlinkError: the kernel returned an error.
        OSError: the socket failed.
        MachineError: this kernel has no devlink.

    """

    def exchange(flags: int) -> list[Message]:
        message = devlink.devlinkcmd()
        message["cmd"] = command
        message["version"] = 1
        message["attrs"] = [("DEVLINK_ATTR_BUS_NAME", bus), ("DEVLINK_ATTR_DEV_NAME", function), *attributes]
        responses = channel.nlm_request(message, channel.prid, NLM_F_REQUEST | flags)
        return [each for each in responses if isinstance(each, reply)]  # without the acknowledgement

    with _connect(reply) as channel:
        return complete_dump(channel, lambda: exchange(NLM_F_DUMP)) if dump else exchange(NLM_F_ACK)


@contextlib.contextmanager
def _connect(reply: type[Message]) -> Iterator[Channel]:
    with GenericNetlinkSocket(ext_ack=True) as channel:
        try:
            channel.bind("devlink", reply)
        except NetlinkError as error:
            raise to_machine_error("devlink cannot be queried", error, no_family=True) from error
        yield channel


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
        self._calls = AbandonableCalls(_UNRESPONSIVE)
        self._budget: WaitBudget | None = None

    def limit_waits(self, budget: WaitBudget | None) -> None:
        self._budget = budget

    def mode(self, function: str) -> EswitchMode:
        try:
            responses = self._request(GET_SECONDS, devlink.DEVLINK_CMD_ESWITCH_GET, function)
        except NetlinkError as error:
            mode = mode_from_error(error)
            if mode is None:
                raise to_machine_error(f"The eswitch of {function} cannot be read", error) from error
            return mode
        except OSError as error:
            raise _transport_error(f"about the eswitch of {function}", error) from error
        mode_number = responses[0].get_attr("DEVLINK_ATTR_ESWITCH_MODE") if responses else None
        if mode_number not in _MODES:
            raise MachineError(
                f"The eswitch of {function} is in mode {mode_number}, which this agent does not know.",
                "Upgrade the agent to a release that supports this kernel.",
            )
        return _MODES[mode_number]

    def set_switchdev(self, function: str) -> None:
        mode = ("DEVLINK_ATTR_ESWITCH_MODE", _SWITCHDEV)
        try:
            self._request(SET_SECONDS, devlink.DEVLINK_CMD_ESWITCH_SET, function, mode)
        except NetlinkError as error:
            raise to_machine_error(
                f"The kernel could not put the eswitch of {function} into switchdev mode", error
            ) from error
        except OSError as error:
            raise _transport_error(f"about the new mode of {function}", error) from error

    def ports(self, function: str) -> tuple[Port, ...]:
        def dump() -> list[Message]:
            return send(devlink.DEVLINK_CMD_PORT_GET, function, reply=PortMessage, dump=True)

        # Kernels before 6.6 list the ports of all devices, and block on any device that hangs. The list is therefore a
        # subject of its own, so that this function's mode can still be read and changed.
        try:
            found = self._run(function, f"The devlink port list for {function}", dump, GET_SECONDS)
        except NetlinkError as error:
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

        def subscribe() -> tuple[socket.socket, Any]:
            with _connect(genlmsg) as channel:
                channel.add_membership("config")
                return event_socket(channel), channel.marshal

        def read() -> bool:
            # The group also carries health, flash and trap events.
            return any(each.get("cmd") in _EVENTS for each in marshal.parse(events.recv(_DATAGRAM)))

        try:
            events, marshal = self._calls.run("devlink", subscribe, seconds=GET_SECONDS)
        except OSError as error:
            raise _transport_error("about devlink", error) from error
        return Events("devlink", events.fileno(), read, wake, events.close)

    def _request(self, seconds: float, command: int, function: str, *attributes: tuple[str, int]) -> list[Message]:
        return self._run(function, f"Function {function}", lambda: send(command, function, *attributes), seconds)

    def _run(self, function: str, subject: str, call: Callable[[], list[Message]], seconds: float) -> list[Message]:
        budget = self._budget
        if budget is None or not budget.covers(function):
            return self._calls.run(subject, call, seconds=seconds)
        began = time.monotonic()
        computed = time.process_time()
        try:
            return self._calls.run(subject, call, seconds=min(seconds, max(budget.seconds, _SHORTEST)))
        except MachineError as error:
            if error.errno == errno.ETIMEDOUT:
                budget.spend(budget.seconds)
            raise
        finally:
            # The agent's own CPU time is the same for a healthy function, and must not use up its budget.
            budget.spend(max(0.0, time.monotonic() - began - (time.process_time() - computed)))


def mode_from_error(error: NetlinkError) -> EswitchMode | None:
    """Return the mode that an error from a mode query implies, or None if it is a real error."""
    return {errno.EINVAL: EswitchMode.NONE, errno.EOPNOTSUPP: EswitchMode.UNSUPPORTED}.get(error.code)


def _transport_error(about: str, error: OSError) -> MachineError:
    return MachineError(
        f"devlink cannot be queried {about}: {error}.", "Run the agent as root, on the DPU's own kernel."
    )
