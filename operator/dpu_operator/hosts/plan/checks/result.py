"""What the checks before a hand-over or take-back have found."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass

from dpu_operator.hosts.model import Inventory
from dpu_operator.hosts.plan.steps import Wait
from dpu_operator.model.checks import CheckLine, CheckResult
from dpu_operator.model.kinds import Kind
from dpu_operator.model.prose import counted

POOL_CHECK = "pool"
"""The one check whose pending findings would hold back the following hosts too, so that a host keeps its turn."""


@dataclass(frozen=True, slots=True)
class CheckGroup:
    """The messages of some hosts that differ only in the host's name. `message` is that of the first."""

    result: CheckResult
    pattern: tuple[str, ...]
    message: str
    hosts: list[str]

    def __str__(self) -> str:
        more = f" and {counted(len(self.hosts) - 1, 'other host')}" if len(self.hosts) > 1 else ""
        return f"{self.hosts[0]}{more}: {self.message}" if self.hosts else self.message


def grouped(lines: Iterable[tuple[str, CheckLine]], result: CheckResult) -> list[CheckGroup]:
    """Group the lines with this result, each given with its host. A line about the whole tenant has an empty name."""
    groups: dict[tuple[str, ...], CheckGroup] = {}
    for host, message in dict.fromkeys((host, line.message) for host, line in lines if line.result is result):
        pattern = tuple(message.split(host)) if host else (message,)
        groups.setdefault(pattern, CheckGroup(result, pattern, message, [])).hosts.extend([host] if host else [])
    return list(groups.values())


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
