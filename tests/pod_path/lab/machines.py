"""The worker, the host and its DPU: real nodes with Open vSwitch in user space, and the router between them."""

import json
import os
import shutil
import socket
import stat
from pathlib import Path

from tests.nodes.node_site import DPU, HOST
from tests.ovn.namespaces import in_namespace, network_of
from tests.pod_path.lab import card as cards
from tools.lab.cluster.proxy import ProxyThread
from tools.lab.nodes import join, network, system
from tools.lab.nodes.node import Node

WORKER = "worker-0"
ADDRESSES = {WORKER: "192.0.2.21", HOST: "192.0.2.31", DPU: "198.51.100.31"}
OUTSIDE_ADDRESS = "203.0.113.9"
"""An address of the router that is in no subnet of either cluster."""
NAME_SERVER = "10.96.0.10"
"""The ClusterIP at which the tenant's pods expect DNS."""
_NUMBERS = {DPU: 20, WORKER: 30, HOST: 31}
_GUEST = "/opt/lab"
_UNITS = "/etc/systemd/system"
_REGISTRY_HOSTS = f"/etc/containerd/certs.d/{join.REGISTRY}/hosts.toml"
_KUBELET = "/var/lib/kubelet/config.yaml"
_NETWORK_UNIT = f"""\
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=bash {_GUEST}/network.sh {{}}
"""
_AFTER_NETWORK = "[Unit]\nRequires=lab-network.service\nAfter=lab-network.service\n"
# The nodes' own Open vSwitch 3.1.0 aborts in its connection tracker (lib/conntrack.c, conn_update_state).
_SWITCH = f"""\
[Service]
Type=simple
ExecStart=
ExecStart={_GUEST}/ovs/ld-linux-x86-64.so.2 --library-path {_GUEST}/ovs {_GUEST}/ovs/ovs-vswitchd \
    unix:/run/without-dpdk.sock --pidfile --disable-system -vconsole:off -vsyslog:warn
"""
_MASKED = ("kube-proxy", "openvswitch-switch", "ovs-record-hostname")
_TUN = os.makedev(10, 200)


def gateway_address(name):
    return ADDRESSES[name].rpartition(".")[0] + ".1"


def start_router():
    """Make the lab's own network the gateway of the tenant's subnet and of the DPUs', and the outside client."""
    for name in (HOST, DPU):
        network.ip(f"address add {gateway_address(name)}/24 dev {network.BRIDGE}")
    network.ip(f"address add {OUTSIDE_ADDRESS}/32 dev lo")
    for name in ("all", network.BRIDGE):
        Path(f"/proc/sys/net/ipv4/conf/{name}/send_redirects").write_text("0")  # a setting of this namespace only


class Machine(Node):
    """A node of the lab that is still switched off. `ports` are the last arguments of guest/network.sh."""

    def __init__(self, lab, cluster, name, ports, neighbours):
        cni_plugins = neighbours.cni_plugins if cluster is lab.tenant else ()
        self.address = ADDRESSES[name]
        self._registry_port = lab.registry.port
        self._registry_proxy = None
        number = _NUMBERS[name]
        files = join.node_files(name, self.address, network.pod_subnet(number), cluster, lab.registry.port)
        files |= _system_files(" ".join([self.address, gateway_address(name), *ports]))
        files["/etc/containerd/config.toml"] += 'base_runtime_spec = "/run/runtime-spec.json"\n'
        files[_REGISTRY_HOSTS] = files[_REGISTRY_HOSTS].replace(network.GATEWAY, "127.0.0.1")
        if cni_plugins:
            del files["/etc/cni/net.d/10-pods.conflist"]
            kubelet = json.loads(files[_KUBELET]) | {"clusterDNS": [NAME_SERVER], "clusterDomain": "cluster.local"}
            files[_KUBELET] = json.dumps(kubelet)
        super().__init__(lab.folder / "nodes" / name, number, files)

        disk = self.folder / "disk"
        (disk / "usr/lib/cni").mkdir(parents=True)
        for plugin in cni_plugins:
            shutil.copy(plugin, disk / "usr/lib/cni")
        neighbours.ovnkube.copy_switch(Path(f"{disk}{_GUEST}/ovs"))
        # Open vSwitch needs it for the internal ports of its bridges, in the node's own network.
        os.mknod(f"{disk}{_GUEST}/tun", stat.S_IFCHR | 0o600, _TUN)
        system.hand_over(disk)
        lab.nodes[name] = self

    def boot(self):
        super().boot()
        # The registry is on the node's loopback, because an image takes minutes through a switch in user space.
        port = self._registry_port
        listener = in_namespace(network_of(self), socket.create_server, ("127.0.0.1", port))
        self._registry_proxy = ProxyThread(port, port, listener)

    def cut_power(self):
        super().cut_power()
        if self._registry_proxy:
            self._registry_proxy.close()
            self._registry_proxy = None

    def vsctl(self, arguments):
        return self.sh(f"ovs-vsctl --timeout=50 {arguments}").strip()

    def system_id(self):
        """Return the chassis ID that Open vSwitch has stored on the machine's disk."""
        return self.sh("cat /etc/openvswitch/system-id.conf").strip()


class Worker(Machine):
    def __init__(self, lab, neighbours):
        super().__init__(lab, lab.tenant, WORKER, (cards.PORT, "02:00:00:00:01:21"), neighbours)

    def boot(self):
        super().boot()
        cards.plug(self, cards.PORT, wire=WORKER, bridge=network.BRIDGE)


class Host(Machine):
    """It reaches everything through its DPU, including its API server."""

    def __init__(self, lab, card, neighbours):
        super().__init__(lab, lab.tenant, HOST, (cards.PORT, cards.PORT_MAC), neighbours)
        self._card = card

    def boot(self):
        super().boot()
        self._card.attach_host(self)

    def cut_power(self):
        self._card.detach_host()
        super().cut_power()

    def reboot(self, *, open_vswitch):
        self.sh(f"{'rm -f' if open_vswitch else 'touch'} {_GUEST}/no-switch")
        self.cut_power()
        self.boot()


class Dpu(Machine):
    def __init__(self, lab, card, neighbours):
        super().__init__(lab, lab.infra, DPU, (cards.UPLINK, "02:00:00:00:02:31", cards.PORT_REPRESENTOR), neighbours)
        self._card = card

    def boot(self):
        super().boot()
        cards.plug(self, cards.UPLINK, wire=DPU, bridge=network.BRIDGE)
        self._card.attach_dpu(self)

    def cut_power(self):
        super().cut_power()
        cards.unplug(DPU)
        self._card.detach_dpu()


def _system_files(network_arguments):
    guest = Path(__file__).with_name("guest")
    return {
        **{f"{_GUEST}/{file.name}": file.read_text() for file in guest.glob("*.*")},
        **{f"{_UNITS}/{name}.service": "" for name in _MASKED},
        f"{_UNITS}/lab-network.service": _NETWORK_UNIT.format(network_arguments),
        f"{_UNITS}/containerd.service.d/network.conf": _AFTER_NETWORK,
        f"{_UNITS}/ovs-vswitchd.service.d/user-space.conf": _SWITCH,
    }
