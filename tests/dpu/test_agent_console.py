"""What a person on a DPU's console is told, also when next to nothing works, and what a bad configuration file changes."""

import re
import shlex

import pytest

from dpu_agent.config import LAST_GOOD
from dpu_shared.host_config import PATH
from dpu_shared.steps import Disruption
from tests.unit.typed_commands import ON_A_DPU, commands, filled
from tools.virtual_dpu.dpu import (
    Said,
    command,
    configure,
    dry_run,
    elsewhere,
    get,
    nudge,
    ports,
    quick_start,
    ready,
    said,
    sets,
    status,
    stop,
)

REPRESENTOR = "c1pf0hpf"


@pytest.fixture(scope="module")
def done(running_dpu_vm):
    """A DPU as configured; no agent runs."""
    stop(running_dpu_vm)
    return running_dpu_vm


@pytest.fixture
def dark(done):
    """The database and the management network are down; there never was a kubelet or an API server."""
    # By a signal: `systemctl stop` ends ovs-vswitchd as well, and starting that takes the longest.
    done.sh("kill $(pidof ovsdb-server); while pidof ovsdb-server; do sleep 0.05; done; ip link set oob_net0 down")
    yield done
    done.sh("ip link set oob_net0 up; ip address replace 10.0.2.15/24 dev oob_net0; systemctl start ovsdb-server")


def everything(vm):
    """All that an agent could have changed."""
    return vm.sh(f"""sha256sum /etc/openvswitch/conf.db {PATH} $(ls {LAST_GOOD} 2>/dev/null)
        find /etc/udev /run/udev/rules.d /run/systemd/system /var/lib -newer /etc/openvswitch/conf.db 2>/dev/null | sort
        ip -brief link; ip -brief address; ip route; devlink port; devlink dev eswitch show pci/0000:03:00.0""")


def sentences(answer):
    """What is wrong and what to do, of all problems and of what could not be seen."""
    told = [*answer.document["problems"], *answer.document["unseen"]]
    return [sentence for one in told for sentence in (one["message"], one["hint"])]


def test_every_command_that_a_person_is_told_to_type_on_a_dpu_is_taken_there(done):
    """The kernel may say no, since the card is a virtual one; what counts is that the program has understood."""
    typed = [filled(one) for one in commands() if one.split()[0] in ON_A_DPU]
    assert {each[0] for each in typed} == set(ON_A_DPU)
    told = "grep -v -e 'kernel answers' -e 'no port named' -e terminating | head -n 1"
    answers = {shlex.join(each): done.run(f"timeout 2 {shlex.join(each)} 2>&1 | {told}").stdout for each in typed}
    wrong = re.compile(
        r"unknown|unrecognized|invalid|requires at least|not found\.?$|expected", re.IGNORECASE | re.MULTILINE
    )
    assert {command: answer for command, answer in answers.items() if wrong.search(answer)} == {}


def test_without_an_agent_the_status_is_what_a_look_shows(done):
    answer = said(done, "status")
    assert (answer.rc, answer.document["source"], answer.document["state"]) == (0, "observation", "Ready")
    text = done.run("dpu-agent status")
    assert (text.rc, text.stderr) == (0, "")
    assert text.stdout.startswith("Ready (AsConfigured)\n  The DPU is as configured.\n")
    assert "No agent is running; this status comes from observing the machine directly." in text.stdout


def test_a_dpu_as_configured_gets_the_same_plan_elsewhere(done, tmp_path):
    here = dry_run(done)
    assert (here.rc, here.steps, here.held) == (0, [], [])
    there = elsewhere(command(done, "observe -o json").stdout, tmp_path)
    assert there == Said(0, here.document, "")


def test_what_a_dpu_as_configured_says_in_the_dark(dark, tmp_path):
    before, asked = everything(dark), sets(dark)
    here = dry_run(dark)
    assert (here.rc, here.steps, here.held, here.reasons) == (1, [], [], ["OvsUnavailable"])
    assert all(sentence.endswith(".") for sentence in sentences(here))
    observation = command(dark, "observe -o json")
    assert observation.rc == 0
    assert elsewhere(observation.stdout, tmp_path) == Said(1, here.document, "")
    now = said(dark, "status")
    assert (now.rc, now.document["state"], now.document["reason"]) == (1, "Degraded", "OvsUnavailable")
    text = command(dark, "status").stdout
    assert text.startswith("Degraded (OvsUnavailable)\n")
    assert here.document["problems"][0]["message"] in text
    assert here.document["problems"][0]["hint"] in text
    assert (everything(dark), sets(dark)) == (before, asked)


@pytest.fixture(scope="module")
def agent(done):
    """With the service running."""
    quick_start(done)
    ready(done)
    return done


def test_with_an_agent_the_status_is_what_that_says(agent):
    answer = said(agent, "status")
    assert (answer.rc, answer.document["source"], answer.document["state"]) == (0, "agent", "Ready")
    assert answer.document["heartbeatAgeSeconds"] >= 0
    text = command(agent, "status")
    assert text.rc == 0
    assert "Reported by the running agent; its loop last made progress " in text.stdout


def kept(vm, reason, sentence):
    """The agent tells of the file, and does what the last good configuration says."""
    document = status(vm, lambda document: document["reason"] == reason, f"the reason {reason}")
    assert document["state"] == "Degraded"
    answer = get(vm, "/readyz")
    assert answer.code == 503
    assert answer.body.startswith(sentence)
    assert "The last good configuration remains in effect." in answer.body
    vm.sh(f"ovs-vsctl --no-wait del-port br-ex {REPRESENTOR}")
    vm.sh(f"ovs-vsctl wait-until interface {REPRESENTOR} 'ofport>=1'")
    assert REPRESENTOR in ports(vm)


@pytest.mark.parametrize(
    ("change", "sentence"),
    [
        (
            f"sed -i s/LinkFlap/Everything/ {PATH}",
            f"{PATH} is not valid: the host configuration has an invalid maxDisruption",
        ),
        (f"echo '{{' >{PATH}", f"{PATH} is not valid: the host configuration is not valid JSON: in line 2, "),
        (
            f"""sed -i 's/"schemaVersion": 1/"schemaVersion": 2/' {PATH}""",
            f"{PATH} is not valid: the host configuration has schema version 2",
        ),
    ],
    ids=["no-such-value", "no-JSON", "a-newer-version"],
)
def test_an_invalid_configuration_changes_nothing_and_the_last_good_one_stays_in_force(agent, change, sentence):
    good, asked = agent.read(LAST_GOOD), sets(agent)
    agent.sh(change)
    nudge(agent)
    kept(agent, "ConfigInvalid", sentence)
    assert (agent.read(LAST_GOOD), sets(agent)) == (good, asked)
    configure(agent, disruption=Disruption.LINK_FLAP)
    nudge(agent)
    ready(agent)


def test_without_a_configuration_the_last_good_one_stays_in_force_also_after_a_restart(agent):
    good, asked = agent.read(LAST_GOOD), sets(agent)
    stop(agent)
    agent.sh(f"rm {PATH}")
    quick_start(agent)
    kept(agent, "ConfigMissing", "There is no configuration file on this machine.")
    assert (agent.read(LAST_GOOD), sets(agent)) == (good, asked)
    configure(agent, disruption=Disruption.LINK_FLAP)
    nudge(agent)
    ready(agent)
