"""The tools change the system only with consent, and tests that the system cannot run are skipped outside CI."""

import os
import subprocess
import sys

import pytest

from tools.programs import debs, directories, workstation
from tools.programs.errors import UnavailableError

MISSING = {"no-such-switch": "openvswitch-switch"}


class System:
    """A PATH with only the programs that a test adds. They record their arguments and change nothing."""

    def __init__(self, folder):
        self.folder = folder
        self._log = folder / "calls"
        self._log.touch()

    def add(self, name, script=""):
        (self.folder / name).write_text(f'#!/bin/sh\necho "{name} $*" >>"{self._log}"\n{script}\n')
        (self.folder / name).chmod(0o755)

    @property
    def calls(self):
        return self._log.read_text().splitlines()


@pytest.fixture
def system(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("DPU_LAB_CACHE", str(tmp_path / "cache"))
    monkeypatch.delenv(workstation.CONSENT, raising=False)
    monkeypatch.delenv("CI", raising=False)
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    monkeypatch.setattr(debs, "_sources", debs._sources.__wrapped__)
    monkeypatch.setattr(workstation, "_namespace_error", workstation._namespace_error.__wrapped__)
    made = System(tmp_path)
    made.add("sudo")
    return made


@pytest.mark.parametrize("consent", ["", "0"])
@pytest.mark.parametrize(
    ("manager", "advice"),
    [
        ("apt-get", "`sudo apt-get install --no-install-recommends openvswitch-switch`, or set DPU_CHANGE_SYSTEM=1"),
        ("dnf", "`sudo dnf install openvswitch`, or set DPU_CHANGE_SYSTEM=1"),
        ("pacman", r"these Debian packages: openvswitch-switch\.$"),
    ],
)
def test_missing_package_is_only_named(system, monkeypatch, manager, advice, consent):
    monkeypatch.setenv(workstation.CONSENT, consent)
    system.add(manager)
    with pytest.raises(UnavailableError, match=advice):
        workstation.require(MISSING)
    assert system.calls == []


def test_consent_installs_only_what_is_missing(system, monkeypatch):
    monkeypatch.setenv(workstation.CONSENT, "1")
    system.add("dnf")
    workstation.require(MISSING | {"dnf": "dnf"})
    (call,) = system.calls
    assert call.startswith("sudo ")
    assert call.endswith(" dnf install openvswitch -y")


@pytest.mark.usefixtures("system")
def test_sudo_needs_consent(monkeypatch):
    with pytest.raises(UnavailableError, match=r"Building needs root\. To continue, set DPU_CHANGE_SYSTEM=1"):
        workstation.root_prefix("Building")
    monkeypatch.setenv(workstation.CONSENT, "1")
    assert workstation.root_prefix("Building") == ["sudo"]


def test_apt_of_ubuntu_is_only_queried(system):
    system.add("apt-get", "echo 'Ubuntu|Packages|http://127.0.0.1:9/|noble|Ubuntu'")
    with pytest.raises(UnavailableError, match="install --no-install-recommends openvswitch-switch"):
        debs.files_of("no-such-switch", ("openvswitch-switch",))
    assert [call.split()[:2] for call in system.calls] == [["apt-get", "indextargets"]]


def test_missing_package_lists_are_fetched_into_the_cache(system):
    system.add("apt-get")
    with pytest.raises(UnavailableError):
        debs.sources()
    (update,) = [call for call in system.calls if " update " in call]
    assert update.startswith("apt-get ")
    assert f"Dir::State::lists={directories.cache()}/" in update


def test_forbidden_namespaces_are_unavailable(system):
    system.add("unshare", "echo 'Operation not permitted' >&2; exit 1")
    with pytest.raises(UnavailableError, match="cannot create namespaces: Operation not permitted"):
        workstation.unshare("--net")


TESTS = """
import pytest
from tools.programs import workstation

@pytest.fixture(scope="module")
def switch():
    workstation.require({"no-such-switch": "openvswitch-switch"})

@pytest.mark.parametrize("number", [1, 2])
def test_switch(switch, number):
    pass

def test_udev():
    workstation.require({"no-such-udevadm": "udev"})
"""


def run_tests(system, text, *options):
    system.add("dnf")
    (system.folder / "test_needs.py").write_text(text)
    command = [sys.executable, "-m", "pytest", "-q", "-p", "tests.unavailable", *options]
    environment = os.environ | {"PYTHONPATH": str(directories.REPOSITORY), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    return subprocess.run(command, cwd=system.folder, env=environment, capture_output=True, text=True, check=False)


def test_skipped_tests_get_one_summary_line(system):
    done = run_tests(system, TESTS, "-p", "xdist.plugin", "-n", "1")
    (line,) = [line for line in done.stdout.splitlines() if "install" in line]
    assert done.returncode == 0
    assert line.startswith("This system cannot run 3 of the tests. To include them, run `")
    assert line.endswith("dnf install openvswitch systemd-udev`.")


def test_ci_skips_nothing(system, monkeypatch):
    monkeypatch.setenv("CI", "true")
    assert "1 failed, 2 errors" in run_tests(system, TESTS).stdout


def test_core_tests_are_never_skipped(system):
    done = run_tests(system, f"{TESTS}\npytestmark = pytest.mark.core", "-o", "markers=core")
    assert "1 failed, 2 errors" in done.stdout
