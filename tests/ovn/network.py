"""The links between a test's machines, and the router that connects them. There is no external access."""

import subprocess

from tests.ovn.pod import Machine

GATEWAY = "192.0.2.1"


def ip(machine, *commands):
    """Run `ip` commands on a machine."""
    # Only the network namespace is entered, so that `netns PID` means the same process as it does here.
    command = ["nsenter", f"--target={machine.pid}", "--net", "ip", "-batch", "-"]
    done = subprocess.run(command, input="\n".join(commands), text=True, capture_output=True, check=False)
    assert done.returncode == 0, f"{commands}: {done.stderr}"


def configure_address(machine, name, address):
    ip(machine, f"addr add {address}/24 dev {name}", f"link set {name} up", f"route add default via {GATEWAY}")


class Router(Machine):
    """One Ethernet segment with its gateway."""

    def __init__(self, folder, image):
        super().__init__(folder, image)
        ip(self, "link add lan address 02:00:00:00:00:01 up type bridge", f"addr add {GATEWAY}/24 dev lan")

    def plug_in(self, machine, name, port):
        ip(self, f"link add {port} master lan up type veth peer name {name} netns {machine.pid}")
