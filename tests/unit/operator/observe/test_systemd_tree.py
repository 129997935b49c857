"""Checks the DPU's files with systemd's own verifier and with shellcheck. `tests/boot` runs them."""

import re
import subprocess
from pathlib import Path

import pytest

from dpu_operator.observe.systemd_tree import OURS
from dpu_shared import host_config
from tools.programs import packages, workstation

UNITS = OURS / "etc" / "systemd" / "system"
REMOVAL = OURS / "usr" / "local" / "share" / "dpu-network-operator" / "dpu-agent-removal.service"
AGENT, IMAGE, BOOT = (UNITS / f"dpu-agent{name}.service" for name in ("", "-image", "-boot"))
COMMANDS = ("/usr/local/bin/dpu-agent", "/usr/local/bin/dpu-agent-image", "/usr/bin/udevadm")


def run(*argv):
    return subprocess.run(argv, capture_output=True, text=True, timeout=60, check=False)


def verify(unit, folder):
    """Return the output of `systemd-analyze verify` for a unit, with stubs for the DPU's commands."""
    workstation.require({"systemd-analyze": "systemd"})
    text = unit.read_text()
    for command in COMMANDS:
        stub = folder / Path(command).name
        stub.write_text("#!/bin/true\n")
        stub.chmod(0o755)
        text = re.sub(rf"=(-?){command}(?=\s)", rf"=\1{stub}", text)
    copy = folder / unit.name
    copy.write_text(text)
    found = run("systemd-analyze", "verify", "--man=no", "--recursive-errors=no", copy)
    return found.stdout + found.stderr + (f"exit status {found.returncode}" if found.returncode else "")


@pytest.mark.parametrize("unit", [*sorted(UNITS.glob("*.service")), REMOVAL], ids=lambda unit: unit.name)
def test_systemd_accepts_each_unit(tmp_path, unit):
    assert verify(unit, tmp_path) == ""


@pytest.mark.parametrize(
    ("before", "after"),
    [("RestartSec=", "RestartSecs="), ("Restart=always", "Restart=alwyas"), ("ExecStart=/", "ExecStart=no/")],
)
def test_systemd_would_report_a_mistake(tmp_path, before, after):
    corrupted = tmp_path / "spoiled"
    corrupted.mkdir()
    wrong = corrupted / AGENT.name
    wrong.write_text(AGENT.read_text().replace(before, after))
    assert verify(wrong, tmp_path) != ""


class Unit:
    """The words of a unit file by section and key. A repeated key appends to the earlier values."""

    def __init__(self, path):
        self.values = {}
        section = ""
        for line in path.read_text().splitlines():
            if line.startswith("["):
                section = line.strip("[]")
            elif "=" in line and not line.startswith("#"):
                key, value = line.split("=", 1)
                self.values.setdefault(section, {}).setdefault(key, []).extend(value.split())

    def entries(self, section, key):
        return self.values[section].get(key, [])


@pytest.mark.parametrize("unit", [AGENT, IMAGE], ids=lambda unit: unit.name)
def test_boot_does_not_wait_for_the_agent_or_image(unit):
    parsed = Unit(unit)
    assert parsed.entries("Unit", "Before") == ["shutdown.target"]
    assert parsed.entries("Install", "WantedBy") == ["multi-user.target"]
    assert set(parsed.values["Install"]) == {"WantedBy"}, (
        "with RequiredBy, other units would fail together with the agent"
    )
    # systemd orders a target after what it wants, unless the wanted unit has no default dependencies.
    assert parsed.entries("Unit", "DefaultDependencies") == ["no"]
    assert {"sysinit.target", "basic.target"} <= set(parsed.entries("Unit", "After"))
    assert parsed.entries("Unit", "Conflicts") == ["shutdown.target"]
    assert parsed.entries("Unit", "StartLimitIntervalSec") == ["0"], "systemd never stops restarting it"


def test_early_stage_is_bounded_and_precedes_the_network():
    unit = Unit(BOOT)
    before = set(unit.entries("Unit", "Before"))
    assert {"NetworkManager.service", "ovs-vswitchd.service", "network.target"} <= before
    assert not {"network-pre.target", "ovsdb-server.service"} & before, "they would wait for nothing"
    assert not {"network.target", "network-online.target", "dbus.service"} & set(unit.entries("Unit", "After"))
    assert "settle" not in unit.entries("Service", "ExecStartPre"), "the agent waits for udev, after its imports"
    stop, start = (int(unit.entries("Service", f"Timeout{each}Sec")[0]) for each in ("Stop", "Start"))
    assert start + stop <= 90
    started = unit.entries("Service", "ExecStart")
    assert int(started[started.index("--retry-for") + 1]) < start, "it must report its result"
    assert set(unit.values["Install"]) == {"WantedBy"}


def test_openvswitch_module_is_loaded_before_the_early_stage():
    """It cannot be loaded while a devlink request is blocked."""
    for key in ("Wants", "After"):
        assert "modprobe@openvswitch.service" in Unit(BOOT).entries("Unit", key)


def test_units_need_the_config_and_a_finished_ignition():
    assert host_config.PATH in Unit(AGENT).entries("Unit", "ConditionPathExists")
    assert host_config.PATH in Unit(BOOT).entries("Unit", "ConditionPathExists")
    for unit in (IMAGE, BOOT):
        assert "!/etc/ignition-machine-config-encapsulated.json" in Unit(unit).entries("Unit", "ConditionPathExists")


@pytest.mark.parametrize("name", ["dpu-agent", "dpu-agent-image"])
def test_shellcheck_accepts_each_script(name):
    found = run(packages.packaged_or_own("shellcheck"), "--norc", OURS / "usr" / "local" / "bin" / name)
    assert found.stdout + found.stderr == ""
