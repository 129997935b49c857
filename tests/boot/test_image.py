"""dpu-agent-image installs the agent atomically, and the previous agent keeps running until then."""

import pytest

from tests.boot.script_sandbox import STATE, Result
from tools.programs import processes
from tools.programs.waiting import eventually

EFFECTS = ("podman", "rm", "mkdir", "cp", "sync", "mv", "ln", "systemctl", "timeout")
"""The commands with which the script changes the machine."""
GIVE_UP = 'kill "$(cat /pid)"'
SHORT = "exec /usr/bin/sleep 0.1"


def bring(machine, image):
    return machine.run("sh", "-c", "echo $$ >/pid; exec dpu-agent-image", env={"DPU_AGENT_IMAGE": image})


def agent_output(machine, *arguments):
    """Run the installed agent and return its output."""
    result = machine.run("dpu-agent", *arguments)
    return (result.out + result.err).strip()


def test_installs_agent_and_removes_its_image(machine, agents):
    image = agents("one", 'echo "one: $*"')
    result = bring(machine, image)
    assert (result.code, result.out) == (0, f"The agent of {image} is in place.\n")
    assert machine.systemctl_calls() == [
        "enable --quiet dpu-agent-removal.service",
        "restart --no-block dpu-agent.service",
    ]
    assert agent_output(machine, "apply", "--dry run") == "one: apply --dry run"
    assert machine.sh("podman images --quiet") == ""


def test_pulls_from_mirror(machine, agents, registry):
    image = agents("one", 'echo "one: $*"').replace(registry.host, "registry.invalid/dpu")
    machine.mirror("registry.invalid/dpu", registry.host)
    assert bring(machine, image) == Result(0, f"The agent of {image} is in place.\n", "")


@pytest.mark.parametrize("size", [100, 100_000], ids=["half-a-file", "not-enabled"])
def test_repairs_removal_unit_after_power_loss(machine, agents, size):
    name = "dpu-agent-removal.service"
    ours, there = f"/usr/local/share/dpu-network-operator/{name}", f"/etc/systemd/system/{name}"
    machine.sh(f"head -c {size} {ours} >{there}")
    assert bring(machine, agents("one", 'echo "one: $*"')).code == 0
    machine.sh(f"cmp {ours} {there} && cmp {ours} /etc/systemd/system/multi-user.target.wants/{name}")


def test_next_boot_needs_no_registry(machine, agents):
    image = agents("one", 'echo "one: $*"')
    bring(machine, image)
    machine.systemctl_calls()
    machine.stub("podman", "exit 125")
    assert bring(machine, image) == Result(0, "", "")
    assert machine.systemctl_calls() == ["is-system-running --wait"], "it is checked only after the boot"


def test_falls_back_if_agent_is_missing(machine, agents):
    for name in ("one", "two", "three"):
        bring(machine, agents(name, f'echo "{name}: $*"'))
        assert agent_output(machine).startswith(name)
    assert len(machine.sh(f"ls {STATE}/trees").split()) == 2
    machine.sh(f"rm -r $(readlink -f {STATE}/agent)/opt")
    assert agent_output(machine, "status") == "two: status"
    bring(machine, agents("three"))
    assert agent_output(machine, "status") == "three: status"


def test_falls_back_if_agent_crash_loops(machine, agents):
    for name in ("one", "two"):
        bring(machine, agents(name, f'echo "{name}: $*"'))
    starts = [agent_output(machine, "run") for _ in range(5)]
    assert starts[:4] == ["two: run"] * 4
    assert starts[4].startswith("one: run\nThe agent was started five times within three minutes.")
    assert agent_output(machine, "status") == "two: status", "a person's commands are no starts of the service"
    bring(machine, agents("three", 'echo "three: $*"'))
    assert agent_output(machine, "run") == "three: run"


def test_early_stage_falls_back_after_crash_loop(machine, agents):
    early = ("apply", "--stage", "early")
    for name, before in (("one", ""), ("two", "one"), ("three", "one")):
        bring(machine, agents(name, f'echo "{name}: $*"'))
        assert agent_output(machine, *early) == f"{name}: apply --stage early"
        if before:
            for _ in range(5):
                agent_output(machine, "run")
            machine.sh("rm -r /run/dpu-agent")  # simulate a reboot
            assert agent_output(machine, *early).startswith(f"{before}: apply --stage early\nThe agent kept crashing")
            assert agent_output(machine, "run") == f"{name}: run", "the late stage has time to try again"


def test_infrequent_restarts_cause_no_fallback(machine, agents):
    for name in ("one", "two"):
        bring(machine, agents(name, f'echo "{name}: $*"'))
    machine.sh(
        "mkdir -p /run/dpu-agent && read -r now _ </proc/uptime && now=${now%.*} && "
        "echo $((now - 900)) $((now - 200)) $((now - 100)) $((now - 50)) $now >/run/dpu-agent/starts"
    )
    assert agent_output(machine, "run") == "two: run"


def test_retries_until_registry_is_reachable(machine, agents, registry, tmp_path):
    image = agents("one", 'echo "one: $*"')
    bring(machine, agents("two", 'echo "two: $*"'))
    machine.trust("127.0.0.1:1")  # podman now tries TLS with our plain HTTP registry, and fails
    machine.stub("sleep", SHORT)
    command = machine.command("dpu-agent-image", env={"DPU_AGENT_IMAGE": image})
    trying = processes.start("dpu-agent-image", command, tmp_path)
    eventually(lambda: "Retrying in 10 s." in trying.log_tail(), "its second attempt")
    assert f"The agent's image {image} can't be pulled. Check that its registry is reachable and has it." in (
        trying.log_tail()
    )
    assert agent_output(machine) == "two:"
    machine.trust(registry.host)
    assert trying.wait(60)
    assert trying.exit_code() == 0
    assert agent_output(machine) == "one:"


@pytest.mark.parametrize("name", ["scratch", "broken"])
def test_broken_agent_never_replaces_working_one(machine, agents, name, tmp_path):
    bring(machine, agents("one", 'echo "one: $*"'))
    image = agents(name, "exit 1", shell=name != "scratch")
    machine.stub("sleep", GIVE_UP)
    result = bring(machine, image)
    assert result.err.startswith(f"The agent of {image} does not run here. Use an image that is built for ")
    assert agent_output(machine) == "one:"
    assert len(machine.sh(f"ls {STATE}/trees").split()) == 1, "nothing is left of it"


def test_full_disk_keeps_current_agent(machine, agents):
    machine.sh(f"mkdir -p {STATE} && mount -t tmpfs -o size=3m tmpfs {STATE}")
    bring(machine, agents("one", 'echo "one: $*"'))
    machine.sh(f"head -c 1500000 /dev/zero >{STATE}/filling || :")
    machine.stub("sleep", GIVE_UP)
    result = bring(machine, agents("two", 'echo "two: $*"'))
    assert f"The agent's image can't be unpacked to {STATE}/trees. Check that 1 GiB is free." in result.err
    assert agent_output(machine) == "one:"
    assert len(machine.sh(f"ls {STATE}/trees").split()) == 1
    assert machine.sh("podman images --quiet") == "", "the image's copy does not take room either"


def test_recovers_from_a_kill_at_any_step(machine, agents):
    """A power failure also loses unsynced data, which is why the script runs `sync` before it renames."""
    machine.write("/count", "0")
    machine.write("/last", "-1")
    images = [agents(name, f'echo "{name}: $*"') for name in ("one", "two")]
    bring(machine, images[0])
    for name in EFFECTS:
        real = machine.sh(f"command -v {name}").strip()
        if name != "systemctl":
            machine.stub(
                name,
                f"""n=$(cat /count); echo $((n + 1)) >/count
                [ "$n" -ne "$(cat /last)" ] || {{ kill -KILL "$(cat /pid)"; exit 1; }}
                exec {real} "$@" """,
            )
    cut = 0
    for last in range(100):
        wanted = images[(last + 1) % 2]
        machine.sh(f"rm -rf $(readlink -f {STATE}/agent-before) {STATE}/agent-before")  # force a full install
        machine.write("/count", "0")
        machine.write("/last", str(last))
        if bring(machine, wanted).code == 0:
            break
        cut += 1
        assert agent_output(machine) in ("one:", "two:"), f"cut off before its effect number {last}"
        machine.write("/last", "-1")
        assert bring(machine, wanted).code == 0
        assert agent_output(machine) == ("one:" if wanted == images[0] else "two:")
    assert cut > 10
    assert machine.sh("podman images --quiet") == ""
