"""Weighs the evidence about a DPU: its Node, its agent's report, its pod, and its host's Lease."""

import datetime as dt
from collections.abc import Iterable

from dpu_operator.model.clusters import InfraCluster, LinkState, TenantCluster, TenantKey, Visibility
from dpu_operator.model.fields import (
    condition,
    creation_time,
    dig,
    is_cordoned,
    is_ready,
    list_at,
    name_of,
    parse_time,
    text_at,
)
from dpu_operator.model.kinds import Obj
from dpu_operator.model.leases import ALWAYS_SINCE
from dpu_operator.model.service import DpuService, Evidence, Service
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.health.host_ovnkube import HostOvnKubes
from dpu_operator.plan.health.stuck_pods import StuckPods
from dpu_operator.plan.maintenance.host_drains import retired
from dpu_operator.plan.maintenance.pods import is_terminating
from dpu_operator.plan.node_index import indexed
from dpu_operator.plan.ovnkube.image import daemon_set_ref
from dpu_operator.plan.pods import rollout, serving, underlay, waiting
from dpu_operator.plan.reports import is_recent, report_on
from dpu_operator.plan.tenant.topology import Topology, minor_of

_WITHOUT_LEASES = (Topology.CENTRAL.value, Topology.SINGLE_ZONE.value)
_OF_UNREADY_POD = (Evidence.OVNKUBE_DOWN, Evidence.OVNKUBE_STARTING)
_LIKE_A_RESTART = (*_OF_UNREADY_POD, Evidence.LEASE_EXPIRED, Evidence.DPU_DOWN)
_NEW_POD = dt.timedelta(minutes=1)


def may_have_leases(config: Obj) -> bool:
    """Return whether the Leases must have been read before a host counts as served."""
    return text_at(config, "status", "topology") not in _WITHOUT_LEASES


def lost_tenant(tenant: TenantCluster, host: str, dpu: Obj) -> tuple[str, str] | None:
    """Return the problem and its remedy if the agent can't reach a tenant that is up, and no Lease disproves that."""
    report = underlay.report_of(dpu)
    if report is None or tenant.link.state is not LinkState.UP or tenant.leases.is_renewed(host):
        return None
    return underlay.unreachable_tenant(report)


class DpuServices:
    """Indexes one resource's observation, so that each DPU takes constant time."""

    def __init__(self, infra: InfraCluster, tenant: TenantCluster) -> None:
        self._infra = infra
        self._tenant = tenant
        self._nodes = indexed(infra.nodes)
        self._pods = {text_at(pod, "spec", "nodeName"): pod for pod in infra.pods}
        self._retired = retired(infra)
        self._host_ovnkubes = HostOvnKubes(tenant, infra.now)
        self._stuck_pods = StuckPods(infra, tenant)
        self._are_leases_known = tenant.leases.read_at is not None or not may_have_leases(infra.config)

        daemon_set = infra.live.get(daemon_set_ref(infra.namespace), {})
        current = waiting.current_pods(daemon_set, infra.pods)
        self._on_trial = serving.on_trial(daemon_set, infra.pods, current)
        self._outdated = waiting.outdated_pods(daemon_set, infra.pods)
        self._replaces_pods = not rollout.is_held(daemon_set)
        self._may_predate_leases = _may_predate_leases(daemon_set, tenant)

    def of(self, host: Obj, name: str) -> DpuService:
        """Return the service of the named DPU for a host that depends on it. The name is empty if it has none."""
        node = self._nodes.named(name) or {}
        pod = self._pods.get(name, {}) if node else {}
        evidence = self._evidence(name_of(host), node, pod)
        found = DpuService(
            evidence, name, is_updating=self._is_updating(node, pod, evidence), is_outdated=self._is_outdated(pod)
        )
        if evidence.service is Service.SERVED:
            return found._replace(has_new_pod=True) if is_ready(node) and self._is_new(pod) else found
        if evidence.traffic.has_stopped or evidence in _LIKE_A_RESTART:
            return self._with_grace_periods(found, host, node, pod)
        return found

    def _with_grace_periods(self, failure: DpuService, host: Obj, node: Obj, pod: Obj) -> DpuService:
        returns = [_last_transition(each) for each in (node, host) if is_ready(each)]
        created = parse_time(creation_time(pod)) if is_ready(node) else None
        starts_until = self._end_of(waiting.GRACE_PERIOD, (*returns, created))
        failure = failure._replace(starts_until=starts_until)
        # Without an agent, ovnkube has never run. The agent may be waiting for the drain that installs it.
        has_never_served = bool(node) and report_on(node) is None
        if failure.evidence not in _LIKE_A_RESTART or has_never_served:
            return failure
        confirmed_at = starts_until or self._confirmed_at(failure.evidence, name_of(host), pod)
        is_provisional = confirmed_at is not None or self._is_replaced(node, pod)
        return failure._replace(is_provisional=is_provisional, changes_at=confirmed_at)

    def _is_replaced(self, node: Obj, pod: Obj) -> bool:
        """Return whether a DPU is between two pods. That is not the case if no DPU has one."""
        return is_ready(node) and (is_terminating(pod) if pod else bool(self._pods))

    def _evidence(self, host: str, node: Obj, pod: Obj) -> Evidence:
        if name_of(node) in self._retired:
            return Evidence.DPU_RETIRED
        report = report_on(node)
        has_reported_fault = report is not None and report.cuts_host_off
        if has_reported_fault and self._has_current_report(node):
            return Evidence.FAULT_REPORTED
        lease = self._lease(host, node, pod)
        evidence = self._of_ready_dpu(host, node, pod, lease) if is_ready(node) else _of_silent_dpu(node, lease)
        if evidence.service is not Service.SERVED:
            return evidence
        if has_reported_fault:
            return Evidence.UNREAD  # only the agent can show that the fault is over
        if self._stuck_pods.show_fault(host, name_of(node)):
            return Evidence.PODS_STUCK
        return Evidence.HOST_OVNKUBE_DOWN if self._host_ovnkubes.is_down(host) else evidence

    def _has_current_report(self, node: Obj) -> bool:
        return is_ready(node) and underlay.report_of(node) is not None and is_recent(node, self._infra.now)

    def _of_ready_dpu(self, host: str, node: Obj, pod: Obj, lease: Evidence | None) -> Evidence:
        are_pods_known = self._infra.pods_visibility is Visibility.PRESENT
        if are_pods_known and (not is_ready(pod) or is_terminating(pod)):
            has_stopped = is_terminating(pod) or lease is Evidence.LEASE_EXPIRED
            is_starting = not has_stopped and waiting.is_ovnkube_starting(pod, node)
            return Evidence.OVNKUBE_STARTING if is_starting else Evidence.OVNKUBE_DOWN
        if lease is not None and lease is not Evidence.RENEWED_LEASE:
            return lease
        if lost_tenant(self._tenant, host, node):
            return Evidence.TENANT_UNREACHABLE if self._has_current_report(node) else Evidence.UNREAD
        return Evidence.READY_POD if are_pods_known else Evidence.UNREAD

    def _lease(self, host: str, node: Obj, pod: Obj) -> Evidence | None:
        """Return what the host's Lease shows, or None if it shows nothing."""
        leases = self._tenant.leases
        duration = leases.duration(host)
        if duration is None:
            return None if self._are_leases_known else Evidence.UNREAD
        # The DPU writes the time of its own clock into the Lease.
        report = report_on(node)
        ahead = dt.timedelta(seconds=(report.clock_offset or 0) if report else 0)
        if host in leases.revived:
            return Evidence.UNREAD
        if host not in leases.expired:
            proves_nothing = ahead > duration / 2 or leases.is_unused(host)
            return None if proves_nothing else Evidence.RENEWED_LEASE
        if -ahead > duration / 2:
            return Evidence.WRONG_CLOCK
        # The host's ovnkube creates the Lease, even if the DPU's is too old to know of it.
        if self._is_outdated(pod):
            return Evidence.LEASE_AWAITS_UPDATE if is_ready(node) else Evidence.LEASE_UNUSED
        return Evidence.LEASE_UNUSED if leases.is_unused(host) else Evidence.LEASE_EXPIRED

    def _is_outdated(self, pod: Obj) -> bool:
        return bool(pod) and (self._may_predate_leases or name_of(pod) in self._outdated)

    def _is_updating(self, node: Obj, pod: Obj, evidence: Evidence) -> bool:
        if is_ready(node) and name_of(pod) in self._on_trial:
            return True
        if evidence.service is Service.SERVED:
            # Until the rollout is paused again, its controller may pick any outdated pod.
            return self._replaces_pods and name_of(pod) in self._outdated and is_ready(node)
        return self._is_replaced(node, pod) or is_cordoned(node) or pool_state.is_updating(node)

    def _is_new(self, pod: Obj) -> bool:
        if not self._end_of(waiting.GRACE_PERIOD, [parse_time(creation_time(pod))]):
            return False
        has_restarted = any(dig(each, "restartCount") for each in list_at(pod, "status", "containerStatuses"))
        return not has_restarted and self._end_of(_NEW_POD, [_last_transition(pod)]) is not None

    def _confirmed_at(self, evidence: Evidence, host: str, pod: Obj) -> dt.datetime | None:
        """Return when a failure will have lasted longer than a restart, or a reconnection after an outage."""
        began = _last_transition(pod) if evidence in _OF_UNREADY_POD else self._tenant.leases.end(host)
        return self._end_of(serving.HOST_GRACE_PERIOD, (began, self._tenant.link.since))

    def _end_of(self, period: dt.timedelta, starts: Iterable[dt.datetime | None]) -> dt.datetime | None:
        """Return when a period after the latest start ends, or None if it has. A clock far ahead is ignored."""
        recent = (start for start in starts if start and abs(self._infra.now - start) < period)
        latest = max(recent, default=None)
        return latest + period if latest else None


def _may_predate_leases(daemon_set: Obj, tenant: TenantCluster) -> bool:
    """Return whether the hosts may have got Leases with a release that the DPUs' DaemonSet has not followed."""
    of_dpus = rollout.running_release(daemon_set)
    of_hosts = rollout.running_release(tenant.object(TenantKey.DPU_HOST_DAEMON_SET))
    minor = minor_of(of_dpus)
    return minor is not None and minor < ALWAYS_SINCE and of_hosts not in ("", of_dpus)


def _of_silent_dpu(node: Obj, lease: Evidence | None) -> Evidence:
    if lease is None:
        return Evidence.DPU_SILENT if node else Evidence.NO_DPU
    return Evidence.DPU_DOWN if lease is Evidence.LEASE_EXPIRED else lease


def _last_transition(obj: Obj) -> dt.datetime | None:
    return parse_time(text_at(condition(obj, "Ready"), "lastTransitionTime"))
