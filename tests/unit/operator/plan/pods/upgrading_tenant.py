"""A tenant in the middle of an upgrade, for the rollout tests."""

from functools import cache

from dpu_operator.model.clusters import TenantKey
from dpu_operator.plan.pods.rollout import follow
from dpu_operator.plan.tenant.topology import VERSION_ANNOTATION, detect
from tests.unit.operator.plan.plan_inputs import ABSENT, changed, example_tenant, seen, with_object

OLD, NEW = "4.20.3", "4.21.0"


@cache
def _example():
    return example_tenant()


def workload(release, *, new=2, wanted=2, kind="Deployment"):
    status = (
        {"updatedReplicas": new, "availableReplicas": wanted, "replicas": wanted}
        if kind == "Deployment"
        else {"updatedNumberScheduled": new, "numberAvailable": wanted, "desiredNumberScheduled": wanted}
    )
    return {
        "kind": kind,
        "metadata": {"name": "x", "generation": 4, "annotations": {VERSION_ANNOTATION: release}},
        "spec": {"replicas": wanted} if kind == "Deployment" else {},
        "status": {"observedGeneration": 4, **status},
    }


def tenant(peers=OLD, nodes=OLD, control=OLD, goal=OLD, *, new=4, done=True):
    """Return a tenant whose components have these releases ('' if absent).

    `new` is how many of the 4 nodes are updated, and `done` is whether the control plane is.
    """
    world, node_set = changed(_example(), TenantKey.NODE_DAEMON_SET)
    node_set["metadata"] = {**node_set["metadata"], "generation": 4, "annotations": {VERSION_ANNOTATION: nodes}}
    node_set["status"] = workload(nodes, new=new, wanted=4, kind="DaemonSet")["status"]
    world, host_set = changed(world, TenantKey.DPU_HOST_DAEMON_SET)
    host_set["metadata"]["annotations"][VERSION_ANNOTATION] = peers
    if not peers:
        world = with_object(world, TenantKey.DPU_HOST_DAEMON_SET, ABSENT)
    plane = seen(workload(control, new=2 if done else 1)) if control else ABSENT
    world = with_object(world, TenantKey.CONTROL_PLANE, plane)
    return with_object(
        world, TenantKey.CLUSTER_VERSION, {"metadata": {"name": "version"}, "status": {"desired": {"version": goal}}}
    )


def following(world, running=OLD):
    return follow(world, detect(world), running)
