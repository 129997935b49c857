"""The agent's output on a DPU's console, even when little else works, and its handling of a bad configuration file."""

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
    """A configured DPU with no running agent."""
    stop(running_dpu_vm)
    return running_dpu_vm


@pytest.fixture
def dark(done):
    """A DPU with ovsdb-server and the management network down, and no kubelet or API server."""
    # Use a signal: `systemctl stop` would also stop ovs-vswitchd, which is slow to start.
    done.sh("kill $(pidof ovsdb-server); while pidof ovsdb-server; do sleep 0.05; done; ip link set oob_net0 down")
    yield done
    done.sh("ip link set oob_net0 up; ip address replace 10.0.2.15/24 dev oob_net0; systemctl start ovsdb-server")


def everything(vm):
    """Return all state that an agent could have changed."""
    return vm.sh(f"""sha256sum /etc/openvswitch/conf.db {PATH} $(ls {LAST_GOOD} 2>/dev/null)
        find /etc/udev /run/udev/rules.d /run/systemd/system /var/lib -newer /etc/openvswitch/conf.db 2>/dev/null | sort
        ip -brief link; ip -brief address; ip route; devlink port; devlink dev eswitch show pci/0000:03:00.0""")


def sentences(answer):
    """Return the message and hint of every problem and every failed observation."""
    told = [*answer.document["problems"], *answer.document["unseen"]]
    return [sentence for one in told for sentence in (one["message"], one["hint"])]


def test_suggested_commands_have_valid_syntax(done):
    """The kernel may reject a command because the card is virtual. Only the program's argument parsing is checked."""
    typed = [filled(one) for one in commands() if one.split()[0] in ON_A_DPU]
    assert {each[0] for each in typed} == set(ON_A_DPU)
    told = "grep -v -e 'kernel answers' -e 'no port named' -e terminating | head -n 1"
    answers = {shlex.join(each): done.run(f"timeout 2 {shlex.join(each)} 2>&1 | {told}").stdout for each in typed}
    wrong = re.compile(
        r"unknown|unrecognized|invalid|requires at least|not found\.?$|expected", re.IGNORECASE | re.MULTILINE
    )
    assert {command: answer for command, answer in answers.items() if wrong.search(answer)} == {}


def test_status_observes_directly_without_agent(done):
    answer = said(done, "status")
    assert (answer.rc, answer.document["source"], answer.document["state"]) == (0, "observation", "Ready")
    text = done.run("dpu-agent status")
    assert (text.rc, text.stderr) == (0, "")
    assert text.stdout.startswith("Ready (AsConfigured)\n  The DPU is as configured.\n")
    assert "No agent is running; this status comes from observing the machine directly." in text.stdout


def test_observation_gives_same_plan_offline(done, tmp_path):
    here = dry_run(done)
    assert (here.rc, here.steps, here.held) == (0, [], [])
    there = elsewhere(command(done, "observe -o json").stdout, tmp_path)
    assert there == Said(0, here.document, "")


def test_commands_work_without_ovsdb_or_network(dark, tmp_path):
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
    """A configured DPU with the agent running."""
    quick_start(done)
    ready(done)
    return done


def test_status_comes_from_the_running_agent(agent):
    answer = said(agent, "status")
    assert (answer.rc, answer.document["source"], answer.document["state"]) == (0, "agent", "Ready")
    assert answer.document["heartbeatAgeSeconds"] >= 0
    text = command(agent, "status")
    assert text.rc == 0
    assert "Reported by the running agent; its loop last made progress " in text.stdout


def kept(vm, reason, sentence):
    """Assert that the agent reports the bad file and keeps enforcing the last good configuration."""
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
def test_invalid_config_keeps_last_good_one(agent, change, sentence):
    good, asked = agent.read(LAST_GOOD), sets(agent)
    agent.sh(change)
    nudge(agent)
    kept(agent, "ConfigInvalid", sentence)
    assert (agent.read(LAST_GOOD), sets(agent)) == (good, asked)
    configure(agent, disruption=Disruption.LINK_FLAP)
    nudge(agent)
    ready(agent)


def test_last_good_config_survives_restart(agent):
    good, asked = agent.read(LAST_GOOD), sets(agent)
    stop(agent)
    agent.sh(f"rm {PATH}")
    quick_start(agent)
    kept(agent, "ConfigMissing", "There is no configuration file on this machine.")
    assert (agent.read(LAST_GOOD), sets(agent)) == (good, asked)
    configure(agent, disruption=Disruption.LINK_FLAP)
    nudge(agent)
    ready(agent)
