"""How a state is expected to develop, and the messages that say so."""

import enum

USUALLY_RESOLVES = "This usually resolves on its own."
"""Shown for a state that is normally transient. It is no promise, because each waits for another component."""
MAY_NOT_END = "This may not end without an administrator."


class Course(enum.Enum):
    """How a state develops if no action is taken."""

    HEALTHY = "nothing is wrong"
    TRANSIENT = "it resolves on its own"
    IDLE = "there is nothing to be done yet"
    PLANNED = "nothing is wrong, and an administrator decides when to take the next step"
    SLOW = "normal while a pod starts or a DPU or its host boots, but a fault if it persists"
    PERSISTENT = "an administrator has to act"
