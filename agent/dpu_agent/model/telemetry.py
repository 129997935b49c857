"""Readings of the card that are only displayed. No plan depends on them, so they are not part of an observation."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from dpu_agent.model.observation import Flows, Unseen
from dpu_shared.card_report import CardReport, FunctionReport


@dataclass(frozen=True, slots=True)
class CardReadings:
    """What the driver reports about the card."""

    functions: tuple[FunctionReport, ...] = ()
    speeds: Mapping[str, int | None] = field(default_factory=dict)
    """Mbit/s by netdev name."""
    unseen: tuple[Unseen, ...] = ()


@dataclass(frozen=True, slots=True)
class Telemetry:
    """The latest readings and their ages in seconds. An age is None if there is no reading."""

    card: CardReport = field(default_factory=CardReport)
    card_age: float | None = None
    flows: Flows | None = None
    """Unlike `card.flows`, this is also set if hardware offload is disabled."""
    flows_age: float | None = None
    unseen: tuple[Unseen, ...] = ()
    settings_age: float | None = None
    reading_settings: bool = False
