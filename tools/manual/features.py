"""The tenant's network features, from the table by which the operator evaluates them."""

from collections.abc import Iterator

from dpu_operator.plan.features.table import FEATURES, Feature
from dpu_operator.plan.tenant.topology import Minor
from tools.manual.markdown import table


def render() -> str:
    header = ("Feature", "Detected by", "Releases", "Verdict", "Effect and remedy", "Source")
    return table(header, (row for feature in FEATURES for row in _rows(feature)))


def _rows(feature: Feature) -> Iterator[tuple[str, ...]]:
    ends = [*(each.since for each in feature.support[1:]), None]
    for number, (support, end) in enumerate(zip(feature.support, ends, strict=True)):
        first = ("", "") if number else (feature.title, feature.detected_by)
        yield (*first, _releases(support.since, end), support.verdict, support.text, support.source)


def _releases(since: Minor, end: Minor | None) -> str:
    first = f"{since[0]}.{since[1]}"
    if end is None:
        return "from 4.23 and 5.0" if since == (4, 23) else f"from {first}"  # these two releases are counterparts
    if end[0] != since[0]:
        return f"from {first}, before {end[0]}.{end[1]}"
    return first if end[1] == since[1] + 1 else f"{first} to {end[0]}.{end[1] - 1}"
