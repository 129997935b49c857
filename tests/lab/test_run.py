"""The test runner: phase reports, retries of failed tests, and background builds."""

import sys
from pathlib import Path

import pytest

from tests import run

FLAKY = """
from pathlib import Path

def test_fine():
    pass

def test_once(request):
    tried = Path("tried")
    if not tried.exists():
        tried.touch()
        raise ValueError("not yet there")
"""


@pytest.fixture
def phase(tmp_path, monkeypatch):
    """One phase with a test that fails the first time."""
    tests = tmp_path / "tests"
    tests.mkdir()
    (tests / "test_flaky.py").write_text(FLAKY)
    (tmp_path / "pytest.ini").write_text("[pytest]")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(run, "PHASES", {"test": (run.Phase("a phase", tests="tests"),)})
    monkeypatch.setattr(sys, "argv", ["run", "test"])
    monkeypatch.delenv("AGAIN", raising=False)


@pytest.mark.usefixtures("phase")
def test_failed_test_fails_the_run(capfd):
    assert run.main() == 1
    assert "busy: a phase" in capfd.readouterr().out


@pytest.mark.usefixtures("phase")
def test_retry_reports_the_first_failure(capfd, monkeypatch):
    monkeypatch.setenv("AGAIN", "1")
    assert run.main() == 0
    end = capfd.readouterr().out.splitlines()[-2:]
    assert end == [
        "UNSTEADY, passed at the second try only:",
        "tests/test_flaky.py::test_once: ValueError: not yet there",
    ]


@pytest.mark.usefixtures("phase")
def test_second_failure_fails_the_run(monkeypatch):
    monkeypatch.setenv("AGAIN", "1")
    Path("tests/test_flaky.py").write_text("def test_broken():\n    raise ValueError\n")
    assert run.main() == 1


@pytest.mark.usefixtures("phase")
def test_failed_command_stops_the_run(monkeypatch):
    monkeypatch.setattr(run, "PHASES", {"test": (run.Phase("a phase", before=("false",), tests="tests"),)})
    assert run.main() == 1
    assert not Path("tried").exists()


@pytest.mark.usefixtures("phase")
def test_background_build_is_awaited_and_may_fail(monkeypatch):
    Path("build.sh").write_text("until [ -e started ]; do sleep 0.01; done; touch built; exit 1")
    phases = (
        run.Phase("first", before=("touch started",), background=("sh build.sh",)),
        run.Phase("second", before=("test -e built",)),
    )
    monkeypatch.setattr(run, "PHASES", {"test": phases})
    assert run.main() == 0


@pytest.mark.usefixtures("phase")
def test_failed_phase_stops_background_builds(monkeypatch):
    phases = (run.Phase("a phase", before=("false",), background=("sleep infinity",)),)
    monkeypatch.setattr(run, "PHASES", {"test": phases})
    assert run.main() == 1


@pytest.mark.usefixtures("phase")
@pytest.mark.parametrize("requested", ["", "1"])
def test_long_phase_runs_only_on_request(monkeypatch, requested):
    monkeypatch.setenv("LONG_TESTS", requested)
    monkeypatch.setattr(run, "PHASES", {"test": (run.Phase("a phase", before=("touch ran",), long=True),)})
    assert run.main() == 0
    assert Path("ran").exists() is bool(requested)
