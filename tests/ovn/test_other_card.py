"""A host whose Node address is on another card than the DPU, with a real ovnkube and RHCOS' strict rp_filter.

The worker is in the subnet of the DPU's port, where other hosts are: a pod's traffic leaves with that port's address.
"""

import json
import socket
import threading
from pathlib import Path

from tests.ovn.real import workload
from tests.ovn.real.cluster import HOST
from tests.ovn.real.network import in_namespace, ip
from tests.ovn.real.site import ON_HOST, ON_WORKER
from tests.ovn.test_path import site

__all__ = ["site"]

NODE_ADDRESS, NODE_GATEWAY, PORT_SUBNET = "10.50.0.31", "10.50.0.1", "192.0.2.0/24"
SOURCE_ROUTING = (
    f"route add default via {NODE_GATEWAY} table 100",
    f"rule add from {NODE_ADDRESS} to {PORT_SUBNET} table 100",
)
"""What the settings in docs/host-checks.md make NetworkManager do."""


def move_address_to_another_card(site):
    host = site.host.machine
    ip(site.router, "link add nodes type bridge", f"addr add {NODE_GATEWAY}/24 dev nodes", "link set nodes up")
    site.router.plug_in(host, "eno1", "host-eno1")
    ip(site.router, "link set host-eno1 master nodes")
    ip(host, f"addr add {NODE_ADDRESS}/24 dev eno1", "link set eno1 up", f"route replace default via {NODE_GATEWAY}")
    in_namespace(host.pid, Path("/proc/sys/net/ipv4/conf/all/rp_filter").write_text, "1")
    addresses = [{"type": "InternalIP", "address": NODE_ADDRESS}]
    site.cluster.tenant.patch("v1/Node", HOST, {"status": {"addresses": addresses}}, None, "status")
    site.host.restart_ovnkube()


def serve(listener):
    with listener:
        while True:
            try:
                connection, _ = listener.accept()
            except OSError:
                return
            with connection:
                connection.sendall(b"node")


def test_address_on_another_card_needs_source_routing(site):
    site.cluster.hosts("prepare")
    site.cluster.hosts("hand-over", HOST, "--timeout=3m")
    site.check_traffic("after the hand-over")
    move_address_to_another_card(site)
    listener = in_namespace(site.host.machine.pid, socket.create_server, (NODE_ADDRESS, 10250))
    threading.Thread(target=serve, args=(listener,), daemon=True).start()

    def reaching():
        pods = (site.host.sandbox(ON_HOST), site.worker.sandbox(ON_WORKER))
        return {pod.name: workload.fetch_name(pod.pid, NODE_ADDRESS, 10250) for pod in pods}

    try:
        site.wait(lambda: reaching()[ON_HOST] == "node", "the host's own pod to reach its address")
        site.check_traffic("with the address on another card")
        assert reaching() == {ON_HOST: "node", ON_WORKER: "timed out"}
        ip(site.host.machine, *SOURCE_ROUTING)
        site.wait(lambda: set(reaching().values()) == {"node"}, "both pods to reach the address")
        site.check_traffic("with source routing")
        gateway = json.loads(site.cluster.annotations(HOST)["k8s.ovn.org/l3-gateway-config"])["default"]
        assert gateway["next-hops"] == ["192.0.2.1"]
    finally:
        listener.shutdown(socket.SHUT_RDWR)
