"""Tests for `spec.maintenance`. It follows the CRD, and is validated here too if no API server has checked it."""

import datetime as dt

import pytest

from dpu_operator.plan.maintenance.settings import MaintenanceSettings


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ({}, MaintenanceSettings()),
        ({"maintenance": None}, MaintenanceSettings()),
        ({"maintenance": {}}, MaintenanceSettings()),
        ({"maintenance": {"drainHosts": "Disabled", "maxUnavailable": 3}}, MaintenanceSettings(max_unavailable=3)),
        ({"maintenance": {"drainHosts": "Enabled"}}, MaintenanceSettings(drain_hosts=True)),
        ({"maintenance": {"recreatePods": "Enabled"}}, MaintenanceSettings(recreate_pods=True)),
        (
            {"maintenance": {"drainHosts": "Enabled", "maxUnavailable": 1000}},
            MaintenanceSettings(drain_hosts=True, max_unavailable=1000),
        ),
        (
            {"maintenance": {"taintHosts": "Enabled", "evictAfterSeconds": 120, "maxEvictedHosts": 2}},
            MaintenanceSettings(taint_hosts=True, evict_after=dt.timedelta(minutes=2), max_evicted_hosts=2),
        ),
    ],
)
def test_omitted_fields_get_their_defaults(given, expected):
    assert MaintenanceSettings.from_spec(given) == expected
