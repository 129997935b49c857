"""Writes the table of network features into docs/features.md: `python -m tools.feature_table`."""

import re
from collections.abc import Iterator

from dpu_operator.plan.features.table import FEATURES, Feature
from dpu_operator.plan.tenant.topology import Minor
from tools.programs import directories

PAGE = directories.REPOSITORY / "docs" / "features.md"
_HEAD = "| feature | detected by | releases | verdict | effect and remedy | source |"


def updated(page: str) -> str:
    """Return the page with the current table."""
    lines = [_HEAD, "| --- " * 6 + "|", *(row for feature in FEATURES for row in _rows(feature))]
    before, after = re.split(rf"{re.escape(_HEAD)}\n(?:\|.*\n)*", page)
    return before + "\n".join(lines) + "\n" + after


def _rows(feature: Feature) -> Iterator[str]:
    ends = [*(each.since for each in feature.support[1:]), None]
    for number, (support, end) in enumerate(zip(feature.support, ends, strict=True)):
        first = ("", "") if number else (feature.title, feature.detected_by)
        cells = (*first, _releases(support.since, end), support.verdict, support.text, support.source)
        yield "|" + "".join(f" {cell} |" if cell else " |" for cell in cells)


def _releases(since: Minor, end: Minor | None) -> str:
    first = f"{since[0]}.{since[1]}"
    if end is None:
        return f"from {first}"
    if end[0] != since[0]:
        return f"from {first}, before {end[0]}.{end[1]}"
    return first if end[1] == since[1] + 1 else f"{first} to {end[0]}.{end[1] - 1}"


if __name__ == "__main__":
    PAGE.write_text(updated(PAGE.read_text(encoding="utf-8")), encoding="utf-8")
