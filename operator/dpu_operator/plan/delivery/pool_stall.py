"""Whether unavailable DPUs keep the machine-config-operator from updating the rest of their pool.

It updates no node while `maxUnavailable` nodes of the pool are unavailable, whatever the cause
(`getAllCandidateMachines` in its pkg/controller/node/node_controller.go).
"""

import datetime as dt

from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.fields import is_cordoned, name_of, parse_time, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.prose import listed
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.pods import rollout
from dpu_operator.plan.pods.waiting import GRACE_PERIOD


def blockers(infra: InfraCluster) -> set[str]:
    """Return the DPUs at fault in a pool that is known to be stalled: the unavailable ones, or those in a drain."""
    draining = filter(pool_state.awaits_drain, pool_state.members(infra.pool.object, infra.nodes))
    return set(_unavailable(infra)) or set(map(name_of, draining))


def _unavailable(infra: InfraCluster) -> dict[str, str]:
    """Return the DPUs that use up maxUnavailable, each with its state. The result is empty while the pool has room."""
    members = pool_state.members(infra.pool.object, infra.nodes)
    found = {name_of(node): state for node in members if (state := _blocking_state(node, infra.now))}
    return found if len(found) >= _limit(infra) else {}


def message(infra: InfraCluster) -> str:
    """Return which DPUs stall the pool and what to do, or an empty string."""
    if not (found := _unavailable(infra)):
        return ""
    causes = listed([f"{dpu} is {state}" for dpu, state in found.items()])
    return (
        f"The pool is stalled: {causes}, and its maxUnavailable is {_limit(infra)}. "
        f"Uncordon or repair {'that DPU' if len(found) == 1 else 'these DPUs'}, or raise maxUnavailable."
    )


def _limit(infra: InfraCluster) -> int:
    return rollout.max_unavailable(infra.pool.object, pool_state.size(infra))[0]


def _blocking_state(node: Obj, now: dt.datetime) -> str:
    """Return how a node is unavailable, unless it is just going through its own update or reboot."""
    if failing := pool_state.failing_condition(node):
        since = parse_time(text_at(failing, "lastTransitionTime"))
        return pool_state.describe_condition(failing) if since is None or since + GRACE_PERIOD <= now else ""
    return "cordoned" if is_cordoned(node) and not pool_state.is_updating(node) else ""
