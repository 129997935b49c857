"""Tests for the devlink wire format: how requests are encoded, and how responses, errors and events are decoded."""

import errno
import re
import socket
import threading
import time
from collections.abc import Callable

import pytest
from pyroute2 import GenericNetlinkSocket

from dpu_agent.dpu.abandonable import any_running
from dpu_agent.dpu.card import KernelCard
from dpu_agent.dpu.events import Events
from dpu_agent.dpu.netlink import devlink
from dpu_agent.dpu.netlink.devlink import KernelDevlink
from dpu_agent.machine import MachineError, WaitBudget
from dpu_agent.model.observation import EswitchMode, Flavour, Port
from dpu_shared.card_report import Firmware
from tests.wire import netlink_kernel as wire
from tests.wire.netlink_kernel import Kernel, Refuse, Socket
from tools.programs.waiting import eventually

PF0, PF1 = "0000:03:00.0", "0000:03:00.1"
NEW, DEL, PORT_NEW, PORT_DEL = 3, 4, 7, 8  # enum devlink_command
TIMEOUT = 60.0
"""Seconds to wait before a test is considered to hang."""

Boot = Callable[..., Kernel]


@pytest.fixture
def boot(monkeypatch):
    """Return a factory for fake kernels with a given devlink response, and check that all sockets get closed."""
    monkeypatch.setattr(devlink, "GET_SECONDS", TIMEOUT)
    monkeypatch.setattr(devlink, "SET_SECONDS", TIMEOUT)
    running = []

    def booted(response=None, *, known=True):
        kernel = Kernel(response if callable(response) else lambda _: response, known=known)
        running.append(kernel)
        monkeypatch.setattr(
            devlink,
            "GenericNetlinkSocket",
            lambda **options: GenericNetlinkSocket(use_socket=Socket(kernel, **options)),
        )
        return kernel

    yield booted
    sockets = [each for kernel in running for each in kernel.sockets]
    for each in sockets:
        each.far.close()
    assert [each for each in sockets if each.fileno() >= 0] == []


def refused(call):
    with pytest.raises(MachineError) as caught:
        call()
    return caught.value


def test_each_request_opens_its_own_socket(boot):
    """An abandoned call keeps its socket, so calls cannot share one."""
    kernel = boot([])
    part = KernelDevlink()
    assert kernel.sockets == []
    part.set_switchdev(PF0)
    part.set_switchdev(PF0)
    assert len(kernel.sockets) == 2


def test_mode_change_is_encoded_as_the_kernel_expects(boot):
    """A real kernel has accepted these bytes after the header."""
    kernel = boot([])
    KernelDevlink().set_switchdev(PF0)
    assert kernel.requests[-1].data[wire.HEADER.size :].hex() == (
        "1e010000080001007063690011000200303030303a30333a30302e30000000000600190001000000"
    )


def test_request_names_the_device_and_wants_an_ack(boot):
    kernel = boot([wire.generic(29, wire.text(1, "pci"), wire.text(2, PF0), wire.u16(25, 1))])
    assert KernelDevlink().mode(PF0) is EswitchMode.SWITCHDEV
    sent = kernel.requests[-1]
    assert (sent.kind, sent.command, sent.flags) == (wire.DEVLINK, 29, 0x5)
    assert wire.text(1, "pci") + wire.text(2, PF0) in sent.data


@pytest.mark.parametrize(
    ("response", "mode"),
    [
        (0, EswitchMode.LEGACY),
        (1, EswitchMode.SWITCHDEV),
        (2, EswitchMode.NONE),  # switchdev_inactive
        (Refuse(errno.EINVAL), EswitchMode.NONE),
        (Refuse(errno.EOPNOTSUPP, "eswitch mode is not supported"), EswitchMode.UNSUPPORTED),
    ],
)
def test_mode_is_derived_from_response_or_error(boot, response, mode):
    boot(response if isinstance(response, Refuse) else [wire.generic(29, wire.u16(25, int(str(response))))])
    assert KernelDevlink().mode(PF0) is mode


def test_unknown_mode_is_an_error(boot):
    boot([wire.generic(29, wire.u16(25, 9))])
    assert "is in mode 9, which this agent does not know" in refused(lambda: KernelDevlink().mode(PF0)).message


def test_unknown_device_is_a_transient_error(boot):
    boot(Refuse(errno.ENODEV))
    error = refused(lambda: KernelDevlink().mode(PF0))
    assert error.message == f"The eswitch of {PF0} cannot be read: No such device (ENODEV)."
    assert not error.terminal


def test_ports_of_other_devices_are_filtered_out(boot):
    """Kernels before 6.6 list the ports of all devices, whichever device was requested."""
    host_pf = wire.port(
        PF0,
        196608,
        wire.u16(4, 2),  # type: eth
        wire.text(7, "c1pf0hpf"),
        wire.u16(77, 3),
        wire.u16(127, 0),
        wire.attribute(145 | 0x8000, wire.attribute(1, bytes.fromhex("08c0EBcb0eb0")) + wire.u8(2, 0)),
        wire.u8(149, 1),
        wire.u32(150, 1),
        wire.u32(9999, 1),  # an attribute from a future kernel
    )
    host_vf = wire.port(
        PF0, 196609, wire.text(7, "eth5"), wire.u16(77, 4), wire.u16(127, 0), wire.u16(128, 0), wire.u32(150, 1),
        wire.u8(149, 1),
    )  # fmt: skip
    uplink = wire.port(PF0, 262143, wire.text(7, "p0"), wire.u16(77, 0), wire.u32(78, 0))
    old = wire.port(PF0, 7, wire.u16(77, 3), wire.u16(127, 1))
    subfunction = wire.port(PF0, 229408, wire.u16(77, 7), wire.u32(164, 88))
    virtual = wire.port(PF0, 8, wire.u16(77, 5))
    foreign = wire.port(PF1, 262144, wire.u16(77, 3))
    kernel = boot([uplink, foreign, subfunction, host_vf, host_pf, virtual, old])
    assert KernelDevlink().ports(PF0) == (
        Port(7, Flavour.PCI_PF, pf=1),
        Port(8, Flavour.OTHER),
        Port(196608, Flavour.PCI_PF, "c1pf0hpf", controller=1, external=True, pf=0, hw_addr="08:c0:eb:cb:0e:b0"),
        Port(196609, Flavour.PCI_VF, "eth5", controller=1, external=True, pf=0, vf=0),
        Port(229408, Flavour.PCI_SF),
        Port(262143, Flavour.PHYSICAL, "p0", number=0),
    )
    sent = kernel.requests[-1]
    assert sent.dump
    assert sent.command == 5
    assert wire.text(1, "pci") + wire.text(2, PF0) in sent.data


@pytest.mark.parametrize("at_end", [False, True])
def test_interrupted_dump_is_retried(boot, at_end):
    kernel = boot([wire.port(PF0, 1, wire.u16(77, 0))])
    kernel.interrupted, kernel.interrupted_at_end = 2, at_end
    assert [port.index for port in KernelDevlink().ports(PF0)] == [1]
    assert [request.dump for request in kernel.requests] == [False, True, True, True]


def test_always_interrupted_dump_is_accepted(boot):
    kernel = boot([wire.port(PF0, 1, wire.u16(77, 0))])
    kernel.interrupted = 10**9
    assert [port.index for port in KernelDevlink().ports(PF0)] == [1]


def test_message_without_an_error_is_ignored(boot):
    """mlx5 explains missing capabilities in a successful dump, and warns of inline modes after a mode change."""
    boot(Refuse(0, "mlx5_core: Device doesn't support migration", [wire.port(PF0, 1, wire.u16(77, 3))]))
    assert [port.index for port in KernelDevlink().ports(PF0)] == [1]
    kernel = boot(Refuse(0, "mlx5_core: Inline mode is different between vports"))
    KernelDevlink().set_switchdev(PF0)
    assert kernel.requests[-1].command == 30


@pytest.mark.parametrize(
    ("reported", "version"), [("24.43.2026", "24.43.2026"), ("255.255.65535", ""), ("0.0.0000", "")]
)
def test_failed_firmware_query_is_not_a_version(boot, tmp_path, reported, version):
    def entry(kind, value):
        return wire.attribute(kind, wire.text(103, "fw.version") + wire.text(104, value))

    boot([wire.generic(51, entry(101, "24.41.1000"), entry(102, reported))])
    assert KernelCard(tmp_path).firmware(PF0) == Firmware("24.41.1000", version)


def test_firmware_query_fails_as_a_whole_on_older_kernels(boot, tmp_path):
    boot(Refuse(errno.EOPNOTSUPP))
    error = refused(lambda: KernelCard(tmp_path).firmware(PF0))
    assert error.message == f"The firmware query for {PF0} failed: Operation not supported."


def test_ports_are_listed_as_new_devices_by_linux_5_14(boot):
    boot([wire.generic(NEW, wire.text(1, "pci"), wire.text(2, PF0), wire.u32(3, 262143), wire.u16(77, 0))])
    assert KernelDevlink().ports(PF0) == (Port(262143, Flavour.PHYSICAL),)


@pytest.mark.parametrize("after", [None, [], [wire.port(PF0, 1, wire.u16(77, 0))]])
@pytest.mark.parametrize(("extended", "shown"), [("", "Input/output error"), ("mlx5_core: No", '"mlx5_core: No"')])
def test_failed_dump_is_an_error(boot, after, extended, shown):
    boot(Refuse(errno.EIO, extended, after))
    error = refused(lambda: KernelDevlink().ports(PF0))
    assert error.message == f"The ports of {PF0} cannot be listed: {shown} (EIO)."


REFUSALS = [
    (errno.EBUSY, "mlx5_core: Can't change mode, E-Switch is busy.", False, "tc qdisc del"),
    (errno.EBUSY, "mlx5_core: Can't change eswitch mode during firmware reset", False, "firmware reset to finish"),
    (errno.EOPNOTSUPP, "mlx5_core: Can't change mode while devlink traps are active", True, "devlink trap set"),
    (
        errno.EOPNOTSUPP,
        "mlx5_core: Can't change eswitch mode when IPsec SA and/or policies are configured",
        True,
        "ip xfrm state flush",
    ),
    (
        errno.EINVAL,
        "mlx5_core: Can't change E-Switch mode to switchdev when netdev net namespace has diverged from the devlink's.",
        True,
        "network namespace of the DPU",
    ),
    (
        errno.EPERM,
        "mlx5_core: Can't change E-Switch mode to switchdev when netdev net namespace has diverged",
        True,
        "Move the uplink's",
    ),
    (errno.EINVAL, "mlx5_core: Failed setting eswitch to offloads", False, "reverted to legacy mode"),
    (errno.EOPNOTSUPP, "mlx5_core: Failed setting eswitch to offloads", False, "reverted to legacy mode"),
    (errno.EIO, "mlx5_core: Failed setting eswitch to offloads", False, "reverted to legacy mode"),
    (errno.EINVAL, "mlx5_core: Inline mode is different between vports", False, "hides the cause"),
    (errno.EOPNOTSUPP, "mlx5_core: Inline mode is different between vports", False, "hides the cause"),
    (errno.EINVAL, "mlx5_core: Failed setting eswitch back to legacy", False, "hides the cause"),
    (errno.EINVAL, "mlx5_core: Can't set offloads mode, SRIOV legacy not enabled", True, "the ARM side"),
    (
        errno.EPERM,
        "mlx5_core: Can't change E-Switch mode to switchdev when multi-PF netdev (Socket Direct) is configured.",
        True,
        "Turn Socket Direct off",
    ),
    (errno.EBUSY, "Rate node(s) exists.", True, "rate show"),
    (errno.EINVAL, "mlx5_core: Can't change mode, E-Switch is busy", False, "tc qdisc del"),
    (errno.EOPNOTSUPP, "", True, "See `dmesg`, and update them"),
    (errno.EINVAL, "", True, "firmware's syndrome"),
    (errno.EBUSY, "", False, "will retry"),
    (errno.ENODEV, "", False, "mlx5_core"),
    (errno.EPERM, "", True, "CAP_NET_ADMIN"),
    (errno.EIO, "something new", False, "dmesg"),
]


@pytest.mark.parametrize(("code", "kernel_message", "terminal", "remedy"), REFUSALS)
def test_failed_mode_change_has_kernel_message_and_hint(boot, code, kernel_message, *, terminal, remedy):
    boot(Refuse(code, kernel_message))
    error = refused(lambda: KernelDevlink().set_switchdev(PF0))
    assert kernel_message in error.message
    assert remedy in error.hint
    assert (error.errno, error.terminal) == (code, terminal)
    assert error.message.startswith(f"The kernel could not put the eswitch of {PF0} into switchdev mode: ")
    assert error.message.endswith(").")
    assert error.hint.endswith(".")


def test_missing_family_is_reported_as_no_devlink(boot):
    boot(known=False)
    link = KernelDevlink()
    for call in (lambda: link.mode(PF0), lambda: link.ports(PF0), lambda: link.watch(print)):
        error = refused(call)
        assert "this kernel has no devlink" in error.message
        assert "CONFIG_NET_DEVLINK" in error.hint
        assert (error.errno, error.terminal) == (errno.ENOENT, True)


@pytest.fixture
def hung(boot, monkeypatch):
    """A kernel that blocks requests for PF0 inside `sendto`, as the real one does, until `release` is called."""
    released = threading.Event()

    def respond(request):
        if PF0.encode() in request.data:
            released.wait()
        return [wire.generic(29, wire.u16(25, 1))]

    def release():
        released.set()
        eventually(lambda: not any_running(), "the abandoned calls to return")

    monkeypatch.setattr(devlink, "GET_SECONDS", 0.05)
    monkeypatch.setattr(devlink, "SET_SECONDS", 0.05)
    yield boot(respond), release
    release()


@pytest.mark.parametrize("method", ["mode", "ports", "set_switchdev"])
def test_hung_request_is_abandoned_and_not_repeated(hung, method):
    kernel, _ = hung
    call = getattr(KernelDevlink(), method)
    first, *later = (refused(lambda: call(PF0)) for _ in range(3))
    assert re.search(rf"{PF0} has not responded since [-\d]+ [:\d]+ UTC\.$", first.message)
    assert not first.terminal, "it may still take effect"
    assert {error.message for error in later} == {first.message}
    eventually(lambda: sum(PF0.encode() in request.data for request in kernel.requests) == 1, "one request")


def test_hang_affects_one_function_until_it_ends(hung, monkeypatch):
    _, release = hung
    link = KernelDevlink()
    refused(lambda: link.set_switchdev(PF0))
    monkeypatch.setattr(devlink, "GET_SECONDS", TIMEOUT)
    assert link.mode("0000:03:00.1") is EswitchMode.SWITCHDEV
    assert refused(lambda: link.mode(PF0)).errno == errno.ETIMEDOUT
    release()
    assert link.mode(PF0) is EswitchMode.SWITCHDEV


@pytest.mark.parametrize("method", ["mode", "ports", "set_switchdev"])
def test_budget_ends_the_wait_for_its_functions_only(hung, monkeypatch, method):
    monkeypatch.setattr(devlink, "GET_SECONDS", 10 * TIMEOUT)
    monkeypatch.setattr(devlink, "SET_SECONDS", 10 * TIMEOUT)
    link, budget = KernelDevlink(), WaitBudget(0.2, lambda function: function == PF0)
    link.limit_waits(budget)
    assert (link.mode(PF1), budget.seconds) == (EswitchMode.SWITCHDEV, 0.2)
    assert refused(lambda: getattr(link, method)(PF0)).errno == errno.ETIMEDOUT
    assert budget.exhausted


def test_slow_responses_add_up_in_the_budget(boot):
    def slowly(_request):
        time.sleep(0.2)
        return [wire.generic(29, wire.u16(25, 1))]

    boot(slowly)
    link, budget = KernelDevlink(), WaitBudget(TIMEOUT, lambda _: True)
    link.limit_waits(budget)
    assert [link.mode(PF0), link.mode(PF0)] == [EswitchMode.SWITCHDEV] * 2
    assert budget.seconds < TIMEOUT - 0.3


def datagram(*commands):
    return b"".join(wire.message(wire.DEVLINK, wire.generic(command)) for command in commands)


class Woken:
    """A callback that records its wake-ups."""

    def __init__(self):
        self.names = []
        self.came = threading.Event()

    def __call__(self, name):
        self.names.append(name)
        self.came.set()

    def woken(self):
        came = self.came.wait(TIMEOUT)
        self.came.clear()
        return came


@pytest.fixture
def watched(boot):
    kernel = boot()
    events = Woken()
    watch = KernelDevlink().watch(events)
    yield kernel.sockets[-1], events, watch
    watch.close()


def test_watch_joins_the_port_multicast_group(watched):
    assert (270, 1, wire.GROUP) in watched[0].options


@pytest.mark.parametrize("command", [NEW, DEL, PORT_NEW, PORT_DEL])
def test_added_or_removed_port_or_device_wakes(watched, command):
    channel, events, watch = watched
    channel.far.send(datagram(49, command))  # a health report before it in the same datagram
    assert events.woken()
    assert events.names == ["devlink"]
    assert watch.alive


def test_other_events_do_not_wake(watched):
    channel, events, _ = watched
    channel.far.send(datagram(49, 53, 59))  # health, flashing
    channel.far.send(datagram(PORT_NEW))
    assert events.woken()
    assert events.names == ["devlink"]


def test_lost_events_also_wake(watched, monkeypatch):
    channel, events, watch = watched
    real = socket.socket.recv
    losses = [OSError(errno.ENOBUFS, "no buffer space")]

    def losing(self, size):
        data = real(self, size)
        if losses:
            raise losses.pop()
        return data

    monkeypatch.setattr(socket.socket, "recv", losing)
    channel.far.send(datagram(49))
    assert events.woken()
    assert watch.alive
    channel.far.send(datagram(PORT_DEL))
    assert events.woken()


def test_broken_socket_wakes_and_ends_the_watch(watched, monkeypatch):
    channel, events, watch = watched

    def broken(*_):
        raise OSError(errno.EIO, "broken")

    monkeypatch.setattr(socket.socket, "recv", broken)
    channel.far.send(datagram(49))
    assert events.woken()
    assert isinstance(watch, Events)
    watch._thread.join(TIMEOUT)
    assert not watch.alive


def test_close_is_idempotent_and_does_not_wake(watched):
    channel, events, watch = watched
    assert watch.alive
    for _ in range(2):
        watch.close()
    assert events.names == []
    assert isinstance(watch, Events)
    assert not watch._thread.is_alive()
    with pytest.raises(ConnectionRefusedError):
        channel.far.send(datagram(NEW))
