"""What the checks before a hand-over or take-back have found."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass

from dpu_operator.hosts.model import Inventory
from dpu_operator.hosts.plan.steps import Wait
from dpu_operator.model.checks import CheckLine, CheckResult
from dpu_operator.model.kinds import Kind


@dataclass(frozen=True, slots=True)
class Finding:
    """Something that a check has found, and what to do about it."""

    result: CheckResult
    message: str


def failed(message: str) -> Finding:
    return Finding(CheckResult.FAILED, message)


def warning(message: str) -> Finding:
    return Finding(CheckResult.WARNING, message)


def pending(wait: Wait) -> Finding:
    return Finding(CheckResult.PENDING, wait.message)


def unread(inventory: Inventory, kinds: Iterable[Kind], severity: Callable[[str], Finding] = failed) -> list[Finding]:
    """Return a finding for each of a check's inputs that could not be read."""
    return [severity(inventory.unread[kind]) for kind in kinds if kind in inventory.unread]


def check(name: str, findings: Iterable[Finding], passed: str) -> list[CheckLine]:
    """Return a line for each finding, or one with the message `passed` if there is none."""
    return [CheckLine(name, each.result, each.message) for each in findings] or [
        CheckLine(name, CheckResult.OK, passed)
    ]
