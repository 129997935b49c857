"""Base class for enums of machine-readable reasons that carry their own documentation."""

import enum
import re
from typing import Self

RESOLVES = "This resolves on its own."
"""Shown instead of a remedy if no action is required."""
USUALLY_RESOLVES = "This usually resolves on its own."
"""Shown instead of a remedy for a state that is normally transient, but a fault if it persists."""


class Course(enum.Enum):
    """How a state develops if no action is taken."""

    HEALTHY = "nothing is wrong"
    TRANSIENT = "it resolves on its own"
    IDLE = "there is nothing to be done yet"
    PLANNED = "nothing is wrong, and an administrator decides when to take the next step"
    SLOW = "normal while a pod starts or a DPU or its host boots, but a fault if it persists"
    PERSISTENT = "an administrator has to act"


class Explained(enum.StrEnum):
    """A machine-readable reason, with its expected course, its meaning and its remedy."""

    course: Course
    meaning: str
    remedy: str

    def __new__(cls, word: str, course: Course, meaning: str, remedy: str = "nothing") -> Self:
        """Create a member whose value is `word`."""
        member = str.__new__(cls, word)
        member._value_ = word
        member.course, member.meaning, member.remedy = course, meaning, remedy
        return member

    @property
    def description(self) -> str:
        """The meaning as a full sentence, without Markdown links."""
        plain = re.sub(r"\[([^]]+)\]\([^)]*\)", r"\1", self.meaning)
        return f"{plain[:1].upper()}{plain[1:].rstrip('.')}."
