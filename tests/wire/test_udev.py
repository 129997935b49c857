"""Tests for the agent's use of udev and systemd: whether its rules are in effect, and the commands that it runs."""

import json
import stat
import subprocess
import sys
import threading
from pathlib import Path

import pytest
import pyudev

from dpu_agent.dpu import udev
from dpu_agent.dpu.commands import Commands
from dpu_agent.dpu.events import Events
from dpu_agent.dpu.services import Systemd, bridge_builder_unit
from dpu_agent.dpu.udev import RULES, MachineUdev, is_relevant_event, packaged_rules
from dpu_agent.machine import MachineError
from dpu_agent.model.observation import BridgeBuilder, Rules
from dpu_agent.paths import Paths, command_prefix
from tools.programs import workstation

NAME = "82-dpu-network-operator.rules"
LATER = "a rule of another release\n"


class MachineFiles:
    """A machine's folders, and stub commands that log their arguments."""

    def __init__(self, folder):
        self.paths = Paths(folder / "root", folder / "sys", folder / "proc", folder / "run")
        self.commands = folder / "bin"
        self.log = folder / "log"
        for each in (self.paths.root, self.paths.run, self.commands):
            each.mkdir()
        self.stub("udevadm")
        self.stub("systemctl")

    def stub(self, command, rest=""):
        script = self.commands / command
        script.write_text(f'#!/bin/sh\nPATH=/usr/bin:/bin\necho "{command} $*" >> {self.log}\n{rest}\n')
        script.chmod(0o755)

    def runner(self):
        return Commands(Path("/"), path=str(self.commands))

    @property
    def udev(self):
        return MachineUdev(self.paths, self.runner())

    @property
    def called(self):
        return self.log.read_text().splitlines() if self.log.exists() else []

    def rules(self, folder, text):
        base = self.paths.run if folder == "run" else self.paths.root / folder
        path = base / "udev/rules.d" / NAME
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(text if isinstance(text, bytes) else text.encode())
        return path


@pytest.fixture
def machine(tmp_path):
    return MachineFiles(tmp_path)


def test_constructors_run_no_command_and_write_no_file(machine):
    MachineUdev(machine.paths, machine.runner())
    Systemd(machine.runner())
    assert machine.called == []
    assert [*machine.paths.root.iterdir(), *machine.paths.run.iterdir()] == []


def test_machine_config_ships_identical_rules():
    """Otherwise the agent would treat the MachineConfig's file as edited by an administrator."""
    tree = Path(__file__).parents[2] / "systemd" / "etc/udev/rules.d"
    assert RULES.name == NAME
    assert (tree / NAME).read_bytes() == packaged_rules()


@pytest.mark.parametrize("folder", ["etc", "run", "usr/local/lib", "usr/lib", "lib"])
def test_rules_are_found_in_every_udev_folder(machine, folder):
    assert machine.udev.rules() is Rules.ABSENT
    machine.rules(folder, packaged_rules())
    assert machine.udev.rules() is Rules.PRESENT


def test_different_rules_in_etc_count_as_edited(machine):
    machine.rules("etc", LATER)
    machine.rules("run", packaged_rules())
    assert machine.udev.rules() is Rules.EDITED


def test_rules_masked_in_etc_count_as_edited(machine):
    path = machine.rules("etc", "")
    path.unlink()
    path.symlink_to("/dev/null")
    (machine.paths.root / "dev").mkdir()
    (machine.paths.root / "dev/null").write_text("")
    assert machine.udev.rules() is Rules.EDITED


def test_highest_priority_rules_file_wins(machine):
    machine.rules("run", LATER)
    machine.rules("usr/lib", packaged_rules())
    assert machine.udev.rules() is Rules.ABSENT
    machine.rules("etc", packaged_rules())
    assert machine.udev.rules() is Rules.PRESENT


def test_unreadable_rules_are_an_error(machine):
    machine.rules("etc", "").unlink()
    (machine.paths.root / "etc/udev/rules.d" / NAME).mkdir()
    with pytest.raises(MachineError, match="cannot be read"):
        machine.udev.rules()


def test_rules_are_installed_in_run_and_reloaded(machine):
    machine.rules("run", LATER)
    machine.udev.install_rules()
    folder = machine.paths.run / "udev/rules.d"
    assert [path.name for path in folder.iterdir()] == [NAME]
    assert (folder / NAME).read_bytes() == packaged_rules()
    assert stat.S_IMODE((folder / NAME).stat().st_mode) == 0o644
    assert machine.called == ["udevadm control --reload"]
    assert machine.udev.rules() is Rules.PRESENT
    assert list(machine.paths.root.iterdir()) == [], "nothing of the MachineConfig's is touched"


def test_trigger_sends_an_add_event_and_settles(machine):
    machine.udev.trigger("enp3s0f0nc1pf0")
    assert machine.called == [
        "udevadm trigger --action=add /sys/class/net/enp3s0f0nc1pf0",
        "udevadm settle --timeout=50",
    ]


def test_settle_waits_for_an_empty_udev_queue(machine, monkeypatch):
    queue = machine.paths.run / "udev/queue"
    queue.parent.mkdir()
    queue.touch()
    monkeypatch.setattr(udev, "SETTLE_SECONDS", 0.05)
    with pytest.raises(MachineError, match="has not handled all events"):
        machine.udev.settle()
    monkeypatch.setattr(udev, "SETTLE_SECONDS", 20.0)
    threading.Timer(0.05, queue.unlink).start()
    machine.udev.settle()
    assert not queue.exists()


def test_only_ovs_vswitchd_is_restarted(machine):
    Systemd(machine.runner()).restart_vswitchd()
    assert machine.called == ["systemctl restart --job-mode=ignore-dependencies ovs-vswitchd.service"]


def test_container_runs_the_machines_own_commands(machine, monkeypatch):
    as_root = workstation.unshare()  # only root may change the root directory, and the agent is root
    monkeypatch.setattr("dpu_agent.dpu.commands.command_prefix", lambda root: (*as_root, *command_prefix(root)))
    # The same root under another path, so that the root is still changed.
    Systemd(Commands(Path("/proc/self/root"), path=str(machine.commands))).restart_vswitchd()
    assert machine.called == ["systemctl restart --job-mode=ignore-dependencies ovs-vswitchd.service"]
    with pytest.raises(
        MachineError, match="`systemctl restart` failed with exit status 1: systemctl: No such file or dir"
    ):
        Systemd(Commands(machine.paths.root, path=str(machine.commands))).restart_vswitchd()


@pytest.mark.parametrize(("stub", "to_come"), [("echo 71", True), ("echo", False), ("exit 1", False)])
def test_early_stage_is_pending_while_it_has_a_job(machine, stub, *, to_come):
    machine.stub("systemctl", stub)
    assert Systemd(machine.runner()).early_stage_pending() is to_come
    assert machine.called == ["systemctl show --value --property=Job dpu-agent-boot.service"]


def test_early_stage_is_pending_if_systemd_times_out(machine):
    machine.stub("systemctl", "exec sleep 60")
    assert Systemd(machine.runner(), timeout=0.1).early_stage_pending()


@pytest.mark.parametrize(
    ("state", "exited", "seen"),
    [
        ("inactive", 0, {}),
        ("activating", 0, {}),
        ("activating", 4711, {}),
        ("inactive", 4711, {"ended": True}),
        ("active", 4711, {"ended": True}),
        ("failed", 4711, {"ended": True, "failed": True}),
    ],
    ids=["to come", "at work", "at work again", "done", "done, as nmstate is", "failed"],
)
def test_bridge_builder_state_comes_from_systemd(machine, state, exited, seen):
    machine.stub(
        "systemctl", f"echo LoadState=loaded; echo ActiveState={state}; echo ExecMainExitTimestampMonotonic={exited}"
    )
    assert Systemd(machine.runner()).bridge_builder() == BridgeBuilder("ovs-configuration.service", **seen)


def test_missing_unit_means_no_bridge_builder(machine):
    machine.stub("systemctl", "echo LoadState=not-found; echo ActiveState=inactive")
    assert Systemd(machine.runner()).bridge_builder() == BridgeBuilder()


def test_nmstate_is_the_bridge_builder_if_applied(machine):
    applied = machine.paths.root / "etc/nmstate/openshift/applied"
    applied.parent.mkdir(parents=True)
    applied.touch()
    assert bridge_builder_unit(machine.paths.root) == "nmstate.service"
    applied.unlink()
    assert bridge_builder_unit(machine.paths.root) == "ovs-configuration.service"


def test_failed_command_error_includes_its_output(machine):
    machine.stub("systemctl", "echo first; echo 'Job for ovs-vswitchd.service failed.' >&2; exit 3")
    with pytest.raises(MachineError) as caught:
        Systemd(machine.runner()).restart_vswitchd()
    assert caught.value.message == (
        "`systemctl restart` failed with exit status 3: Job for ovs-vswitchd.service failed."
    )
    assert "journalctl -u ovs-vswitchd.service" in caught.value.hint


def test_missing_command_is_named(machine):
    (machine.commands / "udevadm").unlink()
    with pytest.raises(MachineError, match="`udevadm control` cannot be run: No such file or directory"):
        machine.udev.install_rules()


def test_hanging_command_times_out(machine, monkeypatch):
    machine.stub("udevadm", "exec sleep 600")
    monkeypatch.setattr(udev, "TRIGGER_SECONDS", 0.3)
    with pytest.raises(MachineError, match=r"`udevadm trigger` did not finish within 0\.3 s"):
        machine.udev.trigger("p0")


def test_missing_udev_is_an_error(machine):
    with pytest.raises(MachineError, match="database does not exist"):
        machine.udev.unmanaged("lo")
    with pytest.raises(MachineError, match="udev is not running"):
        machine.udev.watch(print)


DATABASE_PROGRAM = """
import json, pathlib
from dpu_agent.dpu.commands import Commands
from dpu_agent.dpu.udev import MachineUdev
from dpu_agent.paths import Paths

root = pathlib.Path("/")
udev, entry = MachineUdev(Paths(root), Commands(root)), root / "run/udev/data/n1"
entry.parent.mkdir(parents=True)
seen = {name: (udev.unmanaged(name), udev.awaits(name)) for name in ("gone", "lo")}
for name, more in (("handled", ""), ("managed", "E:NM_UNMANAGED=0\\n"), ("unmanaged", "E:NM_UNMANAGED=1\\n")):
    entry.write_text(f"I:8123456\\nE:ID_NET_DRIVER=mlx5_core\\n{more}G:systemd\\n")
    seen[name] = udev.unmanaged("lo"), udev.awaits("lo")
print(json.dumps(seen))
"""


def test_database_shows_handled_and_unmanaged_netdevs():
    """libudev reads only the real paths, so this runs with a private /run. The loopback netdev has index 1."""
    workstation.require({"mount": "mount"})
    script = 'mount -t tmpfs tmpfs /run && exec "$0" -c "$1"'
    command = [*workstation.unshare("--mount"), "sh", "-c", script, sys.executable, DATABASE_PROGRAM]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout) == {
        "gone": [False, True],
        "lo": [False, True],
        "handled": [False, False],
        "managed": [False, False],
        "unmanaged": [True, False],
    }


def test_missing_libudev_is_an_error(machine, monkeypatch):
    def missing():
        raise ImportError("No library named udev")

    monkeypatch.setattr(pyudev, "Context", missing)
    (machine.paths.run / "udev/data").mkdir(parents=True)
    (machine.paths.run / "udev/control").touch()
    for call in (lambda: machine.udev.awaits("lo"), lambda: machine.udev.watch(print)):
        with pytest.raises(MachineError, match="libudev cannot be loaded: No library named udev"):
            call()


@pytest.mark.parametrize(
    ("path", "wakes"),
    [
        ("/devices/pci0000:00/0000:00:00.0/0000:03:00.0/net/c1pf0hpf", True),
        ("/devices/platform/MLNXBF17:00/net/oob_net0", True),
        ("/devices/virtual/net/veth1234", False),
    ],
)
def test_pod_netdev_events_are_ignored(path, *, wakes):
    assert is_relevant_event(path) is wakes


def test_close_stops_the_watch_thread(machine):
    machine.rules("run", "")
    (machine.paths.run / "udev/control").write_text("")
    before = threading.active_count()
    watch = machine.udev.watch(lambda _: None)
    assert watch.alive
    for _ in range(2):
        watch.close()
    assert isinstance(watch, Events)
    assert not watch._thread.is_alive()
    assert threading.active_count() == before
