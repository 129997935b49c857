"""A host whose Node address is on another card than the DPU, with a real ovnkube and RHCOS' strict rp_filter.

The worker is in the subnet of the DPU's port, where other hosts are: a pod's traffic leaves with that port's address.
"""

import json
import socket
import threading

import pytest

from tests.nodes.node_site import HOST
from tests.ovn.namespaces import fetch_name, in_namespace, network_of
from tests.pod_path.lab import traffic
from tests.pod_path.lab.guest.checksums import disable_offload
from tests.pod_path.lab.traffic import ON_HOST, ON_WORKER
from tools.lab.hosts.workers import address_of
from tools.lab.nodes.network import ip

PORT = 9100
NODE_ADDRESS, NODE_GATEWAY, PORT_SUBNET = "10.50.0.31", "10.50.0.1", "192.0.2.0/24"
SOURCE_ROUTING = (
    f"route add default via {NODE_GATEWAY} table 100",
    f"rule add from {NODE_ADDRESS} to {PORT_SUBNET} table 100",
)
"""What the settings in docs/host-checks.md make NetworkManager do."""


def move_address_to_another_card(site):
    host = site.host
    wire = f"node{host.number}"
    ip(f"link set {wire} nomaster", f"addr add {NODE_GATEWAY}/24 dev {wire}")
    disable_offload(wire)
    ip(f"addr add {NODE_ADDRESS}/24 dev eno1", "link set eno1 up", pid=host.pid)
    ip(f"route replace default via {NODE_GATEWAY}", pid=host.pid)
    host.sh("sysctl net.ipv4.conf.all.rp_filter=1")
    host.sh(f"echo NODE_IP={NODE_ADDRESS} >/etc/default/kubelet && systemctl restart kubelet")
    site.wait(lambda: address_of(site.tenant.get("v1/Node", HOST)) == NODE_ADDRESS, "the Node's new address")
    site.restart_hosts_ovnkube()


def serve(listener):
    with listener:
        while True:
            try:
                connection, _ = listener.accept()
            except OSError:
                return
            with connection:
                connection.sendall(b"node")


@pytest.mark.usefixtures("served")
def test_address_on_another_card_needs_source_routing(site):
    move_address_to_another_card(site)
    listener = in_namespace(network_of(site.host), socket.create_server, (NODE_ADDRESS, PORT))
    threading.Thread(target=serve, args=(listener,), daemon=True).start()

    def reaching():
        pods = {name: traffic.server(site, name) for name in (ON_HOST, ON_WORKER)}
        return {name: fetch_name(traffic.pod_network(site, pod), NODE_ADDRESS, PORT) for name, pod in pods.items()}

    try:
        site.wait(lambda: reaching()[ON_HOST] == "node", "the host's own pod to reach its address")
        traffic.check(site, "with the address on another card")
        assert reaching() == {ON_HOST: "node", ON_WORKER: "timed out"}
        ip(*SOURCE_ROUTING, pid=site.host.pid)
        site.wait(lambda: set(reaching().values()) == {"node"}, "both pods to reach the address")
        traffic.check(site, "with source routing")
        gateway = json.loads(site.annotations(HOST)["k8s.ovn.org/l3-gateway-config"])["default"]
        assert gateway["next-hops"] == ["192.0.2.1"]
    finally:
        listener.shutdown(socket.SHUT_RDWR)
