"""What the command prints while it runs, waits and stops, and what its options accept."""

import io
import os
import shlex
import signal
from types import SimpleNamespace

import pytest

from dpu_operator.hosts import command_loop
from dpu_operator.hosts.plan.names import SRIOV_CONFIG_REF
from dpu_operator.hosts.plan.steps import pod_status
from dpu_operator.kube.errors import ApiError, Unreachable
from dpu_operator.model.kinds import NODE
from dpu_operator.model.objects import Ref
from dpu_shared.errors import UserError
from tests.unit.operator.cli_runner import CONFIG, is_error_with_hint, run
from tests.unit.operator.hosts.hand_over_world import DPU, HOST, pod
from tools.lab.cluster import mco_rules
from tools.lab.hosts import workers


def test_dry_run_shows_checks_and_steps(world, command):
    checks, _, steps = command.hand_over("--dry-run").out.partition("Steps:\n")
    assert "  ok       operator     The operator runs and serves tenant-1/cluster.\n" in checks
    assert steps.splitlines()[::5] == [
        f"  1. Cordon and taint {HOST}.",
        "  6. Uncordon it, unless it was cordoned before.",
    ]
    world.set_pool("dpu-host", paused=True)
    assert "  failed   pool " in command.hand_over("--dry-run", code=3).out
    assert command.take_back("--dry-run").out == f"{HOST} needs no change.\n"
    assert world.tenant.writes == []


def test_dry_run_of_prepare_writes_nothing(bare, command):
    assert "  creates MachineConfigPool dpu-host\n" in command("prepare", "--dry-run", code=0).out
    assert bare.tenant.writes == []


def after_start(world, command, change):
    command.meanwhile = lambda: world.cordoned() and change()


def test_wait_quotes_the_dpus_ovnkube(world, command):
    world.break_dpu_pod("I0101 10:00:00.0 1 a.go:1] starting\nF0101 10:00:01.0 1 a.go:2] invalid encap IP")
    assert command.waits("hand-over") == (
        "Waiting for pod tenant-1/ovnkube-node-0 on dpu-0 to be ready. "
        'Container ovnkube-controller exited with code 1: "invalid encap IP".'
    )


@pytest.mark.parametrize(
    ("kind", "state", "message"),
    [
        ("containerStatuses", {"waiting": {"reason": "ErrImagePull", "message": "denied"}}, 'ErrImagePull: "denied".'),
        ("initContainerStatuses", {"running": {"startedAt": "2026-01-01T00:00:00Z"}}, "ovn is still running."),
        ("containerStatuses", {"running": {}}, "Container ovn is not ready yet."),
    ],
)
def test_wait_describes_a_container_that_has_not_exited(kind, state, message):
    assert pod_status({"status": {kind: [{"name": "ovn", "state": state}]}}).endswith(message)


def test_wait_quotes_the_device_plugin(world, command):
    after_start(world, command, lambda: world.tenant.patch_now(SRIOV_CONFIG_REF, {"spec": {"featureGates": None}}))
    wait = command.waits("hand-over")
    assert wait.startswith(f"Waiting for Node {HOST} to offer openshift.io/mgmtvf.")
    assert 'sriov-device-plugin-init exited with code 1: "failed to set annotation on pod' in wait


def test_wait_quotes_the_machine_config_daemon(world, command):
    def fail(*_):
        world.annotate(HOST, {mco_rules.STATE: "Degraded", mco_rules.REASON: "no space left"})

    world._daemon = fail
    assert "Node dpu-host-0 is Degraded: no space left." in command.waits("hand-over")


def test_wait_names_terminating_pods(world, command):
    stuck = pod("db")
    stuck["metadata"]["finalizers"] = ["example.com/backup"]
    world.tenant.put(stuck)
    assert command.waits("hand-over") == "Waiting for pod shop/db to terminate. Finalizers: example.com/backup."


def test_host_does_not_reboot_if_its_dpu_goes_down(world, command):
    world.tenant.put(pod("web"))
    after_start(world, command, lambda: world.infra.patch_now(Ref(NODE, None, DPU), {"spec": {"unschedulable": True}}))
    assert "The DPU dpu-0 is cordoned or not Ready." in command.waits("hand-over")
    assert world.reboots == []


def test_hand_over_waits_for_the_operators_drain(world, command):
    world.annotate(HOST, {"dpu.openshift.io/drained-for": "tenant-1/cluster dpu-0"})
    assert command.waits("hand-over").startswith(f"Waiting for the operator to release Node {HOST}.")


def test_wait_for_a_missing_pod_quotes_the_operator(world, command):
    world.infra_api.delete("v1/Pod", "ovnkube-node-0", "tenant-1")
    status = {"conditions": [{"type": "OvnKubeReady", "status": "False", "message": "No image."}]}
    world.infra_api.patch("dpu.openshift.io/v1/OVNKubeConfig", "cluster", {"status": status}, "tenant-1")
    assert command.waits("hand-over").endswith('OvnKubeReady of OVNKubeConfig tenant-1/cluster says: "No image".')
    assert world.tenant.writes == []


@pytest.mark.parametrize(
    "error",
    [
        Unreachable("connection refused"),
        pytest.param(ApiError(503, "Unavailable", "no leader"), marks=pytest.mark.exhaustive),
    ],
)
def test_unavailable_tenant_is_waited_for(world, command, error):
    failures = iter([error] * 3)
    world.tenant.refuse = lambda verb, _: next(failures, None) if verb == "patch" else None
    assert command.hand_over().out.count("Waiting for the API server. The tenant cluster at") == 1


@pytest.mark.parametrize(
    ("writes", "state"),
    [
        pytest.param(
            1, "it is cordoned, tainted, Ready. It runs its own Open vSwitch and ovnkube.", marks=pytest.mark.exhaustive
        ),
        pytest.param(
            2, "Its reboot has been requested, and happens without this command.", marks=pytest.mark.exhaustive
        ),
        (3, "it is cordoned, tainted, not Ready. It has no pod network until you continue or go back."),
        pytest.param(4, "Its pod network depends on its DPU.", marks=pytest.mark.exhaustive),
    ],
)
def test_interrupt_prints_the_state_and_both_commands(world, command, writes, state):
    command.interrupt_after(writes)
    cause, described, resume, back = command.hand_over("-f", CONFIG, code=130).err.splitlines()
    assert cause == "Interrupted."
    assert described.startswith(f"{HOST} is partly handed over: ")
    assert described.endswith(state)
    rest = f"-f {shlex.quote(str(CONFIG))} --tenant-kubeconfig tenant --infra-kubeconfig infra --yes {HOST}"
    assert resume == f"To continue: dpu-operator hosts hand-over {rest}"
    assert back == f"To go back:  dpu-operator hosts take-back {rest}"


def test_sigterm_prints_the_state(world, command):
    def terminate():
        command.meanwhile = lambda: None
        os.kill(os.getpid(), signal.SIGTERM)

    after_start(world, command, terminate)
    assert "is partly handed over" in command.hand_over(code=130).err


def test_timeout_prints_the_wait_and_the_state(served, command, monkeypatch):
    served.break_dpu_pod("invalid encap IP")
    monkeypatch.setattr(command_loop, "FIRST_INTERVAL", 60.0)
    # The first observation leaves a millisecond, to which the pause is shortened.
    monkeypatch.setattr(command_loop, "time", SimpleNamespace(monotonic=lambda: 0.999 * command.observations))
    cause, state, *_ = command.hand_over("--timeout", "1s", code=4).err.splitlines()
    assert cause.startswith("Timed out after 1 s. Waiting for pod tenant-1/ovnkube-node-0 on dpu-0 to be ready.")
    assert state.endswith("Its pod network depends on its DPU.")


def test_missing_permission_prints_the_state(world, command):
    world.tenant.refuse = lambda verb, _: ApiError(403, "Forbidden", "no") if verb == "patch" else None
    error = command.hand_over(code=1).err
    assert "change nodes and evict pods" in error
    assert "It runs its own Open vSwitch and ovnkube." in error


@pytest.mark.parametrize(
    ("typed", "options", "code"),
    [("yes\n", [], 0), ("no\n", [], 1), pytest.param("", ["--yes"], 0, marks=pytest.mark.exhaustive)],
)
def test_terminal_is_prompted_first(world, command, monkeypatch, typed, options, code):  # noqa: PLR0917 - three are fixtures
    terminal = io.StringIO(typed)
    monkeypatch.setattr(terminal, "isatty", lambda: True)
    monkeypatch.setattr("sys.stdin", terminal)
    command("hand-over", HOST, *options, code=code)
    assert (workers.NETWORK_LABEL in world.labels()) == bool(world.tenant.writes) == (code == 0)


@pytest.mark.parametrize("verb", ["hand-over", "take-back"])
def test_unknown_node_is_an_error(world, command, verb):
    outcome = command.confirmed(verb, "dpu-host-9", code=1)
    assert is_error_with_hint(outcome.err)
    assert outcome.err.startswith("error: The tenant has no node dpu-host-9.\n")
    assert "such as: dpu-host-0, dpu-host-1" in outcome.err
    assert (outcome.out, world.tenant.writes) == ("", [])


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (("hand-over", ""), "is empty"),
        (("hand-over",), "either the names of hosts"),
        (("hand-over", HOST, "--all"), "either the names of hosts"),
        (("take-back", HOST, "--all"), "either the names of hosts"),
        (("hand-over", "--all", "-l", "a=b"), "not allowed with"),
        (("hand-over", "-l", ""), "is empty"),
        (("hand-over", "--all", "--max-unavailable", "0"), "is not a valid number"),
        (("hand-over", HOST, "--timeout", "soon"), "is not a valid duration"),
        (("hand-over", HOST, "--timeout=-5"), "is not a valid duration"),
        (("take-back", HOST, "-f", "-"), "add --yes"),
        (("take-back", HOST, "--verify"), "unrecognized arguments: --verify"),
        (("prepare", "--primary-networks=many"), "--primary-networks: 'many' is not a valid number"),
        (("list", "--primary-networks=1"), "unrecognized arguments: --primary-networks"),
        (("list", "--timeout=1m"), "unrecognized arguments: --timeout"),
        (("list", "-f", CONFIG, "--tenant=tenant-1"), "use one of them"),
    ],
)
def test_invalid_command_line(command, words, message):
    assert message in command(*words, code=2).err


@pytest.mark.parametrize("options", [[], ["--debug"]])
def test_debug_shows_the_error_that_stopped_a_rollout(world, command, capsys, monkeypatch, options):
    async def failing_run(*_):
        raise UserError("Access was denied.", "Log in again.")

    monkeypatch.setattr(command_loop.Rollout, "run", failing_run)
    clusters = ("--tenant-kubeconfig=tenant", "--infra-kubeconfig=infra")
    code, _, err = run(capsys, *options, "hosts", "hand-over", HOST, "--yes", *clusters)
    assert code == 1
    assert ("in failing_run" in err) == bool(options)
