"""Open vSwitch in user space, with real interfaces and tunnels. It needs no kernel module."""

from tests.ovn.real.network import configure_address, hide_from_kernel, ip
from tools.programs.waiting import eventually

TUN = ("/dev/net/tun", "/dev/net/tun")
"""The mount that a machine needs for the internal ports of its bridges."""
_OVSDB = """
[ -e /var/lib/conf.db ] || ovsdb-tool create /var/lib/conf.db /usr/share/openvswitch/vswitch.ovsschema
exec ovsdb-server /var/lib/conf.db --remote=punix:/run/openvswitch/db.sock --pidfile
"""


class Switch:
    """Starts as on a booting OpenShift node: br-ex is recreated on the uplink, and gets the machine's address."""

    def __init__(self, machine, system_id, uplink, address, mac):
        self._database = machine.service("ovsdb", "bash", "-c", _OVSDB)
        eventually(
            lambda: self._database.run("ovs-vsctl", "--timeout=5", "--no-wait", "init").ok,
            on_timeout=self._database.output,
        )
        self.vsctl(
            "--no-wait", "--", "--if-exists", "del-br", "br-ex",
            "--", "set", "Open_vSwitch", ".", f"external_ids:system-id={system_id}",
            "external_ids:ovn-bridge-datapath-type=netdev",
        )  # fmt: skip
        machine.service("vswitchd", "ovs-vswitchd", "--disable-system", "--pidfile")
        hide_from_kernel(machine, uplink)
        ip(machine, f"link set {uplink} up")
        self.vsctl(
            "add-br", "br-ex",
            "--", "set", "Bridge", "br-ex", "datapath_type=netdev", f"other_config:hwaddr={mac}",
            f"external_ids:bridge-uplink={uplink}",
            "--", "add-port", "br-ex", uplink, "--", "set", "Interface", uplink, "type=system",
        )  # fmt: skip
        configure_address(machine, "br-ex", address)

    def vsctl(self, *args):
        return self._database.check_output("ovs-vsctl", "--timeout=50", *args)
