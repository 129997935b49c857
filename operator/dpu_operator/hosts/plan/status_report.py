"""Reports `spec.hosts`: the condition, the status and the Events for a `SpecDiff` and the operator's findings."""

from collections.abc import Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property

from dpu_operator.hosts.plan.checks.result import POOL_CHECK, CheckGroup, grouped
from dpu_operator.hosts.plan.schedule import Direction, Move
from dpu_operator.hosts.plan.spec_diff import SpecDiff
from dpu_operator.model import consent
from dpu_operator.model.checks import CheckLine, CheckResult
from dpu_operator.model.fields import condition, map_at, text_at
from dpu_operator.model.hosts_settings import HostsSettings
from dpu_operator.model.kinds import Obj
from dpu_operator.model.planned import Condition, HostsReport, Truth
from dpu_operator.model.prose import counted, listed
from dpu_operator.model.reasons import Reason
from dpu_operator.model.spec import ResourceSpec
from dpu_operator.plan.field_owners import REMEDY
from dpu_shared.safe_text import bounded

TYPE = "HostsRolledOut"
"""True if `spec.hosts` covers at least one host, every selected host is handed over, and every host in `takeBack` is
taken back. Present only with `spec.hosts`."""
MOVING = {Direction.TAKE_BACK: Reason.TAKING_BACK, Direction.HAND_OVER: Reason.HANDING_OVER}
MESSAGE_LIMIT = 1024
"""Characters about one host. The status is written again at each step."""
_LISTED = 50
"""The CRD's limit for each list in `status.hosts`."""


@dataclass(frozen=True, slots=True)
class PassResult:
    """What the operator's last pass has seen, beyond the Nodes. The first pass after a restart finds it again."""

    checks: Mapping[str, Sequence[CheckLine]] = field(default_factory=dict)
    """The checks that have not passed, by host. Those of the whole tenant have an empty name."""
    messages: Mapping[str, str] = field(default_factory=dict)
    """What is being done or waited for, by host."""
    errors: Mapping[str, str] = field(default_factory=dict)
    """The failures of hosts under way. The tenant may have rejected the write that records them."""
    unread: str = ""
    """Why the tenant can't be read."""
    unwritten: str = ""
    """Why hosts can't be admitted or prepared."""
    settings: HostsSettings | None = None
    """Those of the pass. After an edit, its checks hold no host back until they are repeated."""
    blocked: frozenset[str] = frozenset()
    """The hosts whose next step waits for an administrator."""

    def apply(self, move: Move) -> Move:
        """Return a move with its message, and held back if a check that concerns only this host has not passed."""
        if move.held:
            return move
        message = self.messages.get(move.host, "")
        if move.under_way:
            return replace(move, message=message, failure=move.failure or self.errors.get(move.host, ""))
        for line in sorted(self.checks.get(move.host, ()), key=lambda line: line.result is not CheckResult.FAILED):
            if line.result is CheckResult.FAILED:
                return move.hold(Reason.HOST_CHECK_FAILED, line.message)
            if line.result is CheckResult.PENDING and line.name != POOL_CHECK:
                return move.hold(MOVING[move.direction], line.message)
        return replace(move, message=message)


@dataclass(frozen=True)
class StatusBuilder:
    """The state of all hosts of one resource."""

    diff: SpecDiff
    findings: PassResult = field(default_factory=PassResult)

    @cached_property
    def moves(self) -> list[Move]:
        is_current = self.findings.settings in (None, self.diff.settings)
        return [self.findings.apply(move) if is_current or move.under_way else move for move in self.diff.moves]

    @cached_property
    def checks(self) -> list[CheckGroup]:
        """Every failure and then every warning, with the hosts that have it."""
        hosts = ("", *(move.host for move in self.moves), *self.diff.served)
        lines = [(host, line) for host in hosts for line in self.findings.checks.get(host, ())]
        for host, recorded in self.diff.warnings.items():
            lines += [(host, CheckLine("", CheckResult.WARNING, message)) for message in recorded]
        for problem in filter(None, (self.findings.unread, self.findings.unwritten)):
            # The tenant's administrator may withdraw the consent when all hosts have moved.
            is_needed = self.moves or problem is self.findings.unwritten
            lines.insert(0, ("", CheckLine("", CheckResult.FAILED if is_needed else CheckResult.WARNING, problem)))
        return [*grouped(lines, CheckResult.FAILED), *grouped(lines, CheckResult.WARNING)]

    def report(self) -> HostsReport:
        moves = self.moves
        done = len(self.diff.done)
        attempt = {"attempt": self.diff.settings.attempt}
        under_way = sum(move.under_way for move in moves)
        status = {
            "pending": [
                _item(move, move.failure or move.message) | {"reason": str(self._reason(move))}
                for move in moves[:_LISTED]
            ],
            "failures": [_item(move, move.failure) | attempt for move in moves if move.failure][:_LISTED],
            "checks": [
                {"result": str(each.result), "message": _for_status(each.message)}
                | {"count": len(each.hosts), "names": each.hosts[:_LISTED]}
                for each in self.checks[:_LISTED]
            ],
        }
        counts = {"done": done, "in_progress": under_way, "waiting": len(moves) - under_way}
        return HostsReport(self._condition(), {"total": done + len(moves), "done": done} | status, counts)

    def events(self) -> Iterator[tuple[Hashable, Condition]]:
        """Yield an Event for each fact that holds now, with a key that is the same for as long as it does."""
        for move in self.moves:
            if move.under_way:
                message = f"The {move.direction.verb} of {move.host} is in progress."
                yield (move.host, move.direction), _false(MOVING[move.direction], message)
            if move.failure:
                yield (move.host, self.diff.settings.attempt), _false(Reason.HOST_MOVE_FAILED, _describe(move))
        for each in self.checks[:_LISTED]:
            reason = Reason.HOST_CHECK_FAILED if each.result is CheckResult.FAILED else Reason.HOST_WARNING
            yield each.pattern, _false(reason, str(each))

    def _reason(self, move: Move) -> Reason:
        """Return why a host is still pending."""
        if move.failure:
            return Reason.HOST_MOVE_FAILED
        if move.under_way and move.host in self.findings.blocked:
            return Reason.HOST_BLOCKED
        if not move.exists:
            return Reason.HOST_NOT_FOUND
        if move.held and move.held is not MOVING[move.direction]:
            return move.held
        if self.diff.settings.paused and not move.under_way:
            return Reason.HOSTS_PAUSED
        return MOVING[move.direction]

    def _condition(self) -> Condition:
        done = len(self.diff.done)
        totals = f"{done} of {counted(done + len(self.moves), 'host')} done."
        worst = "failures" if any(each.result is CheckResult.FAILED for each in self.checks) else "warnings"
        remark = f" status.hosts.checks has {worst}." if self.checks else ""
        for reason, message in self._obstacles():
            return _false(reason, f"{totals} {message}".rstrip() + remark)
        if not done:
            return _false(Reason.NO_HOST_SELECTED, "spec.hosts selects no node of the tenant.")
        return Condition(TYPE, Truth.TRUE, Reason.HOSTS_MOVED, totals + remark)

    def _obstacles(self) -> Iterator[tuple[Reason, str]]:
        """Yield why hosts are not as they should be, the most important cause first."""
        is_paused = self.diff.settings.paused
        active = [move for move in self.moves if move.under_way or not is_paused]
        yield from self._spec_problems()
        yield from self._failures()
        # A host that is held stops no other, so it is reported only when the others have finished.
        yield from self._progress(active)
        yield from self._failed_checks(active)
        yield from self._waits()

    def _spec_problems(self) -> Iterator[tuple[Reason, str]]:
        if problem := self.diff.settings.problem:
            yield Reason.HOSTS_INVALID, problem
        if fields := listed(self.diff.left_over, 10):
            message = f"No host starts: add-tenant has set {fields}, which Git's file lacks. {REMEDY}"
            yield Reason.FIELD_LEFT_OVER, message

    def _failures(self) -> Iterator[tuple[Reason, str]]:
        resume = f"Fix the cause. To try again, set spec.hosts.attempt to {self.diff.settings.attempt + 1}."
        for move in self.moves:
            if move.failure:
                yield Reason.HOST_MOVE_FAILED, f"{_describe(move)} {resume}"
        if self.findings.unwritten:
            yield Reason.HOST_CHECK_FAILED, self.findings.unwritten

    def _progress(self, active: Sequence[Move]) -> Iterator[tuple[Reason, str]]:
        """Yield what the hosts are doing: take-backs first, and among equals those with a message."""
        moving = [move for move in active if move.held in (None, MOVING[move.direction])]
        if moving and self.findings.unread:
            yield Reason.HOST_CHECK_FAILED, self.findings.unread
        moving.sort(key=lambda move: (move.direction is Direction.HAND_OVER, not move.message))
        for move in moving:
            message = f"{move.host}: {move.message}" if move.message else ""
            yield MOVING[move.direction], message

    def _failed_checks(self, active: Sequence[Move]) -> Iterator[tuple[Reason, str]]:
        for move in active:
            if move.held is Reason.HOST_CHECK_FAILED:
                yield move.held, f"{move.host}: {move.message}"
        for host in self.diff.served:
            for line in self.findings.checks.get(host, ()):
                if line.result is CheckResult.FAILED:
                    yield Reason.HOSTS_DRIFTED, line.message

    def _waits(self) -> Iterator[tuple[Reason, str]]:
        if self.diff.settings.paused and self.moves:
            yield Reason.HOSTS_PAUSED, "spec.hosts.paused holds back status.hosts.pending."
        others = " status.hosts.pending lists the others." if len(self.moves) > 1 else ""
        for move in self.moves:
            if move.held:
                yield move.held, move.message + others


def is_used(config: Obj) -> bool:
    """Return whether a resource has `spec.hosts`, or had it and may have left a host under way."""
    return ResourceSpec.of(config).has_hosts or bool(map_at(config, "status", "hosts"))


def unknown(config: Obj, why: str) -> HostsReport:
    """Return the report for a tenant whose Nodes are not known. The last counts and the failures stay."""
    return _as_before(config, Condition(TYPE, Truth.UNKNOWN, Reason.HOSTS_UNKNOWN, f"No host moves, because {why}."))


def with_lockout(report: HostsReport, rejection: str) -> HostsReport:
    """Return the report, which is not True while a policy rejects every write to one of its hosts."""
    if not rejection or report.condition.status is not Truth.TRUE:
        return report
    message = f"{report.condition.message} {consent.describe_lockout(rejection)}"
    return replace(report, condition=_false(Reason.HOST_CHECK_FAILED, message))


def last_problem(config: Obj) -> HostsReport | None:
    """Return the report in the status if it depends on findings, which a restarted operator does not have yet."""
    last = condition(config, TYPE) or {}
    is_current = last.get("observedGeneration") == config["metadata"].get("generation")
    depends = text_at(last, "reason") in (Reason.HOST_CHECK_FAILED, Reason.HOSTS_DRIFTED)
    return _as_before(config, Condition.from_status(last)) if is_current and depends else None


def _as_before(config: Obj, reported: Condition) -> HostsReport:
    empty = {"total": 0, "done": 0, "pending": [], "failures": []}
    return HostsReport(reported, empty | map_at(config, "status", "hosts"), {})


def _item(move: Move, message: str) -> Obj:
    return {"name": move.host, "action": str(move.direction), "message": _for_status(message)}


def _for_status(message: str) -> str:
    return bounded(consent.complete_remedy(message), MESSAGE_LIMIT)


def _describe(move: Move) -> str:
    return f"The {move.direction.verb} of {move.host} has failed. {bounded(move.failure, MESSAGE_LIMIT)}"


def _false(reason: Reason, message: str) -> Condition:
    return Condition(TYPE, Truth.FALSE, reason, consent.complete_remedy(message))
