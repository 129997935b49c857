"""The parts of the bench: one that breaks takes nothing but its own figures away."""

import pytest

from tools.bench import run as bench
from tools.bench.__main__ import main
from tools.programs.errors import LabError


class Scene:
    """Counts how often the clusters are started, and who is measured in which."""

    started = 0

    def __enter__(self):
        Scene.started += 1
        self.number = Scene.started
        return self

    def __exit__(self, *_):
        pass

    def awake(self):
        pass

    def keep_logs(self):
        pass


@pytest.fixture
def parts(monkeypatch):
    def figure(scene, *, quick):
        return {f"in_scene_{scene.number}": 1}, {}

    def broken(scene, *, quick):
        raise KeyError("leases")

    monkeypatch.setattr(Scene, "started", 0)
    monkeypatch.setattr(bench, "Scene", Scene)
    monkeypatch.setattr(bench, "MEASURES", {"first": figure, "sync": broken, "burst": figure, "idle": figure})
    return ["first", "sync", "burst", "idle"]


def test_the_parts_after_a_broken_one_are_measured_in_clusters_of_their_own(parts):
    result = bench.measure(parts, quick=True)
    assert result["broken"] == {"sync": "KeyError: 'leases'"}
    assert {"in_scene_1", "in_scene_2"} <= result["operator"].keys()
    assert Scene.started == 2


def test_a_broken_part_is_named_at_the_end_with_the_command_that_repeats_it(parts, capsys):
    assert main(["--only", ",".join(parts)]) == 1
    assert "BROKEN: sync: KeyError: 'leases' (again: python -m tools.bench --only sync)" in capsys.readouterr().err


def test_clusters_that_do_not_start_leave_the_other_figures_as_they_are(parts, monkeypatch):
    def fail(_):
        raise LabError("etcd did not start.", "See its log.")

    monkeypatch.setattr(Scene, "__enter__", fail)
    monkeypatch.setattr(bench, "AGENT_MEASURES", {"rest": lambda *, quick: ({"rest_rss_mib": 50}, {})})
    result = bench.measure(["rest", *parts], quick=True)
    assert result["agent"]["rest_rss_mib"] == 50
    assert set(result["broken"]) == set(parts)
