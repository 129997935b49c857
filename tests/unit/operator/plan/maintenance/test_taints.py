"""Hosts that are not served get no new pods, and optionally lose theirs. Time passes only as the plans request it."""

import datetime as dt
import random
from functools import cache

import pytest

from dpu_operator.model.clusters import LinkState, TaintPermission, TenantLink, Visibility
from dpu_operator.model.fields import list_at
from dpu_operator.model.leases import HostLeases
from dpu_operator.model.objects import TAINTED_BY, UNSERVED_TAINT
from dpu_operator.model.service import Claim
from dpu_operator.plan.maintenance import cases, taints
from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL, PROGRESS
from dpu_operator.plan.removal import drained_removal
from dpu_shared import node_report
from tests.unit.exhaustive_cases import exhaustive_except
from tests.unit.operator.plan.partial.fleet_events import CORDON, LONG_AGO, OUTAGE, SimulatedClusters, at, note
from tools.lab.cluster import mco_rules

NONE, CLOSED, EVICTED = [], ["NoSchedule"], ["NoSchedule", "NoExecute"]
DELAY, POLL = 300, 20
_clusters = cache(lambda dpus: SimulatedClusters(dpus, drains=False))


class Site:
    """A tenant whose DPUs renew their Leases, except those in `lapsed`. The operator plans at each poll and wake-up."""

    def __init__(self, dpus=6, *, has_leases=True, **maintenance):
        self.sim, self.has_leases, self.lapsed = _clusters(dpus).clone(), has_leases, set()
        self.configure(**{"taintHosts": "Enabled", "evictAfterSeconds": DELAY} | maintenance)
        self.writes, self.plan = 0, None
        self.run(0)

    def configure(self, **maintenance):
        self.sim.config(at("spec maintenance", maintenance))

    def run(self, seconds):
        end = self.sim.infra.now + dt.timedelta(seconds=seconds)
        while True:
            self._reconcile()
            now = self.sim.infra.now
            if now >= end:
                return
            self.sim.wait(min(end, self.plan.wake_at or end, now + dt.timedelta(seconds=POLL)) - now)

    def _reconcile(self):
        sim = self.sim
        if self.has_leases:
            for number in range(len(sim.pods)):
                sim.lease(number, LONG_AGO if number in self.lapsed else sim.infra.now.isoformat())
        for _ in range(3):
            self.plan = sim.partial_plan() or sim.full_plan()
            steps = [step for step in self.plan.host_work.steps if step.in_tenant] if self.plan.host_work else []
            sim.carry_out(self.plan)
            self.writes += len(steps)
            if not steps:
                return
        raise AssertionError(f"The plans do not converge: {steps}")

    def effects(self, number=0):
        found = list_at(self.sim.hosts[f"host-{number}"], "spec", "taints")
        return [taint["effect"] for taint in found if taint["key"] == UNSERVED_TAINT]

    def evicted(self):
        return [number for number in range(len(self.sim.pods)) if self.effects(number) == EVICTED]

    def condition(self, kind="HostTaintsApplied"):
        return next((each for each in self.plan.conditions if each.type == kind), None)

    def turned(self, status):
        """Return a patch of a Node or pod whose readiness changes now."""
        ready = {"type": "Ready", "status": status, "lastTransitionTime": self.sim.infra.now.isoformat()}
        return at("status conditions", [ready])

    def restart_pod(self, status):
        self.sim.pod(0, self.turned(status))


HEALTHY = at("metadata annotations", {node_report.STATE: "Ready", node_report.CUTS_HOST_OFF: ""})
FAULTS = {
    "expired Lease": (True, lambda s: s.lapsed.add(0), lambda s: s.lapsed.clear()),
    "uplink": (True, lambda s: s.sim.dpu(0, OUTAGE), lambda s: s.sim.dpu(0, HEALTHY)),
    "ovnkube": (True, lambda s: s.restart_pod("False"), lambda s: s.restart_pod("True")),
    "power": (
        True,
        lambda s: (s.sim.dpu(0, s.turned("Unknown")), s.lapsed.add(0)),
        lambda s: (s.sim.dpu(0, s.turned("True")), s.lapsed.clear()),
    ),
    "lost tenant": (
        False,
        lambda s: s.sim.dpu(0, note(node_report.TENANT_API, "It timed out.")),
        lambda s: s.sim.dpu(0, note(node_report.TENANT_API, "ok")),
    ),
}
"""Whether the tenant has Leases, the fault, and its repair."""


@pytest.mark.parametrize("fault", [each for each in FAULTS if each != "lost tenant"])
def test_fault_closes_the_host_and_later_evicts_it(fault):
    has_leases, harm, repair = FAULTS[fault]
    site = Site(has_leases=has_leases)
    harm(site)
    site.run(0)
    assert (site.effects(), site.effects(1), site.plan.counts.tainted) == (CLOSED, NONE, {"host-0": "NoSchedule"})
    assert "host-0 gets no new pods, because its DPU dpu-0 does not serve it" in site.condition().message
    site.run(DELAY - 1)
    assert site.effects() == CLOSED
    site.run(1)
    assert site.effects() == EVICTED
    repair(site)
    site.run(60)
    assert (site.effects(), site.condition().reason, site.writes) == (NONE, "NoTaint", 4)
    assert not taints.tainted_by(site.sim.hosts["host-0"])


@pytest.mark.parametrize("fault", ["expired Lease", "lost tenant"])
def test_ready_pod_does_not_hide_a_fault(fault):
    has_leases, harm, _ = FAULTS[fault]
    site = Site(has_leases=has_leases, taintHosts=None, evictAfterSeconds=None)
    harm(site)
    site.run(DELAY)
    assert (site.condition("Degraded").status, list(site.plan.counts.unwell)) == ("True", ["dpu-0"])
    assert (site.condition("Available").status, site.plan.counts.unserved) == ("True", 1)
    assert (site.writes, site.condition(), site.plan.dry_runs.hosts) == (0, None, {})


def test_tenant_is_not_available_if_no_host_is_served():
    site = Site()
    site.lapsed |= set(range(6))
    site.run(0)
    assert (site.condition("Available").status, site.condition("Available").reason) == ("False", "LeaseEnded")


def test_pods_stay_without_a_delay():
    site = Site(evictAfterSeconds=None)
    site.lapsed.add(0)
    site.run(2 * DELAY)
    assert site.effects() == CLOSED


NO_FAULTS = {
    "the DPU has only lost infra": lambda s: s.sim.dpu(0, s.turned("Unknown")),
    "the agent is broken": lambda s: s.sim.dpu(0, note(node_report.STATE, "Degraded")),
    "the agent is silent": lambda s: s.sim.dpu(0, note(node_report.TIME, LONG_AGO)),
    "an outage was reported long ago": lambda s: (s.sim.dpu(0, OUTAGE), s.sim.dpu(0, note(node_report.TIME, LONG_AGO))),
    "an outage was reported before the boot": lambda s: s.sim.dpu(0, OUTAGE | at("status nodeInfo bootID", "next")),
    "only the agent has lost the tenant": lambda s: s.sim.dpu(0, note(node_report.TENANT_API, "It timed out.")),
    "the pods can't be read": lambda s: (s.restart_pod("False"), s.sim.in_infra(pods_visibility=Visibility.FORBIDDEN)),
    "the host is drained": lambda s: (
        s.lapsed.add(0),
        s.sim.host(0, note(cases.HELD_FOR, "other/cluster dpu-0") | CORDON),
    ),
    "the host is being handed over": lambda s: (s.lapsed.add(0), s.sim.host(0, note(PROGRESS, "HandingOver"))),
}


@pytest.mark.parametrize("case", NO_FAULTS)
def test_no_taint_without_evidence_of_a_fault(case):
    site = Site()
    NO_FAULTS[case](site)
    site.run(60)
    assert site.writes == 0


def new_pod(site):
    site.sim.pod(0, at("metadata creationTimestamp", site.sim.infra.now.isoformat()))


SPARED = {
    "a new pod": (new_pod, "updated or restarted"),
    "a pod that terminates": (
        lambda s: s.sim.pod(0, at("metadata deletionTimestamp", LONG_AGO)),
        "updated or restarted",
    ),
    "a cordoned DPU": (lambda s: s.sim.dpu(0, CORDON), "updated or restarted"),
    "an update of the DPU": (lambda s: s.sim.dpu(0, note(mco_rules.STATE, "Working")), "updated or restarted"),
    "a host that is down": (lambda s: s.sim.host(0, s.turned("Unknown")), "Kubernetes handles"),
    "no DPU": (lambda s: s.sim.nodes.pop("dpu-0"), "no DPU of this resource"),
    "most hosts": (lambda s: s.lapsed.update({1, 2, 3}), "4 of 6 hosts are not served"),
}


@pytest.mark.parametrize("case", SPARED)
def test_pods_are_spared(case):
    site = Site()
    site.lapsed.add(0)
    SPARED[case][0](site)
    site.run(DELAY + 60)
    assert (site.effects(), site.evicted()) == (CLOSED, [])
    assert SPARED[case][1] in site.condition().message


@pytest.mark.parametrize("case", ["a cordoned DPU", "most hosts"])
def test_delay_begins_when_the_update_or_outage_ends(case):
    site = Site()
    site.lapsed.add(0)
    SPARED[case][0](site)
    site.run(DELAY + 60)
    assert site.writes == len(site.lapsed)
    site.lapsed = {0}
    site.sim.dpu(0, {"spec": {"unschedulable": None}})
    site.run(DELAY - 1)
    assert site.effects() == CLOSED
    site.run(1)
    assert site.effects() == EVICTED


def test_restart_of_another_dpu_keeps_a_silent_ones_host_closed():
    site = Site(3, has_leases=False)
    site.sim.dpu(1, site.turned("Unknown"))
    site.restart_pod("False")
    site.run(0)
    assert site.effects(1) == CLOSED


@pytest.mark.parametrize(("mapped", "expected"), [(0, CLOSED), (1, NONE)])
def test_host_that_another_resource_may_serve_stays_open(mapped, expected):
    site = Site(has_leases=False)
    other = {"metadata": {"name": "cluster", "namespace": "other", "uid": "other"}, "spec": {"poolName": "other"}}
    site.sim.in_infra(others=(other | {"status": {"dpus": {"mapped": mapped}}},))
    del site.sim.nodes["dpu-0"], site.sim.nodes["dpu-1"]
    site.run(0)
    assert site.effects() == expected


def test_new_pod_that_never_serves_is_a_fault():
    site = Site()
    site.lapsed.add(0)
    new_pod(site)
    site.run(600)
    assert site.effects() == EVICTED


def test_silent_dpu_without_a_lease_evicts_nothing():
    site = Site(has_leases=False)
    site.sim.dpu(0, site.turned("Unknown"))
    site.run(2 * DELAY)
    assert site.effects() == CLOSED
    assert "nothing proves that they have lost their network" in site.condition().message


@pytest.mark.parametrize(("silent", "expected"), [(3, CLOSED), (4, NONE)])
def test_hosts_stay_open_if_most_dpus_fall_silent(silent, expected):
    site = Site(has_leases=False)
    for number in range(silent):
        site.sim.dpu(number, site.turned("Unknown"))
    site.run(0)
    assert [site.effects(number) for number in range(silent)] == [expected] * silent
    assert ("most DPUs are silent" in site.condition().message) == (expected == NONE)


def test_closed_host_stays_closed_if_most_dpus_fall_silent():
    site = Site(has_leases=False)
    for number in range(4):
        site.sim.dpu(number, site.turned("Unknown"))
        site.run(5)
    assert list(map(site.effects, range(4))) == [CLOSED, CLOSED, CLOSED, NONE]


def test_taint_that_was_set_by_hand_is_reported_and_kept():
    site = Site()
    site.sim.host(0, at("spec taints", [{"key": UNSERVED_TAINT, "effect": "NoSchedule"}]))
    site.lapsed.add(0)
    site.run(60)
    site.lapsed.clear()
    site.run(120)
    assert site.writes == 0
    assert f"`kubectl taint node host-0 {UNSERVED_TAINT}-`" in site.condition().message


def test_only_host_is_closed_but_not_evicted():
    site = Site(1)
    site.lapsed.add(0)
    site.run(2 * DELAY)
    assert site.effects() == CLOSED


def test_evictions_are_paced_and_limited():
    site = Site(maxEvictedHosts=2)
    site.lapsed.add(2)
    site.run(1)
    site.lapsed |= {0, 1}
    site.run(DELAY + 8)
    assert site.evicted() == [2]
    site.run(1)
    assert site.evicted() == [0, 2]
    site.run(60)
    assert "host-1 gets no new pods" in site.condition().message
    assert "maxEvictedHosts is reached" in site.condition().message
    site.lapsed.remove(2)
    site.run(0)
    assert site.evicted() == [0, 1]


def evicting():
    site = Site()
    site.lapsed.add(0)
    site.run(DELAY)
    assert site.effects() == EVICTED
    return site


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        (lambda s: s.lapsed.update({1, 2, 3}), CLOSED),
        (lambda s: s.configure(evictAfterSeconds=None), CLOSED),
        (lambda s: s.configure(taintHosts="Disabled"), NONE),
        (lambda s: s.sim.host(0, note(PROGRESS, "TakingBack") | CORDON), NONE),
        (lambda s: s.sim.host(0, at("metadata labels", {DPU_HOST_LABEL: None})), NONE),
        (lambda s: s.sim.nodes.pop("dpu-0"), EVICTED),
    ],
    ids=["most fail", "no delay", "switched off", "take-back", "own network", "DPU's Node is deleted"],
)
def test_taint_follows_a_change(change, expected):
    site = evicting()
    change(site)
    site.run(0)
    assert site.effects() == expected


def test_deletion_ends_evictions_but_keeps_the_host_closed():
    site = evicting()
    site.sim.config(at("metadata deletionTimestamp", LONG_AGO))
    site.sim.carry_out(drained_removal(*site.sim.observe())[0])
    assert site.effects() == CLOSED


def test_crash_loop_neither_reopens_nor_evicts():
    site = Site()
    for _ in range(10):
        site.restart_pod("False")
        site.run(20)
        site.restart_pod("True")
        site.run(30)
        assert site.effects() == CLOSED


def test_host_reopens_after_a_minute_of_service():
    site = Site()
    site.sim.dpu(0, OUTAGE)
    site.run(1)
    site.sim.dpu(0, HEALTHY)
    site.run(59)
    assert site.effects() == CLOSED
    site.run(1)
    assert site.effects() == NONE


def test_unread_leases_change_nothing():
    site = Site()
    site.lapsed.add(0)
    site.run(60)
    site.has_leases = False
    site.sim.in_tenant(leases=HostLeases())
    site.run(2 * DELAY)
    assert site.effects() == CLOSED


def test_outage_of_the_tenant_changes_nothing_until_the_dpus_have_had_time():
    site = Site()
    site.lapsed.add(0)
    site.run(0)
    site.sim.in_tenant(link=TenantLink(LinkState.DOWN, "refused"))
    site.run(2 * DELAY)
    assert (site.writes, site.condition().status) == (1, "Unknown")
    site.lapsed.add(1)
    site.sim.in_tenant(link=TenantLink(LinkState.UP, since=site.sim.infra.now))
    site.run(89)
    assert site.effects(1) == NONE
    site.run(1)
    assert site.effects(1) == CLOSED
    site.run(DELAY - 1)
    assert site.evicted() == []
    site.run(1)
    assert site.evicted() == [0]


def test_delay_of_hours_survives_a_new_connection():
    site = Site(evictAfterSeconds=7200)
    site.sim.dpu(0, OUTAGE)
    site.run(0)
    site.sim.wait(dt.timedelta(seconds=7000))
    site.sim.in_tenant(link=TenantLink(LinkState.UP, since=site.sim.infra.now))
    site.run(200)
    assert site.effects() == EVICTED


def test_short_recovery_restarts_the_delay():
    site = Site()
    for report in (OUTAGE, HEALTHY, OUTAGE):
        site.run(20)
        site.sim.dpu(0, report)
    site.run(DELAY - 1)
    assert site.effects() == CLOSED


def test_only_an_eviction_needs_a_current_view_of_the_dpu():
    site = Site()
    site.sim.lease(0, LONG_AGO)
    (closing,) = site.sim.plan().host_work.steps
    site.sim.carry_out(site.sim.plan())
    site.sim.wait(dt.timedelta(seconds=DELAY))
    (eviction,) = site.sim.plan().host_work.steps
    assert (closing.unchanged_dpu, eviction.unchanged_dpu) == (None, site.sim.nodes["dpu-0"])


def test_other_taints_are_kept_and_a_removed_one_returns():
    site, gpu = Site(), {"key": "gpu", "effect": "NoSchedule"}
    site.lapsed.add(0)
    site.run(0)
    site.sim.host(0, at("spec taints", [gpu]))
    site.run(0)
    assert site.effects() == CLOSED
    site.lapsed.clear()
    site.run(60)
    assert site.sim.hosts["host-0"]["spec"]["taints"] == [gpu]


@pytest.mark.parametrize("added", [None, "soon", "8999-01-01T00:00:00Z"])
def test_delay_restarts_after_an_invalid_time(added):
    site = Site()
    site.lapsed.add(0)
    site.run(0)
    site.sim.host(0, at("spec taints", [{"key": UNSERVED_TAINT, "effect": "NoSchedule", "timeAdded": added}]))
    site.run(DELAY)
    assert site.effects() == EVICTED


@pytest.mark.parametrize(("exists", "expected"), [(True, CLOSED), (False, NONE)])
def test_taint_of_another_resource_is_left_alone_while_that_exists(exists, expected):
    site = Site()
    other = {"metadata": {"name": "cluster", "namespace": "other", "uid": "other"}, "spec": {"poolName": "other"}}
    site.sim.in_infra(others=(other,) if exists else ())
    site.sim.host(0, taints.patch_body({}, {"NoSchedule": site.sim.infra.now}, "other/cluster"))
    site.run(60)
    assert (site.effects(), TAINTED_BY in site.sim.hosts["host-0"]["metadata"]["annotations"]) == (expected, exists)


def test_missing_permission_is_reported_before_a_fault():
    site = Site()
    site.sim.in_tenant(taint_permission=TaintPermission("nodes is forbidden"))
    site.run(0)
    assert (site.condition().reason, site.condition("Degraded").reason) == ("TaintNotPermitted",) * 2
    site.sim.lease(0, LONG_AGO)
    site.sim.in_tenant(taint_permission=TaintPermission(), refusals={"host-0": "denied"})
    site.plan = site.sim.plan()
    assert (site.condition().reason, "(denied)" in site.condition().message) == ("TaintRefused", True)


@pytest.mark.parametrize(("claimed", "is_adopted"), [((), True), (("host-0",), False)])
def test_taint_passes_to_the_only_resource_with_a_dpu_for_the_host(claimed, is_adopted):
    site = Site()
    other = {"metadata": {"name": "cluster", "namespace": "other", "uid": "other"}, "spec": {"poolName": "other"}}
    site.sim.in_infra(others=(other,), siblings={"other/cluster": Claim(frozenset(claimed))})
    site.sim.host(0, taints.patch_body({}, {"NoSchedule": site.sim.infra.now}, "other/cluster"))
    site.lapsed.add(0)
    site.run(0)
    assert (taints.tainted_by(site.sim.hosts["host-0"]) == site.sim.infra.owner) == is_adopted


@pytest.mark.parametrize(("release", "expected"), [("4.19.1", CLOSED), ("4.23.1", EVICTED)])
def test_other_release_excuses_a_lease_only_if_it_may_have_none(release, expected):
    site = evicting()
    site.sim.daemon_set(note("release.openshift.io/version", release))
    site.sim.carry_out(site.sim.plan())
    assert site.effects() == expected


@pytest.mark.parametrize("seed", exhaustive_except(range(10), 0))
def test_random_faults_keep_the_limits_and_leave_no_taint(seed):
    site, chance, since = Site(maxEvictedHosts=2), random.Random(seed), {}
    for _ in range(25):
        site.lapsed ^= {chance.randrange(6)}
        before = site.evicted()
        site.run(0)
        since = {number: since.get(number, site.sim.infra.now) for number in range(6) if site.effects(number)}
        site.run(chance.choice([5, 40, 200]))
        assert site.lapsed <= since.keys()
        assert len(site.evicted()) <= (2 if len(site.lapsed) <= 3 else 0)
        for number in set(site.evicted()) - set(before):
            assert number in site.lapsed
            assert (site.sim.infra.now - since[number]).total_seconds() >= DELAY
    site.lapsed.clear()
    site.run(60)
    assert not any(map(site.effects, range(6)))
