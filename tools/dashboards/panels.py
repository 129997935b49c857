"""The building blocks of a dashboard: rows of numbers, tables and graphs, each with its queries."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import NamedTuple

WIDTH = 12
"""The number of grid columns. Grafana has twice as many."""


class Colours(NamedTuple):
    """A number's colour: `first` below the value `at`, and `then` from that value on."""

    first: str
    then: str
    at: int = 1


GOOD_AT_NONE = Colours("green", "red")


@dataclass(frozen=True)
class Number:
    """A panel that shows one integer, or a word mapped to it."""

    title: str
    query: str
    colours: Colours | None = GOOD_AT_NONE
    value_labels: Mapping[int, str] = field(default_factory=dict)
    about: str = ""
    width: int = 3


@dataclass(frozen=True)
class Table:
    """A table with one row per label set, and one column per label and per query."""

    title: str
    labels: Mapping[str, str]
    """Maps each label to its column heading."""
    values: Mapping[str, str]
    """Maps each column heading to its query. A labels-only table has one query with an empty heading."""
    about: str = ""
    width: int = 6


@dataclass(frozen=True)
class Lines:
    """A time series graph."""

    title: str
    query: str
    name: str
    """The label whose value names each line in the legend."""
    unit: str = "short"
    stacked: bool = False
    about: str = ""
    width: int = 6


Panel = Number | Table | Lines


def queries(panel: Panel) -> list[str]:
    """Return a panel's queries in the order of their reference IDs (A, B, …)."""
    return list(panel.values.values()) if isinstance(panel, Table) else [panel.query]


@dataclass(frozen=True)
class Row:
    """A titled group of panels, which wrap when a line is full."""

    title: str
    panels: tuple[Panel, ...]


@dataclass(frozen=True)
class Variable:
    """A drop-down that selects one value of a label, or all."""

    name: str
    metric: str
    label: str


@dataclass(frozen=True)
class Dashboard:
    name: str
    title: str
    variable: Variable
    rows: tuple[Row, ...]
