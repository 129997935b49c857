"""Decides which hosts may start. The command and the operator both follow `may_start`."""

import datetime as dt
import enum
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from dpu_operator.hosts.plan.host_state import has_left_own_network
from dpu_operator.hosts.plan.steps import Wait
from dpu_operator.model.budget import Budget
from dpu_operator.model.fields import annotations_of, is_ready, parse_time, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.prose import listed
from dpu_operator.model.reasons import Reason
from dpu_operator.model.service import Work
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.nodes.host_label import PROGRESS, SINCE, UNVERIFIED, HostProgress, is_in_transition


class Direction(enum.StrEnum):
    """The values of `action` in `status.hosts`. A take-back comes first, because it may be a repair."""

    TAKE_BACK = "TakeBack"
    HAND_OVER = "HandOver"

    @property
    def verb(self) -> str:
        return "hand-over" if self is Direction.HAND_OVER else "take-back"

    @property
    def work(self) -> Work:
        return Work(self.value)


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
    exists: bool = True
    """False for a name in `spec.hosts` that no Node has."""

    @property
    def waits(self) -> bool:
        """Whether it lacks only its turn."""
        return not (self.under_way or self.held)

    def hold(self, reason: Reason, message: str) -> "Move":
        return Move(self.host, self.direction, held=reason, message=message)


def may_start(
    moves: Sequence[Move], nodes: Mapping[str, Obj], budget: Budget, *, proven_since: dt.datetime
) -> dict[Move, Wait | None]:
    """Return the next host of each direction, and what it has to wait for, if anything.

    Start at most one of them before the next observation, because the pools' checks count what the Nodes show.

    Args:
        moves: the hosts, in the order in which they start.
        nodes: the Nodes of the hosts that have started.
        budget: the tenant's unavailable hosts.
        proven_since: hosts go one at a time until one has finished in their direction after this time.

    """
    # A host that has arrived keeps its slot until the workloads that it has lost run again.
    for move in moves:
        if move.under_way:
            budget = budget.with_work(move.host, move.direction.work, has_failed=bool(move.failure))
    found = {}
    for direction in Direction:
        waiting = (move for move in moves if move.direction is direction and move.waits)
        first = min(waiting, key=lambda move: priority(move.host, budget), default=None)
        if first and not is_stopped(moves, direction):
            found[first] = _wait(first, moves, nodes, budget, proven_since)
    return found


def is_stopped(moves: Sequence[Move], direction: Direction) -> bool:
    """Return whether a failure keeps further hosts from starting. None keeps a host from its own network."""
    return direction is Direction.HAND_OVER and any(move.failure for move in moves if move.direction is direction)


def priority(host: str, budget: Budget) -> int:
    """Put the hosts first that have least to lose. The others might wait for them forever."""
    record = budget.unavailable.get(host)
    if record is None:
        return 2
    return 0 if record.is_out_of_service else 1


def _wait(
    first: Move, moves: Sequence[Move], nodes: Mapping[str, Obj], budget: Budget, proven_since: dt.datetime
) -> Wait | None:
    if not budget.room(first.direction.work, first.host):
        advice = f"maxUnavailable is {budget.limit}. If a host does not return, repair it or raise that limit."
        return Wait(f"{budget.describe(first.host)} to return", advice)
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
