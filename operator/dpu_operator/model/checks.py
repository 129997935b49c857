"""The result of one check, as `check`, `add-tenant`, `hosts` and `verify` print it."""

import enum
from dataclasses import dataclass


class CheckResult(enum.StrEnum):
    """The values appear in text and JSON. Each command has its own subset, which scripts rely on."""

    OK = "ok"
    WARNING = "warning"
    """`hosts` and `verify`: something deserves attention, but the command goes on."""
    PENDING = "pending"
    """`hosts`: another component is still working. The command waits for it before it changes anything."""
    FAILED = "failed"
    """`hosts` and `verify`: the command fails."""
    MISSING = "missing"
    """`check` and `add-tenant`: a prerequisite is not met."""
    SKIPPED = "skipped"
    """`verify`: the check does not apply."""
    UNKNOWN = "unknown"
    """`check`, `add-tenant` and `verify`: it could not be checked."""


@dataclass(frozen=True, slots=True)
class CheckLine:
    """The result of one check. `message` describes what was found or, for a problem, what to do."""

    name: str
    result: CheckResult
    message: str
    cluster: str = ""
    """`infra` or `tenant`, for a prerequisite."""
