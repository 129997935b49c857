"""The facts that only the running operator knows, and their form in `status.findings`."""

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field

from dpu_operator.model.fields import list_at, text_at
from dpu_operator.model.health import Fact, State, Subject, severity
from dpu_operator.model.kinds import Obj
from dpu_operator.model.planned import MESSAGE_LIMIT
from dpu_operator.model.reasons import known_reason
from dpu_shared.safe_text import bounded

DETAIL_BUDGET = 100_000
"""Characters of individual messages in one status. Further DPUs are listed by name under a common message."""
_KEYS = ("subject", "state", "reason", "message", "remedy")
_SUBJECTS = {str(subject): subject for subject in Subject}
_STATES = {str(state): state for state in State}


@dataclass(frozen=True, slots=True)
class Findings:
    """Facts by the name of their DPU. Healthy facts are left out."""

    drains: Mapping[str, Fact] = field(default_factory=dict)
    pods: Mapping[str, Fact] = field(default_factory=dict)
    common: tuple[Fact, ...] = ()
    """Facts about every DPU that has no fact of its own on that subject."""
    hosts_without_dpu: tuple[str, ...] = ()
    mapping: Mapping[str, Fact] = field(default_factory=dict)
    current: bool = True
    """Whether an operator is known to be active. Otherwise these facts and its conditions can have any age."""


def publish(findings: Findings) -> Obj:
    """Serialize the findings for `status.findings`. There are no timestamps, so the status changes only with them."""
    groups: dict[tuple[str, ...], list[str]] = defaultdict(list)
    budget = DETAIL_BUDGET
    by_dpu = (*findings.drains.items(), *findings.pods.items(), *findings.mapping.items())
    for dpu, fact in sorted(by_dpu, key=lambda pair: severity(pair[1])):
        budget -= len(fact.text)
        groups[_fields(fact if budget >= 0 else _without_details(fact))].append(dpu)
    facts = [{**_as_object(fields), "dpus": dpus} for fields, dpus in groups.items()]
    return {
        "facts": [*(_as_object(_fields(fact)) for fact in findings.common), *facts],
        "hostsWithoutDpu": list(findings.hosts_without_dpu),
    }


def read(published: Obj) -> Findings:
    """Parse `status.findings`. Of a later release's facts, skip unknown subjects and read unknown states as Unknown."""
    named: dict[Subject, dict[str, Fact]] = defaultdict(dict)
    common = []
    for each in list_at(published, "facts"):
        subject, state, reason, message, remedy = (text_at(each, key) for key in _KEYS)
        if subject not in _SUBJECTS:
            continue
        fact = Fact(_SUBJECTS[subject], _STATES.get(state, State.UNKNOWN), message, reason, remedy)
        if dpus := list_at(each, "dpus"):
            named[fact.subject] |= dict.fromkeys(dpus, fact)
        else:
            common.append(fact)
    hosts = tuple(list_at(published, "hostsWithoutDpu"))
    return Findings(named[Subject.DRAIN], named[Subject.PODS], tuple(common), hosts, named[Subject.MAPPING])


def _without_details(fact: Fact) -> Fact:
    message = f"{known_reason(fact.reason).description} Too many DPUs are affected to give details for each."
    return fact._replace(message=message, remedy="The details appear here when the other DPUs have recovered.")


def _fields(fact: Fact) -> tuple[str, ...]:
    texts = (bounded(text, MESSAGE_LIMIT) for text in (fact.message, fact.remedy))
    return str(fact.subject), str(fact.state), str(fact.reason), *texts


def _as_object(fields: tuple[str, ...]) -> Obj:
    return dict(zip(_KEYS, fields, strict=True))
