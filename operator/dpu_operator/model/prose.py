"""Numbers and lists of names as they appear in messages."""

import re
from collections.abc import Sequence


def counted(number: int, noun: str) -> str:
    """Return the number with the noun in singular or plural, such as `2 pods`."""
    return f"{number:,} {noun}{'' if number == 1 else 's'}"


def listed(names: Sequence[str], limit: int = 3) -> str:
    """Return `a, b and c`, or `a, b, c and 4 more` if there are more names than the limit."""
    *first, last = [*names[:limit], f"{len(names) - limit} more"] if len(names) > limit else names or [""]
    return f"{', '.join(first)} and {last}" if first else last


def natural(name: str) -> str:
    """Return a sort key that puts `dpu-2` before `dpu-10`."""
    return re.sub(r"[0-9]+", lambda digits: digits[0].zfill(20), name)
