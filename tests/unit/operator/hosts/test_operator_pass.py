"""The operator's passes over the hosts of `spec.hosts`: starts, failures, served hosts and new ones."""

import pytest

from dpu_operator.hosts.plan import impersonation
from dpu_operator.hosts.plan.names import HOSTS_REF, SRIOV_CONFIG_REF
from dpu_operator.kube.errors import ApiError
from dpu_operator.model.kinds import DISRUPTION_BUDGET, KUBELET_CONFIG, NETWORK_STATE, NODE, SRIOV_POLICY
from dpu_operator.model.objects import HOST_LABEL, ref_of
from dpu_operator.plan.maintenance.cases import HELD_FOR
from dpu_operator.plan.maintenance.steps import CORDONED_BEFORE
from dpu_operator.plan.nodes.host_label import ATTEMPT, FAILURE, MOVED_BY, PROGRESS, SINCE, UNVERIFIED, WARNINGS
from dpu_operator.plan.tenant.dpu_role import WITHDRAWN
from dpu_shared.node_report import State
from dpu_shared.steps import Disruption
from tests.unit.operator.hosts.hand_over_world import DPU, HOST, SHOP, mac_of, pod
from tests.unit.operator.hosts.operator_rig import BACK, MOVING, OVER, OWNER
from tests.unit.operator.hosts.unprepared_clusters import obj
from tests.unit.operator.hosts.web_workload import leave_pending
from tools.lab.cluster import mco, mco_rules
from tools.lab.cluster.client import is_ready
from tools.lab.hosts import workers

FIRST, SECOND, THIRD = (f"dpu-host-{number}" for number in range(3))
ALL = [FIRST, SECOND, THIRD]
exhaustive = pytest.mark.exhaustive


def is_rebooting(world):
    return lambda: "dpu-host" in world.annotations()[mco_rules.DESIRED]


def enable_firmware_plugin(world):
    world.tenant.patch_now(SRIOV_CONFIG_REF, {"spec": {"disablePlugins": None}})


def guard(world, host):
    """Give a host a pod whose disruption budget blocks its drain."""
    replica = pod("db", node=host)
    replica["metadata"]["name"] = f"db-{host}"
    world.tenant.put(replica)
    world.tenant.put(obj(DISRUPTION_BUDGET, "db", SHOP, spec={"selector": {"matchLabels": {"app": "db"}}}))


# Starts


async def test_one_host_goes_first_and_then_several(world, operator):
    world.set_pool("dpu-host", maxUnavailable=3)
    operator.hosts, history = {"names": ALL, "maxUnavailable": 2}, []
    await operator.until(lambda: history.append(world.states()) or operator.reason == "HostsMoved")
    assert {states.count(MOVING) for states in history if states[0] == MOVING} == {1}
    assert [OVER, MOVING, MOVING] in history
    assert (operator.admitted(), operator.verified) == (set(ALL), ALL)
    world.assert_served()


async def test_paused_resource_shows_every_finding_and_writes_nothing(world, operator):
    for host in ALL[:2]:
        world.tenant.put(pod(f"alone-{host[-1]}", owner=None, node=host))
    world.tenant.put(pod("csi", owner="DaemonSet", node=THIRD))
    await operator.reaches("HostsPaused", names=ALL, paused=True)
    assert [names for message, names in operator.checks("failed").items() if "No controller" in message] == [
        [FIRST],
        [SECOND],
    ]
    assert [names for message, names in operator.checks("warning").items() if "shop/csi" in message] == [[THIRD]]
    assert world.tenant.writes == []


async def test_failed_check_holds_back_only_its_host(world, operator):
    world.tenant.put(pod("alone", owner=None))
    await operator.reaches("HostCheckFailed", names=ALL[:2])
    assert (world.states(), "shop/alone" in operator.pending()[FIRST]) == ([None, OVER, None], True)
    world.api.delete("v1/Pod", "alone", SHOP)
    await operator.reaches("HostsMoved")


async def test_host_that_returns_is_checked_again_at_once(world, operator):
    def set_ready(status):
        conditions = [{"type": "Ready", "status": status}]
        world.api.patch("v1/Node", FIRST, {"status": {"conditions": conditions}}, None, "status")

    set_ready("Unknown")
    await operator.reaches("HostCheckFailed", names=[FIRST])
    for _ in range(10):  # until the checks have their longest interval
        await operator.step(120)
    assert "reboot it if it has no port" in operator.pending()[FIRST]
    set_ready("True")
    await operator.step()
    assert operator.reason == "HandingOver"


async def test_warnings_stay_after_the_hand_over_and_a_restart(world, operator):
    world.tenant.put(pod("csi", owner="DaemonSet"))
    await operator.reaches("HostsMoved", names=[FIRST])
    await operator.restart()
    await operator.step()
    assert [names for message, names in operator.checks("warning").items() if "shop/csi" in message] == [[FIRST]]
    assert operator.condition.message.endswith("status.hosts.checks has warnings.")
    world.annotate(FIRST, {WARNINGS: None})
    await operator.step()
    assert operator.status["checks"] == []


async def test_new_dpu_leaves_no_warning(world, operator):
    world.report(DPU, State.REBOOT_REQUIRED, waits_for=Disruption.LINK_FLAP, host_pf_macs=(mac_of(0),))
    await operator.reaches("HostsMoved", names=[FIRST])
    assert (world.disrupted, operator.status["checks"]) == ({DPU: []}, [])


async def test_nothing_is_prepared_before_the_administrators_settings(world, operator):
    enable_firmware_plugin(world)
    await operator.reaches("HostCheckFailed", names=ALL)
    assert """--type=merge -p '{"spec":{"disablePlugins":["mellanox"]}}'`""" in operator.condition.message
    assert world.tenant.writes == []


async def test_missing_permission_starts_no_host(world, operator):
    world.tenant.refuse = lambda verb, ref: ApiError(403, "Forbidden", "no") if verb == "delete" else None
    await operator.reaches("HostCheckFailed", names=[FIRST])
    assert ("may not delete namespaces" in operator.condition.message, world.states()[0]) == (True, None)


async def test_rejected_start_is_tried_again(world, operator):
    denied = ApiError(422, "Invalid", "denied by policy")
    operator.hosts["names"] = [FIRST]
    await operator.until(lambda: HOST_LABEL in world.labels())
    world.tenant.refuse = lambda verb, ref: denied if (verb, ref.name) == ("patch", FIRST) else None
    await operator.until(lambda: "denied by policy" in operator.pending()[FIRST])
    world.tenant.repair()
    await operator.reaches("HostsMoved")


async def test_cordoned_host_waits_and_the_others_proceed(world, operator):
    world.spec(FIRST, unschedulable=True)
    await operator.reaches("HostCordoned", names=ALL[:2])
    assert (world.states(), HOST_LABEL in world.labels()) == ([None, OVER, None], False)
    world.spec(FIRST, unschedulable=None)
    await operator.reaches("HostsMoved")
    world.assert_served()


async def test_step_that_waits_for_an_administrator_is_blocked(world, operator):
    def reasons():
        return [each["reason"] for each in operator.status["pending"]]

    operator.hosts["names"] = [FIRST]
    await operator.until(lambda: world.states()[0] == MOVING)
    assert reasons() == ["HandingOver"]
    bare = pod("bare", owner=None)
    world.tenant.put(bare)
    await operator.until(lambda: reasons() == ["HostBlocked"])
    assert (operator.reason, "you to delete pod shop/bare" in operator.pending()[FIRST]) == ("HandingOver", True)
    await world.tenant.delete(ref_of(bare))
    await operator.until(lambda: reasons() == ["HandingOver"])


@pytest.mark.parametrize(
    ("replicas", "owners", "seconds", "cause"),
    [
        (1, [], 30, "PodDisruptionBudget shop/db blocks the eviction of pod shop/db: it needs 1 of 1 pods. Add a"),
        (2, [], 900, "The tenant has refused to evict pod shop/db for 15 minutes."),
        (1, [{"kind": "Cluster", "name": "db"}], 900, "The tenant has refused to evict pod shop/db for 15 minutes."),
    ],
    ids=["only-replica", "other-replica-may-start", "owner-may-lift-it"],
)
async def test_lasting_refusal_of_an_eviction_is_blocked(world, operator, *, replicas, owners, seconds, cause):
    budget = obj(DISRUPTION_BUDGET, "db", SHOP, spec={"selector": {"matchLabels": {"app": "db"}}})
    budget["metadata"]["ownerReferences"] = owners
    budget["status"] = {"expectedPods": replicas, "desiredHealthy": 1, "currentHealthy": 1}
    world.tenant.put(budget)
    world.tenant.put(pod("db"))
    operator.hosts = {"names": [FIRST]}
    await operator.until(lambda: "permission to evict" in operator.pending()[FIRST])

    await operator.step(seconds - 1)
    assert operator.status["pending"][0]["reason"] == "HandingOver"
    await operator.step(1)
    assert operator.status["pending"][0]["reason"] == "HostBlocked"
    assert operator.pending()[FIRST].startswith(cause)

    await world.tenant.delete(ref_of(budget))
    await operator.step()
    assert operator.status["pending"][0]["reason"] == "HandingOver"


async def test_each_evicted_pod_gives_the_others_more_time(world, operator):
    guard(world, FIRST)
    other = world.tenant.put(pod("db"))
    operator.hosts = {"names": [FIRST]}
    await operator.until(lambda: "permission to evict" in operator.pending()[FIRST])
    await operator.step(29)
    await world.tenant.delete(ref_of(other))
    await operator.step(29)
    assert operator.status["pending"][0]["reason"] == "HandingOver"
    await operator.step(30)
    assert operator.status["pending"][0]["reason"] == "HostBlocked"


async def test_waiting_for_a_slot_is_no_failure(world, operator):
    world.spec(SECOND, unschedulable=True)
    world.annotate(SECOND, {HELD_FOR: "other/cluster dpu-9"})
    operator.hosts = {"names": [FIRST], "timeoutSeconds": 60}
    await operator.settles(seconds=100)
    assert (operator.reason, world.states()[0]) == ("HandingOver", None)
    assert operator.pending()[FIRST].startswith(f"Waiting for {SECOND} (it is drained for its DPU) to return")
    await operator.reaches("HostsMoved", maxUnavailable=2)


@exhaustive
async def test_drained_host_does_not_time_out_while_its_pool_is_full(world, operator):
    await operator.reaches("HostsMoved", names=[SECOND], timeoutSeconds=60)
    operator.hosts["names"] = ALL[:2]
    await operator.until(lambda: world.states()[0] == MOVING)
    world.spec(SECOND, unschedulable=True)
    for _ in range(4):
        await operator.step(100)
    assert (operator.reason, "Waiting for room" in operator.pending()[FIRST]) == ("HandingOver", True)
    world.spec(SECOND, unschedulable=None)
    await operator.until(lambda: operator.reason != "HandingOver")
    assert operator.reason == "HostsMoved"


# Hosts under way


@pytest.mark.parametrize("event", ["pause", pytest.param("removal", marks=exhaustive)])
async def test_host_without_a_network_is_finished_despite_drift(world, operator, event):
    operator.hosts = {"names": ALL}
    await operator.until(is_rebooting(world))
    enable_firmware_plugin(world)
    operator.hosts = operator.hosts | {"paused": True} if event == "pause" else None
    await operator.restart()
    await operator.settles()
    world.assert_served()
    assert world.states() == [OVER, None, None]


async def test_error_in_the_checks_of_others_strands_no_host(world, operator):
    operator.hosts = {"names": ALL}
    await operator.until(is_rebooting(world))
    rejected = ApiError(400, "BadRequest", "no")
    world.tenant.refuse = lambda _, ref: rejected if ref.kind == NETWORK_STATE else None
    await operator.restart()
    await operator.until(lambda: world.states()[0] == OVER)


async def test_host_keeps_its_network_if_the_preparation_is_lost_during_its_drain(world, operator):
    operator.hosts = {"names": [FIRST]}
    await operator.until(lambda: world.states()[0] == MOVING)
    enable_firmware_plugin(world)
    await operator.settles()
    assert (world.reboots, "disablePlugins" in operator.pending()[FIRST]) == ([], True)


async def test_timeout_outlasts_edits_and_restarts(world, operator):
    guard(world, FIRST)
    operator.hosts = {"names": ALL[:2], "timeoutSeconds": 100}
    await operator.until(lambda: world.states()[0] == MOVING)
    for number in range(2):
        operator.hosts["allowStranded"] = [f"a/b/{number}"]
        await operator.restart()
        await operator.step(45)
        assert operator.reason == "HandingOver"
    await operator.step(45)
    assert operator.reason == "HostMoveFailed"
    assert world.annotations()[FAILURE].startswith("Timed out after 100 s. Evict 1 pod")
    assert (world.annotations()[ATTEMPT], world.states()[1]) == ("1", None)


async def test_host_that_timed_out_is_finished_and_ends_the_stop(world, operator):
    world.break_dpu_pod("no uplink")
    await operator.reaches("HostMoveFailed", names=ALL[:2], timeoutSeconds=40)
    world.infra_api.patch("v1/Pod", "ovnkube-node-0", {"metadata": {"annotations": None}}, "tenant-1")
    await operator.reaches("HostsMoved")
    assert FAILURE not in world.annotations()


@exhaustive
async def test_host_stays_cordoned_if_its_dpu_fails_at_the_end(world, operator):
    operator.hosts = {"names": [FIRST], "verification": "Disabled"}
    await operator.until(lambda: workers.NETWORK_LABEL in world.labels())
    world.report(DPU, tenant_api="It timed out.", time=operator.now, host_pf_macs=(mac_of(0),))
    await operator.settles()
    assert (world.cordoned(), "can't reach the API server" in operator.pending()[FIRST]) == (True, True)
    world.report(DPU, host_pf_macs=(mac_of(0),))
    await operator.reaches("HostsMoved")


@exhaustive
async def test_hand_over_waits_for_a_host_whose_dpu_has_failed(world, operator):
    await operator.reaches("HostsMoved", names=[FIRST])
    world.break_dpu_pod("no uplink")
    operator.hosts["names"] = ALL[:2]
    await operator.settles()
    assert f"{FIRST} (its DPU {DPU} does not serve it" in operator.pending()[SECOND]
    await operator.reaches("HostsMoved", maxUnavailable=2)


async def test_failed_verification_stops_until_the_next_attempt(world, operator):
    operator.no_traffic = {FIRST}
    await operator.reaches("HostMoveFailed", names=ALL[:2])
    operator.no_traffic, operator.status = set(), {}
    await operator.restart()
    await operator.settles(seconds=1000)
    assert (operator.reason, operator.verified, operator.runner.is_busy) == ("HostMoveFailed", [FIRST], False)
    await operator.reaches("HostsMoved", attempt=2)
    assert operator.verified == [FIRST, FIRST, SECOND]


@exhaustive
async def test_every_failure_is_in_the_status(world, operator):
    world.set_pool("dpu-host", maxUnavailable=2)
    operator.no_traffic, operator.hosts = {SECOND, THIRD}, {"names": ALL, "maxUnavailable": 2}
    await operator.until(lambda: len(operator.status["failures"]) == 2)
    assert operator.pending() == {host: f"Check worker: No traffic from {host}." for host in ALL[1:]}


@pytest.mark.parametrize("failure", ["verification", pytest.param("drain", marks=exhaustive)])
async def test_failed_host_holds_back_no_take_back(world, operator, failure):
    operator.no_traffic = {SECOND}
    if failure == "drain":
        guard(world, SECOND)
    await operator.reaches("HostMoveFailed", names=ALL, timeoutSeconds=60)
    operator.hosts["takeBack"] = [FIRST]
    await operator.until(lambda: world.states()[0] == BACK)
    assert (world.states(), operator.reason) == ([BACK, MOVING, None], "HostMoveFailed")


@exhaustive
async def test_take_back_that_is_stuck_in_its_drain_holds_back_no_other(world, operator):
    await operator.reaches("HostsMoved", names=ALL[:2])
    guard(world, FIRST)
    operator.hosts |= {"takeBack": ALL[:2], "timeoutSeconds": 60}
    await operator.until(lambda: world.states()[1] == BACK)
    assert operator.reason == "HostMoveFailed"


@exhaustive
async def test_failed_take_backs_reboot_one_at_a_time(world, operator):
    await operator.reaches("HostsMoved", names=ALL[:2])
    for host in ALL[:2]:
        guard(world, host)
    operator.hosts |= {"takeBack": ALL[:2], "timeoutSeconds": 60}
    await operator.until(lambda: len(operator.status["failures"]) == 2, seconds=30)
    world.api.delete("policy/v1/PodDisruptionBudget", "db", SHOP)

    def is_done():
        assert any(is_ready(world.node(host)) for host in ALL[:2])
        return world.states()[:2] == [BACK, BACK]

    await operator.until(is_done)


@exhaustive
async def test_host_that_is_drained_for_a_dead_dpu_is_taken_back_first(world, operator):
    await operator.reaches("HostsMoved", names=ALL[:2])
    world.spec(SECOND, unschedulable=True)
    world.annotate(SECOND, {HELD_FOR: "other/cluster dpu-1", CORDONED_BEFORE: "false"})
    operator.hosts["takeBack"] = ALL[:2]
    await operator.until(lambda: world.states()[1] == BACK)


async def test_failing_webhook_is_reported_and_holds_back_no_take_back(world, operator):
    await operator.reaches("HostsMoved", names=ALL[:2])
    lose_everything(world)
    down = ApiError(500, "InternalError", "failed calling webhook")
    world.tenant.refuse = lambda verb, ref: down if (verb, ref.kind) == ("apply", SRIOV_POLICY) else None
    await operator.reaches("HostCheckFailed")
    assert "failed calling webhook" in operator.condition.message
    operator.hosts["takeBack"] = [FIRST]
    await operator.until(lambda: world.states()[0] == BACK)


async def test_failed_host_can_be_taken_back(world, operator):
    operator.no_traffic = {FIRST}
    await operator.reaches("HostMoveFailed", names=[FIRST])
    await operator.reaches("HostsMoved", takeBack=[FIRST])
    world.assert_own_network()


@exhaustive
async def test_dead_host_holds_back_no_other_take_back(world, operator):
    await operator.reaches("HostsMoved", names=ALL[:2])
    world.set_ready(FIRST, "Unknown")
    await operator.reaches("HostCheckFailed", takeBack=ALL[:2])
    assert world.states() == [OVER, BACK, None]


@exhaustive
async def test_pending_workload_stops_until_it_is_accepted(world, operator):
    leave_pending(world)
    operator.hosts = {"names": ALL[:2]}
    await operator.until(lambda: operator.reason == "HostMoveFailed", seconds=30)
    assert "add shop/deployment/web to spec.hosts.allowStranded" in operator.condition.message
    assert world.states() == [OVER, None, None]
    await operator.reaches("HostsMoved", allowStranded=["shop/deployment/web"])


async def test_rejected_write_stops_further_hosts(world, operator):
    world.set_pool("dpu-host", maxUnavailable=2)
    operator.hosts = {"names": ALL, "maxUnavailable": 2}
    await operator.until(lambda: world.states()[0] == MOVING)
    denied = ApiError(403, "Forbidden", "denied by policy")
    world.tenant.refuse = lambda verb, ref: denied if (verb, ref.name) == ("patch", FIRST) else None
    await operator.settles()
    assert (operator.reason, world.states()) == ("HostMoveFailed", [MOVING, None, None])


# What earlier releases have left


def forget_new_annotations(world, **more):
    world.annotate(FIRST, dict.fromkeys((SINCE, ATTEMPT, FAILURE)) | more)


@pytest.mark.parametrize("mover", [OWNER, None], ids=["operator of 0.3.0", "command of 0.2.0"])
async def test_host_that_an_earlier_release_left_under_way_is_finished(world, operator, mover):
    operator.hosts = {"names": [FIRST]}
    await operator.until(is_rebooting(world))
    forget_new_annotations(world, **{MOVED_BY: mover})
    await operator.restart()
    await operator.reaches("HostsMoved")
    world.assert_served()
    assert (operator.verified, world.reboots) == ([FIRST], ["dpu-host"])


async def test_host_that_a_command_left_in_its_drain_goes_first(world, operator):
    world.spec(SECOND, unschedulable=True)
    world.annotate(SECOND, {PROGRESS: MOVING})
    await operator.reaches("HostsMoved", names=ALL[:2])
    assert operator.verified == [SECOND, FIRST]


@pytest.mark.parametrize("reason", ["HostsMoved", "HostMoveFailed"])
async def test_host_that_0_2_0_left_unverified_is_verified(world, operator, reason):
    await operator.reaches("HostsMoved", names=[FIRST], verification="Disabled")
    forget_new_annotations(world, **{MOVED_BY: None, UNVERIFIED: ""})
    operator.no_traffic = {FIRST} if reason == "HostMoveFailed" else set()
    await operator.reaches(reason, verification="Enabled")
    assert (operator.verified, world.cordoned(), world.reboots) == ([FIRST], reason == "HostMoveFailed", ["dpu-host"])


async def test_failure_in_the_status_of_0_3_0_moves_to_the_node(world, operator):
    operator.no_traffic = {FIRST}
    await operator.reaches("HostMoveFailed", names=ALL[:2])
    forget_new_annotations(world)
    operator.no_traffic = set()
    await operator.restart()
    await operator.settles()
    assert (operator.reason, operator.verified) == ("HostMoveFailed", [FIRST])
    assert "No traffic" in world.annotations()[FAILURE]
    await operator.reaches("HostsMoved", attempt=2)


async def test_timeout_of_0_3_0_for_a_host_that_never_started_is_dropped(operator):
    operator.status = {"failures": [{"name": FIRST, "action": "HandOver", "attempt": 1, "message": "Timed out."}]}
    await operator.reaches("HostsMoved", names=[FIRST])


async def test_withdrawn_host_waits_for_the_administrator(world, operator):
    world.tenant.patch_now(impersonation.ROLE_REF, {"metadata": {"annotations": {WITHDRAWN: FIRST}}})
    operator.hosts = {"names": [FIRST]}
    await operator.until(lambda: "with --admit" in str(operator.status))
    assert (operator.admitted(), PROGRESS in world.annotations()) == (set(), False)


# Served hosts


def lose_everything(world):
    world.tenant.patch_now(impersonation.ROLE_REF, {"rules": []})
    world.spec(FIRST, taints=None)
    world.label(FIRST, **{HOST_LABEL: None})
    for ref in [ref for ref in world.tenant.objects if ref.kind == SRIOV_POLICY]:
        world.tenant.remove(ref)


async def test_served_host_gets_back_what_it_has_lost(world, operator):
    await operator.reaches("HostsMoved", names=[FIRST])
    operator.hosts["paused"] = True
    lose_everything(world)
    await operator.until(lambda: world.cordoned() or operator.admitted())
    await operator.settles()
    world.assert_served()
    assert (operator.admitted(), operator.verified, world.reboots) == ({FIRST}, [FIRST], ["dpu-host"])


@exhaustive
async def test_lost_pool_label_is_restored_during_a_pause(world, operator):
    await operator.reaches("HostsMoved", names=[FIRST])
    operator.hosts["paused"] = True
    world.label(FIRST, **{workers.POOL_LABEL: None})
    await operator.settles()
    world.assert_served()


@exhaustive
async def test_host_that_is_no_longer_selected_is_left_alone(world, operator):
    await operator.reaches("HostsMoved", names=[FIRST])
    await operator.reaches("NoHostSelected", names=[])
    lose_everything(world)
    world.tenant.writes.clear()
    await operator.settles()
    assert world.tenant.writes == []


async def test_drift_is_reported_while_no_host_moves(world, operator):
    await operator.reaches("HostsMoved", names=[FIRST])
    gate = {"blockDevicePluginUntilConfigured": None}
    world.tenant.patch_now(SRIOV_CONFIG_REF, {"spec": {"featureGates": gate}})
    await operator.reaches("HostsDrifted")
    assert "kubectl patch sriovoperatorconfigs.sriovnetwork.openshift.io default" in operator.condition.message
    world.tenant.patch_now(SRIOV_CONFIG_REF, {"spec": {"featureGates": dict.fromkeys(gate, False)}})
    await operator.reaches("HostsMoved")


@exhaustive
async def test_upgrade_to_4_23_adds_the_list_of_hosts_and_reports_missing_policies(world, operator):
    await operator.reaches("HostsMoved", names=[FIRST])
    world.set_release("4.23.1")
    await operator.read_tenant()
    await operator.reaches("HostsDrifted")
    assert "--release 4.23`" in operator.condition.message
    assert list(world.tenant.objects[HOSTS_REF]["data"]) == [FIRST]


async def test_served_hosts_cost_no_request(world, operator):
    await operator.reaches("HostsMoved", names=[FIRST])
    await operator.settles()
    requests = []
    world.tenant.refuse = lambda verb, ref: requests.append((verb, ref)) if verb != "watch" else None
    await operator.step()
    assert requests == []


@exhaustive
async def test_withdrawn_consent_is_only_a_warning_for_served_hosts(world, operator):
    await operator.reaches("HostsMoved", names=[FIRST])
    world.tenant.refuse = lambda _, ref: None if ref.kind == NODE else ApiError(403, "Forbidden", "no")
    await operator.restart()
    await operator.step()
    assert (operator.reason, len(operator.checks("warning"))) == ("HostsMoved", 1)


@exhaustive
async def test_lost_kubelet_config_is_drift(world, operator):
    await operator.reaches("HostsMoved", names=[FIRST])
    label = "pools.operator.machineconfiguration.openshift.io/worker"
    world.api.patch(mco.POOL, "dpu-host", {"metadata": {"labels": {label: None}}})
    await operator.settles()
    assert operator.reason == "HostsMoved", "the pool of 0.3.0 is fine without a KubeletConfig"
    world.tenant.put(obj(KUBELET_CONFIG, "large", spec={"machineConfigPoolSelector": {"matchLabels": {label: ""}}}))
    await operator.reaches("HostsDrifted")
    assert f"kubectl label mcp dpu-host {label}=" in operator.condition.message


# New hosts


@pytest.mark.parametrize(
    "labels",
    [(), pytest.param((workers.POOL_LABEL,), marks=exhaustive), (workers.POOL_LABEL, workers.NETWORK_LABEL)],
    ids=["no label", "pool", "both labels"],
)
async def test_new_host_is_served_without_a_reboot_and_verified_before_it_gets_pods(world, operator, labels):
    world.join(HOST, *labels)
    world.report(DPU, State.REBOOT_REQUIRED, waits_for=Disruption.LINK_FLAP, host_pf_macs=(mac_of(0),))

    def is_done():
        is_closed = world.cordoned() or HOST_LABEL not in world.labels()
        assert is_closed or operator.verified == [HOST]
        return operator.reason == "HostsMoved"

    operator.hosts = {"names": [HOST]}
    await operator.until(is_done)
    world.assert_served()
    assert (world.reboots, world.evicted(), operator.admitted(), world.disrupted) == ([], [], {HOST}, {DPU: []})


@exhaustive
async def test_new_host_is_served_although_the_rollout_has_stopped(world, operator):
    operator.no_traffic = {SECOND}
    await operator.reaches("HostMoveFailed", names=[SECOND])
    world.join(FIRST)
    operator.hosts["names"] = ALL
    await operator.until(lambda: world.states()[0] == OVER)
    assert world.states() == [OVER, MOVING, None]


@pytest.mark.parametrize("lifted", [True, pytest.param(False, marks=exhaustive)])
async def test_cordon_of_a_new_host_stays_unless_its_owner_lifts_it(world, operator, lifted):
    world.join(HOST)
    world.spec(HOST, unschedulable=True)
    operator.hosts = {"names": [HOST]}
    await operator.until(lambda: world.states()[0] == MOVING)
    world.spec(HOST, unschedulable=not lifted)
    await operator.reaches("HostsMoved")
    world.assert_served(cordoned=not lifted)
