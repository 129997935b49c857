"""The state machine that decides whether a DPU may go down, and what must happen to its host first.

It is a pure function of the current state, so the operator can be restarted at any point.

| stage | the operator | ends when |
| --- | --- | --- |
| SERVING | blocks the DPU's drain | it is about to go down → CORDON, QUEUED or UNKNOWN; without a host → RELEASED |
| UNKNOWN | waits | it can read and change the tenant's nodes → the stage that these show |
| QUEUED | waits | the budget has room → CORDON |
| CORDON | cordons the host | the cordon is observed → LIST_PODS |
| LIST_PODS | watches the host's pods | they are listed → EVICT, or RELEASED |
| EVICT | evicts them | none is left → RELEASED |
| RELEASED | lets the DPU go down | the DPU's drain or its agent's change is over → RETURNING |
| RETURNING | keeps the cordon | the DPU serves the host again → UNCORDON |
| UNCORDON | restores the host | that is observed → SERVING |

If the DPU's drain is abandoned, a host that is cordoned already goes on to RETURNING.
"""

import enum
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from dpu_operator.model.budget import Budget
from dpu_operator.model.service import Work


@dataclass(frozen=True, slots=True)
class DrainedDpu:
    """A DPU of the pool."""

    name: str
    host: str = ""
    """Its tenant node, or an empty string."""
    leaving: bool = False
    """Whether it is being drained, or its agent has a pending change that would disconnect the host."""
    serves: bool = False
    """Whether its maintenance is over and its host has a network."""


@dataclass(frozen=True, slots=True)
class DrainedHost:
    """A tenant node with a DPU."""

    cordoned: bool = False
    held: bool = False
    """Whether the operator has cordoned it for its DPU, according to its annotation."""
    left: tuple[str, ...] | None = None
    """The pods that must still be evicted, or None if the pods have not been listed."""


class DrainStage(enum.Enum):
    """The progress of a DPU and its host through maintenance."""

    SERVING = "nothing is to be done"
    UNKNOWN = "the DPU waits because the state of its host is unknown"
    QUEUED = "the DPU waits because other hosts are unavailable"
    CORDON = "the host is to be cordoned"
    LIST_PODS = "the host's pods have yet to be read"
    EVICT = "the host's pods must be evicted"
    RELEASED = "the DPU may go down"
    RETURNING = "the host waits for its DPU"
    UNCORDON = "the host is to be uncordoned"


def stages(
    dpus: Sequence[DrainedDpu], hosts: Mapping[str, DrainedHost] | None, budget: Budget
) -> dict[str, DrainStage]:
    """Return the stage of each DPU, by name. `hosts` is None while the tenant's nodes are unknown."""
    if hosts is None:
        return {dpu.name: _stage_without_tenant(dpu) for dpu in dpus}
    needed = {dpu.host for dpu in dpus if dpu.leaving}
    found: dict[str, DrainStage] = {}
    for dpu in sorted(dpus, key=lambda dpu: dpu.name):
        host = hosts.get(dpu.host)
        stage = _stage(dpu, host, room=budget.room(Work.DRAIN, dpu.host) > 0)
        if stage is DrainStage.UNCORDON and dpu.host in needed:
            stage = DrainStage.RETURNING  # two DPUs briefly share a host while the mapping changes
        found[dpu.name] = stage
        if stage is DrainStage.CORDON:
            budget = budget.with_work(dpu.host, Work.DRAIN)
    return found


def _stage_without_tenant(dpu: DrainedDpu) -> DrainStage:
    if not dpu.leaving:
        return DrainStage.SERVING
    return DrainStage.UNKNOWN if dpu.host else DrainStage.RELEASED


def _stage(dpu: DrainedDpu, host: DrainedHost | None, *, room: bool) -> DrainStage:
    if host is None:
        return DrainStage.RELEASED if dpu.leaving else DrainStage.SERVING  # it serves no host
    if not dpu.leaving:
        if not host.held:
            return DrainStage.SERVING
        # Wait until the host has been observed: another controller may be draining it too.
        return DrainStage.UNCORDON if dpu.serves and host.left is not None else DrainStage.RETURNING
    if not (host.held and host.cordoned):
        return DrainStage.CORDON if room else DrainStage.QUEUED
    if host.left is None:
        return DrainStage.LIST_PODS
    return DrainStage.EVICT if host.left else DrainStage.RELEASED
