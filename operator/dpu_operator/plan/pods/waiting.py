"""Finds the DPUs whose ovnkube-node pod does not serve its host, and decides which of them stop a rollout."""

import datetime as dt
from collections.abc import Container, Iterable, Mapping, Sequence
from dataclasses import dataclass

from dpu_operator.model.clusters import InfraCluster, LinkState, TenantCluster, Visibility
from dpu_operator.model.fields import condition, dig, is_ready, list_at, map_at, name_of, parse_time, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.planned import Problem
from dpu_operator.model.reasons import Reason
from dpu_operator.model.shell import quoted
from dpu_operator.plan.node_index import indexed
from dpu_operator.plan.nodes.overrides import override_variables
from dpu_operator.plan.ovnkube import node_certificates
from dpu_operator.plan.pods import crashes, serving, underlay
from dpu_operator.plan.pods.diagnosis import ServedHost
from dpu_operator.plan.pods.rollout import is_rolling, is_status_current
from dpu_operator.plan.pods.unready_pod import OVNKUBE_CONTAINERS, diagnose_container, diagnose_pod
from dpu_operator.plan.tenant.topology import Topology

GRACE_PERIOD = dt.timedelta(minutes=10)
"""How long a DPU may be unready. A BlueField-2 needs minutes to reboot, and more to pull an image."""
ORDER = (
    Reason.OVN_KUBE_FAILING,
    Reason.DPU_AWAY,
    Reason.WAITING_FOR_HOST,
    Reason.WAITING_FOR_CLUSTER_MANAGER,
    Reason.WAITING_FOR_CERTIFICATE,
    Reason.WAITING_FOR_AGENT,
    Reason.WAITING_FOR_MAPPING,
    Reason.SOME_PODS_NOT_READY,
)
"""The reasons, worst first."""

_GENERATION = "deprecated.daemonset.template.generation"
_GENERATION_LABEL = "pod-template-generation"
HASH_LABEL = "controller-revision-hash"
_UNREADY_LEASE_LIMIT = 5
_UPDATED_LEASE_LIMIT = 20


@dataclass(frozen=True, slots=True)
class UnreadyDpu:
    """A DPU that is not ready, and why.

    `what` and `remedy` are message fragments without a final period. `current` means that the pod has the DaemonSet's
    current revision, and `late` that its grace period is over. `before` means that the rollout is not the cause: the
    DPU did not serve before its update either, or went down later. `host` is its tenant node. `stale` means that
    the pod, and so the DaemonSet's status, still reports readiness although the DPU's node is not Ready.
    """

    dpu: str
    reason: Reason
    what: str
    remedy: str
    current: bool = True
    late: bool = False
    before: bool = False
    host: str = ""
    stale: bool = False

    @property
    def blocks(self) -> bool:
        """Whether the DPU is not expected to recover on its own."""
        return self.reason == Reason.OVN_KUBE_FAILING or self.late

    @property
    def stops(self) -> bool:
        """Whether this DPU stops the rollout, because it was updated and does not recover.

        A DPU that did not serve before its update gets the usual grace period, and is skipped after that.
        """
        return self.blocks and self.current and not (self.before and self.late)


def waits(
    infra: InfraCluster,
    tenant: TenantCluster,
    *,
    daemon_set: Obj | None,
    mapped: Mapping[str, str],
    topology: Topology | None,
    stuck: Container[str] = (),
) -> tuple[UnreadyDpu, ...]:
    """Return each DPU whose pod is not ready, or that was updated and does not serve its host, worst first.

    The result is empty if the pods cannot be read. `mapped` has the tenant node of each DPU. The `stuck` DPUs connect
    no pods. That takes minutes to show, so it counts for every updated DPU, and not only for those on trial.
    """
    if infra.pods_visibility is not Visibility.PRESENT or daemon_set is None:
        return ()
    examiner = _PodExaminer(infra, tenant, daemon_set, mapped=mapped, topology=topology, stuck=stuck)
    found = filter(None, map(examiner.examine, infra.pods))
    return tuple(sorted(found, key=lambda wait: (ORDER.index(wait.reason), not wait.late, wait.dpu)))


@dataclass(frozen=True, slots=True)
class _Finding:
    """A pod's problem. `late` and `before` are as in `UnreadyDpu`."""

    problem: Problem
    late: bool
    before: bool


class _PodExaminer:
    """Has the state of the rollout, which is the same for all pods. The arguments are those of `waits`."""

    def __init__(
        self,
        infra: InfraCluster,
        tenant: TenantCluster,
        daemon_set: Obj,
        *,
        mapped: Mapping[str, str],
        topology: Topology | None,
        stuck: Container[str],
    ) -> None:
        self._infra = infra
        self._tenant = tenant
        self._daemon_set = daemon_set
        self._mapped = mapped
        self._topology = topology
        self._stuck = stuck
        self._nodes = indexed(infra.nodes)
        self._hosts = {name_of(node): node for node in tenant.nodes}
        self._mtu = underlay.running_mtu(infra) or underlay.tenant_mtu(tenant)
        self._notes = serving.notes_of(daemon_set)
        # Names of pods
        self._current = current_pods(daemon_set, infra.pods)
        self._recovering = _recovering_pods(daemon_set, infra.pods, infra.now)
        self._on_trial = serving.on_trial(daemon_set, infra.pods, self._current)

    def examine(self, pod: Obj) -> UnreadyDpu | None:
        dpu = text_at(pod, "spec", "nodeName")
        node = self._nodes.named(dpu)
        stale = is_stale(pod, node)
        is_terminating = bool(text_at(pod, "metadata", "deletionTimestamp"))
        is_running = is_ready(pod) and not (stale or is_terminating)
        finding = self._examine_ready(pod, dpu, node) if is_running else self._examine_unready(pod, dpu, node)
        if finding is None:
            return None
        host = self._mapped.get(dpu, "")
        return UnreadyDpu(
            dpu or name_of(pod),
            finding.problem.reason,
            finding.problem.what + serving.describe_expired_lease(self._tenant.leases, host),
            finding.problem.hint,
            current=name_of(pod) in self._current,
            late=finding.late,
            before=finding.before,
            host=host,
            stale=stale,
        )

    def _examine_unready(self, pod: Obj, dpu: str, node: Obj | None) -> _Finding:
        problem = diagnose_pod(pod, node, self._served_host(dpu, node), self._topology, mtu=self._mtu)
        has_passed_trial = self._notes is not None and name_of(pod) not in self._on_trial
        went_down_later = has_passed_trial and problem.reason == Reason.DPU_AWAY
        return _Finding(problem, late=self._is_late(pod, node), before=went_down_later or self._is_excused(dpu, node))

    def _examine_ready(self, pod: Obj, dpu: str, node: Obj | None) -> _Finding | None:
        """Return why a pod's readiness can't be trusted, or None."""
        if self._is_stuck_after_update(pod, dpu) and not self._is_excused(dpu, node):
            what = f"its pod is ready, but does not connect the new pods of its host {self._mapped[dpu]}"
            stuck = Problem(Reason.WAITING_FOR_HOST, what, "See the condition HostPodsConnected")
            return _Finding(stuck, late=True, before=False)
        if name_of(pod) in self._recovering and (crash := _diagnose_recovering(pod, self._served_host(dpu, node))):
            return _Finding(crash, late=self._is_late(pod, node), before=self._is_excused(dpu, node))
        if name_of(pod) in self._on_trial and not self._is_excused(dpu, node):
            return self._examine_trial(pod, self._served_host(dpu, node))
        return None

    def _examine_trial(self, pod: Obj, served: ServedHost) -> _Finding | None:
        """Check the host of a DPU that has just been updated, once its pod is available."""
        now = self._infra.now
        available_at = serving.available_at(self._daemon_set, pod)
        if available_at is None or now < available_at:
            return None
        problem = _diagnose_host(pod, served, self._tenant)
        if problem is None:
            return None
        return _Finding(problem, late=now >= available_at + serving.HOST_GRACE_PERIOD, before=False)

    def _is_stuck_after_update(self, pod: Obj, dpu: str) -> bool:
        if dpu not in self._stuck or self._notes is None:
            return False
        is_updated = is_rolling(self._daemon_set) and name_of(pod) in self._current
        return is_updated and serving.is_available(self._daemon_set, pod, self._infra.now)

    def _is_excused(self, dpu: str, node: Obj | None) -> bool:
        """Return whether a DPU served no host before its update either."""
        if self._notes is None:
            return False
        return not self._mapped.get(dpu) or self._notes.excuse(dpu, node)

    def _is_late(self, pod: Obj, node: Obj | None) -> bool:
        since = _since(pod, self._infra.now)
        if is_stale(pod, node):  # only the Node shows when the DPU went down
            since = parse_time(text_at(condition(node, "Ready"), "lastTransitionTime")) or since
        return self._infra.now >= since + GRACE_PERIOD

    def _served_host(self, dpu: str, node: Obj | None) -> ServedHost:
        host = self._mapped.get(dpu, "")
        variables = override_variables(self._infra.env_overrides.object, dpu)
        return ServedHost(host, self._hosts.get(host), underlay.report_of(node), variables)


def is_stale(pod: Obj, node: Obj | None) -> bool:
    """Return whether a pod is Ready although its node is not, as it can remain after a graceful node shutdown."""
    return is_ready(pod) and serving.is_not_ready(node)


def is_ovnkube_starting(pod: Obj, node: Obj) -> bool:
    """Return whether only ovnkube is unready, and is alive. If it stops responding, its liveness probe restarts it."""
    if node_certificates.describe_wait(node):
        return False  # its container passes the probes during that wait, without running ovnkube
    unready = [each for each in list_at(pod, "status", "containerStatuses") if not dig(each, "ready")]
    return bool(unready) and all(dig(each, "name") in OVNKUBE_CONTAINERS and dig(each, "started") for each in unready)


def next_deadline(daemon_set: Obj | None, pods: Sequence[Obj], now: dt.datetime) -> dt.datetime | None:
    """Return when the next grace period or minReadySeconds of a pod ends, or None."""
    ends = [_since(pod, now) + GRACE_PERIOD for pod in pods if not is_ready(pod)]
    ends += _recovering_pods(daemon_set, pods, now).values()
    for at in _availability_of_updated(daemon_set, pods).values():
        ends += [at, at + serving.HOST_GRACE_PERIOD]
    return min((end for end in ends if end > now), default=None)


def _recovering_pods(daemon_set: Obj | None, pods: Iterable[Obj], now: dt.datetime) -> dict[str, dt.datetime]:
    """Return the pods that restarted often and have been ready for less than minReadySeconds, with when that ends.

    A pod in a crash loop is briefly ready again and again, so it is not trusted yet. A pod that has simply just started
    is not reported.
    """
    seconds = dig(daemon_set, "spec", "minReadySeconds")
    if not isinstance(seconds, int):
        return {}
    ends = {
        name_of(pod): _since(pod, now) + dt.timedelta(seconds=seconds)
        for pod in pods
        if is_ready(pod) and _restarts_often(pod)
    }
    return {name: end for name, end in ends.items() if end > now}


def _availability_of_updated(daemon_set: Obj | None, pods: Sequence[Obj]) -> dict[str, dt.datetime]:
    """Return the DPUs of the latest rollout batch that have a ready pod, with the time at which it is available."""
    if daemon_set is None or serving.notes_of(daemon_set) is None:
        return {}
    names = serving.on_trial(daemon_set, pods, current_pods(daemon_set, pods))
    found = {text_at(p, "spec", "nodeName"): serving.available_at(daemon_set, p) for p in pods if name_of(p) in names}
    return {dpu: at for dpu, at in found.items() if at is not None}


def _restarts_often(pod: Obj) -> bool:
    return any(crashes.restarts(each) >= crashes.FEW_RESTARTS for each in list_at(pod, "status", "containerStatuses"))


def _diagnose_recovering(pod: Obj, served: ServedHost) -> Problem | None:
    """Return the last failure of a pod that has just become ready again. `served` describes its DPU and host."""
    for container in list_at(pod, "status", "containerStatuses"):
        finding = diagnose_container(pod, {**container, "ready": False}, served)
        if finding is not None and finding.reason == Reason.OVN_KUBE_FAILING:
            return Problem(
                Reason.OVN_KUBE_FAILING,
                f"{finding.what}; it has just become ready again, which may not last",
                finding.hint,
            )
    return None


def _diagnose_host(pod: Obj, served: ServedHost, tenant: TenantCluster) -> Problem | None:
    """Return why the host that `served` describes has no network although its DPU's pod is available, or None."""
    target = served.host
    if tenant.link.state is not LinkState.UP:
        what = f"its pod is ready, but the state of its host {target} is unknown because the tenant is unreachable"
        return Problem(Reason.WAITING_FOR_HOST, what, "See the condition TenantClusterApiServerUnreachable")
    what = serving.host_trouble(pod, target, served.tenant_node, tenant.leases)
    if not what:
        return None
    remedy = f"See `oc describe node {quoted(target)}` in the tenant, and the log of ovnkube on that DPU"
    return Problem(Reason.WAITING_FOR_HOST, what, remedy)


def wanted_leases(infra: InfraCluster, mapped: Mapping[str, str], daemon_set: Obj | None = None) -> tuple[str, ...]:
    """Return the tenant nodes whose Lease should be read now, instead of at the next poll.

    For a DPU that is not ready, the Lease shows since when its host is affected. For an updated DPU with an available
    pod, it shows whether the host is served. The limits matter if each Lease takes a request of its own.
    """
    unready = {text_at(pod, "spec", "nodeName") for pod in infra.pods if not is_ready(pod)}
    tried = {dpu for dpu, at in _availability_of_updated(daemon_set, infra.pods).items() if at <= infra.now}
    first, then = (sorted(mapped[dpu] for dpu in dpus if dpu in mapped) for dpus in (tried, unready))
    return tuple(sorted({*first[:_UPDATED_LEASE_LIMIT], *then[:_UNREADY_LEASE_LIMIT]}))


def current_pods(daemon_set: Obj, pods: Iterable[Obj]) -> frozenset[str]:
    """Return the names of the pods that have the DaemonSet's current revision.

    The controller treats a pod as updated if its generation or its revision hash matches (kubernetes
    pkg/controller/daemon/util, IsPodUpdated). The DaemonSet shows only the generation, but after a rollback, older pods
    share the hash of the newest ones.
    """
    pods = tuple(pods)
    generation = text_at(daemon_set, "metadata", "annotations", _GENERATION)
    newest = [pod for pod in pods if text_at(pod, "metadata", "labels", _GENERATION_LABEL) == generation]
    hashes = {text_at(pod, "metadata", "labels", HASH_LABEL) for pod in newest} - {""}
    status = map_at(daemon_set, "status")
    if not newest and pods and status.get("updatedNumberScheduled") == status.get("desiredNumberScheduled"):
        newest = list(pods)
    same = (pod for pod in pods if text_at(pod, "metadata", "labels", HASH_LABEL) in hashes)
    return frozenset(name_of(pod) for pod in (*newest, *same))


def outdated_pods(daemon_set: Obj, pods: Sequence[Obj]) -> frozenset[str]:
    """Return the names of the pods that a rollout has yet to replace."""
    if serving.notes_of(daemon_set) is None:
        return frozenset()
    if not is_status_current(daemon_set):
        daemon_set = daemon_set | {"status": {"updatedNumberScheduled": 0}}  # it describes the previous revision
    return frozenset(map(name_of, pods)) - current_pods(daemon_set, pods)


def steady_pods(daemon_set: Obj | None, pods: Sequence[Obj], now: dt.datetime) -> set[str]:
    """Return the names of the ready pods of the current generation, except those that may be in a crash loop."""
    generation = text_at(daemon_set, "metadata", "annotations", _GENERATION)
    newest = (pod for pod in pods if text_at(pod, "metadata", "labels", _GENERATION_LABEL) == generation)
    ready = {name_of(pod) for pod in newest if is_ready(pod) and not text_at(pod, "metadata", "deletionTimestamp")}
    return ready - _recovering_pods(daemon_set, pods, now).keys()


def _since(pod: Obj, now: dt.datetime) -> dt.datetime:
    """Return when the pod entered its current state. A terminating pod may still be reported as ready."""
    turned = text_at(pod, "metadata", "deletionTimestamp") if is_ready(pod) else ""
    turned = turned or text_at(condition(pod, "Ready"), "lastTransitionTime")
    moments = (turned, text_at(pod, "metadata", "creationTimestamp"))
    return max((time for text in moments if (time := parse_time(text))), default=now)
