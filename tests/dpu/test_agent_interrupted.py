"""Killed or without power after any step of a first configuration: the next run goes on from there, and repeats nothing."""

import pytest

from dpu_agent.config import LAST_GOOD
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
"""Ends the agent right after its change number LAST, before it can look at what it did. The agent itself is as it is."""


def killed_after(number):
    return ENDED.replace("LAST", str(number)).replace("END", "os.kill(os.getpid(), signal.SIGKILL)")


def waiting_after(number):
    return ENDED.replace("LAST", str(number)).replace("END", "signal.pause()")


RULES, OFFLOAD, RESTART = "InstallRules", "SetOffload True", "RestartVswitchd"
SWITCHDEV = [f"SetSwitchdev {function}" for function in FUNCTIONS]
PORT = ["NameUplink br-ex p0", "SetLink c1pf0hpf True", "AddPort br-ex c1pf0hpf"]
ALL = [RULES, *SWITCHDEV, OFFLOAD, RESTART, *PORT]
DURABLE = [RULES, OFFLOAD, PORT[0], PORT[-1]]
"""After these the disk is another one. The rules are in memory, and before them the agent has kept its configuration."""


def performed(vm):
    """The changes made so far, over all runs."""
    return vm.run(f"cat {NOTES}").stdout.splitlines()


def disk(vm):
    """What an agent of the next boot finds on the disk: files that have changed, and Open vSwitch's configuration."""
    files = vm.sh(
        "find /etc /usr /var/lib -xdev -newer /run/began -type f -not -name '*conf.db*' -not -path '*/libuuid/*' -exec sha256sum {} +"
    )
    return set((files + dpu.database(vm)).splitlines())


@pytest.fixture
def vm(shared_dpu_vm):
    """A DPU with its configuration, and nothing of it done; whatever a step disturbs is allowed."""
    shared_dpu_vm.insert_card()
    dpu.configure(shared_dpu_vm, disruption=Disruption.LINK_FLAP)
    # Flows of the live bridge may be offloaded, since an ovs-vswitchd of the tests before may have that in force.
    shared_dpu_vm.knob(0, "busy_with_flows", 0)
    yield shared_dpu_vm
    shared_dpu_vm.sh(f"rm -f {NOTES}")
    dpu.as_new(shared_dpu_vm)


def test_killed_after_each_step_in_turn_the_next_run_goes_on_with_the_following_one(vm):
    vm.bridge()
    vm.sh("touch /run/began")
    disks = [disk(vm)]
    for number in range(1, len(ALL) + 1):
        result = dpu.command(vm, "apply --retry-for 0", setup=killed_after(1))
        assert result.rc == 128 + 9, result.stdout
        assert performed(vm) == ALL[:number]
        disks.append(disk(vm))
    # A boot finds nothing but the disk. After all but these steps it finds the same one as after the step before.
    changes = {step: disks[number + 1] ^ disks[number] for number, step in enumerate(ALL)}
    assert [step for step, lines in changes.items() if lines] == DURABLE, changes
    rows = dpu.database(vm)
    answer = dpu.configured(vm)
    assert answer.done == []
    assert dpu.database(vm) == rows, "the same rows, each with its identity"
    assert dpu.sets(vm) == [1, 1]
    assert dpu.ports(vm) == ["c1pf0hpf", "p0"]


def test_killed_while_the_card_changes_its_mode_the_next_run_waits_for_it_and_does_not_ask_again(vm):
    vm.knob(0, "set_ms", 600_000)
    pid = dpu.begin(vm, "apply --stage early --retry-for 0", log="/run/first.log")
    # In the kernel, in a request that goes on whatever becomes of the process.
    eventually(
        lambda: "mode_set" in vm.run(f"cat /proc/{pid}/stack").stdout, "the request for a mode", timeout=dpu.SOON
    )
    # The change ends when the next run has begun.
    vm.sh(f"kill -KILL {pid}; (sleep 2; echo 0 >{KNOBS}/{FUNCTIONS[0]}/set_ms) >/dev/null 2>&1 &")
    answer = dpu.apply(vm, "--stage early --retry-for 60")
    assert answer.rc == 0
    assert [step for step in answer.done if step.startswith("SetSwitchdev")] == [f"SetSwitchdev {FUNCTIONS[1]}"]
    assert dpu.sets(vm) == [1, 1]


def test_after_a_power_loss_at_any_step_each_boot_leads_on_to_the_same_dpu(vm):
    """At each of the `DURABLE` ones; see the test above for the others. What must outlive it, the agent itself sees onto the disk."""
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
    booted(vm)
    assert vm.sh("ovs-vsctl get open_vswitch . other_config:hw-offload").strip() == '"true"'
    # What is marked as set under an ovs-vswitchd of another boot needs no other start.
    begin_cold(vm, waiting_after(3))
    assert changes(vm, 3) == PORT
    # Each boot makes br-ex and its ports anew, so that this one need not be on the disk. Where it isn't, all is as above.
    vm.sh("sync")
    power_lost(vm)
    booted(vm)
    assert dpu.ports(vm) == ["c1pf0hpf", "p0"]
    last = vm.run("dpu-agent apply --retry-for 30")
    # A database that has just started may be waited for.
    done = [line for line in told(last.stdout) if not line.startswith("- waiting")]
    assert (last.rc, done) == (0, ["- set c1pf0hpf up …"]), last.stdout
    assert vm.sh("ovs-vsctl get interface c1pf0hpf error").strip() == "[]"
    assert dpu.sets(vm) == [1, 1]


def changes(vm, number):
    """The first so many changes of an `apply` that then stands still."""
    eventually(lambda: len(performed(vm)) == number, f"{number} changes", timeout=dpu.SOON)
    return performed(vm)


def begin_cold(vm, setup):
    """An `apply` after a boot, and another where a slow machine's database has not answered it in time."""
    vm.service("cut", f"until ({dpu.cold('apply --retry-for 0', setup=setup)}); do sleep 1; done")


def power_lost(vm):
    before = vm.boot_id()
    vm.reset()
    assert vm.boot_id() != before
    assert vm.sh(f"ls {NOTES} /run/udev/rules.d 2>/dev/null | wc -l; devlink dev").strip() == "0"


def booted(vm):
    """What a boot does: the card is there first, then comes the early stage, and then Open vSwitch with its bridge."""
    vm.insert_card(rules=None)
    early = vm.run("dpu-agent apply --stage early")
    assert early.rc == 0, early.stdout
    assert told(early.stdout) == [
        "- install the udev rules for representors …",
        *(f"- put the eswitch of {function} into switchdev mode …" for function in FUNCTIONS),
    ]
    assert dpu.sets(vm) == [1, 1]
    vm.sh("systemctl start ovsdb-server ovs-vswitchd")
    if vm.run("ovs-vsctl br-exists br-ex").ok:
        vm.sh("ip link set p0 up; ip link set br-ex up")


def told(text):
    """The steps that an `apply` says it begins."""
    return [line for line in text.splitlines() if line.startswith("- ")]
