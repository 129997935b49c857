"""Decides which hosts of a survey the operator moves now, and reports that in the status."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Self

from dpu_operator.hosts.plan.settings import HostsSettings
from dpu_operator.hosts.plan.survey import Direction, Move, Survey
from dpu_operator.model.fields import list_at, map_at, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.planned import Condition, HostsReport, Truth
from dpu_operator.model.prose import counted
from dpu_operator.model.reasons import Reason
from dpu_shared.safe_text import bounded

TYPE = "HostsRolledOut"
MOVING = {Direction.TAKE_BACK: Reason.TAKING_BACK, Direction.HAND_OVER: Reason.HANDING_OVER}
_LISTED = 50
"""The CRD's limit for `status.hosts.pending`."""
_PENDING_MESSAGE, _FAILURE_MESSAGE = 512, 3072
"""Characters. The pending hosts are written again at each step."""


@dataclass(frozen=True, slots=True)
class Stop:
    """The failure of a host that had begun to move, or timed out. The status keeps it across restarts."""

    host: str
    direction: Direction
    attempt: int
    message: str

    @classmethod
    def from_status(cls, config: Obj) -> list[Self]:
        return [
            cls(each["name"], Direction(each["action"]), each["attempt"], text_at(each, "message"))
            for each in list_at(config, "status", "hosts", "failures")
            if each["action"] in tuple(Direction)
        ]

    def as_status(self) -> Obj:
        message = bounded(self.message, _FAILURE_MESSAGE)
        return {"name": self.host, "action": str(self.direction), "attempt": self.attempt, "message": message}


@dataclass(frozen=True, slots=True)
class Agenda:
    """What has yet to move, and what the operator's earlier attempts have shown."""

    settings: HostsSettings
    survey: Survey
    stops: Mapping[Direction, Stop] = field(default_factory=dict)
    problems: Mapping[Direction, str] = field(default_factory=dict)
    """Why the last attempt has started no further host, although no host was harmed."""
    messages: Mapping[str, str] = field(default_factory=dict)
    """What is being done or waited for, by host."""

    def hosts(self, direction: Direction) -> tuple[str, ...]:
        """Return the hosts to move. After a pause or a failure, that is only those under way."""
        moves = [move for move in self.survey.moves if move.direction is direction and not move.held]
        if self.settings.paused or direction in self.stops:
            retests = direction is Direction.HAND_OVER
            moves = [move for move in moves if move.under_way and not (retests and move.failed_verification)]
        return tuple(move.host for move in moves)

    def report(self) -> HostsReport:
        moves, done = self.survey.moves, self.survey.done
        pending = [
            {"name": move.host, "action": str(move.direction), "message": bounded(self._says(move), _PENDING_MESSAGE)}
            for move in moves[:_LISTED]
        ]
        failures = [stop.as_status() for stop in self.stops.values()]
        under_way = sum(move.under_way for move in moves)
        return HostsReport(
            self._condition(),
            {"total": done + len(moves), "done": done, "pending": pending, "failures": failures},
            {"done": done, "in_progress": under_way, "waiting": len(moves) - under_way},
        )

    def _says(self, move: Move) -> str:
        return move.message or self.messages.get(move.host, "")

    def _condition(self) -> Condition:
        moves, done = self.survey.moves, self.survey.done
        totals = f"{done} of {counted(done + len(moves), 'host')} done."
        if stop := next(iter(self.stops.values()), None):
            resume = f"No further host starts until you set spec.hosts.attempt to {stop.attempt + 1}."
            cause = f"The {stop.direction.verb} of {stop.host} has failed. {bounded(stop.message, _FAILURE_MESSAGE)}"
            return _false(Reason.HOST_MOVE_FAILED, f"{cause} {resume}")
        if problem := next(iter(self.problems.values()), ""):
            return _false(Reason.HOST_CHECK_FAILED, f"{totals} {problem}")
        for direction, reason in MOVING.items():
            if hosts := self.hosts(direction):
                first = next((f"{host}: {self.messages[host]}" for host in hosts if self.messages.get(host)), "")
                return _false(reason, f"{totals} {first}".rstrip())
        if not all(move.held for move in moves):
            return _false(Reason.HOSTS_PAUSED, f"{totals} spec.hosts.paused holds back status.hosts.pending.")
        if moves and moves[0].held:
            others = " status.hosts.pending lists the others." if len(moves) > 1 else ""
            return _false(moves[0].held, f"{totals} {moves[0].message}{others}")
        if not done:
            return _false(Reason.NO_HOST_SELECTED, "spec.hosts selects no node of the tenant.")
        return Condition(TYPE, Truth.TRUE, Reason.HOSTS_MOVED, totals)


def is_used(config: Obj) -> bool:
    """Return whether a resource has `spec.hosts`, or had it and may have left a host under way."""
    return "hosts" in config["spec"] or bool(map_at(config, "status", "hosts"))


def unknown(config: Obj, stops: Iterable[Stop], why: str) -> HostsReport:
    """Return the report for a tenant whose Nodes are not known. The last counts and the failures stay."""
    before = {"total": 0, "done": 0, "pending": []} | map_at(config, "status", "hosts")
    condition = Condition(TYPE, Truth.UNKNOWN, Reason.HOSTS_UNKNOWN, f"No host moves, because {why}.")
    return HostsReport(condition, before | {"failures": [stop.as_status() for stop in stops]}, {})


def _false(reason: Reason, message: str) -> Condition:
    return Condition(TYPE, Truth.FALSE, reason, message)
