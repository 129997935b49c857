"""Whether a DPU may go down now, and what is to be done with its host: pure, and from what is there now alone.

Nothing is remembered between two looks, so that the operator may end at any point and another one goes on.
"""

import enum
from collections.abc import Mapping, Sequence
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Dpu:
    """A DPU of the pool."""

    name: str
    host: str = ""
    """Its tenant node; '' where it has none."""
    leaving: bool = False
    """Whether somebody is draining it, or its agent waits with something that cuts its host off."""
    serves: bool = False
    """Whether its host can use it: schedulable, configured since this boot, with an ovnkube-node that is ready. Or whether its host
    has a network without it."""


@dataclass(frozen=True, slots=True)
class Host:
    """A tenant node with a DPU."""

    ready: bool = True
    """Whether it is Ready, and somebody does its network."""
    cordoned: bool = False
    held: bool = False
    """Whether we have cordoned it for its DPU, as a mark on it says."""
    left: tuple[str, ...] | None = None
    """The pods that have yet to go; None where they have not been read."""


class Stage(enum.Enum):
    """Where a DPU and its host stand."""

    SERVING = "nothing is to be done"
    UNKNOWN = "the DPU waits, since nothing is known of its host"
    QUEUED = "the DPU waits, since other hosts are away"
    CORDON = "the host is to be cordoned"
    LOOK = "the host's pods have yet to be read"
    EVICT = "the host's pods have to go"
    RELEASED = "the DPU may go down"
    RETURNING = "the host waits for its DPU"
    UNCORDON = "the host gets its DPU back"


_AT_WORK = (Stage.CORDON, Stage.LOOK, Stage.EVICT)


def stages(dpus: Sequence[Dpu], hosts: Mapping[str, Host] | None, *, most: int) -> dict[str, Stage]:
    """The stage of each DPU, by name.

    Args:
        dpus: all of the pool.
        hosts: the tenant's nodes that they sit in, as they are now; None while that is not known.
        most: how many hosts may be away at once.

    """
    if hosts is None:
        return {dpu.name: _blind(dpu) for dpu in dpus}
    needed = {dpu.host for dpu in dpus if dpu.leaving}
    away = {dpu.host for dpu in dpus if (host := hosts.get(dpu.host)) and (host.cordoned or not host.ready)}
    found: dict[str, Stage] = {}
    for dpu in sorted(dpus, key=lambda dpu: dpu.name):
        host = hosts.get(dpu.host)
        stage = _stage(dpu, host, room=len(away) - (dpu.host in away) < most)
        if stage is Stage.UNCORDON and dpu.host in needed:
            stage = Stage.RETURNING  # for a while two have one host, when people change which is whose
        found[dpu.name] = stage
        if stage in _AT_WORK:
            away.add(dpu.host)
    return found


def _blind(dpu: Dpu) -> Stage:
    if not dpu.leaving:
        return Stage.SERVING
    return Stage.UNKNOWN if dpu.host else Stage.RELEASED


def _stage(dpu: Dpu, host: Host | None, *, room: bool) -> Stage:
    if host is None:
        return Stage.RELEASED if dpu.leaving else Stage.SERVING  # it serves nobody
    if not dpu.leaving:
        if not host.held:
            return Stage.SERVING
        # What is not known of it may be that somebody else is at work there.
        return Stage.UNCORDON if dpu.serves and host.left is not None else Stage.RETURNING
    if not (host.held and host.cordoned):
        # A host that is down already loses nothing, and its DPU may be what has to be mended.
        return Stage.CORDON if room or not host.ready else Stage.QUEUED
    if host.left is None:
        return Stage.LOOK
    return Stage.EVICT if host.left else Stage.RELEASED
