"""A benchmark part that fails loses only its own results."""

import pytest

from tools.bench import run as bench
from tools.bench.__main__ import main
from tools.programs.errors import LabError


class FakeEnvironment:
    """Counts how often the clusters are started, to show which part runs in which clusters."""

    started = 0

    def __enter__(self):
        FakeEnvironment.started += 1
        self.number = FakeEnvironment.started
        return self

    def __exit__(self, *_):
        pass

    def close_idle_connections(self):
        pass

    def keep_logs(self):
        pass


@pytest.fixture
def parts(monkeypatch):
    def figure(environment, *, quick):
        return {f"in_environment_{environment.number}": 1}, {}

    def broken(environment, *, quick):
        raise KeyError("leases")

    monkeypatch.setattr(FakeEnvironment, "started", 0)
    monkeypatch.setattr(bench, "Environment", FakeEnvironment)
    monkeypatch.setattr(bench, "MEASURES", {"first": figure, "sync": broken, "burst": figure, "idle": figure})
    return ["first", "sync", "burst", "idle"]


def test_parts_after_a_failure_get_new_clusters(parts):
    result = bench.measure(parts, quick=True)
    assert result["broken"] == {"sync": "KeyError: 'leases'"}
    assert {"in_environment_1", "in_environment_2"} <= result["operator"].keys()
    assert FakeEnvironment.started == 2


def test_failed_part_is_reported_with_its_rerun_command(parts, capsys):
    assert main(["--only", ",".join(parts)]) == 1
    assert "BROKEN: sync: KeyError: 'leases' (to rerun: python -m tools.bench --only sync)" in capsys.readouterr().err


def test_cluster_start_failure_keeps_other_results(parts, monkeypatch):
    def fail(_):
        raise LabError("etcd did not start.", "See its log.")

    monkeypatch.setattr(FakeEnvironment, "__enter__", fail)
    monkeypatch.setattr(bench, "AGENT_MEASURES", {"rest": lambda *, quick: ({"rest_rss_mib": 50}, {})})
    result = bench.measure(["rest", *parts], quick=True)
    assert result["agent"]["rest_rss_mib"] == 50
    assert set(result["broken"]) == set(parts)
