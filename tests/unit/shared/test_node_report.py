"""The agent's report is stored in Node annotations, and is trusted only for the current configuration and boot."""

import datetime as dt

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dpu_shared import node_report
from dpu_shared.node_report import NodeReport, State, believed, parse
from dpu_shared.steps import Disruption

SHORT_TEXT = st.text(st.characters(codec="ascii", categories=["L", "N"]), max_size=8)
MACS = st.from_regex(r"[0-9a-f]{2}(:[0-9a-f]{2}){5}", fullmatch=True)
FIRST, LAST = dt.datetime(2000, 1, 1), dt.datetime(8999, 1, 1)  # noqa: DTZ001
TIMES = st.none() | st.datetimes(FIRST, LAST, timezones=st.just(dt.UTC)).map(lambda time: time.replace(microsecond=0))
REPORTS = st.builds(
    NodeReport,
    state=st.sampled_from(State),
    message=SHORT_TEXT,
    config_hash=SHORT_TEXT,
    boot_id=SHORT_TEXT,
    time=TIMES,
    version=SHORT_TEXT,
    host_pf_macs=st.lists(MACS, max_size=2).map(tuple),
    uplink_mtu=st.none() | st.integers(68, 65535),
    bridge_mtu=st.none() | st.integers(68, 65535),
    tenant_api=SHORT_TEXT,
    clock_offset=st.none() | st.integers(-(10**9), 10**9),
    waits_for=st.sampled_from(Disruption),
    boot_time=TIMES,
    serves=st.booleans(),
)  # fmt: skip


@given(REPORTS)
def test_report_round_trips(report):
    assert parse({**report.to_annotations(), "other.example.com/x": "y"}) == report


@given(REPORTS)
def test_every_annotation_is_under_our_own_domain(report):
    assert all(key.startswith("dpu.openshift.io/") for key in report.to_annotations())


def test_a_node_without_a_state_has_no_report():
    assert parse({}) is None
    assert parse({node_report.STATE: ""}) is None
    assert parse({node_report.BOOT_ID: "x"}) is None


def test_unknown_state_is_degraded():
    report = parse({node_report.STATE: "Splendid", node_report.MESSAGE: "All well."})
    assert report is not None
    assert report.state is State.DEGRADED
    assert "does not know" in report.message


def test_invalid_time_is_none():
    report = parse({node_report.STATE: "Ready", node_report.TIME: "yesterday"})
    assert report is not None
    assert report.time is None


def test_a_time_without_zone_is_utc():
    report = parse({node_report.STATE: "Ready", node_report.TIME: "2026-01-01T00:00:00"})
    assert report is not None
    assert report.time == dt.datetime(2026, 1, 1, tzinfo=dt.UTC)


def test_mac_addresses_are_read_in_any_case_and_with_blanks():
    report = parse({node_report.STATE: "Ready", node_report.HOST_PF_MACS: " 0C:42:A1:00:00:01, ,0c:42:a1:00:00:02"})
    assert report is not None
    assert report.host_pf_macs == ("0c:42:a1:00:00:01", "0c:42:a1:00:00:02")


def test_report_is_current_only_for_same_configuration_and_boot():
    report = NodeReport(State.READY, config_hash="c", boot_id="b")
    assert believed(report, config_hash="c", boot_id="b")
    assert not believed(report, config_hash="c", boot_id="after the reboot")
    assert not believed(report, config_hash="another", boot_id="b")


def test_report_without_hash_or_boot_id_is_never_current():
    assert not believed(NodeReport(State.READY), config_hash="", boot_id="")
    assert not believed(NodeReport(State.READY, config_hash="c"), config_hash="c", boot_id="")
    assert not believed(NodeReport(State.READY, boot_id="b"), config_hash="", boot_id="b")


def test_disruption_exceeds_only_lower_levels():
    order = list(Disruption)
    for i, one in enumerate(order):
        assert [one.exceeds(other) for other in order] == [i > j for j in range(len(order))]


def test_empty_or_unknown_disruption_requests_no_drain():
    assert NodeReport(State.READY).to_annotations()[node_report.WAITS_FOR] == ""
    for annotations in ({}, {node_report.WAITS_FOR: ""}, {node_report.WAITS_FOR: "Earthquake"}):
        report = parse({node_report.STATE: "Blocked", **annotations})
        assert report is not None
        assert report.waits_for is Disruption.NONE


def test_invalid_or_missing_numbers_are_none():
    for annotations in ({}, {node_report.UPLINK_MTU: "large", node_report.CLOCK_OFFSET: "1.5"}):
        report = parse({node_report.STATE: "Ready", **annotations})
        assert report is not None
        assert (report.uplink_mtu, report.clock_offset, report.tenant_api) == (None, None, "")


@pytest.mark.parametrize(
    ("name", "last", "beyond"),
    [
        (node_report.CLOCK_OFFSET, str(node_report.CLOCK_OFFSET_LIMIT), str(node_report.CLOCK_OFFSET_LIMIT + 1)),
        (node_report.CLOCK_OFFSET, str(-node_report.CLOCK_OFFSET_LIMIT), str(-node_report.CLOCK_OFFSET_LIMIT - 1)),
        (node_report.TIME, "8999-12-31T23:59:59Z", "9000-01-01T00:00:00Z"),
        (node_report.BOOT_TIME, "1000-01-01T00:00:00Z", "0999-12-31T23:59:59Z"),
        (node_report.HOST_PF_MACS, "a" * node_report.LENGTH_LIMIT, "a" * (node_report.LENGTH_LIMIT + 1)),
    ],
    ids=["ahead", "behind", "time", "boot time", "MAC addresses"],
)
def test_value_over_a_limit_is_dropped_and_reported(name, last, beyond):
    within, over = (parse({node_report.STATE: "Ready", name: value}) for value in (last, beyond))
    assert (within.state, within.to_annotations()[name]) == (State.READY, last)
    assert (over.state, over.to_annotations()[name]) == (State.DEGRADED, "")
    assert name in over.message


def test_long_message_is_cut():
    report = parse({node_report.STATE: "Ready", node_report.MESSAGE: "m" * 100_000})
    assert len(report.message) == node_report.LENGTH_LIMIT
