"""What keeps the fleet from being well, by its cause: one that many DPUs or tenants share is one."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlencode

from dpu_operator.commands.gather.page.judged import Data, How, Tenant, first_broken, of_dpu, tenants
from dpu_operator.explained import RESOLVES, USUALLY_RESOLVES, Course
from dpu_operator.plan.conditions.summary import WARNINGS
from dpu_operator.reasons import Reason

_LINK = re.compile(r"\[([^]]+)\]\([^)]*\)")


@dataclass(frozen=True, slots=True)
class Cause:
    """One cause, with the DPUs or tenants that it keeps from being well.

    Attributes:
        where: the link of the chain, or the type of the condition.
        reason: one word; what the first of the names says of it is `message` and `remedy`.
        how: whether somebody has to act.
        names: each with the part of the page's location that shows it.
        rank: its place among the troubles of a tenant; that which the tenant's conditions name first has 0.
        all_of_them: the part of the location that shows all; '' where there is none.

    """

    where: str
    reason: str
    how: How
    of_tenants: bool
    names: Sequence[tuple[str, str]]
    message: str
    rank: int
    remedy: str = ""
    all_of_them: str = ""


def causes(summary: Mapping[str, Any]) -> list[Cause]:
    """What somebody has to mend, then what resolves on its own; in each the order is that of the tenants' conditions."""
    found = tenants(summary)
    shared = _of_tenants(found)

    def order(cause: Cause) -> tuple[int, ...]:
        return (
            cause.how is not How.WRONG, cause.reason in WARNINGS, cause.rank, not cause.of_tenants, -len(cause.names)
        )  # fmt: skip

    return sorted([*shared, *_of_dpus(found, shared)], key=order)


def explanation(reason: str, how: How) -> list[str]:
    """What becomes of it if nobody acts, and what the reason means; nothing for a word that is not known."""
    known = next((known for known in Reason if known == reason), None)
    passes = USUALLY_RESOLVES if known and known.course is not Course.PASSES else RESOLVES
    if known is None:
        return [passes] if how is How.CHANGING else []
    meaning = _sentence(known.meaning)
    if how is How.CHANGING:
        return [passes, meaning]
    # With a DPU that is not well there is something to be done.
    return [meaning] if known.course in (Course.IDLE, Course.PASSES) else [f"{meaning} {_sentence(known.course.value)}"]


def _of_dpus(judged: Iterable[Tenant], shared: Iterable[Cause]) -> list[Cause]:
    """What is wrong with DPUs, but for what is said of their whole tenant."""
    told = {(name, cause.reason) for cause in shared for name, _ in cause.names}
    groups: dict[tuple[str, str, How], list[tuple[int, Data, Data]]] = {}
    for tenant in judged:
        for dpu in tenant.dpus:
            broken = first_broken(dpu)
            if broken and (dpu["tenant"], broken["reason"]) not in told:
                found = (tenant.rank(broken), dpu, broken)
                groups.setdefault((broken["name"], broken["reason"], of_dpu(dpu)), []).append(found)
    return [
        Cause(
            where=link,
            reason=reason,
            how=how,
            of_tenants=False,
            names=[(dpu["dpu"], urlencode({"dpu": f"{dpu['tenant']}/{dpu['dpu']}"})) for _, dpu, _ in group],
            message=group[0][2]["message"],
            rank=min(rank for rank, _, _ in group),
            remedy="" if how is How.CHANGING else group[0][2]["remedy"],
            all_of_them=urlencode({"state": f"{link}:{reason}"}),
        )
        for (link, reason, how), group in groups.items()
    ]


def _of_tenants(judged: Iterable[Tenant]) -> list[Cause]:
    """Troubles that no DPU tells of itself."""
    groups: dict[tuple[str, str, How], list[tuple[int, str, str]]] = {}
    for tenant in judged:
        told = set()
        for rank, each in enumerate(tenant.troubles):
            trouble, name = each.trouble, tenant.given["name"]
            if not (each.told_by_dpus or each.follows or trouble.message in told):
                told.add(trouble.message)
                groups.setdefault((trouble.condition, trouble.reason, each.how), []).append(
                    (rank, name, trouble.message)
                )
    return [
        Cause(
            where=kind,
            reason=reason,
            how=how,
            of_tenants=True,
            names=[(name, urlencode({"tenant": name})) for _, name, _ in group],
            message=group[0][2],
            rank=min(rank for rank, _, _ in group),
        )
        for (kind, reason, how), group in groups.items()
    ]


def _sentence(text: str) -> str:
    """Of the documents' words, without their links."""
    plain = _LINK.sub(r"\1", text)
    return f"{plain[:1].upper()}{plain[1:].rstrip('.')}."
