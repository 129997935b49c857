"""The health record of a DPU and its host. Conditions, metrics, Events and commands format it."""

import datetime as dt
import enum
from collections.abc import Iterable
from typing import NamedTuple

from dpu_operator.model.course import Course
from dpu_operator.model.reasons import Reason
from dpu_operator.model.service import DpuService, Evidence, HostService, Service


class State(enum.StrEnum):
    """The state of a fact or of a whole record, worst first."""

    UNHEALTHY = "Unhealthy"
    """An administrator has to act on this DPU or host."""
    CHANGING = "Changing"
    """Expected to resolve without help, like a reboot."""
    UNKNOWN = "Unknown"
    WAITING = "Waiting"
    """Not at fault: it waits for its hand-over, or for the fix of a problem of the whole pool or tenant."""
    HEALTHY = "Healthy"


_SEVERITY = {state: rank for rank, state in enumerate(State)}


class Subject(enum.StrEnum):
    """What a fact is about. Each subject depends on those before it."""

    NODE = "node"
    MAPPING = "mapping"
    CONFIGURATION = "configuration"
    AGENT = "agent"
    KUBECONFIG = "kubeconfig"
    OVNKUBE = "ovnkube"
    LEASE = "lease"
    HOST_OVNKUBE = "host-ovnkube"
    HOST = "host"
    ROLLOUT = "rollout"
    """Where a host stands in `spec.hosts`. Only the commands add this fact, from the operator's `status.hosts`."""
    DRAIN = "drain"
    PODS = "pods"


class Fact(NamedTuple):
    """One observation about a DPU or its host."""

    subject: Subject
    state: State
    message: str
    reason: str = ""
    """A `Reason`, or one that only another release of the operator knows."""
    remedy: str = ""
    deadline: dt.datetime | None = None
    """When a changing fact becomes unhealthy."""
    optional: bool = False
    """Whether the record can be healthy although this fact is not."""
    warning: bool = False
    """Whether this healthy fact describes a problem that does not affect the host."""

    @property
    def text(self) -> str:
        return f"{self.message} {self.remedy}".strip()


class Health(NamedTuple):
    """A DPU and its host. One of the two names is empty if a DPU has no host, or a host has no DPU."""

    dpu: str
    host: str
    facts: tuple[Fact, ...]
    host_service: HostService = HostService("", DpuService(Evidence.OWN_NETWORK))

    @property
    def service(self) -> Service:
        return self.host_service.service

    @property
    def cause(self) -> Fact | None:
        """The first fact that has the worst state, or None if the record is healthy."""
        return worst(self.facts)

    @property
    def state(self) -> State:
        return cause.state if (cause := self.cause) else State.HEALTHY

    @property
    def needs_administrator(self) -> bool:
        return self.state is State.UNHEALTHY

    @property
    def awaits_hand_over(self) -> bool:
        """Whether the host has its own network, before its hand-over or after a take-back, and nothing is wrong."""
        host = self.fact(Subject.HOST)
        return self.state is State.WAITING and host is not None and host.reason == Reason.WAITING_FOR_HAND_OVER

    @property
    def warning(self) -> str:
        """The message of the first fact with a warning, or an empty string."""
        return next((fact.message for fact in self.facts if fact.warning), "")

    def fact(self, subject: Subject) -> Fact | None:
        return next((fact for fact in self.facts if fact.subject is subject), None)


def worst(facts: Iterable[Fact]) -> Fact | None:
    """Return the first fact that has the worst state, or None if all are healthy or optional."""
    found = [fact for fact in facts if fact.state is not State.HEALTHY and not fact.optional]
    return min(found, key=severity, default=None)


def severity(fact: Fact) -> int:
    """Return a sort key that puts the worst facts first."""
    return _SEVERITY[fact.state]


def state_of(reason: Reason) -> State:
    """Return the state of a problem that has no grace period."""
    return {Course.TRANSIENT: State.CHANGING, Course.PLANNED: State.WAITING}.get(reason.course, State.UNHEALTHY)


def transient(fact: Fact, deadline: dt.datetime | None, now: dt.datetime) -> Fact:
    """Return an unhealthy fact as a changing one if its grace period has not ended."""
    return fact._replace(state=State.CHANGING, deadline=deadline) if deadline and now < deadline else fact
