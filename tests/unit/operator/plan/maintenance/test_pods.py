"""Tests for which pods must leave a host before its DPU goes down."""

import pytest

from dpu_operator.observe.scope import host_pod
from dpu_operator.plan.maintenance.pods import DRAINED_SINCE, cordoned_at, drained_since, pods_to_evict

TERMINATING = {"deletionTimestamp": "2026-05-20T12:00:00Z"}


@pytest.mark.parametrize(
    ("meta", "phase", "goes"),
    [
        pytest.param({}, "Running", "always", id="a pod without an owner"),
        pytest.param({}, "Pending", "always", id="one that is starting"),
        pytest.param({}, "Succeeded", "never", id="one that has succeeded"),
        pytest.param({}, "Failed", "never", id="one that has failed"),
        pytest.param(
            TERMINATING | {"deletionGracePeriodSeconds": 30},
            "Succeeded",
            "from a host that is Ready",
            id="one whose volumes the kubelet still unmounts",
        ),
        pytest.param(
            TERMINATING | {"deletionGracePeriodSeconds": 0}, "Succeeded", "never", id="one that only a finalizer keeps"
        ),
        pytest.param(
            TERMINATING,
            "Running",
            "from a host that is Ready",
            id="one that is terminating: on a NotReady host it never finishes",
        ),
        pytest.param(
            {"ownerReferences": [{"kind": "ReplicaSet", "controller": True}]}, "Running", "always", id="a Deployment's"
        ),
        pytest.param(
            {"ownerReferences": [{"kind": "DaemonSet", "controller": True}]}, "Running", "never", id="a DaemonSet's"
        ),
        pytest.param(
            {"ownerReferences": [{"kind": "DaemonSet"}]},
            "Running",
            "always",
            id="one that a DaemonSet owns and does not run",
        ),
        pytest.param({"annotations": {"kubernetes.io/config.mirror": "x"}}, "Running", "never", id="a static one"),
    ],
)
def test_pods_that_would_lose_their_network_must_leave(meta, phase, goes):
    pod = host_pod({"metadata": {"name": "web", **meta}, "status": {"phase": phase}})
    assert (pods_to_evict([pod], host(ready=True)) == (pod,)) is (goes != "never")
    assert (pods_to_evict([pod], host(ready=False)) == (pod,)) is (goes == "always")


EVERYTHING = {"operator": "Exists"}
CORDON = {"key": "node.kubernetes.io/unschedulable", "operator": "Exists", "effect": "NoSchedule"}


@pytest.mark.parametrize(
    ("born", "toleration", "goes"),
    [
        ("12:00:59", EVERYTHING, True),
        ("12:01:01", EVERYTHING, False),
        ("12:01:01", CORDON, False),
        ("12:01:01", {"key": "gpu", "operator": "Exists"}, True),
        ("12:01:01", {"operator": "Exists", "effect": "NoExecute"}, True),
    ],
)
def test_tolerating_pod_created_after_cordon_is_ignored(born, toleration, goes):
    """Its controller would put it back after every eviction, and the DPU could never go down."""
    pod = {
        "metadata": {"name": "web", "creationTimestamp": f"2026-05-20T{born}Z"},
        "spec": {"tolerations": [toleration]},
    }
    cordoned = host(ready=True)
    assert pods_to_evict([pod], cordoned) == (pod,), "no time was recorded"
    cordoned["metadata"]["annotations"] = {DRAINED_SINCE: "2026-05-20T12:01:00Z"}
    assert (pods_to_evict([pod], cordoned) == (pod,)) is goes


def test_cordon_time_is_the_later_of_two_timestamps():
    taint = {"key": "node.kubernetes.io/unschedulable", "timeAdded": "2026-05-20T12:05:00Z"}
    cordoned = {"metadata": {"annotations": {DRAINED_SINCE: "2026-05-20T12:01:00Z"}}, "spec": {"taints": [taint]}}
    assert f"{drained_since(cordoned):%H:%M}" == "12:05"
    cordoned["metadata"]["annotations"][DRAINED_SINCE] = "2026-05-20T12:09:00Z"
    assert f"{drained_since(cordoned):%H:%M}" == "12:09"


def host(*, ready):
    return {
        "metadata": {"name": "host"},
        "spec": {},
        "status": {"conditions": [{"type": "Ready", "status": str(ready)}]},
    }


@pytest.mark.parametrize(
    ("born", "tainted", "goes"),
    [
        pytest.param("12:01:05", True, True, id="scheduled before the scheduler saw the cordon"),
        pytest.param("12:01:11", True, False, id="placed by nodeName"),
        pytest.param("12:01:11", False, True, id="the operator's clock may be slow"),
    ],
)
@pytest.mark.parametrize("by", ["operator", "hosts"])
def test_pod_that_bypassed_the_scheduler_is_ignored(by, born, tainted, goes):
    bare = {"metadata": {"name": "web", "creationTimestamp": f"2026-05-20T{born}Z"}}
    pod = {"metadata": bare["metadata"] | {"ownerReferences": [{"kind": "ReplicaSet", "controller": True}]}}
    cordoned, time = host(ready=True), "2026-05-20T12:01:00Z"
    cordoned["spec"]["taints"] = [CORDON | {"timeAdded": time}] if tainted else []
    if by == "operator":
        cordoned["metadata"]["annotations"] = {DRAINED_SINCE: time}
    found = pods_to_evict([bare, pod], cordoned, since=cordoned_at(cordoned) if by == "hosts" else None)
    assert (pod in found) is goes
    assert bare in found, "nothing would recreate it"
