"""`python -m tools.virtual_dpu`: build the virtual DPU, or use it interactively."""

import argparse
import signal
import sys
import time
from collections.abc import Sequence

from tools.programs.errors import LabError
from tools.virtual_dpu import dpu
from tools.virtual_dpu.image import build
from tools.virtual_dpu.member import AT_BOOT
from tools.virtual_dpu.qemu import terminal
from tools.virtual_dpu.qemu.vm import BRIDGE_ADDRESS, HOST_ADDRESS, KNOBS, WIRE_ADDRESS, DpuVm, far

WELCOME = f"""
A virtual BlueField-2, and you are root on its ARM side. To leave and end it: Ctrl-]

  dpu-agent status                             the agent's status (its log: journalctl -fu dpu-agent)
  devlink dev eswitch show pci/0000:03:00.0    the card (devlink port; lspci; ovs-vsctl show)
  ip netns exec host ping {WIRE_ADDRESS}           from the host ({HOST_ADDRESS}) through the card to the wire;
                                               br-ex is {BRIDGE_ADDRESS}
  echo 2 >{KNOBS}/0000:03:00.0/host_vfs     turn a knob; tools/virtual_dpu/module/README.md lists them
  reboot                                       the disk stays, and the agent configures the card again
"""
BARE = """
The virtual DPU as every test gets it, and you are root on it. To leave and end it: Ctrl-]

  insert the card: insmod /opt/dpu/virtual_bluefield.ko
"""

UNIT = """\
[Unit]
Description=The agent of dpu-network-operator, of this checkout
After=ovs-configuration.service

[Service]
ExecStart=/usr/local/bin/dpu-agent run
Restart=always

[Install]
WantedBy=multi-user.target
"""
TIMEOUT = 300.0
"""Timeout in seconds, long enough for an emulated CPU on a busy machine to import the agent."""


def main(arguments: Sequence[str] | None = None) -> int:
    """Return 0 on success, 1 on failure and 2 for a usage error."""
    top = argparse.ArgumentParser(
        prog="python -m tools.virtual_dpu", description="A virtual BlueField-2 DPU, without any hardware."
    )
    verbs = top.add_subparsers(dest="verb", required=True, metavar="VERB")
    verbs.add_parser("build", help="make what is missing: minutes from nothing, else a second")
    up = verbs.add_parser("up", help="a DPU with card, br-ex and running agent, and a root shell on its serial console")
    up.add_argument("--uplink", default="p0", help="what br-ex is on: a port (p0), bond0 of both, or a VLAN (p0.100)")
    up.add_argument(
        "--card",
        metavar="NAME=VALUE",
        type=_parameter,
        action="append",
        default=[],
        help="device=0xa2dc: a BlueField-3; infiniband=1: the second port is in InfiniBand mode; "
        "late_ms=60000: slow firmware; auxiliary=0: the devlink layout before Linux 6.3",
    )
    verbs.add_parser("shell", help="the same machine with nothing inserted, configured or started")
    chosen = top.parse_args(arguments)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    try:
        if chosen.verb == "build":
            found = build.parts()
            print(f"dpu-lab: the virtual DPU is ready ({found.loaded})", file=sys.stderr)
            return 0
        return _interactive(chosen)
    except LabError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130


def _parameter(text: str) -> tuple[str, str]:
    name, equals, value = text.partition("=")
    if not (name and equals and value):
        raise argparse.ArgumentTypeError(f"{text!r} is not NAME=VALUE")
    return name, value


def _interactive(chosen: argparse.Namespace) -> int:
    whole = chosen.verb == "up"
    if not sys.stdin.isatty():
        print("error: This wants a terminal to put you on the DPU's console. Run it in one.", file=sys.stderr)
        return 2
    with DpuVm() as vm:
        began = time.monotonic()
        if whole:
            _furnish(vm, chosen.uplink, dict(chosen.card))
        rows, columns = terminal.size()
        vm.sh(f"stty -F /dev/ttyS0 rows {rows} cols {columns}")
        seconds = vm.started_in + time.monotonic() - began
        print(f"dpu-lab: up in {seconds:.0f} s{WELCOME if whole else BARE}", file=sys.stderr)
        terminal.join(vm.serial)
    return 0


def _furnish(vm: DpuVm, uplink: str, card: dict[str, str]) -> None:
    """Bring the running DPU to Ready, and persist the setup so that it is Ready again after a manual `reboot`."""
    sides = far("wire", "wire0", WIRE_ADDRESS) + far("host", "hostpf0", HOST_ADDRESS)
    vm.write(AT_BOOT, sides)
    vm.write("/etc/br-ex-uplink", f"{uplink}\n")
    vm.write("/etc/card-parameters", f"CARD={' '.join(f'{name}={value}' for name, value in card.items())}\n")
    vm.write("/etc/systemd/system/dpu-agent.service", UNIT)
    dpu.configure(vm)
    vm.insert_card(**card)
    vm.sh(sides)
    vm.bridge(uplink)
    # If hw-offload is already set, the agent does not restart ovs-vswitchd.
    vm.sh("ovs-vsctl set open_vswitch . other_config:hw-offload=true; systemctl enable --quiet --now dpu-agent; sync")
    _progress("waiting for the agent to report Ready")
    dpu.ready(vm, timeout=TIMEOUT)


def _progress(what: str) -> None:
    print(f"dpu-lab: {what}", file=sys.stderr)


if __name__ == "__main__":
    sys.exit(main())
