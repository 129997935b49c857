"""A BlueField card made of veth pairs, with the part of sysfs that ovnkube and the device plugin read.

Each function is a bridge in the lab's network, with one veth pair to the host and one to the DPU. So a representor
outlives the pod that had its function. Virtual functions exist from `create_functions` until either machine stops.

The layout of sysfs follows k8snetworkplumbingwg/sriovnet (sriovnet.go and sriovnet_switchdev.go).
"""

import contextlib
import itertools
import shutil
import socket
import threading
from pathlib import Path

from tests.pod_path.lab.guest.checksums import disable_offload
from tests.pod_path.lab.guest.runtime_spec import DEVICES, NETDEVS, SYSFS
from tests.unit.agent.example_machines import F0, MACS
from tools.lab.nodes.network import ip
from tools.programs.errors import LabError

PORT, PORT_MAC = "ens1f0", MACS[0]
"""The host's physical function, with the address that the agent reports."""
UPLINK, PORT_REPRESENTOR = "p0", "pf0hpf"
FUNCTIONS = tuple(f"0000:3b:01.{index}" for index in range(6))
"""The PCI addresses of the virtual functions."""
_MANAGEMENT_PORTS = ("ovn-k8s-mp0", "ovn-k8s-mp1")
"""The names that ovnkube gives the management functions of the default network and of the first primary network."""
_PORT_ADDRESS = "0000:3b:00.0"
_MODALIAS = "pci:v000015B3d0000{}sv000015B3sd00000061bc02sc00i00\n"
_WIRE_INDEXES = itertools.count(100_000)
"""A function is recognized by the index of its wire, so no other interface may have that number."""


def link_indexes():
    return {name: index for index, name in socket.if_nameindex()}


def plug(node, name, *, wire, bridge, settings=""):
    """Give a node an interface whose other end, `wire`, is a port of a bridge in the lab's network."""
    peer = f"name {name} {settings} netns {node.pid}"
    ip(f"link add {wire} index {next(_WIRE_INDEXES)} master {bridge} type veth peer {peer}")
    disable_offload(wire)
    ip(f"link set {wire} up")


def unplug(wire):
    # The kernel may be removing it at the same time, with the network of a pod.
    with contextlib.suppress(LabError):
        ip(f"link delete {wire}")
    assert wire not in link_indexes()


class Card:
    """The card of one host. Call `follow_host` and `follow_dpu` often."""

    def __init__(self):
        self.has_functions = False
        self._host = None
        self._dpu = None
        self._indexes_on_dpu = {}
        self._lock = threading.Lock()
        for bridge in ("pf", *(f"vf{index}" for index in range(len(FUNCTIONS)))):
            ip(f"link add {bridge} arp off up type bridge ageing_time 0 mcast_snooping 0")

    def attach_dpu(self, node):
        with self._lock:
            _write_dpu_sysfs(_empty_sysfs(node))
            plug(node, PORT_REPRESENTOR, wire="pf-dpu", bridge="pf")
            self._dpu = node
            self._indexes_on_dpu = {}

    def attach_host(self, node):
        with self._lock:
            sysfs = _empty_sysfs(node)
            device = _add_device(sysfs, _PORT_ADDRESS, "A2D6")
            for name in ("sriov_totalvfs", "sriov_numvfs"):
                (device / name).write_text(f"{len(FUNCTIONS)}\n")
            _add_netdev(sysfs, _PORT_ADDRESS, PORT)
            plug(node, PORT, wire="pf-host", bridge="pf", settings=f"address {PORT_MAC}")
            self._host = node

    def detach_dpu(self):
        with self._lock:
            self._dpu = None
            unplug("pf-dpu")
            self._remove_functions()

    def detach_host(self):
        with self._lock:
            self._host = None
            unplug("pf-host")
            self._remove_functions()

    def create_functions(self):
        """Create the virtual functions and their representors, if both machines run."""
        with self._lock:
            if self.has_functions or self._host is None or self._dpu is None:
                return
            _write_functions(self._host.path(SYSFS))
            for index in range(len(FUNCTIONS)):
                # Open vSwitch in user space would set `promisc` by writing all flags, and could undo ovnkube's `up`.
                plug(self._dpu, f"pf0vf{index}", wire=f"vf{index}-dpu", bridge=f"vf{index}", settings="promisc on")
            self.has_functions = True
        self.follow_host()

    def follow_host(self):
        """Do what the host's kernel does: take back the function of a removed pod, and show each name in sysfs."""
        with self._lock:
            if self._host is None:
                return
            wires = link_indexes()
            for index in range(len(FUNCTIONS)):
                if self.has_functions and f"vf{index}-host" not in wires:
                    plug(self._host, f"{PORT}v{index}", wire=f"vf{index}-host", bridge=f"vf{index}")
            self._show_names()

    def follow_dpu(self):
        """Do what the DPU's kernel does for the representors that ovnkube has renamed."""
        with self._lock:
            if self._dpu is None:
                return
            for name in _MANAGEMENT_PORTS:
                try:
                    wire_index = int(self._dpu.path(f"/sys/{NETDEVS}/{name}/iflink").read_text())
                    wire = socket.if_indextoname(wire_index)
                except OSError:
                    continue
                self._show_function(name, wire.removesuffix("-dpu"))
                self._reopen_if_replaced(name, wire_index)

    def _show_function(self, name, function):
        """The kubelet allocates the management functions in any order, so a name does not determine its function."""
        netdev = self._dpu.path(SYSFS) / DEVICES / F0 / "net" / name
        # ovnkube must never read an empty file.
        (netdev / "new").write_text(f"c1pf0{function}\n")
        (netdev / "new").replace(netdev / "phys_port_name")

    def _reopen_if_replaced(self, name, wire_index):
        """Reopen the port of a netdev that has returned under its name, as the kernel datapath does.

        The datapath in user space keeps its socket on the earlier netdev, and the port looks healthy.
        """
        if self._indexes_on_dpu.setdefault(name, wire_index) != wire_index:
            for kind in ("closed", "system"):
                self._dpu.vsctl(f"--if-exists set Interface {name} type={kind}")
            self._indexes_on_dpu[name] = wire_index

    def _show_names(self):
        sysfs = self._host.path(SYSFS)
        wires = link_indexes()
        names = {}
        for netdev in self._host.path(f"/sys/{NETDEVS}").iterdir():
            with contextlib.suppress(OSError):  # it has just been moved or renamed
                names[int((netdev / "iflink").read_text())] = netdev.name
        for index, address in enumerate(FUNCTIONS):
            name = names.get(wires.get(f"vf{index}-host"))
            shown = [each.name for each in sysfs.glob(f"{DEVICES}/{address}/net/*")]
            for stale in set(shown) - {name}:
                shutil.rmtree(sysfs / DEVICES / address / "net" / stale)
            if name and name not in shown:
                _add_netdev(sysfs, address, name)

    def _remove_functions(self):
        self.has_functions = False
        for wire in link_indexes():
            if wire.startswith("vf") and "-" in wire:
                unplug(wire)


def _empty_sysfs(node):
    sysfs = node.path(SYSFS)
    shutil.rmtree(sysfs, ignore_errors=True)
    for folder in (NETDEVS, DEVICES):
        (sysfs / folder).mkdir(parents=True)
    return sysfs


def _add_device(sysfs, address, device_id):
    device = sysfs / DEVICES / address
    (device / "net").mkdir(parents=True)
    (device / "modalias").write_text(_MODALIAS.format(device_id))
    (device / "driver").symlink_to("../../drivers/mlx5_core")
    return device


def _add_netdev(sysfs, address, name):
    netdev = sysfs / DEVICES / address / "net" / name
    netdev.mkdir(parents=True)
    (netdev / "device").symlink_to(Path("/sys", DEVICES, address))
    # The detour through the real sysfs makes the link work only while an interface of that name exists.
    link = sysfs / NETDEVS / name
    link.unlink(missing_ok=True)
    link.symlink_to(f"/sys/devices/virtual/net/{name}/../../../../{DEVICES}/{address}/net/{name}")
    return netdev


def _write_functions(sysfs):
    for index, address in enumerate(FUNCTIONS):
        if not (sysfs / DEVICES / address).exists():
            device = _add_device(sysfs, address, "101E")
            (device / "physfn").symlink_to(f"../{_PORT_ADDRESS}")
            (sysfs / DEVICES / _PORT_ADDRESS / f"virtfn{index}").symlink_to(f"../{address}")


def _write_dpu_sysfs(sysfs):
    port_names = {UPLINK: "p0", PORT_REPRESENTOR: "c1pf0"}
    port_names |= {name: f"c1pf0vf{index}" for index, name in enumerate(_MANAGEMENT_PORTS)}
    port_names |= {f"pf0vf{index}": f"c1pf0vf{index}" for index in range(len(FUNCTIONS))}
    for name, port_name in port_names.items():
        netdev = _add_netdev(sysfs, F0, name)
        (netdev / "phys_port_name").write_text(f"{port_name}\n")
        (netdev / "phys_switch_id").write_text("aceb0e00cbc0c000\n")
    config = sysfs / DEVICES / F0 / "net" / UPLINK / "smart_nic/pf/config"
    config.parent.mkdir(parents=True)
    config.write_text(f"MAC        : {PORT_MAC}\n")
