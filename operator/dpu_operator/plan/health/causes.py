"""Separates the independent causes in a health record from their consequences."""

from collections.abc import Mapping

from dpu_operator.model.health import Fact, Health, State, Subject
from dpu_operator.model.reasons import Reason

HARMLESS_TO_TRAFFIC = (
    Reason.INFRA_OVNKUBE_ON_DPU, Reason.NODE_VARIABLE_UNKNOWN, Reason.NODE_VARIABLE_REFUSED, Reason.AGENT_SILENT,
    Reason.FINISHED_PODS,
)  # fmt: skip
"""Problems of a DPU that may well serve its host. They explain no other problem."""
_ON_HOST = (Subject.LEASE, Subject.HOST_OVNKUBE, Subject.HOST)
_EFFECTS: Mapping[Subject, tuple[Subject, ...]] = {
    Subject.NODE: (Subject.CONFIGURATION, Subject.AGENT, Subject.OVNKUBE, *_ON_HOST),
    Subject.MAPPING: (Subject.OVNKUBE, *_ON_HOST),
    Subject.AGENT: (Subject.OVNKUBE, *_ON_HOST),
    Subject.OVNKUBE: _ON_HOST,
    Subject.LEASE: _ON_HOST,
    Subject.HOST_OVNKUBE: _ON_HOST,
}
"""The subjects whose problems a problem of this subject can cause."""
_PENDING_CHANGE = (Reason.REBOOT_REQUIRED, Reason.BLOCKED)
"""With these, an agent keeps a new ovnkube from starting, but does not stop one that runs."""


def independent(record: Health) -> list[Fact]:
    """Return the record's cause, and each further unhealthy fact that no earlier one explains."""
    found = []
    explained: set[Subject] = set()
    for fact in (each for each in record.facts if each is record.cause or each.state is State.UNHEALTHY):
        if fact.subject not in explained:
            found.append(fact)
        if fact.reason in _PENDING_CHANGE:
            ovnkube = record.fact(Subject.OVNKUBE)
            explained |= {Subject.OVNKUBE} if ovnkube and ovnkube.reason == Reason.WAITING_FOR_AGENT else set()
        elif fact.reason not in HARMLESS_TO_TRAFFIC:
            explained.update(_EFFECTS.get(fact.subject, ()))
    return found
