"""What `make test` says of its phases, and what a second try hides and tells."""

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
def test_a_failed_test_ends_the_run(capfd):
    assert run.main() == 1
    assert "busy: a phase" in capfd.readouterr().out


@pytest.mark.usefixtures("phase")
def test_a_second_try_is_named_with_what_it_caught(capfd, monkeypatch):
    monkeypatch.setenv("AGAIN", "1")
    assert run.main() == 0
    end = capfd.readouterr().out.splitlines()[-2:]
    assert end == [
        "UNSTEADY, passed at the second try only:",
        "tests/test_flaky.py::test_once: ValueError: not yet there",
    ]


@pytest.mark.usefixtures("phase")
def test_a_test_that_fails_twice_fails(monkeypatch):
    monkeypatch.setenv("AGAIN", "1")
    Path("tests/test_flaky.py").write_text("def test_broken():\n    raise ValueError\n")
    assert run.main() == 1


@pytest.mark.usefixtures("phase")
def test_a_program_that_fails_ends_the_run(monkeypatch):
    monkeypatch.setattr(run, "PHASES", {"test": (run.Phase("a phase", before=("false",), tests="tests"),)})
    assert run.main() == 1
    assert not Path("tried").exists()


@pytest.mark.usefixtures("phase")
def test_a_phase_waits_for_its_background_builds_and_ignores_their_failure(monkeypatch):
    Path("build.sh").write_text("until [ -e started ]; do sleep 0.01; done; touch built; exit 1")
    phases = (
        run.Phase("first", before=("touch started",), background=("sh build.sh",)),
        run.Phase("second", before=("test -e built",)),
    )
    monkeypatch.setattr(run, "PHASES", {"test": phases})
    assert run.main() == 0


@pytest.mark.usefixtures("phase")
def test_a_failed_phase_terminates_its_background_builds(monkeypatch):
    phases = (run.Phase("a phase", before=("false",), background=("sleep infinity",)),)
    monkeypatch.setattr(run, "PHASES", {"test": phases})
    assert run.main() == 1
