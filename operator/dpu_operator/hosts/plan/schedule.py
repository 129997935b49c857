"""Decides which hosts may start. The command and the operator both follow `may_start`."""

import datetime as dt
import enum
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from dpu_operator.hosts.plan import pool_limit
from dpu_operator.hosts.plan.host_state import has_left_own_network
from dpu_operator.hosts.plan.settings import HostsSettings
from dpu_operator.hosts.plan.steps import Wait
from dpu_operator.model.fields import annotations_of, is_ready, parse_time, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.prose import listed
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.maintenance.cases import takes_slot
from dpu_operator.plan.nodes.host_label import FAILURE, PROGRESS, SINCE, UNVERIFIED, HostProgress, is_in_transition


class Direction(enum.StrEnum):
    """The values of `action` in `status.hosts`. A take-back comes first, because it may be a repair."""

    TAKE_BACK = "TakeBack"
    HAND_OVER = "HandOver"

    @property
    def verb(self) -> str:
        return "hand-over" if self is Direction.HAND_OVER else "take-back"


@dataclass(frozen=True, slots=True)
class Move:
    """A host that is not where it should be."""

    host: str
    direction: Direction
    under_way: bool = False
    """Whether it has started, or has no network. It is then finished without checks, whatever else happens."""
    has_joined: bool = False
    """Whether it is under way only because it runs without Open vSwitch, and the operator has yet to begin."""
    reboots: bool = True
    """False for a host that runs without Open vSwitch already."""
    failure: str = ""
    held: Reason | None = None
    """Why it may not start. Other hosts do not wait for it."""
    message: str = ""

    @property
    def waits(self) -> bool:
        """Whether it lacks only its turn."""
        return not (self.under_way or self.held)

    def hold(self, reason: Reason, message: str) -> "Move":
        return Move(self.host, self.direction, held=reason, message=message)


def may_start(
    moves: Sequence[Move], nodes: Mapping[str, Obj], settings: HostsSettings, *, proven_since: dt.datetime
) -> dict[Move, Wait | None]:
    """Return the next host of each direction, and what it has to wait for, if anything.

    Start at most one of them before the next observation, because the pools' checks count what the Nodes show.

    Args:
        moves: the hosts, in the order in which they start.
        nodes: the Nodes that count against `max_unavailable` while they are moved, or drained for their DPUs.
        settings: the limit, and whether starts are paused.
        proven_since: hosts go one at a time until one has finished in their direction after this time.

    """
    found = {}
    for direction in Direction:
        waiting = (move for move in moves if move.direction is direction and move.waits)
        first = min(waiting, key=lambda move: not _is_urgent(move, nodes.get(move.host, {})), default=None)
        if first and not (settings.paused or is_stopped(moves, direction)):
            found[first] = _wait(first, moves, nodes, settings.max_unavailable, proven_since)
    return found


def is_stopped(moves: Sequence[Move], direction: Direction) -> bool:
    """Return whether a failure keeps further hosts from starting. None keeps a host from its own network."""
    return direction is Direction.HAND_OVER and any(move.failure for move in moves if move.direction is direction)


def _is_urgent(move: Move, node: Obj) -> bool:
    """Return whether a take-back is for a host that is down already. Those before it might wait for it forever."""
    return move.direction is Direction.TAKE_BACK and (takes_slot(node) or pool_limit.is_broken(node))


def _wait(
    first: Move, moves: Sequence[Move], nodes: Mapping[str, Obj], limit: int, proven_since: dt.datetime
) -> Wait | None:
    busy = {name for name, node in nodes.items() if takes_slot(node)} | {move.host for move in moves if move.under_way}
    if first.direction is Direction.TAKE_BACK:
        busy -= {name for name, node in nodes.items() if FAILURE in annotations_of(node)}
    if len(busy) >= limit and first.host not in busy:
        return Wait(f"{listed(sorted(busy))} to return", f"maxUnavailable is {limit}.")
    ahead = [move.host for move in moves if move.direction is first.direction and move.under_way and not move.failure]
    if doubtful := [name for name in ahead if _is_doubtful(nodes.get(name, {}))]:
        return Wait(f"{listed(doubtful)} to finish", "What is wrong with one host may happen to the next.")
    if ahead and not any(_has_finished(node, first.direction, proven_since) for node in nodes.values()):
        return Wait(f"{listed(ahead)} to finish", "The first host goes alone.")
    return None


def _is_doubtful(node: Obj) -> bool:
    """Return whether a host under way is Degraded, is being verified, or has moved and is not back in service."""
    is_verified_now = UNVERIFIED in annotations_of(node) and has_left_own_network(node) and is_ready(node)
    return (
        not is_in_transition(node)
        or bool(pool_state.trouble(node))
        or (is_verified_now and not pool_state.is_updating(node))
    )


def _has_finished(node: Obj, direction: Direction, since: dt.datetime) -> bool:
    time = recorded_time(node)
    return time is not None and time >= since and recorded_direction(node) is direction and not is_in_transition(node)


def recorded_direction(node: Obj) -> Direction:
    back = annotations_of(node).get(PROGRESS) in (HostProgress.TAKING_BACK, HostProgress.TAKEN_BACK)
    return Direction.TAKE_BACK if back else Direction.HAND_OVER


def recorded_time(node: Obj) -> dt.datetime | None:
    return parse_time(text_at(annotations_of(node), SINCE))
