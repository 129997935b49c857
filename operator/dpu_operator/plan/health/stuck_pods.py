"""The evidence and the facts about pods that wait for their DPU, and about finished pods that hold a function.

Only the running operator can find these, because that takes several lists. A command uses what the operator has
published, and so does an operator that has just started or can't list a host's pods, so that doubt reopens no host.
"""

from collections import defaultdict
from collections.abc import Container, Iterable, Mapping, Sequence

from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.fields import map_at, text_at
from dpu_operator.model.health import Fact, State, Subject
from dpu_operator.model.pod_waits import FinishedPod, StuckPod
from dpu_operator.model.prose import counted, listed
from dpu_operator.model.reasons import Reason
from dpu_operator.model.service import MOVES, Evidence, HostService, Service, Services
from dpu_operator.model.shell import quoted
from dpu_operator.plan.health import findings
from dpu_operator.plan.health.host_pods import GRANT_EVICTIONS, NAMED, delete_command
from dpu_operator.plan.maintenance import finished_pods
from dpu_operator.plan.maintenance.reboots import EVICT

_WAITS = (Reason.PODS_STUCK, Reason.WORKLOAD_STUCK)
_GRANT_LISTS = (
    "This may be out of date, because the tenant's kubeconfig may no longer list pods. "
    "Apply the output of `dpu-operator tenant-rbac` in the tenant again."
)
_AFTER_A_CRASH = (Evidence.OVNKUBE_DOWN, Evidence.OVNKUBE_STARTING, Evidence.HOST_OVNKUBE_DOWN, Evidence.LEASE_EXPIRED)


def suspected_hosts(services: Services, own_hosts: Container[str]) -> frozenset[str]:
    """Return the resource's hosts that may just have rejected their pods, or whose DPU may hang on a finished one."""
    own = (each for each in services.values() if each.host in own_hosts)
    running = (each for each in own if each.is_ready and each.work not in MOVES)
    return frozenset(each.host for each in running if each.evidence in _AFTER_A_CRASH)


def stuck_dpus(infra: InfraCluster, tenant: TenantCluster, mapped: Mapping[str, str]) -> frozenset[str]:
    """Return the DPUs that connect no pods, even if other evidence hides that in the records of their hosts."""
    pods = StuckPods(infra, tenant)
    dpus = (text_at(pod, "spec", "nodeName") for pod in infra.pods)
    return frozenset(dpu for dpu in dpus if pods.show_fault(mapped.get(dpu, ""), dpu))


def hosts_to_list(infra: InfraCluster, tenant: TenantCluster, mapped: Mapping[str, str]) -> frozenset[str]:
    """Return the hosts for which only a list of their own can show that their pods are no longer stuck."""
    dpus = (dpu for dpu, fact in remembered(infra, tenant).items() if fact.reason in _WAITS)
    return frozenset(mapped[dpu] for dpu in dpus if dpu in mapped)


def remembered(infra: InfraCluster, tenant: TenantCluster) -> dict[str, Fact]:
    """Return the published facts, by DPU, that stand in for what has not been observed."""
    reasons: tuple[Reason, ...] = _WAITS if tenant.stuck_pods is None or tenant.pod_list_gap else ()
    if tenant.finished_pods is None:
        reasons += (Reason.FINISHED_PODS,)
    if not reasons or infra.deleting:  # a deletion no longer updates them
        return {}
    published = findings.read(map_at(infra.config, "status", "findings"))
    return {dpu: fact for dpu, fact in published.pods.items() if fact.reason in reasons}


class StuckPods:
    """Indexes the stuck and the finished pods by host."""

    def __init__(self, infra: InfraCluster, tenant: TenantCluster) -> None:
        self._infra = infra
        self._tenant = tenant
        self._remembered = remembered(infra, tenant)
        self._finished = finished_pods.by_host(tenant)
        self._stuck: dict[str, list[StuckPod]] = defaultdict(list)
        for pod in tenant.stuck_pods or ():
            self._stuck[pod.host].append(pod)

    def _earlier(self, host: str, dpu: str) -> Fact | None:
        """Return the published fact, unless a list of the host's own pods replaces it."""
        fact = self._remembered.get(dpu)
        gap = self._tenant.pod_list_gap
        if fact is None or gap is None or fact.reason not in _WAITS:
            return fact
        if gap.is_forbidden:
            return fact._replace(remedy=_GRANT_LISTS)
        return None if host in gap.listed_hosts else fact

    def show_fault(self, host: str, dpu: str) -> bool:
        """Return whether the host's stuck pods are too diverse for a mistake in one workload to explain them."""
        earlier = self._earlier(host, dpu)
        if earlier and earlier.reason == Reason.PODS_STUCK:
            return True
        return len({pod.workload for pod in self._stuck.get(host, ()) if pod.lacks_default_network}) > 1

    def fact(self, dpu: str, record: HostService | None) -> Fact | None:
        """Return the fact for a DPU, or None if its host has no such pods."""
        earlier = self._earlier(record.host if record else "", dpu)
        if record is None:
            return None if self._tenant.nodes else earlier
        if record.evidence.service is Service.UNUSED:
            return None
        # If the DPU is known to be down, another fact has the cause, and waiting pods are no news.
        is_news = record.has_network or record.evidence in (Evidence.PODS_STUCK, Evidence.UNREAD)
        if is_news and record.host in self._stuck:
            return self._of_stuck(record.host, dpu)
        if is_news and earlier and earlier.reason in _WAITS:
            return earlier
        if record.host in self._finished:
            return self._of_finished(record.host)
        return earlier if earlier and earlier.reason not in _WAITS else None

    def _of_stuck(self, host: str, dpu: str) -> Fact:
        pods = self._stuck[host]
        message = f"{dpu} has not connected {counted(len(pods), 'new pod')} on {host} for two minutes: {_names(pods)}."
        if self.show_fault(host, dpu):
            reason = Reason.PODS_STUCK
            remedy = (
                "See ovnkube's log on the DPU. To restart it, run `kubectl delete pod "
                f"-n {quoted(self._infra.namespace)} -l app=ovnkube-node --field-selector spec.nodeName={quoted(dpu)}`."
            )
        else:
            reason = Reason.WORKLOAD_STUCK
            remedy = (
                f"Run `kubectl describe pod -n {quoted(pods[0].namespace)} {quoted(pods[0].name)}` in the tenant, "
                "and see ovnkube's log on the DPU."
            )
        if host in self._finished:
            remedy = self._of_finished(host).text
        return Fact(Subject.PODS, State.UNHEALTHY, message, reason, remedy)

    def _of_finished(self, host: str) -> Fact:
        pods = self._finished[host]
        message = f"Finished pods on {host} still hold virtual functions, which can block new pods: {_names(pods)}."
        disposable = [pod for pod in pods if pod.is_disposable]
        if disposable and self._infra.spec.maintenance.recreate_pods:
            obstacle = self._eviction_obstacle(disposable)
            if not obstacle:
                message = f"{message} The operator deletes those that their controllers have replaced."
                return Fact(Subject.PODS, State.CHANGING, message, Reason.RECREATING_PODS)
            message = f"{message} {obstacle}"
        return Fact(Subject.PODS, State.UNHEALTHY, message, Reason.FINISHED_PODS, _deletion_remedy(pods))

    def _eviction_obstacle(self, pods: Iterable[FinishedPod]) -> str:
        if EVICT in (self._tenant.drain_permissions.missing or ()):
            return f"The operator may not evict them. {GRANT_EVICTIONS}"
        for pod in pods:
            if why := self._tenant.refusals.get(pod.uid):
                return f"Pod {_names([pod])} can't be evicted ({why.rstrip('.')})."
        return ""


def _names(pods: Iterable[StuckPod | FinishedPod]) -> str:
    return listed([f"{pod.namespace}/{pod.name}" for pod in pods], 3)


def _deletion_remedy(pods: Sequence[FinishedPod]) -> str:
    named = pods[:NAMED]
    parts = []
    if disposable := [(pod.namespace, pod.name) for pod in named if pod.is_disposable]:
        parts.append(f"Run in the tenant: `{delete_command(disposable)}`.")
    if others := [(pod.namespace, pod.name) for pod in named if not pod.is_disposable]:
        parts.append(
            f"Save any logs and results that you need before you run `{delete_command(others)}` in the tenant."
        )
    if len(pods) > NAMED:
        parts.append("This message then names the next pods.")
    return " ".join(parts)
