"""Builds the status of an OVNKubeConfig from a plan and the previous status."""

import datetime as dt
from collections.abc import Sequence

from dpu_operator.model.fields import list_at
from dpu_operator.model.kinds import Obj, kind_of
from dpu_operator.model.planned import Condition, Counts, TenantPlan, Truth
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.conditions.summary import TYPES, good_status, standard, wait_order
from dpu_shared.safe_text import bounded


def build_status(plan: TenantPlan, *, before: Obj, generation: int, now: dt.datetime) -> Obj:
    """Build the whole status. A condition keeps its lastTransitionTime from `before` while its status is the same."""
    known = {c["type"]: c for c in before.get("conditions", [])}
    conditions = [
        _condition(c, known.get(c.type), generation, now) for c in (*plan.conditions, *standard(plan.conditions))
    ]
    counts = plan.counts
    hosts = plan.hosts.status if plan.hosts else None
    return {
        "observedGeneration": generation,
        "state": state(plan.conditions, counts, hosts),
        "conditions": conditions,
        "dpus": {
            "total": counts.total,
            "mapped": counts.mapped,
            "configured": counts.configured,
            "unwell": list(counts.unwell)[:20],
        },
        **({"hosts": hosts} if hosts or "hosts" in before else {}),
        **({"dependentHosts": plan.dependent_hosts} if plan.dependent_hosts else {}),
        "findings": plan.findings,
        "relatedObjects": [_related(obj) for obj in plan.desired if obj["kind"] in _RELATED_KINDS],
        **{key: bounded(plan.facts.get(key) or before.get(key, ""), limit) for key, limit in _FACTS.items()},
    }


def state(conditions: Sequence[Condition], counts: Counts, hosts: Obj | None = None) -> str:
    """Return `Ready` or the most important reason, with its progress or its host, as in `Updating 1/3`."""
    found = _most_important(conditions)
    if found is None:
        return "Ready"
    if hosts and found.reason in (Reason.HANDING_OVER, Reason.TAKING_BACK):
        return f"{found.reason} {hosts['done']}/{hosts['total']}"
    held = (each for each in list_at(hosts, "pending") if each.get("reason") in _HELD.get(found.reason, ()))
    if first := next(held, None):
        return bounded(f"{first['reason']} {first['name']}", _STATE_LIMIT)
    if found.reason in _COUNTED and counts.total:
        done = counts.updated if found.reason is Reason.UPDATING else counts.serving
        return f"{found.reason} {done}/{counts.total}"
    return "TenantUnreachable" if found.reason is Reason.UNREACHABLE else str(found.reason)


def _most_important(conditions: Sequence[Condition]) -> Condition | None:
    """Return the condition whose reason describes the resource, or None if all are good."""
    by_type = {condition.type: condition for condition in conditions}
    summary = [by_type[kind] for kind in ("Degraded", "Progressing") if kind in by_type]
    active = [each for each in summary if each.status is Truth.TRUE]
    for each in active:
        if each.reason is Reason.REMOVING:  # a deletion takes precedence over earlier problems
            return each
    if active:
        return active[0]
    others = (each for each in conditions if each not in summary and each.status is not good_status(each.type))
    return min(others, key=lambda each: (wait_order(each), each.type in TYPES), default=None)


_COUNTED = (
    Reason.UPDATING, Reason.ROLLING_OUT, Reason.STARTING, Reason.SOME_PODS_NOT_READY, Reason.WAITING_FOR_HOST,
    Reason.WAITING_FOR_HAND_OVER,
)  # fmt: skip

_HELD = {
    Reason.HOST_AWAITS_DPU: (Reason.HOST_AWAITS_DPU, Reason.HOST_NOT_FOUND),
    Reason.HOST_CORDONED: (Reason.HOST_CORDONED,),
    Reason.MOVED_BY_COMMAND: (Reason.MOVED_BY_COMMAND,),
}
"""By the reason of HostsRolledOut, those of the hosts in `status.hosts.pending` that cause it."""
_STATE_LIMIT = 128

_FACTS = {"topology": 64, "tenantVersion": 256, "tenantServer": 320, "tenantID": 64, "image": 1024}
"""The CRD's length limits. Some values come from the tenant, which must not be able to make the status invalid."""


_RELATED_KINDS = ("DaemonSet", "MachineConfig")
"""The kinds in `status.relatedObjects`. Other objects are too many, and conditions name those with a problem."""


def _related(obj: Obj) -> Obj:
    kind = kind_of(obj)
    meta = obj["metadata"]
    where = {"namespace": meta["namespace"]} if kind.namespaced else {}
    return {"group": kind.group, "resource": kind.plural, **where, "name": meta["name"]}


def _condition(condition: Condition, before: Obj | None, generation: int, now: dt.datetime) -> Obj:
    same = before is not None and before.get("status") == str(condition.status)
    since = before["lastTransitionTime"] if same and before else now.strftime("%Y-%m-%dT%H:%M:%SZ")
    return {
        "type": condition.type,
        "status": str(condition.status),
        "reason": condition.reason,
        "message": condition.message,
        "lastTransitionTime": since,
        "observedGeneration": generation,
    }


def changed_conditions(plan: TenantPlan, before: Obj) -> tuple[Condition, ...]:
    """Return the conditions whose status or reason has changed. A change of the message alone is ignored."""
    known = {c["type"]: (c.get("status"), c.get("reason")) for c in before.get("conditions", [])}
    return tuple(c for c in plan.conditions if known.get(c.type) != (str(c.status), c.reason))
