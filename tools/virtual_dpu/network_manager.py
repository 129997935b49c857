"""A virtual DPU whose br-ex is built by NetworkManager, as on OpenShift.

The guest's Debian release has no Open vSwitch plugin for NetworkManager. So the guest mounts a folder with the packages
of a newer suite, and runs those programs with the folder's own libraries. The root disk stays as it is.
"""

import tempfile
from dataclasses import replace
from pathlib import Path

from tools.programs import artifacts, debs
from tools.programs.waiting import eventually
from tools.virtual_dpu import paths
from tools.virtual_dpu.image.build import Parts
from tools.virtual_dpu.image.keys import digest
from tools.virtual_dpu.qemu.machine import Machine
from tools.virtual_dpu.qemu.vm import BRIDGE_ADDRESS, DpuVm

SUITE = "testing"
PACKAGES = ("network-manager", "network-manager-ovs", "dnsmasq-base")
PRE_UP = "/etc/NetworkManager/dispatcher.d/pre-up.d"
"""NetworkManager runs these scripts in the order of their names, and waits for them before a device is activated."""
PROFILES = ("br-ex", "ovs-port-phys0", "ovs-if-phys0", "ovs-port-br-ex", "ovs-if-br-ex")
TIMEOUT = 180

_BUS = "org.freedesktop.NetworkManager"
_INSTALL = r"""set -e
mount --mkdir -t 9p -o ro,msize=512000,cache=loose packages /packages
libraries=/packages/usr/lib/x86_64-linux-gnu
for program in bin/{nmcli,nm-online} sbin/{NetworkManager,dnsmasq} libexec/{nm-dispatcher,nm-daemon-helper}; do
    printf '#!/bin/sh\nexec %s/ld-linux-x86-64.so.2 --library-path %s /packages/usr/%s "$@"\n' \
        $libraries $libraries $program | install -D /dev/stdin /usr/$program
done
# Copy the plugin, because NetworkManager loads only files that belong to root.
cd /packages
cp --parents usr/lib/*/NetworkManager/*/libnm-device-plugin-ovs.so /
cp usr/lib/systemd/system/NetworkManager{,-dispatcher}.service /etc/systemd/system
rm /etc/NetworkManager/dispatcher.d/01-ifupdown  # Debian's own, and it fails on newer events
systemctl enable NetworkManager-dispatcher"""

_CONFIGURATION = """\
# The management NIC, the unused uplink, and the links that stand for other machines. Representors are not listed.
[keyfile]
unmanaged-devices=interface-name:oob_net0;interface-name:p1;interface-name:wire*;interface-name:hostpf*
"""

_PIN_UPLINK = """\
#!/bin/sh -e
# The uplink keeps its first OpenFlow number until the next boot. No other port is pinned.
[ "$CONNECTION_ID" = ovs-if-phys0 ] || exit 0
[ -e /run/uplink-number ] || ovs-vsctl wait-until interface p0 'ofport>0' -- get interface p0 ofport >/run/uplink-number
ovs-vsctl set interface p0 ofport_request="$(cat /run/uplink-number)"
"""
"""Follows machine-config-operator's templates/common/_base/files/ofport-request.yaml."""

_BUILD_BRIDGE = """set -e
add() { nmcli connection add save no con-name "$@" connection.autoconnect no; }
uuid() { nmcli --get-values connection.uuid connection show "$1"; }
link="ethernet.mtu $(cat /sys/class/net/p0/mtu) ethernet.cloned-mac-address $(cat /sys/class/net/p0/address)"
add br-ex type ovs-bridge ifname br-ex ethernet.mtu "$(cat /sys/class/net/p0/mtu)" connection.autoconnect-slaves 1
add ovs-port-phys0 type ovs-port ifname p0 slave-type ovs-bridge master br-ex connection.autoconnect-slaves 1
add ovs-port-br-ex type ovs-port ifname br-ex slave-type ovs-bridge master br-ex
add ovs-if-phys0 type ethernet ifname p0 slave-type ovs-port master "$(uuid ovs-port-phys0)" $link \
    connection.autoconnect-priority 100 connection.autoconnect-slaves 1
add ovs-if-br-ex type ovs-interface ifname br-ex slave-type ovs-port master "$(uuid ovs-port-br-ex)" $link \
    ipv4.method auto ipv4.may-fail no ipv4.route-metric 48 ipv6.method auto ipv6.route-metric 48
for profile in br-ex ovs-if-phys0 ovs-if-br-ex; do
    [ "$(nmcli --get-values GENERAL.STATE connection show $profile)" = activated ] || nmcli connection up $profile
    nmcli connection modify --temporary $profile connection.autoconnect yes
done"""
"""The five profiles of `convert_to_bridge` for an Ethernet uplink with DHCP, activated as `activate_nm_connections`
does. Both are in machine-config-operator's templates/common/_base/files/configure-ovs-network.yaml.
"""


def packages() -> Path:
    """Return a folder with the packages and all their dependencies, as of the first build."""
    target = paths.host() / f"network-manager-{digest(SUITE, *PACKAGES)}"
    return artifacts.build_once(target, "unpacking NetworkManager", _unpack)


def _unpack(folder: Path) -> None:
    with tempfile.TemporaryDirectory(prefix="dpu-debs-") as fetched:
        Path(fetched, "partial").mkdir()
        # With an empty status file, apt also fetches the dependencies that this machine has.
        debs.View(SUITE).apt(
            "fetching NetworkManager", f"-oDir::Cache::archives={fetched}", "-oDir::State::status=/dev/null",
            "install", "--download-only", "-y", "-q", "--no-install-recommends", *PACKAGES,
        )  # fmt: skip
        for deb in sorted(Path(fetched).glob("*.deb")):
            artifacts.step(f"unpacking {deb.name}", ["dpkg-deb", "-x", deb, folder])


class NetworkManagerVm(DpuVm):
    """A virtual DPU with the folder of `packages`. It boots from scratch, because the snapshot lacks that device."""

    def machine(self, parts: Parts) -> Machine:
        share = f"local,path={packages()},mount_tag=packages,security_model=none,readonly=on"
        return replace(parts.fresh(self.folder), options=("-virtfs", share))

    def start_network_manager(self) -> None:
        """Start NetworkManager, and a DHCP server on the wire side whose leases are renewed every ten seconds."""
        self.sh(_INSTALL, timeout=TIMEOUT)
        self.write("/etc/NetworkManager/conf.d/lab.conf", _CONFIGURATION)
        self.write(f"{PRE_UP}/10-pin-uplink", _PIN_UPLINK, mode=0o755)
        self.service(
            "dhcp",
            "exec ip netns exec wire dnsmasq --keep-in-foreground --port=0 --leasefile-ro --no-ping "
            f"--dhcp-authoritative --dhcp-range={BRIDGE_ADDRESS},{BRIDGE_ADDRESS},1h --dhcp-option=option:T1,10",
        )
        self.sh("systemctl start NetworkManager", timeout=TIMEOUT)

    def build_bridge(self) -> None:
        """Let NetworkManager build br-ex over p0, with the profiles that OpenShift creates."""
        self.sh(_BUILD_BRIDGE, timeout=TIMEOUT)

    def wait_for_bridge(self) -> None:
        """Wait until NetworkManager has started and has activated all of the bridge's profiles."""
        wanted = {f"{profile}:activated" for profile in PROFILES}
        self.sh(f"nm-online --quiet --wait-for-startup --timeout {TIMEOUT}", timeout=2 * TIMEOUT)
        eventually(
            lambda: wanted <= set(self.sh("nmcli --get-values NAME,STATE connection show --active").splitlines()),
            "NetworkManager to activate br-ex",
            timeout=TIMEOUT,
            every=1,
        )

    def reapply(self) -> None:
        """Reapply each of the bridge's profiles. nmcli can't, because several devices have the same name."""
        devices = dict(
            line.split(":") for line in self.sh("nmcli --get-values CONNECTION,DBUS-PATH device").splitlines()
        )
        for profile in PROFILES:
            self.sh(f"busctl call {_BUS} {devices[profile]} {_BUS}.Device Reapply 'a{{sa{{sv}}}}tu' 0 0 0")
