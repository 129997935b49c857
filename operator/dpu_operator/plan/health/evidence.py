"""The evidence that each good state of a DPU requires: serving its host, or waiting while that has its own network.

The other modules explain the faults that they know. Finding none proves nothing, so a fact counts as good only if its
evidence is there. Otherwise it becomes unknown, and says what is missing. `docs/health.md` shows these tables.
"""

import datetime as dt
from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

from dpu_operator.model.fields import is_ready
from dpu_operator.model.health import Fact, State, Subject
from dpu_operator.model.kinds import Obj
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.reports import is_recent


class Observed(NamedTuple):
    """What was read about one DPU and its host. An object that was not read is empty."""

    now: dt.datetime
    operator_active: bool
    mapping_inputs_read: bool
    dpu: Obj
    daemon_set: Obj
    pod: Obj
    lease_renewed: bool
    host: Obj
    host_ovnkube_ready: bool


class Requirement(NamedTuple):
    """One requirement for the facts about some subjects. `what` is a statement without a final period."""

    subjects: tuple[Subject, ...]
    what: str
    is_present: Callable[[Observed], bool]
    reason: Reason = Reason.EVIDENCE_MISSING


# Kubernetes limits the age of a Ready condition: it becomes Unknown within a minute of the kubelet's last heartbeat.
OWN_NETWORK = (
    Requirement((Subject.NODE,), "the DPU's Node is Ready", lambda seen: is_ready(seen.dpu)),
    Requirement(
        (Subject.MAPPING,),
        "ConfigMap env-overrides and the tenant's DaemonSets, which name the hosts' label, can be read",
        lambda seen: seen.mapping_inputs_read,
    ),
    Requirement(
        (Subject.CONFIGURATION, Subject.DRAIN, Subject.PODS),
        "an operator renews its Lease, so that the status of the OVNKubeConfig is current",
        lambda seen: seen.operator_active,
    ),
    Requirement(
        (Subject.AGENT,),
        "the agent has reported within the last five minutes",
        lambda seen: is_recent(seen.dpu, seen.now),
        Reason.NOT_REPORTED,
    ),
    Requirement((Subject.HOST,), "the host's Node is Ready", lambda seen: is_ready(seen.host)),
)
"""For a DPU that waits for its host's hand-over, and for one whose host was taken back."""

SERVING = (
    *OWN_NETWORK,
    Requirement(
        (Subject.OVNKUBE,),
        "the DPU has a ready pod of DaemonSet ovnkube-node",
        lambda seen: bool(seen.daemon_set) and is_ready(seen.pod),
    ),
    Requirement(
        (Subject.LEASE,),
        "the host's Lease, if it has one, was renewed within its duration",
        lambda seen: seen.lease_renewed,
    ),
    Requirement(
        (Subject.HOST_OVNKUBE,),
        "the host has a ready pod of DaemonSet ovnkube-node-dpu-host",
        lambda seen: seen.host_ovnkube_ready,
    ),
)


def required(facts: Iterable[Fact], seen: Observed, *, own_network: bool) -> Iterator[Fact]:
    """Return the facts, with an unknown one in place of each good one that lacks its evidence."""
    good = (State.HEALTHY, State.WAITING) if own_network else (State.HEALTHY,)
    missing = [each for each in (OWN_NETWORK if own_network else SERVING) if not each.is_present(seen)]
    for fact in facts:
        lacking = next((each for each in missing if fact.subject in each.subjects), None)
        if lacking and fact.state in good:
            yield Fact(fact.subject, State.UNKNOWN, f"There is no evidence that {lacking.what}.", lacking.reason)
        else:
            yield fact
