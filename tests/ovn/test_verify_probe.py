"""The probe of `dpu-operator verify`, as its pods run it, between network namespaces on one switch."""

import contextlib
import dataclasses
import json
import re

import pytest

from dpu_operator.hosts.verify import probe_objects, traffic
from dpu_operator.hosts.verify.diagnosis import TrafficResults, traffic_lines
from tests.ovn.namespaces import fetch_name, network_of
from tests.ovn.network import Router, configure_address, ip
from tests.ovn.pod import Machine
from tests.ovn.probe_pods import Probe, name_server
from tools.programs.waiting import eventually

HOST, WORKER, UNUSED = "192.0.2.31", "192.0.2.21", "192.0.2.99"
LAYOUT = probe_objects.Participants("host", HOST, "", "worker", WORKER, other_host="", served=frozenset(), image="")


@pytest.fixture
def switch(tmp_path, usr):
    router = Router(tmp_path / "router", usr)
    yield router
    router.stop()


@pytest.fixture
def verify(switch, tmp_path, usr, monkeypatch):
    """Start the servers. Return a function that runs the clients, and returns the message of each failed check."""
    monkeypatch.setattr(probe_objects, "RETRY_SECONDS", 1)
    source, machines = traffic.probe_source(), {}

    def start(pod):
        probe = Probe(pod, machines[pod["spec"]["nodeName"]].pid, WORKER)
        stack.callback(probe.stop)
        return probe

    def run(*, cluster_ip=WORKER, node_port=probe_objects.PORT, layout=LAYOUT):
        addresses = {probe_objects.WORKER_SERVER: WORKER}
        targets = {
            "cluster_ip": cluster_ip,
            "node_port": node_port,
            "existing": {"a/up": probe_objects.PORT, "a/down": 30001},
        }
        pods = probe_objects.clients(layout, source, space="s", addresses=addresses, **targets)
        results = {}
        for probe in [start(pod) for pod in pods]:
            assert probe.process.wait(60) == 0
            results |= json.loads(probe.status()["containerStatuses"][0]["state"]["terminated"]["message"])
        return {
            line.name: line.message
            for line in traffic_lines(LAYOUT, TrafficResults(results))
            if line.result == "failed"
        }

    with contextlib.ExitStack() as stack:
        for name, address in (("host", HOST), ("worker", WORKER)):
            machines[name] = machine = Machine(tmp_path / name, usr)
            stack.callback(machine.stop)
            switch.plug_in(machine, "eth0", name)
            configure_address(machine, "eth0", address)
        stack.enter_context(
            name_server(network_of(machines["worker"]), {"worker-server.s.svc.cluster.local": WORKER}.get)
        )
        for pod in probe_objects.servers(LAYOUT, source, cluster_ip=WORKER):
            start(pod)
        eventually(
            lambda: all("server" in fetch_name(network_of(switch), each, probe_objects.PORT) for each in (HOST, WORKER))
        )
        yield run


def test_working_network_passes(verify):
    assert verify() == {}


def test_small_mtu_is_measured(verify, switch):
    ip(switch, "link set worker mtu 1400")
    failed = verify()
    assert failed.keys() == {"MTU"}
    # Depending on the kernel, a bridge allows four more bytes for a VLAN tag.
    assert re.search(r"Packets of up to 140[04] bytes pass, but the pods' MTU is 1500\.", failed["MTU"])


def test_dead_services_fail_alone(verify):
    failed = verify(cluster_ip=UNUSED, node_port=30000)
    assert failed.keys() == {"ClusterIP", "DNS", "NodePort"}
    assert f"it resolves to {WORKER}" in failed["DNS"]


def test_existing_port_fails_only_if_it_works_elsewhere(verify):
    failed = verify(layout=dataclasses.replace(LAYOUT, host_address=UNUSED))
    assert "no connection to a/up. " in failed["existing"]


def test_cut_link_is_named_as_the_first_cause(verify, switch):
    ip(switch, "link set worker nomaster")
    failed = verify()
    assert "Geneve" in failed["worker"]
    assert all("Fix the check `worker` first" in failed[check] for check in ("ClusterIP", "DNS", "MTU"))
