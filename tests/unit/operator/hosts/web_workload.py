"""A workload in the tenant, with its controllers and pods."""

from dpu_operator.model.kinds import CRON_JOB, DEPLOYMENT, REPLICA_SET
from tests.unit.operator.hosts.hand_over_world import HOST, SHOP, pod
from tests.unit.operator.hosts.unprepared_clusters import obj


def workload(kind, **spec):
    content = {"template": {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "web"}], **spec}}}
    return obj(kind, "web", SHOP, spec={"jobTemplate": {"spec": content}} if kind == CRON_JOB else content)


def replica(name, node, **spec):
    made = pod("web", node=node, **spec)
    made["metadata"]["name"] = name
    return made


def deploy(world, nodes=(HOST,), **spec):
    """Create Deployment `web` with its ReplicaSet, and a pod on each node."""
    replicas = workload(REPLICA_SET, **spec)
    replicas["metadata"]["ownerReferences"] = [{"kind": "Deployment", "name": "web", "controller": True}]
    for each in (workload(DEPLOYMENT, **spec), replicas, *(replica(f"web-{node}", node, **spec) for node in nodes)):
        world.tenant.put(each)


def leave_pending(world, *conditions):
    deploy(world)
    world.tenant.put(replica("web-new", "") | {"status": {"phase": "Pending", "conditions": list(conditions)}})
