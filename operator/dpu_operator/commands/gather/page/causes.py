"""Groups the health records and the tenants' problems in a summary by cause, so that a shared cause is shown once."""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple
from urllib.parse import urlencode

from dpu_operator.commands.status.plan.trouble import Trouble
from dpu_operator.model.course import Course
from dpu_operator.model.health import State, Subject
from dpu_operator.model.outlook import outlook
from dpu_operator.model.reasons import Reason, known_reason
from dpu_operator.plan.conditions.summary import WARNINGS, good_status

Data = Mapping[str, Any]
CSS_CLASSES = {
    State.UNHEALTHY: "wrong",
    State.CHANGING: "changing",
    State.UNKNOWN: "unknown",
    State.WAITING: "waiting",
    State.HEALTHY: "fine",
}
"""The class of each state in the page's style and scripts."""
_POD_COUNTS = (Reason.NO_POD_READY, Reason.SOME_PODS_NOT_READY, Reason.STARTING)
"""Reasons that only say that some ovnkube-node pods are not ready."""


class Rated(NamedTuple):
    """A tenant's problem and its state. `listed` is false if a DPU's record or an earlier problem explains it."""

    trouble: Trouble
    state: State
    listed: bool


@dataclass(frozen=True, slots=True)
class TenantSummary:
    """A tenant of the summary, with the records of its DPUs and of its hosts without a DPU."""

    given: Data
    records: Sequence[Data]
    troubles: Sequence[Rated]

    @property
    def dpus(self) -> list[Data]:
        return [record for record in self.records if record["dpu"]]

    @property
    def state(self) -> State:
        return worst([*map(state_of, self.records), *(each.state for each in self.troubles)])

    def condition_state(self, condition: Data) -> State:
        """Return the state of the problem that a condition reports or repeats."""
        if condition["status"] not in ("True", "False"):
            return State.UNKNOWN
        if condition["status"] == good_status(condition["type"]):
            return State.HEALTHY
        if condition["type"] == "Progressing":
            return State.CHANGING
        own = (each.state for each in self.troubles if each.trouble.condition == condition["type"])
        repeated = (each.state for each in self.troubles if each.trouble.reason == condition["reason"])
        return next(own, next(repeated, State.UNHEALTHY))


@dataclass(slots=True)
class Cause:
    """One cause, with the message and the remedy of the first DPU, host or tenant that it affects."""

    where: str
    """Where the problem shows: the aspect of a DPU or host that is affected, or the type of a condition."""
    reason: str
    state: State
    affects: str
    """`DPU`, `host` or `tenant`."""
    message: str
    remedy: str
    rank: int
    """Its position among the problems of its tenant."""
    names: list[tuple[str, str]]
    """Each name with the URL fragment that shows it."""


def worst(states: Iterable[State]) -> State:
    return min(states, key=list(State).index, default=State.HEALTHY)


def state_of(record_or_link: Data) -> State:
    return State(record_or_link["health"])


def cause_link(record: Data) -> Data | None:
    """Return the fact (an item of `links`) that determines a health record's state, or None if it is healthy."""
    same = (link for link in record["links"] if (link["health"], link["reason"]) == (record["health"], record["wrong"]))
    return None if record["ok"] else next(same)


def tenants(summary: Data) -> list[TenantSummary]:
    records = defaultdict(list)
    for record in (*summary["dpus"], *summary["hostsWithoutDpu"]):
        records[record["tenant"]].append(record)
    return [
        TenantSummary(each, records[each["name"]], _rated(each, records[each["name"]])) for each in summary["tenants"]
    ]


def _rated(tenant: Data, records: Sequence[Data]) -> list[Rated]:
    links = [link for record in records for link in record["links"] if link["health"] != State.HEALTHY]
    unknown = {each["type"] for each in tenant["conditions"] if each["status"] == "Unknown"}
    found: list[Rated] = []
    for trouble in (Trouble(**each) for each in tenant["troubles"]):
        states = {state_of(link) for link in links if _is_about(trouble, link)}
        if trouble.state is not State.WAITING:
            states -= {State.WAITING}  # those DPUs only wait for the fix of this problem
        if states:
            found.append(Rated(trouble, worst(states), listed=False))
        elif found and (known_reason(trouble.reason).course is Course.IDLE or trouble.condition in unknown):
            found.append(Rated(trouble, found[0].state, listed=False))
        else:
            repeated = any(each.listed and each.trouble.message == trouble.message for each in found)
            found.append(Rated(trouble, trouble.state, listed=not repeated))
    return found


def _is_about(trouble: Trouble, link: Data) -> bool:
    counted = link["name"] == Subject.OVNKUBE and trouble.reason in _POD_COUNTS and link["health"] != State.UNKNOWN
    return trouble.of_single_dpus and (counted or link["reason"] == trouble.reason)


def causes(summary: Data) -> list[Cause]:
    """Return all causes, the worst first. Those of one state are in the order of the tenants' conditions."""
    groups: dict[tuple[str, str, State, str], Cause] = {}
    for cause in (cause for tenant in tenants(summary) for cause in _causes(tenant)):
        group = groups.setdefault((cause.where, cause.reason, cause.state, cause.affects), cause)
        if group is not cause:
            group.names += cause.names
            group.rank = min(group.rank, cause.rank)
    return sorted(
        groups.values(),
        key=lambda c: (list(State).index(c.state), c.reason in WARNINGS, c.rank, c.affects != "tenant", -len(c.names)),
    )


def _causes(tenant: TenantSummary) -> Iterable[Cause]:
    name = tenant.given["name"]
    for rank, (trouble, state, listed) in enumerate(tenant.troubles):
        if listed:
            names = [(name, urlencode({"tenant": name}))]
            yield Cause(trouble.condition, trouble.reason, state, "tenant", trouble.message, "", rank, names)
    shown = {each.trouble.reason for each in tenant.troubles if each.listed}
    for record in tenant.records:
        if (link := cause_link(record)) is None or link["reason"] in shown:
            continue
        ranks = (rank for rank, each in enumerate(tenant.troubles) if _is_about(each.trouble, link))
        place = {"dpu": f"{name}/{record['dpu']}"} if record["dpu"] else {"tenant": name}
        yield Cause(
            link["name"], link["reason"], state_of(link), "DPU" if record["dpu"] else "host",
            link["message"], link["remedy"], next(ranks, len(tenant.troubles)),
            [(record["dpu"] or record["host"], urlencode(place))],
        )  # fmt: skip


def explanation(reason: str, state: State) -> list[str]:
    """Return what the reason means, and what happens if no administrator acts."""
    known = known_reason(reason)
    meaning = [known.description] if known == reason else []
    if state is State.CHANGING:
        return [outlook(reason), *meaning]
    return [f"{each} An administrator has to act." for each in meaning] if state is State.UNHEALTHY else meaning
