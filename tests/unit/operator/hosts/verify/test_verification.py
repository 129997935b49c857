"""Tests for the parts of `verify` that need no network. tests/ovn runs the probe, and tests/cluster the command."""

import ast
import asyncio
import dataclasses

import pytest

from dpu_operator.hosts.verify import probe_objects, traffic
from dpu_operator.hosts.verify.diagnosis import Flows, TrafficResults, offload_line, traffic_lines
from dpu_operator.hosts.verify.probe_objects import Check
from dpu_operator.kube.client import ApiError, Unreachable
from dpu_operator.plan.nodes.host_label import PROGRESS
from dpu_shared.errors import UserError
from tests.unit.operator.hosts.verify.probed_tenant import (
    HOST,
    LAYOUT,
    OTHER,
    PASSED,
    Tenant,
    cordon,
    exited,
    send,
    tenant,
)


def test_peers_are_in_service():
    def handing_over(node):
        node["metadata"].setdefault("annotations", {})[PROGRESS] = "HandingOver"

    assert probe_objects.choose(tenant(), HOST).other_host == OTHER
    assert probe_objects.choose(tenant(dpu_host_1=cordon), HOST).other_host == "dpu-host-2"
    assert probe_objects.choose(tenant(dpu_host_1=cordon, dpu_host_2=handing_over), HOST).other_host == ""


def test_unknown_host_is_rejected():
    with pytest.raises(UserError, match="no node dpu-host-9"):
        probe_objects.choose(tenant(), "dpu-host-9")


def test_tenant_needs_an_ordinary_worker():
    found = tenant()
    hosts_only = tuple(node for node in found.nodes if node["metadata"]["name"].startswith("dpu-host"))
    with pytest.raises(UserError, match="no Ready, schedulable worker"):
        probe_objects.choose(dataclasses.replace(found, nodes=hosts_only), HOST)


def test_only_pods_on_hosts_get_a_function():
    pods = probe_objects.servers(LAYOUT, "", cluster_ip="")
    with_function = [pod for pod in pods if "openshift.io/podvf" in pod["spec"]["containers"][0]["resources"]["limits"]]
    assert [pod["spec"]["nodeName"] for pod in with_function] == [HOST, OTHER]
    assert [pod for pod in pods if probe_objects.NETWORK in pod["metadata"]["annotations"]] == with_function


def test_oldest_node_ports_of_all_nodes_are_chosen():
    def service(name, year, namespace="shop", policy="Cluster", **port):
        metadata = {"name": name, "namespace": namespace, "creationTimestamp": f"{year}-01-01T00:00:00Z"}
        ports = [{"protocol": "TCP", "nodePort": year} | port]
        return {"metadata": metadata, "spec": {"externalTrafficPolicy": policy, "ports": ports}}

    services = [service(f"web-{year}", year) for year in (2024, 2023, 2022, 2021)]
    services += [service("local", 2000, policy="Local"), service("ours", 2000, "dpu-verify-1")]
    services += [service("udp", 2000, protocol="UDP"), service("internal", 2000, nodePort=None)]
    assert probe_objects.existing_node_ports(services) == {f"shop/web-{year}": year for year in (2021, 2022, 2023)}


def test_probe_suits_the_ovnkube_image():
    source = traffic.probe_source()
    ast.parse(source, feature_version=(3, 9))
    assert "$(" not in source, "the kubelet would expand it"


def lines(*failed, **changes):
    found = TrafficResults(PASSED | {check: {"error": "timed out"} for check in failed}, **changes)
    return {line.name: line for line in traffic_lines(LAYOUT, found)}


@pytest.mark.parametrize("check", PASSED)
def test_each_check_fails_alone_with_its_cause(check):
    found = lines(check)
    assert [line.name for line in found.values() if line.result != "ok"] == [check]
    assert "timed out. " in found[check].message


def test_working_tunnel_points_to_a_stale_chassis():
    assert "Geneve" not in lines(Check.WORKER)[Check.WORKER].message
    assert "Geneve" in lines(Check.WORKER, Check.OTHER_HOST)[Check.WORKER].message


@pytest.mark.parametrize(
    ("flows", "enabled", "outcome"),
    [
        (Flows(4, 2), True, "ok"),
        (Flows(4, 0), True, "warning"),
        (Flows(0, 0), True, "unknown"),
        (Flows(problem="Forbidden."), True, "unknown"),
        (Flows(4, 0), False, "skipped"),
    ],
)
def test_offload_never_fails_a_host(flows, enabled, outcome):
    line = offload_line(flows, enabled=enabled)
    assert line.result == outcome
    assert ("`dpu-agent status`" in line.message) == (outcome in ("warning", "unknown"))


async def test_results_of_both_clients_are_merged():
    assert await send(Tenant()) == TrafficResults(PASSED)


async def test_missing_network_quotes_the_event():
    api = Tenant(host_server={"phase": "Pending"}, events=[{"metadata": {}, "message": "DPU node lease expired"}])
    assert (await send(api)).problem == f"A pod on {HOST} did not run: DPU node lease expired."


async def test_other_hosts_problem_is_only_skipped():
    found = await send(Tenant(other_host_server={"phase": "Failed", "message": "no healthy devices"}))
    (line,) = [line for line in traffic_lines(LAYOUT, found) if line.result != "ok"]
    assert (line.name, line.result, "no healthy devices" in line.message) == (Check.OTHER_HOST, "skipped", True)


@pytest.mark.parametrize("message", ["", "Traceback\nMemoryError", "[]", "{}", '{"NodePort": 1}'])
async def test_unreadable_result_is_never_a_pass(message):
    assert "did not run" in (await send(Tenant(worker_client=exited(message)))).problem


@pytest.mark.parametrize("error", [asyncio.CancelledError(), ApiError(403, "Forbidden", "no")])
async def test_namespace_is_deleted_after_a_failure(error):
    api = Tenant()
    with pytest.raises(type(error)):
        async with traffic.temporary_namespace(api, LAYOUT) as name:
            raise error
    assert api.deleted == [name]


async def test_only_abandoned_namespaces_are_deleted():
    ages = {"dpu-verify-old": "2020", "dpu-verify-new": "2999", "shop": "2020"}
    found = [
        {"metadata": {"name": name, "creationTimestamp": f"{year}-01-01T00:00:00Z"}} for name, year in ages.items()
    ]
    api = Tenant(namespaces=found)
    async with traffic.temporary_namespace(api, LAYOUT):
        assert api.deleted == ["dpu-verify-old"]


async def test_failed_cleanup_names_the_namespace(capsys):
    async def unreachable(_):
        raise Unreachable("connection refused", sent=False)

    api = Tenant()
    api.delete = unreachable
    async with traffic.temporary_namespace(api, LAYOUT) as name:
        pass
    assert f"Namespace {name} of the tenant was not deleted" in capsys.readouterr().err
