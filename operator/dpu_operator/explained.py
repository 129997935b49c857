"""Words for programs that bring with them what people want to know of them."""

import enum
import re
from typing import Self

RESOLVES = "This resolves on its own."
"""What people are told instead of a remedy where there is nothing for them to do."""
USUALLY_RESOLVES = "This usually resolves on its own."
"""The same of what may last, and is a defect then."""


class Course(enum.Enum):
    """What becomes of a reason if nobody does anything."""

    FINE = "nothing is wrong"
    PASSES = "it resolves on its own"
    IDLE = "there is nothing to be done yet"
    PLANNED = "nothing is wrong, and an administrator decides when to take the next step"
    SLOW = "usual for a while, as when a pod starts, a DPU reboots or its host boots, and a defect when it lasts"
    LASTS = "somebody has to act"


class Explained(enum.StrEnum):
    """One word for programs, and what people want to know of it: its course, its meaning, and what to do."""

    course: Course
    meaning: str
    remedy: str

    def __new__(cls, word: str, course: Course, meaning: str, remedy: str = "nothing") -> Self:
        """Make a member whose value is the word."""
        member = str.__new__(cls, word)
        member._value_ = word
        member.course, member.meaning, member.remedy = course, meaning, remedy
        return member

    @property
    def sentence(self) -> str:
        """The meaning as a full sentence, without Markdown links."""
        plain = re.sub(r"\[([^]]+)\]\([^)]*\)", r"\1", self.meaning)
        return f"{plain[:1].upper()}{plain[1:].rstrip('.')}."
