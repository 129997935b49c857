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
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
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


BESIDE_A_FLAKY_TEST = {
    "does not import": "from os import a_name_that_was_removed",
    "fails without a message": "def test_it(): raise AssertionError('\\n')",
    "is skipped in the retry": "def test_it(): assert is_retry(); pytest.skip()",
    "crashes its worker": "def test_it(): is_retry() or os._exit(1)",
    "ends the run": "def test_it(): is_retry() or pytest.exit('enough')",
}
PRELUDE = """
import os, pathlib, pytest

def is_retry():
    ran = pathlib.Path("ran").exists()
    pathlib.Path("ran").touch()
    return ran
"""


@pytest.mark.usefixtures("phase")
@pytest.mark.parametrize("fault", BESIDE_A_FLAKY_TEST)
def test_retry_hides_no_other_failure(fault):
    Path("tests/test_other.py").write_text(PRELUDE + BESIDE_A_FLAKY_TEST[fault])
    with pytest.raises(run.Failed):
        run.run_phase(run.Phase("a phase", tests="-p xdist.plugin -n 1 tests/"), again=True)
    assert Path("tried").exists()


@pytest.mark.usefixtures("phase")
@pytest.mark.parametrize("folder", ["tests/unit", "tests/wire"])
def test_unit_and_wire_tests_get_no_second_try(folder):
    Path(folder).mkdir()
    Path("tests/test_flaky.py").rename(f"{folder}/test_flaky.py")
    with pytest.raises(run.Failed):
        run.run_phase(run.Phase("a phase", tests=folder), again=True)
    assert Path("tried").exists()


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
