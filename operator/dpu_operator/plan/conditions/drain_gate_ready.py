"""The condition DrainGateReady: whether a drained DPU would wait for its host. It exists only if hosts are drained."""

from collections.abc import Mapping

from dpu_operator.model.clusters import Evaluated, InfraCluster
from dpu_operator.model.fields import name_of, text_at
from dpu_operator.model.health import Fact
from dpu_operator.model.kinds import MACHINE_CONFIG, Obj
from dpu_operator.model.planned import Condition, Truth
from dpu_operator.model.prose import listed
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.maintenance.cases import Maintenance
from dpu_operator.plan.pods import rollout

TYPE = "DrainGateReady"
"""True if each DPU would wait for its host's drain before it reboots. Present only with
`spec.maintenance.drainHosts`."""
TOPOLOGY = "machineconfiguration.openshift.io/controlPlaneTopology"
_NAME_LIMIT = 20


def condition(infra: InfraCluster, maintenance: Maintenance, missing: Mapping[str, Fact]) -> Condition:
    """Report the DPUs whose drain gate is `missing`, unless a problem of the whole pool comes first."""
    if not infra.gates_complete:
        message = "The drain gate pods have not been listed yet. Wait a moment."
        return Condition(TYPE, Truth.UNKNOWN, Reason.NOT_OBSERVED_YET, message)
    if not maintenance.cases:
        message = "The pool has no DPU to protect. Label the DPUs' nodes to match its nodeSelector."
        return Condition(TYPE, Truth.UNKNOWN, Reason.NO_MACHINES, message)
    if why := never_drained([case.node for case in maintenance.cases]):
        return Condition(TYPE, Truth.FALSE, Reason.NOT_DRAINED, why)
    if not missing:
        number = pool_state.size(infra)
        which = "the DPU" if number == 1 else f"one of the {number} DPUs"
        message = f"If {which} is drained, it will wait until its host is empty."
        return Condition(
            TYPE,
            Truth.TRUE,
            Reason.GATES_CLOSED,
            f"{message} {queue_note(infra, number, maintenance.budget.limit)}".strip(),
        )
    first, *others = missing
    message = f"{first}: {missing[first].message}"
    if others:
        message += f" Neither would {listed(others, _NAME_LIMIT)}."
    return Condition(TYPE, Truth.FALSE, Reason.GATE_MISSING, message)


def never_drained(members: Evaluated[Obj]) -> str:
    """Return a warning if the machine-config-operator reboots these DPUs without a drain (pkg/daemon/drain.go)."""
    single = [node for node in members if text_at(node, "metadata", "annotations", TOPOLOGY) == "SingleReplica"]
    if not single:
        return ""
    named = name_of(single[0])
    return (
        "The machine-config-operator does not drain nodes in a cluster with one control plane node, so it reboots "
        f"{named} while its host is in use. Pause the pool, and run `kubectl drain` on each DPU before you resume it."
    )


def queue_note(infra: InfraCluster, dpus: int, most: int) -> str:
    """Return a warning if the pool updates more DPUs at once than the `most` hosts that may be unavailable, or ''."""
    at_once = rollout.max_unavailable(infra.pool.object, dpus)[0]
    if at_once <= most or infra.delivery != MACHINE_CONFIG:
        return ""
    return (
        f"The pool updates {at_once} DPUs at once, but only {most} of the hosts may be unavailable. The other DPUs "
        f"wait, and are reported as degraded after an hour. Set the pool's maxUnavailable to {most}, or raise "
        "spec.maintenance.maxUnavailable."
    )
