"""The arithmetic behind the benchmark's results: percentiles, latencies, ratios and targets."""

import pytest

from tools.bench.figures import (
    OPERATOR,
    Change,
    Observation,
    lags,
    paired_ratio,
    per_minute,
    percentile,
    ratio,
    summary,
    table,
    verdicts,
)


def change(number, sent):
    return Change(number, sent, sent + 0.002)


def test_a_percentile_is_a_measured_value():
    assert percentile([3.0, 1.0, 2.0, 4.0], 50) == 2.0
    assert percentile([3.0, 1.0, 2.0, 4.0], 51) == 3.0


@pytest.mark.parametrize("count", [100, 200, 300, 700, 1200])
def test_p99_leaves_exactly_one_percent_above(count):
    values = [float(value) for value in range(count)]
    assert sum(value > percentile(values, 99) for value in values) == count // 100


def test_a_percentile_of_one_sample_is_that_sample():
    assert [percentile([7.0], percent) for percent in (0, 50, 100)] == [7.0, 7.0, 7.0]


def test_no_samples_have_no_percentile():
    with pytest.raises(ValueError, match="without samples"):
        percentile([], 50)


def test_latency_is_measured_per_change():
    changes = [change(1, 0.0), change(2, 1.0)]
    assert lags(changes, [Observation(0.25, 1), Observation(1.5, 2)], given_up=9.0) == [0.25, 0.5]


def test_a_skipped_change_lags_until_a_newer_one_is_seen():
    changes = [change(1, 0.0), change(2, 1.0), change(3, 2.0)]
    assert lags(changes, [Observation(2.5, 3)], given_up=9.0) == [2.5, 1.5, 0.5]


def test_missing_change_lags_until_the_deadline():
    assert lags([change(1, 0.0), change(2, 1.0)], [Observation(0.5, 1)], given_up=9.0) == [0.5, 8.0]


def test_repeated_old_number_is_ignored():
    changes = [change(1, 0.0), change(2, 1.0)]
    observations = [Observation(0.5, 1), Observation(1.2, 1), Observation(1.75, 2)]
    assert lags(changes, observations, given_up=9.0) == [0.5, 0.75]


def test_observations_before_the_changes_are_ignored():
    assert lags([change(5, 3.0)], [Observation(1.0, 4), Observation(3.5, 5)], given_up=9.0) == [0.5]


def test_sample_order_does_not_matter():
    changes = [change(2, 1.0), change(1, 0.0)]
    assert lags(changes, [Observation(1.5, 2), Observation(0.25, 1)], given_up=9.0) == [0.25, 0.5]


def test_a_summary_is_in_milliseconds():
    assert summary([0.001, 0.002, 0.003]) == {
        "count": 3,
        "p50_ms": 2.0,
        "p90_ms": 3.0,
        "p99_ms": 3.0,
        "max_ms": 3.0,
    }


def test_ratio_needs_a_nonzero_baseline():
    assert ratio(0.3, 0.2) == 1.5
    with pytest.raises(ValueError, match="baseline is zero"):
        ratio(0.3, 0.0)


def test_rate_is_per_minute():
    assert per_minute(10, 300) == 2.0


def test_verdicts_show_missed_targets():
    figures = {
        "sync_ratio_p50": 1.5,
        "rss_mib_1_tenant": 120,
        "idle_requests_per_minute": {"infra": 2.5, "tenant": 0.0},
    }
    assert verdicts(figures, OPERATOR) == {
        "sync_ratio_p50": "met",
        "rss_mib_1_tenant": "missed: 120, to be under 120",
        "idle_requests_per_minute.infra": "missed: 2.5, to be at most 2",
        "idle_requests_per_minute.tenant": "met",
    }


def test_table_shows_results_targets_and_base():
    operator = {"sync_ratio_p50": 1.4, "idle_requests_per_minute": {"infra": 2.5}, "plan_seconds": {"20": 1.1}}
    result = {"operator": operator | {"raw": {"sync": {"samples": 250}}}, "agent": {"rest_rss_mib": 90}}
    assert table(result, {"operator": {"sync_ratio_p50": 1.2, "plan_seconds": {"20": 0.9}}}) == [
        "figure                                   bound  measured  met  before",
        "operator.sync_ratio_p50                  ≤ 1.5  1.4       yes  1.2",
        "operator.idle_requests_per_minute.infra  ≤ 2    2.5       NO   -",
        "operator.plan_seconds.20                 -      1.1       -    0.9",
        "agent.rest_rss_mib                       < 90   90        NO   -",
    ]
    assert table({}) == ["figure  bound  measured  met"]


def test_every_documented_figure_has_a_target():
    assert {name.partition(".")[0] for name in OPERATOR} == {
        "fleet_rss_mib",
        "fleet_rest_cpu_percent",
        "fleet_rest_tenant_requests",
        "fleet_report_seconds",
        "fleet_cordon_seconds",
        "fleet_start_seconds",
        "fleet_status_seconds",
        "status_ratio",
        "fleet_gather_seconds",
        "fleet_start_growth",
        "fleet_rest_growth",
        "fleet_update_growth",
        "fleet_rss_growth",
        "fleet_report_growth",
        "fleet_cordon_growth",
        "hand_over_ratio",
        "rollout_ratio",
        "rollout_latency",
        "rollout_rest_requests",
        "hand_over_requests_growth",
        "plan_others_growth",
        "plan_report_growth",
        "plan_cordon_growth",
        "plan_growth",
        "plan_mib_growth",
        "sync_ratio_p50",
        "sync_ratio_p99",
        "burst_ratio_p99",
        "burst_cpu_percent",
        "first_apply_ratio",
        "idle_requests_per_minute",
        "rss_mib_1_tenant",
        "rss_mib_20_tenants",
        "rest_cpu_percent",
        "churn_memory_ratio",
        "others_p99_ratio",
        "hostile_ratio_p50",
        "hostile_ratio_p99",
        "hostile_memory_ratio",
    }


@pytest.mark.parametrize("times", [1.0, 1.5])
def test_paired_ratio_is_independent_of_machine_speed(times):
    speeds = [(2, 2), (2, 1), (3, 3), (4, 2), (2, 2), (2, 4), (3, 3)]
    assert paired_ratio((times * one, other) for one, other in speeds) == times
