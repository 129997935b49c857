"""Each flag of earlier releases is an alias of a verb. All other tests use the verbs."""

import io
import json
import shlex

import pytest
import yaml

from dpu_operator.commands.hosts import workload_patch
from dpu_operator.hosts.plan.virtual_functions import TOLERATION
from dpu_operator.model.kinds import DEPLOYMENT
from tests.unit.operator.cli_runner import CONFIG
from tests.unit.operator.hosts.hand_over_world import HOST, SHOP, pod, prepared_world
from tests.unit.operator.hosts.unprepared_clusters import obj

CLUSTERS = ("-f", CONFIG, "--kubeconfig", "tenant", "--infra", "infra")
SELECTOR = f"kubernetes.io/hostname={HOST}"
MOVE_OPTIONS = "--max-unavailable=2 --timeout=1h --allow-stranded=all"


def unprepared(_world, _command):
    pass


def prepared(world, _command):
    world.restore(prepared_world(len(world.hosts)))


def blocked(world, command):
    prepared(world, command)
    world.tenant.put(pod("alone", owner=None))


def handed_over(world, command):
    prepared(world, command)
    command.hand_over()


def run_and_undo(world, command, *words):
    """Return the command's outcome, its writes and the hosts' states, and put the clusters back as they were."""
    before = world.copy()
    world.tenant.writes.clear()
    result = command.exactly(*words), world.tenant.written(), world.states()
    world.restore(before)
    return result


@pytest.mark.parametrize(
    ("arrange", "flags", "verb", "code"),
    [
        (unprepared, "", "prepare --print=yaml", 0),
        (unprepared, "-o json", "prepare --print=json", 0),
        (unprepared, "--apply --ip-forwarding", "prepare --ip-forwarding --yes", 0),
        (unprepared, "--apply --dry-run", "prepare --dry-run", 0),
        (unprepared, "--apply --primary-networks=1", "prepare --primary-networks=1 --yes", 3),
        (prepared, "--list", "list", 0),
        (prepared, f"--list -l {SELECTOR} -o json", f"list -l {SELECTOR} -o json", 0),
        (prepared, "--remove", "remove --yes", 0),
        (prepared, f"--hand-over {HOST} --verify -o json", f"hand-over {HOST} --verify --yes -o json", 0),
        (prepared, f"--hand-over --all --dry-run {MOVE_OPTIONS}", f"hand-over --all --dry-run {MOVE_OPTIONS}", 0),
        (prepared, f"--hand-over dpu-host-2 --hand-over {HOST} --dry-run", f"hand-over dpu-host-2 {HOST} --dry-run", 0),
        (blocked, f"--hand-over {HOST}", f"hand-over {HOST} --yes", 3),
        (handed_over, f"--take-back {HOST} -o json", f"take-back {HOST} --yes -o json", 0),
    ],
)  # fmt: skip
def test_flag_has_the_effect_and_output_of_its_verb(bare, command, arrange, flags, verb, code):  # noqa: PLR0917 - two are fixtures
    """Without a terminal, a flag needs no --yes."""
    arrange(bare, command)
    by_flag = run_and_undo(bare, command, *CLUSTERS, *flags.split())
    by_verb = run_and_undo(bare, command, *verb.split(), "--tenant-kubeconfig=tenant", "--infra-kubeconfig=infra")
    assert by_flag == by_verb
    assert by_flag[0].code == code


@pytest.mark.parametrize("flags", [("--apply", "--ip-forwarding"), ("--hand-over", HOST), ("--remove",)])
def test_flag_prompts_on_a_terminal(world, command, monkeypatch, flags):
    terminal = io.StringIO("no\n")
    monkeypatch.setattr(terminal, "isatty", lambda: True)
    monkeypatch.setattr("sys.stdin", terminal)
    assert "you did not confirm" in command.exactly(*CLUSTERS, *flags, code=1).err
    assert world.tenant.writes == []


def test_interrupted_flag_prints_the_verb_to_continue_with(world, command):
    command.interrupt_after(1)
    error = command.exactly(*CLUSTERS, "--hand-over", HOST, code=130).err
    rest = f"-f {shlex.quote(str(CONFIG))} --tenant-kubeconfig tenant --infra-kubeconfig infra --yes {HOST}"
    assert f"To continue: dpu-operator hosts hand-over {rest}\n" in error


def test_context_is_that_of_the_infra_cluster(command):
    error = command.exactly(*CLUSTERS, "--context", "absent", code=1).err
    assert error == command("prepare", "-f", CONFIG, "--infra-context=absent", code=1).err
    assert "absent" in error


@pytest.mark.parametrize("undo", [(), ("--undo",)])
def test_workload_flag_only_prints_the_patch_of_the_verb(bare, command, monkeypatch, undo):
    async def merge_patch(ref, body, *, strategic, dry_run):
        assert dry_run
        return bare.tenant.clone().patch_now(ref, body)

    monkeypatch.setattr(workload_patch, "Cluster", lambda _access, **_: bare.tenant)
    monkeypatch.setattr(bare.tenant, "merge_patch", merge_patch)
    pods = {"containers": [{"name": "web"}], "tolerations": [TOLERATION] if undo else []}
    bare.tenant.put(obj(DEPLOYMENT, "web", SHOP, spec={"template": {"spec": pods}}))
    *kubectl, patch = shlex.split(command.exactly(*CLUSTERS, "--workload", "shop/deployment/web", *undo, code=0).out)
    assert kubectl == ["kubectl", "--kubeconfig", "tenant", "patch", "deployment", "web", "-n", SHOP, "-p"]
    shown = command.exactly("workload", "shop/deployment/web", *undo, "--tenant-kubeconfig=tenant", "--dry-run", code=0)
    assert json.loads(patch) == yaml.safe_load(shown.out.partition("\n")[2])
    assert bare.tenant.writes == []


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (("--kubeconfig", ""), "is empty"),
        (("--infra", ""), "is empty"),
        (("--context", ""), "is empty"),
        (("-f", ""), "is empty"),
        (("--hand-over", ""), "is empty"),
        (("--hand-over",), "either the names of hosts"),
        (("--take-back", HOST, "--all"), "either the names of hosts"),
        (("--undo",), "--undo is for"),
        (("--apply", "--all"), "--all and --selector are for"),
        (("--apply", "-o", "json"), "-o json is for the printed"),
        (("--apply", "--timeout", "1h30m"), "--timeout is for"),
        (("--apply", "--workload", "shop/deployment/web"), "--workload only prints a command"),
        (("--list", "--max-unavailable", "2"), "--max-unavailable is for"),
        (("--list", "--primary-networks=1"), "--primary-networks affects all hosts"),
        (("--list", "--allow-stranded=all"), "--allow-stranded is for"),
        (("--hand-over", HOST, "--take-back", HOST), "not allowed with"),
        (("--hand-over", HOST, "--apply"), "not allowed with"),
        (("--hand-over", HOST, "--ip-forwarding"), "use it with --apply"),
        (("--take-back", HOST, "--verify"), "--verify and --no-verify are for"),
        (("--take-back", HOST, "--verify-label=a=b"), "--verify-label is for"),
        (("--take-back", HOST, "-f", "-"), "add --yes"),
        (("--apply", "-f", "-"), "add --yes"),
    ],
)
def test_invalid_combination_is_a_usage_error(command, options, message):
    outcome = command.exactly(*CLUSTERS, *options, code=2)
    assert (outcome.out, message in outcome.err) == ("", True)


def test_flags_require_the_file(command):
    assert "required: -f" in command.exactly("--list", "--kubeconfig", "tenant", code=2).err
