"""Finds a drain of a DPU that the machine-config-operator can't finish, usually because of a PodDisruptionBudget.

That operator retries indefinitely, and reports the node as Degraded only after an hour (`DefaultConfig` in its
pkg/controller/drain/drain_controller.go).
"""

import datetime as dt
from collections.abc import Iterator
from typing import NamedTuple

from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.fields import full_name, name_of, text_at
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.maintenance.pods import cordoned_at, is_terminating, pods_to_evict

EVICTION_TIMEOUT = dt.timedelta(minutes=1)
"""A drain requests all evictions at its start, so that of a pod that is not terminating by then was refused."""
DRAIN_TIMEOUT = dt.timedelta(minutes=10)
"""After this time, the machine-config-operator itself treats a drain as failing."""


class _Drain(NamedTuple):
    deadline: dt.datetime
    message: str
    """What to report after the deadline."""


def blocked(infra: InfraCluster) -> str:
    """Return which drain is blocked and what to do, or an empty string."""
    return next((drain.message for drain in _drains(infra) if drain.deadline <= infra.now), "")


def deadlines(infra: InfraCluster) -> list[dt.datetime]:
    """Return when each unfinished drain counts as blocked."""
    return [drain.deadline for drain in _drains(infra)]


def _drains(infra: InfraCluster) -> Iterator[_Drain]:
    # A drain gate holds a drain on purpose, for as long as the host takes. HostDrainProceeds reports that wait.
    has_gates = infra.spec.maintenance.drain_hosts
    for node in filter(pool_state.awaits_drain, pool_state.members(infra.pool.object, infra.nodes)):
        since = cordoned_at(node)
        if since is None:
            continue
        dpu = name_of(node)
        pods = (pod for pod in infra.misplaced_pods if text_at(pod, "spec", "nodeName") == dpu)
        refused = [full_name(pod) for pod in pods_to_evict(pods, node) if not is_terminating(pod)]
        if refused:
            yield _Drain(
                since + EVICTION_TIMEOUT,
                f"The drain of {dpu} has not evicted pod {min(refused)}. Check its PodDisruptionBudget, and give its "
                "other replicas a node that is not a DPU, as SystemPodsPlaced describes.",
            )
        elif not has_gates:
            yield _Drain(
                since + DRAIN_TIMEOUT,
                f"The drain of {dpu} has not finished since {since:%Y-%m-%d %H:%M} UTC. This log names the pod that "
                "blocks it: `oc logs -n openshift-machine-config-operator deploy/machine-config-controller`.",
            )
