"""The tenant's network features, from the table by which the operator evaluates them."""

from collections.abc import Iterator

from dpu_operator.plan.features.table import FEATURES, Feature
from dpu_operator.plan.tenant.topology import Minor
from tools.manual.markdown import from_plain, list_item, paragraph


def render() -> str:
    return "\n\n".join(block for feature in FEATURES for block in _blocks(feature))


def _blocks(feature: Feature) -> Iterator[str]:
    yield f"### {feature.title}"
    yield paragraph(f"Detected by: {feature.detected_by}.")
    ends = [*(each.since for each in feature.support[1:]), None]
    for support, end in zip(feature.support, ends, strict=True):
        verdict = f"**{_releases(support.since, end).capitalize()}: {support.verdict}.**"
        yield list_item(f"{verdict} {from_plain(support.text)} *Source: {support.source}.*")


def _releases(since: Minor, end: Minor | None) -> str:
    first = f"{since[0]}.{since[1]}"
    if end is None:
        return "from 4.23 and 5.0" if since == (4, 23) else f"from {first}"  # these two releases are counterparts
    if end[0] != since[0]:
        return f"from {first}, before {end[0]}.{end[1]}"
    return first if end[1] == since[1] + 1 else f"{first} to {end[0]}.{end[1] - 1}"
