"""When the card is read, and what its report contains."""

import errno
import threading
from dataclasses import replace

import pytest

from dpu_agent.loop.telemetry import LONGEST_PAUSE, PAUSE_FACTOR, SETTINGS_ATTEMPTS, SETTINGS_PAUSE, CardMonitor
from dpu_agent.machine import MachineError
from dpu_agent.model.observation import Configuration, Flows
from dpu_shared.card_report import FlowCounts, Link
from dpu_shared.host_config import HostConfig, Offload
from tests.unit.agent import example_machines as w
from tests.unit.agent.fakes import Clock, Part
from tests.unit.card_telemetry import settings
from tools.programs.waiting import eventually


class Bench:
    def __init__(self):
        self.world, self.clock = w.healthy(), Clock()
        self.part = Part(self.world)
        self.settings, self.queries = settings(), 0
        self.monitor = CardMonitor(self.part.machine(), read_settings=self._query, clock=self.clock)

    def _query(self, _address):
        self.queries += 1
        return self.settings

    def count_queries(self, *, after=SETTINGS_PAUSE, on_demand=False):
        self.clock.now += after
        self.monitor.refresh_settings(self.world, on_demand=on_demand, wait=60)
        return self.queries

    def read(self, *, after=0.0, wait=60):
        self.clock.now += after
        self.monitor.refresh(self.world, max_age=5, wait=wait)
        return self.monitor.latest(self.world)


@pytest.fixture
def bench():
    return Bench()


def test_reading_is_reused_until_it_is_too_old(bench):
    assert bench.monitor.latest(bench.world).card_age is None
    assert bench.read().card.flows == FlowCounts(9, 4)
    bench.part.flows = lambda: Flows(2, 2)
    found = bench.read(after=4)
    assert (found.flows, found.flows_age, found.card_age) == (Flows(9, 4), 4, 4)
    found = bench.read(after=1)
    assert (found.flows, found.flows_age, found.card_age) == (Flows(2, 2), 0, 0)


@pytest.mark.parametrize(("took", "pause"), [(1, PAUSE_FACTOR), (20, LONGEST_PAUSE)])
def test_slow_count_is_repeated_less_often(bench, took, pause):
    def slow():
        bench.clock.now += took
        return Flows(9, 4)

    bench.part.flows = slow
    bench.read()
    assert bench.read(after=pause - 1).flows_age == pause - 1
    assert bench.read(after=1).flows_age <= took


def test_link_state_needs_no_new_reading(bench):
    assert bench.read().card.uplink == Link("p0", "up", 25000)
    netdevs = tuple(replace(one, operstate="down") if one.name == "p0" else one for one in bench.world.netdevs)
    assert bench.monitor.latest(replace(bench.world, netdevs=netdevs)).card.uplink == Link("p0", "no carrier")


def test_flows_are_not_reported_if_offload_is_disabled(bench):
    bench.world = replace(bench.world, configuration=Configuration(HostConfig(hardware_offload=Offload.DISABLED)))
    found = bench.read()
    assert (found.card.flows, found.flows) == (None, Flows(9, 4))


@pytest.mark.parametrize(("function", "expected"), [("0000:03:00.0", None), ("0000:03:00.1", FlowCounts(9, 4))])
def test_flows_are_not_reported_for_an_uplink_in_legacy_mode(bench, function, expected):
    bench.world = w.legacy(bench.world, function)
    assert bench.read().card.flows == expected


@pytest.mark.parametrize("error", [MachineError("It is silent.", "Wait."), ValueError("a bug")])
def test_failed_reading_replaces_the_previous_one(bench, error):
    def fail():
        raise error

    assert all(function.health for function in bench.read().card.functions)
    bench.part.health = bench.part.flows = fail
    found = bench.read(after=5)
    assert (found.flows, found.flows_age) == (None, None)
    assert not any(function.health for function in found.card.functions)
    assert bool(found.unseen) is isinstance(error, MachineError)


@pytest.mark.parametrize(("number", "silent"), [(errno.ETIMEDOUT, True), (errno.EOPNOTSUPP, False)])
def test_function_is_silent_if_its_health_query_times_out(bench, number, silent):
    def fail():
        raise MachineError("It failed.", "Wait.", errno=number)

    bench.part.health = fail
    assert {function.silent for function in bench.read().card.functions} == {silent}


def test_hung_reading_blocks_nothing_and_is_not_started_again(bench):
    bench.read()
    release, calls = threading.Event(), []

    def hang():
        calls.append(1)
        release.wait()
        return ()

    bench.part.health, bench.part.flows = hang, lambda: Flows(2, 2)
    try:
        bench.read(after=10, wait=0)
        eventually(lambda: calls and bench.monitor.latest(bench.world).flows == Flows(2, 2), "both queries")
        eventually(lambda: not bench.monitor._flows.running, "the thread that counted the flows to exit")
        found = bench.read(after=10)
        assert (found.card_age, found.flows_age, calls) == (20, 0, [1])
    finally:
        release.set()
    eventually(lambda: bench.read().card_age == 0, "a new reading")


def test_settings_are_read_once_and_then_on_demand(bench):
    assert [bench.count_queries(), bench.count_queries(), bench.count_queries(on_demand=True)] == [1, 1, 2]
    assert bench.count_queries(after=1, on_demand=True) == 2


def test_failed_query_is_retried_a_few_times(bench):
    bench.settings = settings(next_boot={}, error="busy")
    assert max(bench.count_queries() for _ in range(9)) == SETTINGS_ATTEMPTS


def test_settings_are_not_read_on_a_host(bench):
    bench.world = w.server_with_card()
    assert bench.count_queries(on_demand=True) == 0


@pytest.mark.parametrize(
    ("world", "expected"),
    [
        (w.healthy(), ("LINK_TYPE_P2", "LAG_RESOURCE_ALLOCATION")),
        (w.with_bridge(w.healthy(), "br-ex", ports=(w.uplink_on("p1"),)), ("LINK_TYPE_P1", "LAG_RESOURCE_ALLOCATION")),
        (w.on_bond(w.healthy(), mode="active-backup"), ("LAG_RESOURCE_ALLOCATION",)),
        (w.on_bond(w.healthy()), ()),
    ],
)
def test_needed_settings_follow_the_uplink(bench, world, expected):
    bench.count_queries()
    assert bench.monitor.latest(world).card.settings.not_needed == expected
