"""The condition HostsConfigured: whether the agent on each DPU reports that the DPU is configured."""

from dpu_operator.model.clusters import Evaluated, InfraCluster, Visibility
from dpu_operator.model.health import Health, State, Subject
from dpu_operator.model.planned import Condition, Truth
from dpu_operator.model.reasons import Reason, known_reason
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.reports import HOST_REMEDIES

TYPE = "HostsConfigured"
"""True if the agent on every DPU reports Ready for the current configuration and boot. The name refers to
`spec.hostConfig`, which configures the DPUs themselves."""


def condition(infra: InfraCluster, records: Evaluated[Health]) -> Condition:
    """Report whether every DPU's agent says that it is configured. The status is Unknown if none has reported."""
    if infra.nodes_visibility is not Visibility.PRESENT or not infra.pool.settled:
        message = "The nodes have not been listed yet. Wait a moment."
        return Condition(TYPE, Truth.UNKNOWN, Reason.NOT_OBSERVED_YET, message)
    facts = [fact for record in records if (fact := record.fact(Subject.AGENT))]
    if not facts:
        message = "The pool has no DPU to configure. Label the DPUs' nodes to match its nodeSelector."
        return Condition(TYPE, Truth.FALSE, Reason.NO_MACHINES, message)
    pending = [fact for fact in facts if fact.reason != Reason.READY]
    total = pool_state.size(infra)
    if not pending:
        all_of_them = f"All {total} DPUs report that they are configured."
        message = "The DPU reports that it is configured." if total == 1 else all_of_them
        return Condition(TYPE, Truth.TRUE, Reason.CONFIGURED, message)
    count = f"{total - len(pending)} of {total} DPUs report that they are configured"
    if all(fact.reason == Reason.NOT_REPORTED for fact in facts):
        message = f"{count}, and no agent has reported at all. Check that dpu-agent runs on the DPUs."
        return Condition(TYPE, Truth.UNKNOWN, Reason.NOT_REPORTED, message)
    ranks = list(HOST_REMEDIES)
    first = min(pending, key=lambda fact: (fact.state is State.WAITING, ranks.index(known_reason(fact.reason))))
    reason = Reason.WAITING_FOR_HAND_OVER if first.state is State.WAITING else known_reason(first.reason)
    return Condition(TYPE, Truth.FALSE, reason, f"{count}; {first.text}")
