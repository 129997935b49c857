"""How each DPU and each tenant is, in one of three words. Every part of the page goes by these, so that none contradicts another."""

import datetime as dt
import enum
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from dpu_operator.commands.status.plan.chain import ChainState
from dpu_operator.commands.status.plan.trouble import Trouble, by_conditions
from dpu_operator.reasons import Course, Reason, known_reason
from dpu_operator.report.events import GOOD_WHEN_FALSE

Data = Mapping[str, Any]


class How(enum.StrEnum):
    """The worst first. The words are classes in the page's style, too."""

    WRONG = "wrong"
    CHANGING = "changing"
    """It resolves on its own, and nobody has to act."""
    UNKNOWN = "unknown"
    FINE = "fine"


@dataclass(frozen=True, slots=True)
class Judged:
    """A trouble of a tenant, and how bad it is."""

    trouble: Trouble
    how: How
    told_by_dpus: bool
    """Whether the chain of a DPU has it already."""
    follows: bool = False
    """Whether it is so only for the tenant's first trouble: what can't be known then, or has to wait."""


@dataclass(frozen=True, slots=True)
class Tenant:
    """A tenant of the summary with its DPUs."""

    given: Data
    dpus: Sequence[Data]
    troubles: Sequence[Judged]

    @property
    def how(self) -> How:
        """As the worst of its DPUs and troubles."""
        return worst([*map(of_dpu, self.dpus), *(each.how for each in self.troubles)])

    def rank(self, link: Data) -> int:
        """Where a DPU's broken link is among the troubles; after all of them if none is about it."""
        found = (rank for rank, each in enumerate(self.troubles) if _tells(link, each.trouble))
        return next(found, len(self.troubles))


def worst(found: Iterable[How]) -> How:
    """The worst of them; FINE where there is none."""
    return min(found, key=list(How).index, default=How.FINE)


def of_dpu(dpu: Data) -> How:
    """How a DPU is."""
    return How.FINE if dpu["ok"] else How.CHANGING if dpu.get("moves") else How.WRONG


def first_broken(dpu: Data) -> Data | None:
    """The first link that is broken; one that resolves on its own only where there is no other."""
    found = [link for link in dpu["links"] if link["state"] == ChainState.BROKEN.value]
    return next((link for link in found if not link.get("moves")), next(iter(found), None))


def tenants(summary: Data) -> list[Tenant]:
    """All tenants of a summary, also of one that an older release has written."""
    made = dt.datetime.fromisoformat(summary["made"])
    found, own = [], defaultdict[str, list[Data]](list)
    for dpu in summary["dpus"]:
        own[dpu["tenant"]].append(dpu)
    for given in summary["tenants"]:
        dpus = own[given["name"]]
        if "troubles" in given:
            troubles = tuple(Trouble(**each) for each in given["troubles"])
        else:
            said = [{**each, "lastTransitionTime": each["since"]} for each in given["conditions"]]
            troubles = by_conditions(said, made)
        found.append(Tenant(given, dpus, _by_the_first([_judged(trouble, dpus) for trouble in troubles], given)))
    return found


def _by_the_first(troubles: Sequence[Judged], tenant: Data) -> list[Judged]:
    """What follows from the first trouble is as bad as that."""
    status = {condition["type"]: condition["status"] for condition in tenant["conditions"]}

    def follows(each: Judged) -> bool:
        idle = known_reason(each.trouble.reason).course is Course.IDLE
        return not each.told_by_dpus and (idle or status.get(each.trouble.condition) == "Unknown")

    return [
        *troubles[:1],
        *(replace(each, how=troubles[0].how, follows=True) if follows(each) else each for each in troubles[1:]),
    ]


def of_condition(condition: Data, tenant: Tenant) -> How:
    """How a condition is: as the trouble that it tells of, or repeats."""
    if condition["status"] not in ("True", "False"):
        return How.UNKNOWN
    if (condition["status"] == "True") != (condition["type"] in GOOD_WHEN_FALSE):
        return How.FINE
    if condition["type"] == "Progressing":
        return How.CHANGING
    own = (each.how for each in tenant.troubles if each.trouble.condition == condition["type"])
    repeated = (each.how for each in tenant.troubles if each.trouble.reason == condition["reason"])
    return next(own, next(repeated, How.WRONG))


_COUNTS = (Reason.NO_POD_READY, Reason.SOME_PODS_NOT_READY, Reason.STARTING)
"""What says only that there are DPUs whose ovnkube-node is not ready."""


def _tells(link: Data, trouble: Trouble) -> bool:
    """Whether a DPU's broken link is what a trouble of its tenant is about."""
    counted = link["name"] == "ovnkube" and trouble.reason in _COUNTS
    return trouble.of_single_dpus and (counted or link["reason"] == trouble.reason)


def _judged(trouble: Trouble, dpus: Iterable[Data]) -> Judged:
    broken = (link for dpu in dpus for link in dpu["links"] if link["state"] == ChainState.BROKEN.value)
    telling = [link for link in broken if _tells(link, trouble)]
    passes = trouble.moves or (bool(telling) and all(link.get("moves") for link in telling))
    return Judged(trouble, How.CHANGING if passes else How.WRONG, told_by_dpus=bool(telling))
