"""The links between a test's machines, and the router that connects them. There is no external access."""

import array
import fcntl
import socket
import struct
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from pyroute2 import netns

from tests.ovn.pod import Machine

OUTSIDE_ADDRESS = "203.0.113.9"
"""An address of the router that is in no subnet of either cluster."""
_SIOCETHTOOL, _ETHTOOL_STXCSUM = 0x8946, 0x17


def in_namespace(pid, function, *arguments):
    """Call a function in the network namespace of a process. Sockets and threads that it creates stay there."""

    def enter_and_call():
        netns.setns(f"/proc/{pid}/ns/net", flags=0)
        return function(*arguments)

    with ThreadPoolExecutor(1) as thread:
        return thread.submit(enter_and_call).result()


def ip(machine, *commands):
    """Run `ip` commands on a machine."""
    # Only the network namespace is entered, so that `netns PID` means the same process as it does here.
    command = ["nsenter", f"--target={machine.pid}", "--net", "ip", "-batch", "-"]
    done = subprocess.run(command, input="\n".join(commands), text=True, capture_output=True, check=False)
    assert done.returncode == 0, f"{commands}: {done.stderr}"


def link_names(machine):
    return {name for _, name in in_namespace(machine.pid, socket.if_nameindex)}


def disable_checksum_offload(pid, name):
    """A veth leaves checksums to the receiving kernel, which Open vSwitch in user space bypasses."""

    def disable():
        value = array.array("I", [_ETHTOOL_STXCSUM, 0])
        with socket.socket() as handle:
            fcntl.ioctl(handle, _SIOCETHTOOL, struct.pack("16sP16x", name.encode(), value.buffer_info()[0]))

    in_namespace(pid, disable)


def hide_from_kernel(machine, name):
    """Keep the kernel from also responding to packets that userspace Open vSwitch reads from a port."""
    in_namespace(machine.pid, Path(f"/proc/sys/net/ipv4/conf/{name}/rp_filter").write_text, "1")


def connect(machine, name, other, other_name):
    """Create a veth pair with one end on each machine. The end on the second machine is up."""
    ends = (name, "netns", str(machine.pid), "type", "veth", "peer", "name", other_name, "netns", str(other.pid))
    subprocess.run(["ip", "link", "add", *ends], check=True)
    disable_checksum_offload(machine.pid, name)
    disable_checksum_offload(other.pid, other_name)
    ip(other, f"link set {other_name} up")


def gateway_address(address):
    return address.rpartition(".")[0] + ".1"


def configure_address(machine, name, address):
    ip(
        machine,
        f"addr add {address}/24 dev {name}",
        f"link set {name} up",
        f"route add default via {gateway_address(address)}",
    )


class Router(Machine):
    """One Ethernet segment with the gateways of the tenant's subnet and the DPUs'. It is also the outside client."""

    def __init__(self, folder, image):
        super().__init__(folder, image)
        ip(
            self,
            "link add lan address 02:00:00:00:00:01 type bridge",
            "addr add 192.0.2.1/24 dev lan",
            "addr add 198.51.100.1/24 dev lan",
            f"addr add {OUTSIDE_ADDRESS}/32 dev lo",
            "link set lan up",
        )
        settings = {"ip_forward": "1", "conf/all/send_redirects": "0", "conf/lan/send_redirects": "0"}
        for name, value in settings.items():
            in_namespace(self.pid, Path("/proc/sys/net/ipv4", name).write_text, value)

    def plug_in(self, machine, name, port):
        connect(machine, name, self, port)
        ip(self, f"link set {port} master lan")
