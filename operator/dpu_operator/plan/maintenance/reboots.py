"""Finds the pods that lost their network when their host's DPU rebooted, and optionally evicts them.

A reboot of the DPU removes the virtual functions from the pods' network namespaces. The kubelet does not notice, and
nothing restores them, so each pod must be recreated. No pod gets a network while the DPU is down, so the affected pods
are exactly those whose sandbox is older than the boot.
"""

import datetime as dt
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from dpu_operator.model.clusters import Evaluated, InfraCluster, TenantCluster
from dpu_operator.model.fields import condition, dig, is_ready, list_at, map_at, name_of, parse_time, text_at
from dpu_operator.model.kinds import NODE, POD, Obj
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Evict, HostStep, Patch
from dpu_operator.plan.maintenance import pods
from dpu_operator.plan.reports import report_on
from dpu_operator.plan.tenant.topology import minor_of
from dpu_shared.node_report import NodeReport

PODS_CHECKED = "dpu.openshift.io/host-pods-checked"
"""Annotation on a DPU's Node: the last boot ID for which no older pod remains on the host."""
BY_DPU = "k8s.ovn.org/dpu.connection-details"
"""Annotation on a tenant pod whose network is provided by a DPU."""
HOST_OVNKUBE = "ovnkube-node-dpu-host"
"""The value of the label `app` of the tenant's own ovnkube on a host."""
SANDBOX = "PodReadyToStartContainers"
"""The pod condition that tracks the sandbox and ignores container restarts (Kubernetes 1.29 and later)."""
_FINDS_PORT = (4, 22)
"""The first release whose ovnkube on the host finds its management port again, when the virtual functions are back."""
_MAX_WATCHED_HOSTS = 50
"""Limits the pod watches when all DPUs reboot together, such as after a power failure."""
_MAX_CLOCK_SKEW = dt.timedelta(minutes=3)
"""Agents report every minute. A larger difference means that the DPU's clock is not set, so its boot time is wrong."""
_MIGRATES = "VirtualMachineInstance"
EVICT = "evict pods"
"""The name of the eviction permission in `DrainPermissions.missing`."""


@dataclass(frozen=True, slots=True)
class Rebooted:
    """A host whose DPU has rebooted, and which may still have pods from before the reboot."""

    dpu: Obj
    """The DPU's Node."""
    host: str
    booted: dt.datetime
    serves: bool
    """Whether new pods get a network."""
    lost: tuple[Obj, ...] | None = None
    """The pods without a network that are not terminating, or None if the pods have not been listed."""
    ending: bool = False
    """Whether other pods without a network are terminating."""


@dataclass(frozen=True, slots=True)
class Reboots:
    """The affected hosts of one OVNKubeConfig, sorted by name."""

    hosts: tuple[Rebooted, ...] = ()
    recreate: bool = False
    """Whether `recreatePods` is enabled."""
    hidden: bool = False
    """Whether the operator lacks the permission to read pods."""
    reported: bool = True
    """Whether any agent reports the boot time of its DPU."""

    @property
    def to_read(self) -> tuple[str, ...]:
        """The hosts whose pods must be watched. Without permission, one watch is enough to notice a grant."""
        return tuple(each.host for each in self.hosts[: 1 if self.hidden else _MAX_WATCHED_HOSTS])

    @property
    def evicts(self) -> bool:
        """Whether there are pods for the operator to evict."""
        return self.recreate and any(each.lost for each in self.hosts)


def evaluate(
    infra: InfraCluster,
    tenant: TenantCluster,
    *,
    members: Evaluated[Obj],
    mapped: Mapping[str, str],
    config_hash: str,
    release: str,
) -> Reboots | None:
    """Find the pods without a network. Return None if no agent reports a boot time and `recreatePods` is disabled.

    `mapped` has the tenant node of each DPU, `config_hash` identifies the host configuration that the agents should
    have, and `release` is the tenant's version.
    """
    reports = {name_of(node): report for node in members if (report := boot_report(node))}
    recreate = infra.spec.maintenance.recreate_pods
    if not reports:
        return Reboots(recreate=True, reported=False) if recreate else None
    hosts = {name_of(node): node for node in tenant.nodes}
    serving = _serving_dpus(infra, reports, config_hash)
    finds_port = (minor_of(release) or _FINDS_PORT) >= _FINDS_PORT
    found = []
    for node in filter(is_unchecked, members):
        name = name_of(node)
        host = hosts.get(mapped.get(name, ""))
        booted = _booted(reports[name], infra.now)
        if host is None or booted is None:
            continue
        old = _old(tenant.host_pods.get(name_of(host)), booted, finds_port=finds_port)
        found.append(_describe_host(node, host, booted, old, dpu_serves=name in serving))
    found.sort(key=lambda each: each.host)
    return Reboots(tuple(found), recreate=recreate, hidden=None in tenant.host_pods.values())


def _serving_dpus(infra: InfraCluster, reports: Mapping[str, NodeReport], config_hash: str) -> set[str]:
    """Return the DPUs whose ovnkube and agent are both ready."""
    ready_pods = (pod for pod in infra.pods if is_ready(pod) and not pods.is_terminating(pod))
    with_ovnkube = {text_at(pod, "spec", "nodeName") for pod in ready_pods}
    with_agent = {dpu for dpu, report in reports.items() if report.can_serve and report.config_hash == config_hash}
    return with_ovnkube & with_agent


def _describe_host(
    dpu: Obj, host: Obj, booted: dt.datetime, old: tuple[Obj, ...] | None, *, dpu_serves: bool
) -> Rebooted:
    """`old` are the host's pods that have lost their network, or None if its pods have not been listed."""
    lost = None if old is None else tuple(pod for pod in old if not pods.is_terminating(pod))
    nodes_are_ready = is_ready(dpu) and is_ready(host)
    serves = dpu_serves and nodes_are_ready and _has_devices(host, lost or ())
    return Rebooted(dpu, name_of(host), booted, serves, lost, ending=lost != old)


def boot_report(node: Obj) -> NodeReport | None:
    """Return the agent's report if it is about the current boot and includes the boot time."""
    report = report_on(node)
    boot = text_at(node, "status", "nodeInfo", "bootID")
    return report if report and report.boot_time and report.boot_id and report.boot_id == boot else None


def is_unchecked(node: Obj) -> bool:
    """Return whether the DPU has reported a boot, and its host may still have older pods."""
    report = boot_report(node)
    return report is not None and text_at(node, "metadata", "annotations", PODS_CHECKED) != report.boot_id


def _booted(report: NodeReport, now: dt.datetime) -> dt.datetime | None:
    """Return the boot time by the tenant's clock, or None if the DPU's clock is not set yet."""
    ahead = dt.timedelta(seconds=report.clock_offset or 0)
    if report.time is None or report.boot_time is None or abs(report.time - ahead - now) > _MAX_CLOCK_SKEW:
        return None
    return report.boot_time - ahead


def _old(found: Sequence[Obj] | None, booted: dt.datetime, *, finds_port: bool) -> tuple[Obj, ...] | None:
    """Return those of a host's pods that lost their network in its DPU's reboot, or None if `found` is None."""
    if found is None:
        return None
    return tuple(pod for pod in found if _is_older(pod, booted) and _needs_dpu(pod, finds_port=finds_port))


def _is_older(pod: Obj, booted: dt.datetime) -> bool:
    sandbox = condition(pod, SANDBOX)
    since = parse_time(text_at(sandbox, "lastTransitionTime"))
    return text_at(sandbox, "status") == "True" and since is not None and since < booted and not pods.has_ended(pod)


def _needs_dpu(pod: Obj, *, finds_port: bool) -> bool:
    """Return whether a DPU's reboot cuts the pod off. The host's ovnkube survives if it `finds_port` again."""
    if dig(pod, "spec", "hostNetwork"):
        return is_hosts_ovnkube(pod) and not finds_port
    return BY_DPU in map_at(pod, "metadata", "annotations")


def is_hosts_ovnkube(pod: Obj) -> bool:
    """Return whether this is the tenant's ovnkube pod on the host, which connects the host to its pods."""
    return text_at(pod, "metadata", "labels", "app") == HOST_OVNKUBE


def _has_devices(host: Obj, lost: Iterable[Obj]) -> bool:
    """Return whether the virtual functions that these pods need are allocatable on the host again."""
    there = map_at(host, "status", "allocatable")
    wanted = {
        resource
        for pod in lost
        for each in list_at(pod, "spec", "containers")
        for resource in map_at(each, "resources", "requests")
        if is_device(resource)
    }
    return all(str(there.get(resource, "0")) != "0" for resource in wanted)


def is_device(resource: str) -> bool:
    """Return whether a resource comes from a device plugin, as virtual functions do."""
    domain, _, name = resource.partition("/")
    return bool(name) and not domain.endswith("kubernetes.io")


def is_recreatable(pod: Obj) -> bool:
    """Return whether a pod is safe to evict: a controller recreates it, and it is not a virtual machine."""
    owners = list_at(pod, "metadata", "ownerReferences")
    kinds = [dig(owner, "kind") for owner in owners if dig(owner, "controller")]
    return (
        bool(kinds) and _MIGRATES not in kinds and pods.MIRROR_ANNOTATION not in map_at(pod, "metadata", "annotations")
    )


def steps(reboots: Reboots, tenant: TenantCluster) -> Iterable[HostStep]:
    """Evict the affected pods, one host at a time, and annotate each DPU whose host has none left."""
    for each in reboots.hosts:
        if each.lost == () and not each.ending:
            boot = text_at(each.dpu, "status", "nodeInfo", "bootID")
            body = {"metadata": {"annotations": {PODS_CHECKED: boot}}}
            yield Patch(Ref(NODE, None, name_of(each.dpu)), body, f"No pod on {each.host} is older than this boot.")
    if not reboots.recreate or tenant.drain_permissions.missing is None or EVICT in tenant.drain_permissions.missing:
        return
    for each in reboots.hosts:
        if not each.serves:
            continue
        evicted = _to_evict(each)
        for pod in evicted:
            ref = Ref(POD, text_at(pod, "metadata", "namespace"), name_of(pod))
            why = f"It has had no network since its node's DPU {name_of(each.dpu)} rebooted."
            yield Evict(ref, text_at(pod, "metadata", "uid"), why)
        if each.ending or any(text_at(pod, "metadata", "uid") not in tenant.refusals for pod in evicted):
            return  # continue with the next host when these pods are gone


def _to_evict(host: Rebooted) -> tuple[Obj, ...]:
    """Return the pods to evict next. The host's ovnkube goes first: the kubelet reaches no pod until it restarts."""
    evicted = tuple(pod for pod in host.lost or () if is_recreatable(pod))
    return tuple(filter(is_hosts_ovnkube, evicted)) or evicted
