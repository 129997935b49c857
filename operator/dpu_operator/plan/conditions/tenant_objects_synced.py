"""The condition TenantObjectsSynced: whether each tenant object that the DPUs need has an up-to-date copy."""

from dpu_operator.model.clusters import LinkState
from dpu_operator.model.fields import name_of
from dpu_operator.model.planned import Condition, Problem, Truth
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.conditions.nodes_mapped import NODE_REASONS
from dpu_operator.plan.conditions.ovnkube_ready import OPERAND_REASONS
from dpu_operator.plan.conditions.situation import Situation
from dpu_operator.plan.diff import differs, is_ours

TYPE = "TenantObjectsSynced"
"""True if each tenant object that the DPUs need has an identical copy in the infra cluster, and the tenant uses no
network feature that breaks hosts."""


def condition(situation: Situation) -> Condition:
    """Report why the tenant or one of its objects cannot be used or copied, or else whether the copies are in sync."""
    infra = situation.infra
    if situation.tenant.link.state is LinkState.SUSPENDED:
        return Condition(TYPE, Truth.FALSE, Reason.OVER_BUDGET, _over_budget(situation.tenant.link.message))
    if situation.tenant.writes_throttled:
        message = (
            "The tenant's objects change so often that the operator limits its writes, so the copies may lag behind. "
            "Ask the tenant's administrator what keeps changing them."
        )
        return Condition(TYPE, Truth.FALSE, Reason.WRITES_THROTTLED, message)
    if problem := problem_of(situation):
        unknown = problem.reason in (Reason.TENANT_NOT_READ, Reason.NOT_OBSERVED_YET)
        return Condition(TYPE, Truth.UNKNOWN if unknown else Truth.FALSE, problem.reason, problem.message)
    if not infra.live_complete:
        message = "The objects of this namespace have not been listed yet. Wait a moment."
        return Condition(TYPE, Truth.UNKNOWN, Reason.NOT_OBSERVED_YET, message)
    late: list[str] = []
    for ref in situation.copies:
        copy = situation.desired[ref]
        live = infra.live.get(ref)
        what = f"{copy['kind']} {name_of(copy)}"
        if live is not None and not is_ours(live, infra.owner):
            message = (
                f"{what} exists but does not belong to this OVNKubeConfig, so it is left alone. Rename or delete it."
            )
            return Condition(TYPE, Truth.FALSE, Reason.FOREIGN_OBJECT, message)
        if live is None or differs(copy, live):
            late.append(what)
    if late:
        message = (
            f"Not yet in sync: {', '.join(late)}. {'It is' if len(late) == 1 else 'They are'} about to be written."
        )
        return Condition(TYPE, Truth.FALSE, Reason.SYNCING, message)
    if broken := _broken_by_features(situation):
        return Condition(TYPE, Truth.FALSE, Reason.FEATURE_BREAKS_HOSTS, broken)
    count = len(situation.copies)
    if situation.tenant.link.state is not LinkState.UP:
        message = (
            f"All {count} tenant objects were in sync when the tenant last responded. "
            "See TenantClusterApiServerUnreachable."
        )
        return Condition(TYPE, Truth.UNKNOWN, Reason.TENANT_NOT_ANSWERING, message)
    message = " ".join(
        (f"All {count} tenant objects are in sync.", *situation.wanted.notes, *_feature_notes(situation))
    )
    return Condition(TYPE, Truth.TRUE, Reason.SYNCED, message)


def _broken_by_features(situation: Situation) -> str:
    messages = [each.message for each in situation.features.used if each.breaks]
    if situation.features.hold and situation.daemon_set:
        messages.append("Until then the operator restarts no ovnkube: do not reboot a host or a DPU either.")
    return " ".join(messages)


def _feature_notes(situation: Situation) -> list[str]:
    notes = [each.message for each in situation.features.used if each.needs_attention]
    if situation.tenant.networks_forbidden:
        notes.append(
            "Primary user-defined networks, which break hosts, could not be checked: the kubeconfig may not watch "
            "NetworkAttachmentDefinitions. Apply the output of `dpu-operator tenant-rbac` again."
        )
    return notes


def _over_budget(violation: str) -> str:
    return (
        f"{violation}. The operator has stopped reading this tenant and retries every minute; running pods are not "
        "affected. Ask the tenant's administrator to remove the cause. If a large tenant needs more memory, set "
        "TENANT_MEMORY_BUDGET_MIB on the operator."
    )


def problem_of(situation: Situation) -> Problem | None:
    """Return the first problem with the tenant's objects. Problems of the pool, the image or one DPU are excluded."""
    infra = situation.infra
    if infra.unreadable:
        what = f"The operator may not read {', '.join(infra.unreadable)} in namespace {infra.namespace}."
        role = "Bind ClusterRole dpu-network-operator-tenant to its ServiceAccount there."
        return Problem(Reason.NAMESPACE_FORBIDDEN, what, role)
    others = (*OPERAND_REASONS, *NODE_REASONS)
    problems = (problem for problem in situation.wanted.problems if problem.reason not in others)
    return situation.detection.problem or next(problems, None)
