"""The result of a check."""

import enum
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from dpu_operator.hosts.model import Inventory
from dpu_operator.hosts.plan.steps import Wait
from dpu_operator.model.kinds import Kind


class Result(enum.StrEnum):
    """What a check means for the command."""

    OK = "ok"
    WARNING = "warning"
    """The command goes on."""
    PENDING = "pending"
    """Another component is still working. The command waits for it before it changes anything."""
    FAILED = "failed"
    """The command stops."""


@dataclass(frozen=True, slots=True)
class Finding:
    """Something that a check has found, and what to do about it."""

    result: Result
    message: str


@dataclass(frozen=True, slots=True)
class Check:
    """One line of the report."""

    name: str
    result: Result
    message: str


def failed(message: str) -> Finding:
    return Finding(Result.FAILED, message)


def warning(message: str) -> Finding:
    return Finding(Result.WARNING, message)


def pending(wait: Wait) -> Finding:
    return Finding(Result.PENDING, wait.message)


def unread(inventory: Inventory, kinds: Iterable[Kind], severity: Callable[[str], Finding] = failed) -> list[Finding]:
    """Return a finding for each of a check's inputs that could not be read."""
    return [severity(inventory.unread[kind]) for kind in kinds if kind in inventory.unread]


def check(name: str, findings: Iterable[Finding], passed: str) -> list[Check]:
    """Return a line for each finding, or one with the message `passed` if there is none."""
    return [Check(name, each.result, each.message) for each in findings] or [Check(name, Result.OK, passed)]
