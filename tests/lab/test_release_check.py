"""`make release-check` resumes, and reports what did not run."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests import module_sizes, rbac_audit, release_check
from tests.release_check import Part
from tests.run import Failed, Phase, run_phase

TESTS = """
import os, pytest

def test_long_tests_are_on():
    assert os.environ["LONG_TESTS"]

def test_needs_a_card():
    pytest.skip("no card")
"""
SOME = Part(Phase("some", tests="tests/"))


def module(body):
    return f"import os\ndef test_first(): {body}\n"


def commit(name, text=""):
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).write_text(text)
    identity = ("-c", "user.name=test", "-c", "user.email=test@example.invalid")
    subprocess.run(["git", "add", "--force", name], check=True)
    subprocess.run(["git", *identity, "commit", "--quiet", "--message", name], check=True)


@pytest.fixture
def check(tmp_path, monkeypatch, capfd):
    """Run the check in a new repository. Return its exit code, and the last line about each part."""
    monkeypatch.chdir(tmp_path)
    subprocess.run(["git", "init", "--quiet"], check=True)
    commit(".gitignore", "*")
    commit("pytest.ini", "[pytest]")
    commit("tests/module_sizes.py", Path(module_sizes.__file__).read_text())
    monkeypatch.setenv("LONG_TESTS", "")
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")  # they take longer to load than these tests to run
    monkeypatch.setattr(rbac_audit, "SAVED_REQUESTS", tmp_path / "requests")

    def run(*parts, only=()):
        monkeypatch.setattr(release_check, "PARTS", parts)
        monkeypatch.setattr(sys, "argv", ["release-check", *only])
        code = release_check.main()
        lines = capfd.readouterr().out.rpartition("Release check of")[2].splitlines()[1:]
        return code, dict(" ".join(line.split()).split(" ", 1) for line in lines)

    return run


def part(name, command="true", **options):
    return Part(Phase(name, before=(command,)), **options)


def test_only_unfinished_parts_run_again(check):
    parts = part("once", "mkdir once"), part("later", "test -e fixed"), part("last")
    assert check(*parts) == (1, {"once": "passed 0 min", "later": "failed 0 min", "last": "passed 0 min"})
    Path("fixed").touch()
    assert check(*parts)[0] == 0


def test_new_commit_starts_again(check):
    assert check(part("once", "mkdir once"))[0] == 0
    Path("requests").mkdir()
    commit("code")
    assert check(part("once", "mkdir once"))[0] == 1
    assert not Path("requests").exists()


@pytest.mark.parametrize(
    ("edited", "repeated"),
    [
        ("a/test_own.py", "a lint"),
        ("b/test_own_too.py", "b lint"),
        ("c/test_unused.py", "lint"),
        ("c/test_new.py", "a b lint"),
        ("c/helper.py", "a b lint"),
    ],
)
def test_edited_test_repeats_the_parts_that_use_it(check, monkeypatch, edited, repeated):
    for name in ("a/test_own", "b/test_own_too", "c/test_unused", "c/helper"):
        commit(f"tests/{name}.py")
    parts = *(Part(Phase(name, tests=f"-n 2 tests/{name}")) for name in "ab"), part("lint", reads_every_test=True)
    ran = []
    monkeypatch.setattr("tests.run.run_phase", lambda phase, **_: ran.append(phase.name))
    check(*parts)
    ran.clear()
    commit(f"tests/{edited}", "# edited")
    assert (check(*parts)[0], " ".join(ran)) == (0, repeated)


def test_uncommitted_change_is_rejected(check):
    Path(".gitignore").write_text("*\n#")
    assert check(part("one")) == (1, {})


def test_result_is_discarded_if_the_files_change_meanwhile(check):
    with pytest.raises(SystemExit, match="files changed"):
        check(part("one", "rm pytest.ini"))
    subprocess.run(["git", "restore", "."], check=True)
    assert check(part("one", "false"))[0] == 1


def test_part_runs_again_with_a_real_program(check, monkeypatch):
    commit("tests/test_real.py", module("assert 'REAL_PROGRAM' not in os.environ"))
    some = Part(SOME.phase, uses="REAL_PROGRAM")
    assert check(some)[0] == 0
    monkeypatch.setenv("REAL_PROGRAM", "yes")
    assert check(some)[0] == 1


def test_skipped_part_runs_once_its_variable_is_set(check, monkeypatch):
    real = part("real", variables=("REAL_PROGRAM",))
    assert check(real) == (0, {"real": "skipped REAL_PROGRAM is not set"})
    monkeypatch.setenv("REAL_PROGRAM", "yes")
    assert check(real) == (0, {"real": "passed 0 min"})


def test_unselected_part_keeps_the_check_incomplete(check):
    parts = part("one"), part("audit", after=("one",))
    assert check(*parts, only=("--only", "audit")) == (1, {"one": "not run", "audit": "not run it needs the part one"})
    assert check(*parts)[0] == 0


def test_overlapping_runs_keep_both_results(check, monkeypatch):
    parts = part("slow"), part("quick")

    def overlap(phase, **_):
        if phase.name == "slow":
            check(*parts, only=("--only", "quick"))

    monkeypatch.setattr("tests.run.run_phase", overlap)
    assert check(*parts, only=("--only", "slow")) == (0, {"slow": "passed 0 min", "quick": "passed 0 min"})


def test_skipped_tests_are_reported_with_their_reason(check):
    commit("tests/test_some.py", TESTS)
    assert check(SOME)[1]["some"].endswith("1 passed, 1 skipped (no card)")


def test_only_failed_or_edited_modules_run_again(check):
    commit("tests/test_once.py", module("os.mkdir('once')"))
    commit("tests/test_wrong.py", module("assert False"))
    assert check(SOME)[0] == 1
    commit("tests/test_wrong.py", module("pass"))
    code, report = check(SOME)
    assert (code, report["some"].endswith("2 passed")) == (0, True)
    commit("tests/test_once.py", module("os.mkdir('once')  # edited"))
    assert check(SOME)[1]["some"].endswith("1 failed, 1 passed")


def test_module_that_passes_unchanged_after_a_failure_is_named(check):
    commit("tests/test_race.py", module("os.stat('luck')"))
    assert check(SOME)[0] == 1
    Path("luck").touch()
    assert check(SOME)[1]["some"].endswith("1 passed, UNSTEADY: tests/test_race.py")


@pytest.mark.parametrize("options", ["", "-p xdist -n 1"])
@pytest.mark.parametrize("end", ["raise KeyboardInterrupt", "os._exit(1)"])
def test_module_that_was_cut_off_has_not_passed(check, options, end):
    commit("tests/test_cut.py", module("pass") + f"def test_last(): {end}")
    some = Part(Phase("some", tests=f"{options} tests/"))
    assert [check(some)[0], check(some)[0]] == [1, 1]


@pytest.mark.parametrize("options", ["", "-p xdist -n 1"])
def test_interrupt_keeps_the_finished_modules(check, monkeypatch, options):
    commit("tests/test_a.py", module("os.mkdir('once')"))
    commit(
        "tests/test_b.py", module("pass") + "def test_last():\n if not os.path.exists('go'): raise KeyboardInterrupt"
    )
    some = Part(Phase("some", tests=f"{options} tests/"))

    def interrupted(phase, **arguments):
        with pytest.raises(Failed):
            run_phase(phase, **arguments)
        raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr("tests.run.run_phase", interrupted)
        assert check(some) == (130, {"some": "not run"})
    Path("go").touch()
    code, report = check(some)
    assert (code, "3 passed" in report["some"]) == (0, True)


def test_edit_that_leaves_no_test_to_run_passes(check):
    commit("tests/test_once.py", module("os.mkdir('once')"))
    commit("tests/test_empty.py")
    assert check(SOME)[0] == 0
    commit("tests/test_empty.py", "# edited")
    assert check(SOME)[0] == 0


def test_parts_cover_every_folder_of_tests():
    named = {word for each in release_check.PARTS for word in each.phase.tests.split()}
    tests = Path(release_check.__file__).parent
    assert {f"tests/{path.relative_to(tests).parts[0]}" for path in tests.rglob("test_*.py")} <= named
