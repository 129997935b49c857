"""The condition HostsConfigured: whether each DPU is configured as it should be, by the reports of the agents."""

from collections.abc import Sequence

from dpu_operator.kinds import Obj
from dpu_operator.model.clusters import InfraCluster, Visibility
from dpu_operator.model.fields import name_of, text_at
from dpu_operator.model.planned import Condition, Truth
from dpu_operator.plan.reports import report_on
from dpu_operator.reasons import Reason
from dpu_shared import node_report

TYPE = "HostsConfigured"


def host_state(node: Obj, config_hash: str) -> tuple[Reason, str]:
    """A reason of HostsConfigured and the agent's own words."""
    report = report_on(node)
    if report is None:
        return Reason.NOT_REPORTED, "its agent has not reported"
    boot_id = text_at(node, "status", "nodeInfo", "bootID")
    if not node_report.believed(report, config_hash=config_hash, boot_id=boot_id):
        return Reason.STALE_REPORT, "its agent's report is about another configuration or boot"
    return Reason[report.state.name], report.message.rstrip(". ") or "its agent gives no message"


HOST_REMEDIES = {
    Reason.DEGRADED: "See `dpu-agent status` on that DPU.",
    Reason.BLOCKED: "Raise spec.hostConfig.maxDisruption, or do the step by hand.",
    Reason.REBOOT_REQUIRED: "Reboot it when its host can do without network.",
    Reason.PROGRESSING: "Its agent is at work.",
    Reason.STALE_REPORT: "A new one comes when its agent runs.",
    Reason.NOT_REPORTED: "See that dpu-agent runs there.",
}
"""What to do about a DPU whose agent says that, or says nothing."""


def condition(infra: InfraCluster, members: Sequence[Obj], config_hash: str) -> Condition:
    """The state of the worst DPU. Without any report nothing is known, so it is Unknown, not False.

    Args:
        infra: whether the pool and its nodes have been listed.
        members: the pool's nodes.
        config_hash: of the host configuration that their agents should have.

    """
    if infra.nodes_visibility is not Visibility.PRESENT or not infra.pool.settled:
        message = "The nodes have not been listed yet. Wait a moment."
        return Condition(TYPE, Truth.UNKNOWN, Reason.NOT_OBSERVED_YET, message)
    if not members:
        message = "The pool has no DPU to configure. Label the DPUs' nodes as its nodeSelector wants it."
        return Condition(TYPE, Truth.FALSE, Reason.NO_MACHINES, message)
    states = [(name_of(node), *host_state(node, config_hash)) for node in members]
    done = sum(state is Reason.READY for _, state, _ in states) + infra.at_rest.total
    total = len(members) + infra.at_rest.total
    if done == total:
        all_of_them = f"All {done} DPUs report that they are as configured."
        message = "The DPU reports that it is as configured." if done == 1 else all_of_them
        return Condition(TYPE, Truth.TRUE, Reason.CONFIGURED, message)
    count = f"{done} of {total} DPUs report that they are as configured"
    if all(state == Reason.NOT_REPORTED for _, state, _ in states):
        message = f"{count}, and no agent has reported at all. See that dpu-agent runs on the DPUs."
        return Condition(TYPE, Truth.UNKNOWN, Reason.NOT_REPORTED, message)
    for reason, remedy in HOST_REMEDIES.items():
        hit = [(name, words) for name, state, words in states if state == reason]
        if hit:
            return Condition(TYPE, Truth.FALSE, reason, f"{count}; {hit[0][0]}: {hit[0][1]}. {remedy}")
    raise AssertionError(states)  # every state but Ready has a remedy
