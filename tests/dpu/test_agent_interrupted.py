"""After a kill or power loss at any step of the first configuration, the next run resumes and repeats nothing."""

import pytest

from dpu_agent.config import LAST_GOOD, UPLINK
from dpu_shared.host_config import PATH
from dpu_shared.steps import Disruption
from tools.programs.waiting import eventually
from tools.virtual_dpu import dpu
from tools.virtual_dpu.qemu.vm import FUNCTIONS, KNOBS

NOTES = "/run/performed"
ENDED = f"""
import os, signal
from dpu_agent import apply
from dpu_agent.output.documents import step_document
from dpu_agent.model.steps import Step

made, perform = 0, apply.perform

def performed(action, machine):
    global made
    perform(action, machine)
    made += 1
    step = step_document(Step(action, ""))
    with open("{NOTES}", "a") as notes:
        notes.write(" ".join([step["name"], *(str(v) for v in step["arguments"].values() if v is not None)]) + "\\n")
    if made == LAST:
        END

apply.perform = performed
"""
"""Setup code that stops the unmodified agent right after its change number LAST, before it can observe the result."""


def killed_after(number):
    return ENDED.replace("LAST", str(number)).replace("END", "os.kill(os.getpid(), signal.SIGKILL)")


def waiting_after(number):
    return ENDED.replace("LAST", str(number)).replace("END", "signal.pause()")


RULES, OFFLOAD, RESTART = "InstallRules", "SetOffload True", "RestartVswitchd"
SWITCHDEV = [f"SetSwitchdev {function}" for function in FUNCTIONS]
PORT = ["NameUplink br-ex p0", "SetLink c1pf0hpf True", "AddPort br-ex c1pf0hpf", dpu.RECORD_MAC, dpu.INSTALL_SERVICE]
ALL = [RULES, *SWITCHDEV, OFFLOAD, RESTART, *PORT]
DURABLE = [RULES, SWITCHDEV[1], OFFLOAD, PORT[0], *PORT[2:]]
"""The steps that change the disk.

The udev rules and the eswitch modes are in memory. But each run first saves its configuration and the uplink. Switchdev
mode shows more about the uplink, so the run that changes the second function saves it again.
"""


def performed(vm):
    """Return the changes made so far by all runs."""
    return vm.run(f"cat {NOTES}").stdout.splitlines()


def disk(vm):
    """Return the state that survives a reboot: changed files and the OVS configuration."""
    files = vm.sh(
        "find /etc /usr /var/lib -xdev -newer /run/began -type f -not -name '*conf.db*' -not -path "
        "'*/libuuid/*' -exec sha256sum {} +"
    )
    return set((files + dpu.database(vm)).splitlines())


@pytest.fixture
def vm(shared_dpu_vm):
    """A DPU with a configuration file that allows every needed disruption, and nothing applied yet."""
    shared_dpu_vm.insert_card()
    dpu.configure(shared_dpu_vm, disruption=Disruption.LINK_FLAP)
    # Earlier tests may have left offload active in ovs-vswitchd, so the bridge may have offloaded flows.
    shared_dpu_vm.knob(0, "busy_with_flows", 0)
    yield shared_dpu_vm
    shared_dpu_vm.sh(f"rm -f {NOTES}")
    dpu.as_new(shared_dpu_vm)


@pytest.mark.long
def test_resumes_after_a_kill_at_each_step(vm):
    vm.bridge()
    vm.sh("touch /run/began")
    disks = [disk(vm)]
    for number in range(1, len(ALL) + 1):
        result = dpu.command(vm, "apply --retry-for 0", setup=killed_after(1))
        assert result.rc == 128 + 9, result.stdout
        assert performed(vm) == ALL[:number]
        disks.append(disk(vm))
    # Only the disk survives a reboot, and only the DURABLE steps change it.
    changes = {step: disks[number + 1] ^ disks[number] for number, step in enumerate(ALL)}
    assert [step for step, lines in changes.items() if lines] == DURABLE, changes
    assert {line.split()[-1] for line in changes[SWITCHDEV[1]]} == {UPLINK}
    rows = dpu.database(vm)
    result = dpu.configured(vm)
    assert result.done == []
    assert dpu.database(vm) == rows, "the same rows, each with its identity"
    assert dpu.sets(vm) == [1, 1]
    assert dpu.ports(vm) == ["c1pf0hpf", "p0"]


def test_kill_during_mode_change_does_not_repeat_it(vm):
    vm.knob(0, "set_ms", 600_000)
    pid = dpu.begin(vm, "apply --stage early --retry-for 0", log="/run/first.log")
    # Wait until the request is in the kernel, where it continues even if the process is killed.
    eventually(
        lambda: "mode_set" in vm.run(f"cat /proc/{pid}/task/*/stack").stdout, "the request for a mode", timeout=dpu.SOON
    )
    # Let the mode change finish only after the next run has started.
    vm.sh(f"kill -KILL {pid}; (sleep 2; echo 0 >{KNOBS}/{FUNCTIONS[0]}/set_ms) >/dev/null 2>&1 &")
    result = dpu.apply(vm, "--stage early --retry-for 60")
    assert result.rc == 0
    assert [step for step in result.done if step.startswith("SetSwitchdev")] == [f"SetSwitchdev {FUNCTIONS[1]}"]
    assert dpu.sets(vm) == [1, 1]


@pytest.mark.long
def test_resumes_after_power_loss_at_each_step(vm):
    """Only the `DURABLE` steps need testing, as shown above. The agent itself must sync whatever has to survive."""
    vm.sh("rm -f /etc/systemd/system/*.wants/{openvswitch-switch,ovs-record-hostname,ovs-configuration}.service")
    vm.bridge()
    vm.sh("sync")
    dpu.begin(vm, "apply --retry-for 0", log="/run/first.log", setup=waiting_after(3))
    assert changes(vm, 3) == [RULES, *SWITCHDEV]
    power_lost(vm)
    assert vm.read(LAST_GOOD) == vm.read(PATH)
    booted(vm)
    begin_cold(vm, waiting_after(1))
    assert changes(vm, 1) == [OFFLOAD]
    power_lost(vm)
    assert FUNCTIONS[0] in vm.read(UPLINK)
    booted(vm)
    assert vm.sh("ovs-vsctl get open_vswitch . other_config:hw-offload").strip() == '"true"'
    # hw-offload was set in an earlier boot, so ovs-vswitchd needs no restart.
    begin_cold(vm, waiting_after(len(PORT)))
    assert changes(vm, len(PORT)) == PORT
    # Every boot recreates br-ex and its ports, so the agent need not sync this step. Losing it is the case above.
    vm.sh("sync")
    power_lost(vm)
    booted(vm)
    assert dpu.ports(vm) == ["c1pf0hpf", "p0"]
    last = vm.run("dpu-agent apply --retry-for 30")
    # The agent may have to wait for the database, which has just started.
    done = [line for line in progress_lines(last.stdout) if not line.startswith("- waiting")]
    assert (last.rc, done) == (0, ["- set c1pf0hpf up …"]), last.stdout
    assert vm.sh("ovs-vsctl get interface c1pf0hpf error").strip() == "[]"
    assert dpu.sets(vm) == [1, 1]


def changes(vm, number):
    """Wait until a paused `apply` has made `number` changes, and return them."""
    eventually(lambda: len(performed(vm)) == number, f"{number} changes", timeout=dpu.SOON)
    return performed(vm)


def begin_cold(vm, setup):
    """Start `apply` in a new interpreter, and rerun it if the database times out on a slow machine."""
    vm.service("cut", f"until ({dpu.cold('apply --retry-for 0', setup=setup)}); do sleep 1; done")


def power_lost(vm):
    before = vm.boot_id()
    vm.reset()
    assert vm.boot_id() != before
    assert vm.sh(f"ls {NOTES} /run/udev/rules.d 2>/dev/null | wc -l; devlink dev").strip() == "0"


def booted(vm):
    """Simulate the boot order: the card, then the early stage, then Open vSwitch with its bridge."""
    vm.insert_card(rules=None)
    early = vm.run("dpu-agent apply --stage early")
    assert early.rc == 0, early.stdout
    assert progress_lines(early.stdout) == [
        "- install the udev rules for representors …",
        *(f"- put the eswitch of {function} into switchdev mode …" for function in FUNCTIONS),
    ]
    assert dpu.sets(vm) == [1, 1]
    vm.sh("systemctl start ovsdb-server ovs-vswitchd")
    if vm.run("ovs-vsctl br-exists br-ex").ok:
        vm.sh("ip link set p0 up; ip link set br-ex up")


def progress_lines(text):
    """Return the step lines in the output of `apply`."""
    return [line for line in text.splitlines() if line.startswith("- ")]
