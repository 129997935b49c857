"""Several hosts in one command: their order, how many go at once, and what a failure or an interruption does."""

import json
import re
import shlex
import sys
from collections import Counter
from types import SimpleNamespace

import pytest

from dpu_operator.hosts import command_loop
from dpu_operator.hosts.plan.names import HOSTS_REF
from dpu_operator.kube.errors import ApiError
from dpu_operator.model.kinds import DISRUPTION_BUDGET, NODE, POD, SRIOV_NODE_STATE
from tests.unit.exhaustive_cases import exhaustive_except
from tests.unit.operator.hosts.hand_over_world import SHOP, pod
from tests.unit.operator.hosts.unprepared_clusters import obj
from tools.lab.cluster import mco_rules
from tools.lab.cluster.client import name_of
from tools.lab.hosts import workers

OVER, BACK, MOVING, RETURNING = "HandedOver", "TakenBack", "HandingOver", "TakingBack"
ALL = ("hand-over", "--all", "--max-unavailable=2")


@pytest.fixture
def size():
    return 4


@pytest.fixture
def world(world):
    for pool in ("dpu-host", "worker"):
        world.set_pool(pool, maxUnavailable=10)
    return world


def record_states(world, command):
    """Return a list that gets the hosts' states at each observation."""
    history = []
    command.meanwhile = lambda: history.append(world.states())
    return history


def most_at_once(history):
    return max(states.count(MOVING) + states.count(RETURNING) for states in history)


def when(command, condition, change):
    """Make a change once, at the first observation that meets the condition."""

    def check():
        if condition():
            command.meanwhile = lambda: None
            change()

    command.meanwhile = check


def test_one_host_goes_first_and_then_several(world, command):
    for way, moving, done in (("hand-over", MOVING, OVER), ("take-back", RETURNING, BACK)):
        history = record_states(world, command)
        outcome = command.confirmed(way, "--all", "--max-unavailable=2", code=0)
        assert most_at_once([states for states in history if states[0] == moving]) == 1
        assert most_at_once(history) == 2
        assert world.states() == [done] * 4
        assert "one first, then up to 2 at a time: dpu-host-0, dpu-host-1, " in outcome.out
        assert "\ndpu-host-3: Cordon and taint dpu-host-3.\n" in outcome.out
        assert outcome.last_line == "4 of 4 hosts done."


@pytest.mark.exhaustive
def test_default_is_one_at_a_time(world, command):
    history = record_states(world, command)
    command.confirmed("hand-over", *world.hosts[:3], code=0)
    assert (most_at_once(history), world.states()) == (1, [OVER, OVER, OVER, None])


@pytest.mark.exhaustive
@pytest.mark.parametrize("limit", [1, 2])
def test_pool_limits_hosts_that_are_still_being_drained(world, command, limit):
    for way, pool in (("hand-over", "dpu-host"), ("take-back", "worker")):
        world.set_pool(pool, maxUnavailable=limit)
        for host in world.hosts:
            world.tenant.put(pod(f"web-{host}", node=host))
        history = record_states(world, command)
        out = command.confirmed(way, "--all", "--max-unavailable=4", code=0).out
        assert most_at_once(history) == limit
        assert f"Waiting for room in MachineConfigPool {pool}." in out


@pytest.mark.exhaustive
def test_disruption_budget_holds_only_its_host(world, command):
    world.tenant.put(pod("db", node=world.hosts[1]))
    world.tenant.put(obj(DISRUPTION_BUDGET, "db", SHOP, spec={"selector": {"matchLabels": {"app": "db"}}}))
    assert "dpu-host-1: Waiting for permission to evict pod shop/db." in command.confirmed(*ALL, code=130).out
    assert (world.states(), world.workloads()) == ([OVER, MOVING, OVER, OVER], {"db"})


@pytest.mark.exhaustive
def test_names_keep_their_order_and_count_once(world, command):
    out = command.confirmed("hand-over", "dpu-host-2", "dpu-host-0", "dpu-host-2", code=0).out
    assert re.findall(r"Cordon and taint (\S+)\.", out) == ["dpu-host-2", "dpu-host-0"]


def test_selector_chooses_only_hosts(world, command):
    for node in ("dpu-host-1", "worker-0"):
        world.label(node, rack="r7")
    command.confirmed("hand-over", "-l", "rack=r7", code=0)
    assert world.states() == [None, OVER, None, None]
    assert command.confirmed("take-back", "-l", "rack=r7", code=0).last_line == "1 of 1 hosts done."
    assert "No host matches the selector rack=r8." in command.confirmed("hand-over", "-l", "rack=r8", code=1).err


def test_all_warns_of_a_dpu_without_a_host(world, command):
    world.report("dpu-3")
    world.annotate_dpu("dpu-3", **{"dpu.openshift.io/tenant-node": ""})
    assert "dpu-3 has no tenant node." in command(*ALL, "--dry-run", code=0).err


@pytest.mark.exhaustive
def test_list_of_hosts_for_the_admission_policy_stays_complete(bare, command):
    bare.set_release("4.23.1")
    bare.prepare()
    bare.set_pool("dpu-host", maxUnavailable=2)
    command.confirmed("hand-over", "--all", "--max-unavailable=4", code=0)
    assert list(bare.tenant.objects[HOSTS_REF]["data"]) == bare.hosts


def test_all_hosts_are_checked_before_the_first_change(world, command):
    for host in world.hosts[2:]:
        world.cards(host, workers.card_state(world.node(host), linkSpeed="-1 Mb/s")["status"]["interfaces"][0])
    lines = command.confirmed(*ALL, code=3).err.splitlines()
    assert lines[-1] == "No host was changed. --dry-run shows all checks."
    assert [line.partition(" has ")[0] for line in lines[:-1]] == [
        "dpu-host-2 and 1 other host: Port ens1f0np0 of dpu-host-2"
    ]
    assert world.tenant.writes == []


def test_failed_check_stops_the_rest_and_lets_others_finish(world, command):
    unmanaged = pod("alone", owner=None, node=world.hosts[2])
    when(command, lambda: world.states()[0], lambda: world.tenant.put(unmanaged))
    outcome = command.confirmed(*ALL, code=3)
    assert world.states() == [OVER, OVER, None, None]
    assert "no further host starts" in outcome.out.partition("provides the network of dpu-host-1")[0]
    assert outcome.err.startswith("dpu-host-2: No controller would recreate pod shop/alone.")
    assert (outcome.out + outcome.err).count("No controller would recreate") == 1
    assert "Failed: dpu-host-2.\n2 of 4 hosts done, 1 failed, 1 not started." in outcome.err


def test_rejected_write_stops_the_rest(world, command):
    denied = ApiError(403, "Forbidden", "denied by policy")
    world.tenant.refuse = lambda verb, ref: denied if (verb, ref.name) == ("patch", "dpu-host-2") else None
    assert "denied by policy" in command.confirmed(*ALL, code=1).err
    assert world.states() == [OVER, OVER, None, None]


def test_deleted_node_stops_the_rest(world, command):
    when(command, lambda: world.states()[2], lambda: world.remove_nodes("dpu-host-2"))
    assert "dpu-host-2: error: The tenant has no node dpu-host-2." in command.confirmed(*ALL, code=1).err
    world.hosts.remove("dpu-host-2")
    assert world.states() == [OVER, OVER, None]


@pytest.fixture
def clock(command, monkeypatch):
    """Lets each observation take a minute."""
    now = SimpleNamespace(monotonic=lambda: 60.0 * command.observations)
    monkeypatch.setattr(command_loop, "time", now)
    command.max_idle = 30


@pytest.mark.exhaustive
def test_timeout_is_for_each_host(world, command, clock):
    command.confirmed("hand-over", "--all", "--timeout=15m", code=0)
    assert command.observations > 15


def test_first_host_that_times_out_is_the_only_one_changed(world, command, clock):
    world.break_dpu_pod("invalid encap IP")
    error = command.confirmed(*ALL, "--timeout=15m", code=4).err
    assert error.startswith("dpu-host-0: Timed out after 900 s. Waiting for pod tenant-1/ovnkube-node-0")
    assert re.search("hosts take-back .* dpu-host-0\n$", error)
    assert world.states() == [MOVING, None, None, None]


def test_degraded_host_holds_up_further_hosts(world, command):
    update, degraded = world._daemon, {mco_rules.STATE: "Degraded", mco_rules.REASON: "no space left"}
    world._daemon = lambda node, configs: (
        world.annotate("dpu-host-1", degraded) if name_of(node) == "dpu-host-1" else update(node, configs)
    )
    command.confirmed(*ALL, code=130)
    assert world.states() == [OVER, MOVING, OVER, None]


@pytest.mark.exhaustive
def test_host_that_is_not_served_holds_up_the_others(world, command):
    command.confirmed("hand-over", "dpu-host-2", code=0)
    world.break_dpu_pod("invalid encap IP", 2)
    assert "invalid encap IP" in command.confirmed(*ALL, code=130).last_line
    assert world.states() == [None, None, OVER, None]


@pytest.mark.parametrize("writes", exhaustive_except(range(1, 20, 3), 10))
def test_printed_command_resumes_after_an_interruption(world, command, writes):
    command.interrupt_after(writes)
    error = command.confirmed(*ALL, code=130).err
    assert error.count("is partly handed over") == world.states().count(MOVING)
    history = record_states(world, command)
    command.exactly(*shlex.split(re.search("To continue: dpu-operator hosts (.*)", error)[1]), code=0)
    assert most_at_once(history) <= 2
    assert world.states() == [OVER] * 4
    world.tenant.writes.clear()
    assert command.confirmed(*ALL, code=0).last_line == "4 of 4 hosts done."
    assert world.tenant.writes == []


@pytest.mark.exhaustive
def test_printed_command_takes_back_the_unfinished_hosts(world, command):
    when(command, lambda: world.states().count(MOVING) == 2, command.press_ctrl_c)
    error = command.confirmed(*ALL, code=130).err
    command.exactly(*shlex.split(re.search("To go back: +dpu-operator hosts (.*)", error)[1]), code=0)
    assert world.states() == [OVER, BACK, BACK, None]


@pytest.mark.exhaustive
def test_resumed_host_finishes_although_another_fails_its_checks(world, command):
    command.interrupt_after(2)
    command.confirmed(*ALL, code=130)
    world.tenant.put(pod("alone", owner=None, node=world.hosts[3]))
    assert "dpu-host-3: No controller would recreate" in command.confirmed(*ALL, code=3).err
    assert world.states() == [OVER, None, None, None]


def test_json_has_the_result_of_each_host(world, command):
    unmanaged = pod("alone", owner=None, node=world.hosts[1])
    when(command, lambda: world.states()[0], lambda: world.tenant.put(unmanaged))
    outcome = command.confirmed(*ALL, "-o", "json", code=3)
    report = json.loads(outcome.out)
    assert report["direction"] == "hand-over"
    assert [each["result"] for each in report["hosts"]] == ["Done", "Failed", "NotStarted", "NotStarted"]
    assert report["hosts"][0] == {
        "host": "dpu-host-0",
        "result": "Done",
        "message": "dpu-0 provides the network of dpu-host-0.",
    }
    assert "dpu-host-0: Cordon and taint" in outcome.err


def test_dry_run_shows_each_host(world, command):
    assert command(*ALL, "--dry-run", code=0).out.count("Checks:\n") == 4
    report = json.loads(command(*ALL, "--dry-run", "-o", "json", code=0).out)
    assert report["hosts"][0] == json.loads(command.hand_over("--verify", "--dry-run", "-o", "json").out)
    assert [each["host"] for each in report["hosts"]] == world.hosts
    assert world.tenant.writes == []


def screens(output):
    """Return what a terminal shows before each erasure, and at the end."""
    lines, shown = [], []
    for text, count in re.findall(r"(?s)(.*?)(?:\r\033\[(\d+)A\033\[J|\Z)", output):
        lines += text.splitlines()
        shown.append(list(lines))
        del lines[len(lines) - int(count or 0) :]
    return shown


@pytest.mark.parametrize(("columns", "rows"), [pytest.param(100, 24, marks=pytest.mark.exhaustive), (30, 5)])
def test_terminal_shows_a_table_that_fits_and_leaves_the_results(world, command, monkeypatch, columns, rows):
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    for name, value in {"TERM": "xterm", "COLUMNS": columns, "LINES": rows}.items():
        monkeypatch.setenv(name, str(value))
    shown = screens(command.confirmed("hand-over", "--all", "--max-unavailable=3", code=0).out)
    header = "HOST        STATUS"
    tables = [lines[lines.index(header) :] for lines in shown if header in lines]
    assert all(len(table) < rows and max(map(len, table)) < columns for table in tables)
    assert any(table[-1].startswith("[#####---------------] 1 of 4") for table in tables)
    assert max(sum(line.startswith("dpu-host") for line in table) for table in tables) == min(3, rows - 3)
    assert [line for line in shown[-1] if "Waiting" in line or line == header] == []
    assert sum("provides the network" in line for line in shown[-1]) == 4


@pytest.mark.exhaustive
@pytest.mark.parametrize("size", [5, 17])
def test_requests_grow_linearly(world, command, size):
    reads = Counter()
    for server in (world.tenant, world.infra):

        async def counting(kind, namespace=None, *, original=server.list, **options):
            whole = not (options.get("name") or options.get("on_node"))
            reads.update(["all", *(["large"] if whole and kind in (NODE, POD, SRIOV_NODE_STATE) else [])])
            return await original(kind, namespace, **options)

        server.list = counting
    command.confirmed("hand-over", "--all", "--max-unavailable=4", code=0)
    assert reads["large"] == 10, "five collections, once for the checks and once for the run"
    assert reads["all"] <= 520 + 155 * size, reads
    assert len(world.tenant.writes) <= 8 * size


@pytest.mark.parametrize(("state", "code"), [(MOVING, 0), (None, 1)])
def test_expired_login_is_waited_for_while_a_host_is_under_way(world, command, state, code):
    errors = [ApiError(401, "Unauthorized", "Unauthorized")] * 2

    def expire(_verb, ref):
        has_begun = command.observations > 1 and world.states()[0] == state
        return errors.pop() if errors and has_begun and ref.kind == POD else None

    world.tenant.refuse = expire
    assert ("Waiting for you to log in again" in command.hand_over(code=code).out) == (code == 0)
