"""Loads the hosts' firewall rules with the real nft, in a network namespace of the test's own."""

import subprocess
import sys
from importlib import resources

import pytest

from tools.programs import workstation

pytestmark = pytest.mark.exhaustive

RULES = resources.files("dpu_operator") / "manifests/host/dpu-host-firewall.nft"
CLIENT = """
import socket
for source, port in ((0, 22623), (0, 22624), (0, 6443), (22623, 10250)):
    with socket.create_server(("127.0.0.1", port)), socket.socket() as client:
        client.bind(("127.0.0.2", source))
        client.settimeout(10)
        if client.connect_ex(("127.0.0.1", port)) == 0:
            print(port)
"""


def test_only_the_machine_config_server_is_blocked():
    workstation.require({"nft": "nftables", "ip": "iproute2"})
    script = 'ip link set lo up && nft -f "$1" && nft -f "$1" && "$2" -c "$3"'  # twice, as after a reload
    command = [*workstation.unshare("--net"), "sh", "-c", script, "sh", str(RULES), sys.executable, CLIENT]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.stdout.split() == ["6443", "10250"], done.stderr
