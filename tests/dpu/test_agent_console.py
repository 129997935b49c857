"""The agent's output on a DPU's console, even when little else works, and its handling of a bad configuration file."""

import re
import shlex

import pytest

from dpu_agent.config import LAST_GOOD
from dpu_shared.host_config import PATH
from dpu_shared.steps import Disruption
from tests.unit.docpages import blocks, page, without
from tests.unit.typed_commands import ON_A_DPU, commands, filled
from tools.virtual_dpu.dpu import (
    CommandResult,
    command,
    configure,
    dry_run,
    elsewhere,
    get,
    nudge,
    ports,
    quick_start,
    ready,
    run_json,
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


def messages(result):
    """Return the message and hint of every problem and every failed observation."""
    selected = [*result.document["problems"], *result.document["unseen"]]
    return [message for one in selected for message in (one["message"], one["hint"])]


def test_suggested_commands_have_valid_syntax(done):
    """The kernel may reject a command because the card is virtual. Only the program's argument parsing is checked."""
    typed = [filled(one) for one in commands() if one.split()[0] in ON_A_DPU]
    assert {each[0] for each in typed} == set(ON_A_DPU)
    selected = "grep -v -e 'kernel answers' -e 'no port named' -e terminating | head -n 1"
    outputs = {shlex.join(each): done.run(f"timeout 2 {shlex.join(each)} 2>&1 | {selected}").stdout for each in typed}
    wrong = re.compile(
        r"unknown|unrecognized|invalid|requires at least|not found\.?$|expected", re.IGNORECASE | re.MULTILINE
    )
    assert {command: result for command, result in outputs.items() if wrong.search(result)} == {}


def test_status_observes_directly_without_agent(done):
    result = run_json(done, "status")
    assert (result.rc, result.document["source"], result.document["state"]) == (0, "observation", "Ready")
    text = done.run("dpu-agent status")
    assert (text.rc, text.stderr) == (0, "")
    assert text.stdout.startswith("Ready (AsConfigured)\n  The DPU is as configured.\n")
    assert "No agent is running; this status comes from observing the machine directly." in text.stdout


def test_observation_gives_same_plan_offline(done, tmp_path):
    here = dry_run(done)
    assert (here.rc, here.steps, here.held) == (0, [], [])
    there = elsewhere(command(done, "observe -o json").stdout, tmp_path)
    assert there == CommandResult(0, here.document, "")


@pytest.mark.long
def test_commands_of_the_manual_work(done):
    on_the_dpu = without(page("agent-console.md"), "## Without hardware")
    text = "".join(commands for language, commands in blocks(on_the_dpu) if language == "sh")
    assert "Ready (AsConfigured)" in done.sh(f"set -e; cd /run\n{text}", timeout=300)


def test_commands_work_without_ovsdb_or_network(dark, tmp_path):
    before, mode_changes = everything(dark), sets(dark)
    here = dry_run(dark)
    assert (here.rc, here.steps, here.held, here.reasons) == (1, [], [], ["OvsUnavailable"])
    assert all(message.endswith(".") for message in messages(here))
    observation = command(dark, "observe -o json")
    assert observation.rc == 0
    assert elsewhere(observation.stdout, tmp_path) == CommandResult(1, here.document, "")
    now = run_json(dark, "status")
    assert (now.rc, now.document["state"], now.document["reason"]) == (1, "Degraded", "OvsUnavailable")
    text = command(dark, "status").stdout
    assert text.startswith("Degraded (OvsUnavailable)\n")
    assert here.document["problems"][0]["message"] in text
    assert here.document["problems"][0]["hint"] in text
    assert (everything(dark), sets(dark)) == (before, mode_changes)


@pytest.fixture(scope="module")
def agent(done):
    """A configured DPU with the agent running."""
    quick_start(done)
    ready(done)
    return done


def test_status_comes_from_the_running_agent(agent):
    result = run_json(agent, "status")
    assert (result.rc, result.document["source"], result.document["state"]) == (0, "agent", "Ready")
    assert result.document["heartbeatAgeSeconds"] >= 0
    text = command(agent, "status")
    assert text.rc == 0
    assert "Reported by the running agent; its loop last made progress " in text.stdout


def kept(vm, reason, message):
    """Assert that the agent reports the bad file and keeps enforcing the last good configuration."""
    document = status(vm, lambda document: document["reason"] == reason, f"the reason {reason}")
    assert document["state"] == "Ready"
    result = get(vm, "/readyz")
    assert result.code == 200
    assert result.body.startswith(f"The host's network is ready. Warning: {message}")
    assert "The last good configuration remains in effect." in result.body
    vm.sh(f"ovs-vsctl --no-wait del-port br-ex {REPRESENTOR}")
    vm.sh(f"ovs-vsctl wait-until interface {REPRESENTOR} 'ofport>=1'")
    assert REPRESENTOR in ports(vm)


@pytest.mark.parametrize(
    ("change", "message"),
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
def test_invalid_config_keeps_last_good_one(agent, change, message):
    good, mode_changes = agent.read(LAST_GOOD), sets(agent)
    agent.sh(change)
    nudge(agent)
    kept(agent, "ConfigInvalid", message)
    assert (agent.read(LAST_GOOD), sets(agent)) == (good, mode_changes)
    configure(agent, disruption=Disruption.LINK_FLAP)
    nudge(agent)
    ready(agent)


def test_last_good_config_survives_restart(agent):
    good, mode_changes = agent.read(LAST_GOOD), sets(agent)
    stop(agent)
    agent.sh(f"rm {PATH}")
    quick_start(agent)
    kept(agent, "ConfigMissing", "There is no configuration file on this machine.")
    assert (agent.read(LAST_GOOD), sets(agent)) == (good, mode_changes)
    configure(agent, disruption=Disruption.LINK_FLAP)
    nudge(agent)
    ready(agent)
