"""A tenant's API server can return any JSON in any field. A plan neither crashes nor grows faster than that data."""

import copy
import dataclasses
import datetime as dt
import functools
import json
import pickle

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dpu_operator.commands.status.plan.tenant import observe
from dpu_operator.model.clusters import Seen, TenantKey, Visibility
from dpu_operator.model.fields import name_of, parse_time
from dpu_operator.model.leases import DURATION_LIMIT, HostLeases
from dpu_operator.observe.scope import host_pod, polled_pod, tenant_node
from dpu_operator.plan.health.pod_connections import START_TIME, Waits, as_finished
from dpu_operator.plan.maintenance import cases, pods, reboots, steps
from dpu_operator.plan.nodes.mac_addresses import GATEWAY_ANNOTATION
from dpu_operator.plan.pods import rollout, symptoms
from dpu_shared import node_report
from tests.unit.operator.plan.plan_cost import lines_run, planned
from tests.unit.operator.waiting_pods import rejected, waiting
from tools.bench.worlds import worlds

EARLIER = "2026-05-20T10:00:00Z"
VALUES = (
    None, True, -1, 10**30, 1.5, float("inf"), "", "²", "9" * 5000, "4.20." + "9" * 5000, "[" * 5000,
    "0001-01-01T00:00:00+23:59", "9999-12-31T23:59:59-23:59", "-999999999999", [], [None], [[]], [{}], {}, {"a": []},
)  # fmt: skip


def pod(host):
    conditions = [
        {"type": kind, "status": "True", "lastTransitionTime": EARLIER} for kind in (reboots.SANDBOX, "PodScheduled")
    ]
    return {
        "metadata": {
            "name": "web", "namespace": "shop", "uid": f"uid-{host}", "creationTimestamp": EARLIER,
            "annotations": {reboots.BY_DPU: "{}"}, "ownerReferences": [{"kind": "ReplicaSet", "controller": True}],
        },
        "spec": {"nodeName": host, "tolerations": [{"key": "a"}], "containers": [{"resources": {"requests": {}}}]},
        "status": {"phase": "Running", "conditions": conditions},
    }  # fmt: skip


def maintenance(host):
    return {"metadata": {"name": host, "creationTimestamp": EARLIER}, "spec": {"nodeName": host}, "status": {}}


def hold(node, owner, dpu):
    node["metadata"].setdefault("annotations", {}).update(
        {cases.HELD_FOR: f"{owner} {dpu}", pods.DRAINED_SINCE: EARLIER}
    )
    node["spec"] = {"unschedulable": True, "taints": [{"key": pods.UNSCHEDULABLE, "timeAdded": EARLIER}]}


@functools.cache
def _busy():
    """Three DPUs: one is being drained, one has rebooted, and one has a pod that is not ready."""
    infra, tenant = worlds(3, 1)[0]
    infra.nodes[0]["spec"]["unschedulable"] = True
    infra.gate_pods[0]["metadata"]["deletionTimestamp"] = EARLIER
    hold(tenant.nodes[0], infra.owner, "dpu-0")
    del infra.nodes[1]["metadata"]["annotations"][reboots.PODS_CHECKED]
    infra.pods[2]["status"]["conditions"][0]["status"] = "False"
    data = {
        "objects": {key.name: seen.object for key, seen in tenant.objects.items() if seen.object},
        "nodes": list(tenant.nodes),
        "pods": [
            *(pod(f"host-{number}") for number in range(3)),
            waiting("a", host="host-1"),
            rejected("b", host="host-2"),
        ],
        "lease": {"spec": {"leaseDurationSeconds": 40, "renewTime": EARLIER}},
        "maintenance": maintenance("host-0"),
    }
    return infra, tenant, pickle.dumps(data)


def tenant_data():
    """Return a copy of everything that the busy tenant's API server returns."""
    return pickle.loads(_busy()[2])


def observed(data):
    """Return both clusters as the watches would keep them."""
    infra, tenant, _ = _busy()
    drained, rebooted, starting = map(host_pod, data["pods"][:3])
    polled = list(map(polled_pod, data["pods"][3:]))
    waits = Waits(infra.now).after(polled, infra.now).after(polled, infra.now + START_TIME)
    return infra, dataclasses.replace(
        tenant,
        objects={**tenant.objects, **{TenantKey[k]: Seen(Visibility.PRESENT, v) for k, v in data["objects"].items()}},
        nodes=tuple(map(tenant_node, data["nodes"])),
        workloads={"host-0": (drained,)},
        host_pods={"host-1": (rebooted,)},
        starting_pods=(starting,),
        stuck_pods=waits.stuck,
        finished_pods=tuple(filter(None, map(as_finished, polled))),
        leases=HostLeases({"host-2": data["lease"]}, dt.datetime.now(dt.UTC)),
        maintenances=(data["maintenance"],),
    )


def paths(tree, path=()):
    for key, value in tree.items() if isinstance(tree, dict) else enumerate(tree) if isinstance(tree, list) else ():
        yield (*path, key)
        yield from paths(value, (*path, key))


@functools.cache
def fields(part):
    """Return the path of each field below a part of the data. The client only accepts objects with metadata."""
    depth = 1 if part in ("lease", "maintenance") else 2
    return [path for path in paths(tenant_data()) if path[0] == part and path[depth:] not in ((), ("metadata",))]


def replaced(path, value):
    data = tenant_data()
    functools.reduce(lambda tree, key: tree[key], path[:-1], data)[path[-1]] = copy.deepcopy(value)
    return data


def test_busy_tenant_reaches_drains_and_reboots():
    reasons = {each.type: each.reason for each in planned(*observed(tenant_data())).conditions}
    assert (reasons["HostDrainProceeds"], reasons["HostPodsConnected"]) == ("HostNotEmpty", "NetworkLost")


@pytest.mark.parametrize("part", ["objects", "nodes", "pods", "lease", "maintenance"])
@given(data=st.data())
def test_any_value_in_any_field_gives_a_plan(part, data):
    path, value = data.draw(st.sampled_from(fields(part))), data.draw(st.sampled_from(VALUES))
    assert observe(*observed(replaced(path, value))).dpus


@pytest.mark.parametrize(
    ("path", "value"),
    [
        (("pods", 0, "spec", "tolerations", 0), None),
        (("lease", "spec", "leaseDurationSeconds"), 10**30),
        (("lease", "spec", "renewTime"), "9999-12-31T23:59:59Z"),
        (("maintenance", "metadata", "creationTimestamp"), "9999-12-31T23:59:59Z"),
        (("nodes", 0, "spec", "taints", 0, "timeAdded"), "9999-12-31T23:59:59Z"),
    ],
)
def test_values_that_once_crashed_give_a_plan(path, value):
    assert planned(*observed(replaced(path, value))).conditions


def many_held_nodes(count):
    infra, tenant = observed(tenant_data())
    nodes = [{"metadata": {"name": f"gone-{number}"}} for number in range(count)]
    for node in nodes:
        hold(node, infra.owner, name_of(node))
    return infra, dataclasses.replace(
        tenant,
        nodes=(*tenant.nodes, *nodes),
        workloads=dict.fromkeys(map(name_of, nodes), ()),
        maintenances=tuple(maintenance(name_of(node)) for node in nodes),
    )


def many_gateways(count):
    written = {"default": {"ip-addresses": ["192.0.2.7"] * count, "next-hops": ["192.0.2.1"] * count}}
    return observed(replaced(("nodes", -1, "metadata", "annotations", GATEWAY_ANNOTATION), json.dumps(written)))


def given_back(infra, tenant):
    return steps.restore_all_hosts(infra.owner, tenant.nodes, tenant.maintenances)


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("work", "grown"), [(planned, many_held_nodes), (given_back, many_held_nodes), (planned, many_gateways)]
)
def test_work_is_linear_in_the_tenants_data(work, grown):
    few, more, most = (lines_run(work, *grown(count)) for count in (20, 40, 60))
    assert most - more <= 1.002 * (more - few)


@pytest.mark.parametrize(("year", "valid"), [("0999", False), ("1000", True), ("8999", True), ("9000", False)])
def test_times_are_read_within_the_year_range(year, valid):
    assert (parse_time(f"{year}-01-01T00:00:00Z") is not None) is valid


@pytest.mark.parametrize("over", [False, True])
def test_lease_is_read_up_to_the_duration_limit(over):
    lease = {"spec": {"leaseDurationSeconds": DURATION_LIMIT + over}}
    assert bool(HostLeases({"host": lease}, dt.datetime.now(dt.UTC)).expired) is not over


def test_versions_are_compared_up_to_the_length_limit():
    start = "4.20.".ljust(rollout.VERSION_LIMIT - 1, "1")
    assert rollout.is_newer(start + "2", start + "1")
    assert not rollout.is_newer(start + "12" * 5000, start + "11")


@pytest.mark.parametrize("over", [False, True])
def test_output_is_searched_up_to_the_length_limit(over):
    assert (symptoms.read("x509: bad\n".ljust(symptoms.OUTPUT_LIMIT + over)).symptom is None) is over


def test_clock_offset_over_the_limit_names_the_dpu():
    infra, tenant = worlds(3, 1)[0]
    del infra.nodes[1]["metadata"]["annotations"][reboots.PODS_CHECKED]
    infra.nodes[1]["metadata"]["annotations"][node_report.CLOCK_OFFSET] = "999999999999"
    (configured,) = (each for each in planned(infra, tenant).conditions if each.type == "HostsConfigured")
    assert f"dpu-1: The Node's annotation {node_report.CLOCK_OFFSET} exceeds" in configured.message
