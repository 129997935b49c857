"""Pods that have no network since their host's DPU has rebooted under them, and how they get one again.

The DPU's reboot takes the virtual functions out of the pods' network namespaces, and nobody puts them back: each pod has to be made
anew. The kubelet notices nothing. What tells is when a pod's sandbox was made: between a DPU's going down and its serving again no
pod gets a network, so a sandbox that is older than the boot has lost its own.
"""

import datetime as dt
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from dpu_operator.kinds import NODE, POD, Obj
from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.fields import condition, dig, is_ready, list_at, map_at, moment, name_of, text_at
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Evict, HostStep, Patch
from dpu_operator.plan.maintenance import pods
from dpu_operator.plan.maintenance.settings import MaintenanceSettings
from dpu_operator.plan.reports import report_on
from dpu_operator.plan.tenant.topology import minor_of
from dpu_shared.node_report import NodeReport

LOOKED_AT = "dpu.openshift.io/host-pods-checked"
"""On a DPU's Node: the id of the boot since which each pod of its host is known to have been made anew."""
BY_DPU = "k8s.ovn.org/dpu.connection-details"
"""On a tenant's pod: that a DPU connects it."""
HOST_OVNKUBE = "ovnkube-node-dpu-host"
"""The value of the label `app` of the tenant's own ovnkube on a host."""
SANDBOX = "PodReadyToStartContainers"
"""The condition of a pod that follows its sandbox (Kubernetes 1.29 and later), while its containers may start anew."""
_FINDS_PORT = (4, 22)
"""The first release whose ovnkube on the host finds its management port again, when the virtual functions are back."""
_LOOKS = 50
"""Hosts whose pods are watched at once, after a power cut of a whole site."""
_CLOCKS = dt.timedelta(minutes=3)
"""A report is at most a minute old. One that is further from now was dated by a clock that is yet to be set, like the time of the boot."""
_MIGRATES = "VirtualMachineInstance"
EVICT = "evict pods"
"""What `DrainRights.missing` calls the right to do so."""


@dataclass(frozen=True, slots=True)
class Rebooted:
    """A host whose DPU has rebooted, with pods that may be from before that."""

    dpu: Obj
    """Its Node."""
    host: str
    booted: dt.datetime
    serves: bool
    """Whether pods that are made now get a network."""
    lost: tuple[Obj, ...] | None = None
    """The pods that have none, and have not been told to end; None while the pods have yet to be read."""
    ending: bool = False
    """Whether others of them are about to end."""


@dataclass(frozen=True, slots=True)
class Reboots:
    """All of these hosts of one resource, by name."""

    hosts: tuple[Rebooted, ...] = ()
    recreate: bool = False
    """Whether the operator is to make the pods anew."""
    hidden: bool = False
    """Whether the operator may not read pods."""
    told: bool = True
    """Whether any agent tells when its DPU booted."""

    @property
    def to_read(self) -> tuple[str, ...]:
        """The hosts whose pods have to be known; a single one, where they may not be read, to hear when they may."""
        return tuple(each.host for each in self.hosts[: 1 if self.hidden else _LOOKS])

    @property
    def evicts(self) -> bool:
        """Whether there are pods that the operator would make anew."""
        return self.recreate and any(each.lost for each in self.hosts)


def look(
    infra: InfraCluster,
    tenant: TenantCluster,
    *,
    members: Sequence[Obj],
    mapped: Mapping[str, str],
    config_hash: str,
    release: str,
) -> Reboots | None:
    """Whose pods have lost their network; None where no agent tells of a boot, and nobody wants pods to be recreated.

    Args:
        infra: as observed.
        tenant: as observed.
        members: the pool's Nodes.
        mapped: the tenant node of each DPU.
        config_hash: of the host configuration that the agents should have.
        release: of the tenant.

    """
    reports = {name_of(node): boot_report(node) for node in members}
    recreate = MaintenanceSettings.from_spec(infra.spec).recreate_pods
    if not any(reports.values()):
        return Reboots(recreate=True, told=False) if recreate else None
    nodes = {name_of(node): node for node in tenant.nodes}
    serving = {text_at(pod, "spec", "nodeName") for pod in infra.pods if is_ready(pod) and not pods.is_going(pod)}
    finds_port = (minor_of(release) or _FINDS_PORT) >= _FINDS_PORT
    found = []
    for node in members:
        name, report, host = name_of(node), reports[name_of(node)], nodes.get(mapped.get(name_of(node), ""))
        if report is None or host is None or not is_unchecked(node):
            continue
        if booted := _booted(report, infra.now):
            old = _old(tenant.host_pods.get(name_of(host)), booted, finds_port=finds_port)
            lost = None if old is None else tuple(pod for pod in old if not pods.is_going(pod))
            serves = name in serving and report.can_serve and report.config_hash == config_hash
            serves = serves and is_ready(node) and is_ready(host) and _has_devices(host, lost or ())
            found.append(Rebooted(node, name_of(host), booted, serves, lost, ending=lost != old))
    return Reboots(
        tuple(sorted(found, key=lambda each: each.host)),
        recreate=recreate,
        hidden=None in tenant.host_pods.values(),
    )


def boot_report(node: Obj) -> NodeReport | None:
    """What the agent says of the present boot, where it also says when that was."""
    report = report_on(node)
    boot = text_at(node, "status", "nodeInfo", "bootID")
    return report if report and report.boot_time and report.boot_id and report.boot_id == boot else None


def is_unchecked(node: Obj) -> bool:
    """Whether a DPU has told of a boot, and its host may still have pods from before that."""
    report = boot_report(node)
    return report is not None and text_at(node, "metadata", "annotations", LOOKED_AT) != report.boot_id


def _booted(report: NodeReport, now: dt.datetime) -> dt.datetime | None:
    """When the DPU booted, by the tenant's clock; None until the DPU's own is right."""
    ahead = dt.timedelta(seconds=report.clock_offset or 0)
    if report.time is None or report.boot_time is None or abs(report.time - ahead - now) > _CLOCKS:
        return None
    return report.boot_time - ahead


def _old(found: Sequence[Obj] | None, booted: dt.datetime, *, finds_port: bool) -> tuple[Obj, ...] | None:
    """The pods of a host whose network went with the DPU's boot."""
    if found is None:
        return None
    return tuple(pod for pod in found if _is_older(pod, booted) and _needs_dpu(pod, finds_port=finds_port))


def _is_older(pod: Obj, booted: dt.datetime) -> bool:
    sandbox = condition(pod, SANDBOX)
    since = moment(text_at(sandbox, "lastTransitionTime"))
    return text_at(sandbox, "status") == "True" and since is not None and since < booted and not pods.has_ended(pod)


def _needs_dpu(pod: Obj, *, finds_port: bool) -> bool:
    """Whether the DPU connects a pod, or the pod connects the host itself and does not notice that its port is gone."""
    if dig(pod, "spec", "hostNetwork"):
        return is_hosts_ovnkube(pod) and not finds_port
    return BY_DPU in map_at(pod, "metadata", "annotations")


def is_hosts_ovnkube(pod: Obj) -> bool:
    """Whether it is the tenant's own ovnkube on the host, without which the host reaches none of its pods."""
    return text_at(pod, "metadata", "labels", "app") == HOST_OVNKUBE


def _has_devices(host: Obj, lost: Iterable[Obj]) -> bool:
    """Whether the host offers the virtual functions again that these pods had."""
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
    """Whether a resource is one that a device plugin offers, such as virtual functions."""
    domain, _, name = resource.partition("/")
    return bool(name) and not domain.endswith("kubernetes.io")


def is_made_anew(pod: Obj) -> bool:
    """Whether a pod can be evicted without a loss: a controller makes another one, whose devices are known to come back."""
    owners = list_at(pod, "metadata", "ownerReferences")
    kinds = [dig(owner, "kind") for owner in owners if dig(owner, "controller")]
    return (
        bool(kinds) and _MIGRATES not in kinds and pods.MIRROR_ANNOTATION not in map_at(pod, "metadata", "annotations")
    )


def steps(reboots: Reboots, tenant: TenantCluster) -> Iterable[HostStep]:
    """Make the pods of one host anew, and note on each DPU when that is done."""
    for each in reboots.hosts:
        if each.lost == () and not each.ending:
            boot = text_at(each.dpu, "status", "nodeInfo", "bootID")
            body = {"metadata": {"annotations": {LOOKED_AT: boot}}}
            yield Patch(Ref(NODE, None, name_of(each.dpu)), body, f"No pod on {each.host} is older than this boot.")
    if not reboots.recreate or tenant.drain_rights.missing is None or EVICT in tenant.drain_rights.missing:
        return
    for each in reboots.hosts:
        if not each.serves:
            continue
        evicted = _to_evict(each)
        for pod in evicted:
            ref = Ref(POD, text_at(pod, "metadata", "namespace"), name_of(pod))
            why = f"It has no network since {name_of(each.dpu)}, the DPU of its node, has rebooted."
            yield Evict(ref, text_at(pod, "metadata", "uid"), why)
        if each.ending or any(text_at(pod, "metadata", "uid") not in tenant.refusals for pod in evicted):
            return  # the next host's turn comes when these are gone


def _to_evict(host: Rebooted) -> tuple[Obj, ...]:
    """The host's own ovnkube first: until it is made anew the kubelet reaches no other pod."""
    evicted = tuple(pod for pod in host.lost or () if is_made_anew(pod))
    return tuple(filter(is_hosts_ovnkube, evicted)) or evicted
