"""Reads the card's firmware, health, link speeds and flow counts, apart from the reconcile loop.

The card, its firmware tools and Open vSwitch each have a thread. Readers get the latest values from memory, so a hung
function or a frozen ovs-vswitchd delays neither a repair nor the heartbeat.
"""

import logging
import threading
import time
from collections.abc import Callable
from typing import Generic, TypeVar

from dpu_agent.machine import Machine
from dpu_agent.model.observation import Flows, Observation
from dpu_agent.model.telemetry import CardReadings, Telemetry
from dpu_agent.observe import read_card, read_flows
from dpu_agent.plan.card import card_report
from dpu_agent.plan.ports import functions, is_dpu
from dpu_shared.card_report import Settings

PERIOD = 50.0
"""Seconds after which the service renews a reading, at the end of an iteration. At rest, that is once a minute."""
FRESH = 5.0
"""Seconds after which a request for the status renews a reading."""
PAUSE_FACTOR = 100
"""The pause after counting flows, as a multiple of the time that it took. ovs-vswitchd blocks while it dumps flows."""
LONGEST_PAUSE = 300.0
SETTINGS_PAUSE = 30.0
"""The minimum seconds between two queries of the firmware settings."""
SETTINGS_ATTEMPTS = 3
"""Opening the device can fail transiently. NVIDIA's own programs retry for a minute."""

_T = TypeVar("_T")
_log = logging.getLogger(__name__)


class _Reading(Generic[_T]):
    """The latest result of a query, which runs in at most one thread."""

    def __init__(self, read: Callable[[Observation], _T], clock: Callable[[], float], *, pause_factor: int = 0) -> None:
        self._read = read
        self._clock = clock
        self._pause_factor = pause_factor
        self._lock = threading.Lock()
        self._thread: threading.Thread | None = None
        self._not_before = float("-inf")
        self._latest: tuple[_T | None, float] = (None, float("-inf"))

    @property
    def running(self) -> bool:
        return self._thread is not None and self._thread.is_alive()

    def latest(self) -> tuple[_T | None, float | None]:
        value, taken = self._latest
        return value, None if value is None else self._clock() - taken

    def start(self, observation: Observation, max_age: float, done: Callable[[], None]) -> threading.Thread | None:
        """Start a query if one is due and none is running, and return its thread."""
        with self._lock:
            due = self._clock() >= max(self._latest[1] + max_age, self._not_before)
            if not due or self.running:
                return None
            self._thread = threading.Thread(target=self._run, args=(observation, done), name="telemetry", daemon=True)
            self._thread.start()
            return self._thread

    def _run(self, observation: Observation, done: Callable[[], None]) -> None:
        started = self._clock()
        value = None
        try:
            value = self._read(observation)
        except Exception:  # noqa: BLE001 - an outdated reading must not stay in the report
            _log.exception("Reading the card's telemetry failed. Please report this bug; the agent will retry.")
        ended = self._clock()
        self._not_before = ended + min((ended - started) * self._pause_factor, LONGEST_PAUSE)
        self._latest = (value, ended)
        done()


class CardMonitor:
    """Keeps the latest readings of the card. All methods are safe to call from any thread.

    Args:
        machine: the machine to read.
        read_settings: queries the firmware settings through the function with this PCI address.
        on_reading: called from another thread after each new reading.
        clock: returns monotonic seconds.

    """

    def __init__(
        self,
        machine: Machine,
        *,
        read_settings: Callable[[str], Settings | None] = lambda _: None,
        on_reading: Callable[[], None] = lambda: None,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._on_reading = on_reading
        self._card: _Reading[CardReadings] = _Reading(lambda seen: read_card(machine, seen), clock)
        self._flows: _Reading[Flows | None] = _Reading(
            lambda seen: read_flows(machine, seen), clock, pause_factor=PAUSE_FACTOR
        )
        self._read_settings = read_settings
        self._settings = _Reading(self._query_settings, clock)
        self._attempts_left = SETTINGS_ATTEMPTS

    def refresh_settings(self, observation: Observation, *, on_demand: bool = False, wait: float | None = 0.0) -> None:
        """Query the firmware settings once, and then only on demand: that is slow, and locks the card meanwhile."""
        if not (on_demand or self._attempts_left > 0) or not (is_dpu(observation.platform) and observation.functions):
            return
        if thread := self._settings.start(observation, SETTINGS_PAUSE, self._on_reading):
            thread.join(wait)

    def _query_settings(self, observation: Observation) -> Settings | None:
        self._attempts_left = (self._attempts_left or SETTINGS_ATTEMPTS) - 1
        found = self._read_settings(functions(observation)[0].address)
        if found and found.next_boot:
            self._attempts_left = 0
        return found

    def refresh(self, observation: Observation, *, max_age: float, wait: float = 0.0) -> None:
        """Renew the readings that are older than `max_age` seconds, and wait at most `wait` seconds for them."""
        end = time.monotonic() + wait
        started = [reading.start(observation, max_age, self._on_reading) for reading in (self._card, self._flows)]
        for thread in filter(None, started):
            thread.join(max(0.0, end - time.monotonic()))

    def latest(self, observation: Observation) -> Telemetry:
        """Return the latest readings with the observation's link states, without blocking."""
        (card, card_age) = self._card.latest()
        (flows, flows_age) = self._flows.latest()
        card = card or CardReadings()
        running = self._settings.running
        (settings, settings_age) = self._settings.latest()
        report = card_report(observation, card, flows, settings)
        return Telemetry(report, card_age, flows, flows_age, card.unseen, settings_age, running)
