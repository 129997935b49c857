"""udev as the agent sees it: whether its rules count, and what it has udev do."""

import stat
import threading
from pathlib import Path

import pytest

from dpu_agent.dpu import udev
from dpu_agent.dpu.commands import Commands
from dpu_agent.dpu.events import Events
from dpu_agent.dpu.services import Systemd, bridge_builder_unit
from dpu_agent.dpu.udev import RULES, MachineUdev, is_relevant_event, packaged_rules
from dpu_agent.machine import MachineError
from dpu_agent.model.observation import BridgeBuilder, Rules
from dpu_agent.paths import Paths

NAME = "82-dpu-network-operator.rules"
LATER = "a rule of another release\n"


class MachineFiles:
    """A machine's folders, and commands that note how they are called."""

    def __init__(self, folder):
        self.paths = Paths(folder / "root", folder / "sys", folder / "proc", folder / "run")
        self.commands = folder / "bin"
        self.log = folder / "log"
        for each in (self.paths.root, self.paths.run, self.commands):
            each.mkdir()
        self.says("udevadm")
        self.says("systemctl")

    def says(self, command, rest=""):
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


def test_they_are_the_udev_and_services_of_the_contract(machine):
    parts = (machine.udev, Systemd(machine.runner()))
    assert all(parts)


def test_the_machineconfig_carries_the_very_same_rules():
    """Else the agent would take the MachineConfig's file for one that somebody edited."""
    tree = Path(__file__).parents[2] / "systemd" / "etc/udev/rules.d"
    assert RULES.name == NAME
    assert (tree / NAME).read_bytes() == packaged_rules()


@pytest.mark.parametrize("folder", ["etc", "run", "usr/local/lib", "usr/lib", "lib"])
def test_the_same_rules_count_in_every_folder_that_udev_reads(machine, folder):
    assert machine.udev.rules() is Rules.ABSENT
    machine.rules(folder, packaged_rules())
    assert machine.udev.rules() is Rules.PRESENT


def test_other_text_in_etc_is_an_edit_whatever_else_there_is(machine):
    machine.rules("etc", LATER)
    machine.rules("run", packaged_rules())
    assert machine.udev.rules() is Rules.EDITED


def test_rules_masked_in_etc_are_an_edit(machine):
    path = machine.rules("etc", "")
    path.unlink()
    path.symlink_to("/dev/null")
    (machine.paths.root / "dev").mkdir()
    (machine.paths.root / "dev/null").write_text("")
    assert machine.udev.rules() is Rules.EDITED


def test_only_the_first_file_of_the_name_counts(machine):
    machine.rules("run", LATER)
    machine.rules("usr/lib", packaged_rules())
    assert machine.udev.rules() is Rules.ABSENT
    machine.rules("etc", packaged_rules())
    assert machine.udev.rules() is Rules.PRESENT


def test_rules_that_cannot_be_read_are_an_error_and_not_absent(machine):
    machine.rules("etc", "").unlink()
    (machine.paths.root / "etc/udev/rules.d" / NAME).mkdir()
    with pytest.raises(MachineError, match="cannot be read"):
        machine.udev.rules()


def test_rules_are_installed_in_run_and_read_by_udevd(machine):
    machine.rules("run", LATER)
    machine.udev.install_rules()
    folder = machine.paths.run / "udev/rules.d"
    assert [path.name for path in folder.iterdir()] == [NAME]
    assert (folder / NAME).read_bytes() == packaged_rules()
    assert stat.S_IMODE((folder / NAME).stat().st_mode) == 0o644
    assert machine.called == ["udevadm control --reload"]
    assert machine.udev.rules() is Rules.PRESENT
    assert list(machine.paths.root.iterdir()) == [], "nothing of the MachineConfig's is touched"


def test_a_netdev_is_triggered_as_if_it_were_added_and_waited_for(machine):
    machine.udev.trigger("enp3s0f0nc1pf0")
    assert machine.called == [
        "udevadm trigger --action=add /sys/class/net/enp3s0f0nc1pf0",
        "udevadm settle --timeout=50",
    ]


def test_udev_is_waited_for_while_it_has_events_to_handle(machine, monkeypatch):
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


def test_in_a_container_commands_are_the_machines_own(machine):
    """Needs root, as the agent does."""
    # The same root by another name, so that it is changed to all the same.
    Systemd(Commands(Path("/proc/self/root"), path=str(machine.commands))).restart_vswitchd()
    assert machine.called == ["systemctl restart --job-mode=ignore-dependencies ovs-vswitchd.service"]
    with pytest.raises(
        MachineError, match="`systemctl restart` failed with exit status 1: systemctl: No such file or dir"
    ):
        Systemd(Commands(machine.paths.root, path=str(machine.commands))).restart_vswitchd()


@pytest.mark.parametrize(("says", "to_come"), [("echo 71", True), ("echo", False), ("exit 1", False)])
def test_an_early_stage_is_to_come_as_long_as_systemd_has_a_job_for_it(machine, says, *, to_come):
    machine.says("systemctl", says)
    assert Systemd(machine.runner()).early_stage_pending() is to_come
    assert machine.called == ["systemctl show --value --property=Job dpu-agent-boot.service"]


def test_a_systemd_that_is_too_busy_to_answer_may_have_an_early_stage_to_come(machine):
    machine.says("systemctl", "exec sleep 60")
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
def test_how_far_the_service_is_that_builds_the_bridges_is_systemds_word(machine, state, exited, seen):
    machine.says(
        "systemctl", f"echo LoadState=loaded; echo ActiveState={state}; echo ExecMainExitTimestampMonotonic={exited}"
    )
    assert Systemd(machine.runner()).bridge_builder() == BridgeBuilder("ovs-configuration.service", **seen)


def test_a_machine_without_such_a_service_has_nobody_who_builds_bridges(machine):
    machine.says("systemctl", "echo LoadState=not-found; echo ActiveState=inactive")
    assert Systemd(machine.runner()).bridge_builder() == BridgeBuilder()


def test_nmstate_builds_the_bridges_where_an_administrator_has_described_them(machine):
    applied = machine.paths.root / "etc/nmstate/openshift/applied"
    applied.parent.mkdir(parents=True)
    applied.touch()
    assert bridge_builder_unit(machine.paths.root) == "nmstate.service"
    applied.unlink()
    assert bridge_builder_unit(machine.paths.root) == "ovs-configuration.service"


def test_a_command_that_fails_is_quoted(machine):
    machine.says("systemctl", "echo first; echo 'Job for ovs-vswitchd.service failed.' >&2; exit 3")
    with pytest.raises(MachineError) as caught:
        Systemd(machine.runner()).restart_vswitchd()
    assert caught.value.message == (
        "`systemctl restart` failed with exit status 3: Job for ovs-vswitchd.service failed."
    )
    assert "journalctl -u ovs-vswitchd.service" in caught.value.hint


def test_a_command_that_is_missing_is_named(machine):
    (machine.commands / "udevadm").unlink()
    with pytest.raises(MachineError, match="`udevadm control` cannot be run: No such file or directory"):
        machine.udev.install_rules()


def test_a_command_that_hangs_is_not_waited_for_for_ever(machine, monkeypatch):
    machine.says("udevadm", "exec sleep 600")
    monkeypatch.setattr(udev, "TRIGGER_SECONDS", 0.3)
    with pytest.raises(MachineError, match=r"`udevadm trigger` did not finish within 0\.3 s"):
        machine.udev.trigger("p0")


def test_without_udev_its_database_is_an_error_and_not_an_answer(machine):
    with pytest.raises(MachineError, match="database does not exist"):
        machine.udev.unmanaged("lo")
    with pytest.raises(MachineError, match="udev is not running"):
        machine.udev.watch(print)


def test_the_database_says_whether_udev_has_handled_a_netdev_and_whose_it_is(machine):
    database, netdev = machine.paths.run / "udev/data", machine.paths.sys / "class/net/c1pf0hpf"
    database.mkdir(parents=True)
    assert (machine.udev.unmanaged("c1pf0hpf"), machine.udev.awaits("c1pf0hpf")) == (False, True), (
        "there is none of that name"
    )
    netdev.mkdir(parents=True)
    (netdev / "ifindex").write_text("7\n")
    assert (machine.udev.unmanaged("c1pf0hpf"), machine.udev.awaits("c1pf0hpf")) == (False, True)
    (database / "n7").write_text("I:8123456\nE:ID_NET_DRIVER=mlx5_core\nE:NM_UNMANAGED=1\nG:systemd\n")
    assert (machine.udev.unmanaged("c1pf0hpf"), machine.udev.awaits("c1pf0hpf")) == (True, False)


@pytest.mark.parametrize(
    ("path", "wakes"),
    [
        ("/devices/pci0000:00/0000:00:00.0/0000:03:00.0/net/c1pf0hpf", True),
        ("/devices/platform/MLNXBF17:00/net/oob_net0", True),
        ("/devices/virtual/net/veth1234", False),
    ],
)
def test_a_pods_netdev_wakes_nobody(path, *, wakes):
    assert is_relevant_event(path) is wakes


def test_a_watch_ends_when_it_is_closed(machine):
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
