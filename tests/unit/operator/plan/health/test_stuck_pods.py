"""Pods that wait for their DPU are reported, and finished pods in their way are named or deleted."""

import dataclasses
import datetime as dt
import json

import pytest

from dpu_operator.commands.status.plan.trouble import by_conditions
from dpu_operator.model.clusters import DrainPermissions
from dpu_operator.model.leases import HostLeases
from dpu_operator.model.pod_waits import ListGap
from dpu_operator.model.service import Claim, DpuService, Evidence
from dpu_operator.observe.scope import operand_pod, polled_pod
from dpu_operator.plan.health.pod_connections import Waits, as_finished
from dpu_operator.plan.maintenance.reboots import EVICT
from tests.unit.operator.example_world import NOW
from tests.unit.operator.plan.health import faults
from tests.unit.operator.waiting_pods import rejected, waiting
from tools.lab.hosts.pod_functions import ADDRESSES, CONNECTED, DETAILS, STATUS

WAITS = waiting("web-1")
BETWEEN_ATTEMPTS = waiting("web-1", annotations={DETAILS: None})
HAS_NETWORK = waiting("web-1", annotations={STATUS: CONNECTED})
SECOND_NETWORK = {DETAILS: json.dumps({"default": {}, "shop/blue": {"sandboxId": "a"}}), STATUS: CONNECTED}


def stuck_after(*lists):
    waits = Waits(NOW)
    for number, pods in enumerate(lists):
        waits = waits.after(map(polled_pod, pods), NOW + dt.timedelta(seconds=30 * number))
    return waits.stuck


def site(*, starting=(), finished=(), recreate="Disabled", missing=(), **tenant):
    world = faults.world()
    world.config["spec"]["maintenance"] = {"recreatePods": recreate}
    world.tenant = dataclasses.replace(
        world.tenant,
        stuck_pods=stuck_after(starting, starting),
        finished_pods=tuple(filter(None, map(as_finished, map(polled_pod, finished)))),
        drain_permissions=DrainPermissions(missing),
        **tenant,
    )
    return world


def seen_by_command(world):
    world.report()
    world.tenant = dataclasses.replace(world.tenant, stuck_pods=None, finished_pods=None)
    return faults.record(world)


def evicted(world):
    work = world.plan().host_work
    return [step.ref.name for step in work.steps] if work else []


HISTORIES = {
    "no status": ([WAITS] * 2, True),
    "the early format": ([waiting("web-1", annotations={DETAILS: '{"sandboxId":"a"}'})] * 2, True),
    "between two attempts": ([WAITS, WAITS, BETWEEN_ATTEMPTS], True),
    "in its next attempt": ([WAITS, WAITS, waiting("web-1", sandbox="b")], True),
    "seen once": ([WAITS], False),
    "not for two minutes": ([waiting("web-1", since=NOW)] * 4, False),
    "slow volume": ([BETWEEN_ATTEMPTS] * 9 + [WAITS], False),
    "slow image": ([HAS_NETWORK] * 9, False),
    "another plugin fails": ([waiting("web-1", sandbox=each) for each in "abcdef"], False),
    "connected at last": ([WAITS, WAITS, HAS_NETWORK], False),
    "no further attempt": ([WAITS, WAITS] + [BETWEEN_ATTEMPTS] * 6, False),
}


@pytest.mark.parametrize(("history", "is_stuck"), HISTORIES.values(), ids=HISTORIES)
def test_only_a_lasting_wait_for_the_dpu_counts(history, is_stuck):
    assert bool(stuck_after([], *([pod] for pod in history))) == is_stuck


def test_first_lists_decide_nothing_about_an_overdue_pod():
    assert stuck_after([BETWEEN_ATTEMPTS], [WAITS]) is None
    assert stuck_after(*[[BETWEEN_ATTEMPTS]] * 5) == ()
    assert stuck_after([]) == ()


@pytest.mark.parametrize("value", ["", "[1]", "null", "[" * 9000, "9" * 5000, 7], ids=range(6))
def test_invalid_annotations_are_ignored(value):
    annotations = {DETAILS: value, STATUS: value}
    assert stuck_after(*[[waiting("web-1", annotations=annotations)]] * 5) == ()
    assert as_finished(polled_pod(rejected("web-1", annotations=annotations))) is None


def test_two_stuck_workloads_cut_a_host_off():
    world = site(starting=[WAITS, waiting("db-1")])
    assert world.condition("Degraded").reason == "PodsStuck"
    record = seen_by_command(world)
    assert (record.service, record.host_service.traffic) == ("CutOff", "Flowing")
    assert "shop/web-1" in record.cause.message


@pytest.mark.parametrize("kinds", [("Job", "Job"), ("StatefulSet", "StatefulSet"), ("Workflow", "TaskRun")])
def test_independent_controllers_are_two_workloads(kinds):
    pods = [waiting("db-backup-a", kind=kinds[0]), waiting("db-migrate-a", kind=kinds[1])]
    assert len({pod.workload for pod in stuck_after(pods, pods)}) == 2


ONE_MISTAKE = {
    "one pod": [WAITS],
    "revisions": [waiting("web-abc-1"), waiting("web-abc-2"), waiting("web-def-1")],
    "a CronJob": [waiting(name, kind="Job") for name in ("report-100-a", "report-101-a")],
    "generated Jobs": [waiting(name, kind="Job") for name in ("report-x7k2p-a", "report-24567-a")],
    "an unknown kind": [waiting(name, kind="Workflow") for name in ("build-one-a", "build-two-a")],
    "bare pods": [waiting(name, kind=None) for name in ("web-1", "db-1")],
    "an additional network": [waiting(name, annotations=SECOND_NETWORK) for name in ("web-1", "db-1")],
    "a namespace": [waiting(name, annotations={ADDRESSES: None}) for name in ("web-1", "db-1")],
}


@pytest.mark.parametrize("pods", ONE_MISTAKE.values(), ids=ONE_MISTAKE)
def test_one_mistake_is_reported_but_closes_no_host(pods):
    record = seen_by_command(site(starting=pods))
    assert record.cause.reason == "WorkloadStuck"
    assert record.host_service.is_available


def test_known_fault_of_the_dpu_explains_waiting_pods():
    world = site(starting=[WAITS, waiting("db-1")])
    faults.no_pod(world)
    assert seen_by_command(world).fact("pods") is None


def test_rejected_replica_is_deleted_on_own_hosts():
    world = site(finished=[rejected("web-0"), rejected("db-0", host="worker-0")], recreate="Enabled")
    assert evicted(world) == ["web-0"]
    assert world.condition("HostPodsConnected").reason == "RecreatingPods"


@pytest.mark.parametrize("options", [{}, {"recreate": "Enabled", "missing": (EVICT,)}], ids=["off", "not permitted"])
def test_message_has_the_command_if_nothing_is_deleted(options):
    world = site(finished=[rejected("web-0")], **options)
    assert evicted(world) == []
    assert seen_by_command(world).cause.remedy == "Run in the tenant: `kubectl delete pod -n shop web-0`."


def test_rejected_eviction_is_reported():
    world = site(finished=[rejected("web-0")], recreate="Enabled", refusals={"uid-web-0": "a webhook denied it"})
    assert "a webhook denied it" in world.condition("HostPodsConnected").message


WANTED = {
    "a Job's": {"kind": "Job"},
    "bare": {"kind": None},
    "a workflow's": {"kind": "Workflow"},
    "not rejected": {"reason": "Evicted"},
    "with logs": {"containerStatuses": [{"containerID": "cri-o://1"}]},
    "with earlier logs": {"initContainerStatuses": [{"lastState": {"terminated": {"containerID": "cri-o://1"}}}]},
}


@pytest.mark.parametrize("options", WANTED.values(), ids=WANTED)
def test_pod_with_logs_or_a_result_is_kept(options):
    world = site(finished=[rejected("web-0", **options)], recreate="Enabled")
    assert evicted(world) == []
    assert "before you run `kubectl delete pod -n shop web-0`" in world.condition("HostPodsConnected").message


def test_completed_job_is_named_only_if_it_may_block_a_pod():
    completed = {"kind": "Job", "phase": "Succeeded", "reason": ""}
    jobs = [
        rejected("ordinary-1", annotations={DETAILS: None, STATUS: "{}"}, **completed),
        rejected("missed-1", annotations={DETAILS: None}, **completed),
    ]
    assert seen_by_command(site(finished=jobs)).cause is None
    assert "`kubectl delete pod -n shop missed-1`" in seen_by_command(site(finished=jobs, starting=[WAITS])).cause.text


def with_unready_ovnkube(*, started=True, others_ready=True, lease_age=None):
    world = site()
    containers = [
        {"name": "ovn-controller", "ready": others_ready, "started": True},
        {"name": "ovnkube-node", "ready": False, "started": started},
    ]
    faults.pod_not_ready(world, 30, containerStatuses=containers)
    world.infra_changes["pods"] = tuple(map(operand_pod, world.infra_changes["pods"]))
    if lease_age is not None:
        renewed = NOW - dt.timedelta(seconds=lease_age)
        lease = {"spec": {"leaseDurationSeconds": 40, "renewTime": renewed.isoformat()}}
        world.tenant = dataclasses.replace(world.tenant, leases=HostLeases({faults.HOST: lease}, NOW))
    return world


@pytest.mark.parametrize("lease_age", [None, 5])
def test_hung_start_does_not_show_that_traffic_has_stopped(lease_age):
    world = with_unready_ovnkube(lease_age=lease_age)
    record = faults.record(world).host_service
    assert (record.evidence, record.service, record.traffic) == ("OvnKubeStarting", "CutOff", "Unknown")
    assert world.plan().suspected_hosts == {faults.HOST}


def test_host_of_a_sibling_is_not_suspected():
    world = with_unready_ovnkube()
    own = next(node for node in world.tenant.nodes if node["metadata"]["name"] == faults.HOST)
    other = own | {"metadata": {"name": "other-host", "labels": own["metadata"]["labels"]}}
    world.tenant = dataclasses.replace(world.tenant, nodes=(*world.tenant.nodes, other))
    claim = Claim(frozenset({"other-host"}), {"other-host": DpuService(Evidence.OVNKUBE_DOWN, "other-dpu")})
    world.infra_changes["siblings"] = {"other/cluster": claim}
    assert world.plan().suspected_hosts == {faults.HOST}


@pytest.mark.parametrize("fault", [{"started": False}, {"others_ready": False}, {"lease_age": 900}], ids=str)
def test_other_unready_pods_freeze_the_traffic(fault):
    assert faults.record(with_unready_ovnkube(**fault)).host_service.traffic == "Frozen"


def test_too_large_list_changes_only_one_condition():
    world = site(pod_list_gap=ListGap())
    (changed,) = set(world.plan().conditions) - set(site().plan().conditions)
    assert (changed.type, changed.status, changed.reason) == ("HostPodsConnected", "Unknown", "TooManyStartingPods")
    assert seen_by_command(world).host_service.is_available
    assert by_conditions(world.config["status"]["conditions"], NOW) == ()


def test_forbidden_list_changes_no_condition():
    assert site(pod_list_gap=ListGap(is_forbidden=True)).plan().conditions == site().plan().conditions


@pytest.mark.parametrize(
    ("gap", "evidence"),
    [
        (ListGap(), "PodsStuck"),
        (ListGap(is_forbidden=True), "PodsStuck"),
        (ListGap(listed_hosts=frozenset({faults.HOST})), "ReadyPod"),
    ],
)
def test_host_stays_stuck_until_its_pods_are_listed(gap, evidence):
    world = site(starting=[WAITS, waiting("db-1")])
    world.report()
    world.tenant = dataclasses.replace(world.tenant, stuck_pods=(), pod_list_gap=gap)
    assert world.plan().stuck_hosts == {faults.HOST}
    assert seen_by_command(world).host_service.evidence == evidence
