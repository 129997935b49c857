"""A BlueField card made of veth pairs, with the part of sysfs that ovnkube's real switchdev code reads.

The layout follows k8snetworkplumbingwg/sriovnet (sriovnet.go and sriovnet_switchdev.go). It is static, although ovnkube
renames both ends of a management function, to ovn-k8s-mp0 for example:

- On the DPU, both names have an entry. Its phys_switch_id links to the real sysfs, so it is readable only while an
  interface of that name exists.
- On the host, sysfs lists the function under an alternative name, which a rename does not change.
"""

from pathlib import Path

from tests.ovn.real.network import connect, hide_from_kernel, ip, link_names

PORT, PORT_MAC = "ens1f0", "02:00:00:00:01:31"
"""The host's physical function."""
UPLINK, PORT_REPRESENTOR = "p0", "pf0hpf"
MANAGEMENT_PORTS = ("ovn-k8s-mp0", "ovn-k8s-mp1")
"""The names that ovnkube gives the management functions of the default network and of the first primary network."""
FUNCTIONS = tuple(f"0000:3b:00.{2 + index}" for index in range(6))
"""The PCI addresses of the virtual functions. The first ones are for management, the others are for pods."""
_PORT_ADDRESS, _DPU_ADDRESS = "0000:3b:00.0", "0000:03:00.0"
_ALTNAME = "enp59s0f0v{}"
_PCI = Path("/sys/bus/pci/devices")


class _Sysfs:
    """Replacements for /sys/class/net and /sys/bus/pci/devices."""

    def __init__(self, folder):
        self.net, self.pci = folder / "net", folder / "pci"
        self.net.mkdir(parents=True)
        self.mounts = [(self.net, "/sys/class/net"), (self.pci, str(_PCI))]

    def add_interface(self, address, name, *other_names):
        folder = self.pci / address / "net" / name
        folder.mkdir(parents=True)
        (folder / "device").symlink_to(_PCI / address)
        for each in (name, *other_names):
            (self.net / each).symlink_to(_PCI / address / "net" / name)
        return folder


class Card:
    """The card of one host. `host_mounts` and `dpu_mounts` are its sysfs on either side."""

    def __init__(self, folder, dpu):
        self._dpu = dpu
        self.host_mounts = _host_sysfs(folder / "host").mounts
        self.dpu_mounts = _dpu_sysfs(folder / "dpu").mounts
        # The port outlives the host's reboots. While the host is down, its end is kept on the DPU.
        connect(dpu, PORT, dpu, PORT_REPRESENTOR)
        hide_from_kernel(dpu, PORT_REPRESENTOR)
        ip(dpu, f"link set {PORT} address {PORT_MAC}")

    def attach(self, host):
        """Give a booting host its port, and create the virtual functions and their representors."""
        ip(self._dpu, f"link set {PORT} netns {host.pid}")
        for index in range(len(FUNCTIONS)):
            connect(host, f"{PORT}v{index}", self._dpu, f"pf0vf{index}")
        for index in range(len(MANAGEMENT_PORTS)):
            ip(host, f"link property add dev {PORT}v{index} altname {_ALTNAME.format(index)}")

    def detach(self, host):
        """Remove the virtual functions of a host that shuts down."""
        ip(host, f"link set {PORT} netns {self._dpu.pid}")
        for name in (*MANAGEMENT_PORTS, *(f"pf0vf{index}" for index in range(len(FUNCTIONS)))):
            if name in link_names(self._dpu):
                ip(self._dpu, f"link del {name}")


def _host_sysfs(folder):
    sysfs = _Sysfs(folder)
    sysfs.add_interface(_PORT_ADDRESS, PORT)
    (sysfs.pci / _PORT_ADDRESS / "sriov_totalvfs").write_text(f"{len(FUNCTIONS)}\n")
    for index, address in enumerate(FUNCTIONS):
        name = f"{PORT}v{index}"
        renamed = MANAGEMENT_PORTS[index : index + 1]
        sysfs.add_interface(address, *((_ALTNAME.format(index), name, *renamed) if renamed else (name,)))
        (sysfs.pci / address / "physfn").symlink_to(f"../{_PORT_ADDRESS}")
        (sysfs.pci / _PORT_ADDRESS / f"virtfn{index}").symlink_to(f"../{address}")
    return sysfs


def _dpu_sysfs(folder):
    sysfs = _Sysfs(folder)
    port_names = {UPLINK: "p0", PORT_REPRESENTOR: "c1pf0"}
    port_names |= {name: f"c1pf0vf{index}" for index, name in enumerate(MANAGEMENT_PORTS)}
    port_names |= {f"pf0vf{index}": f"c1pf0vf{index}" for index in range(len(FUNCTIONS))}
    for name, port_name in port_names.items():
        interface = sysfs.add_interface(_DPU_ADDRESS, name)
        (interface / "phys_port_name").write_text(f"{port_name}\n")
        (interface / "phys_switch_id").symlink_to(f"/sys/devices/virtual/net/{name}/ifindex")
    config = sysfs.pci / _DPU_ADDRESS / "net" / UPLINK / "smart_nic" / "pf" / "config"
    config.parent.mkdir(parents=True)
    config.write_text(f"MAC        : {PORT_MAC}\n")
    return sysfs
