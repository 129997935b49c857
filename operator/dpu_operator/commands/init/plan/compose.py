"""Assembles everything that `init` would do."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from dpu_operator.commands.init.plan import nodes, obstacles, pods
from dpu_operator.commands.init.plan.model import InfraSite, InitRequest
from dpu_operator.hosts.plan.changes import changes
from dpu_operator.model.fields import full_name, labels_of, name_of
from dpu_operator.model.hosts_settings import HostsSettings
from dpu_operator.model.kinds import OVN_KUBE_CONFIG, Obj
from dpu_operator.model.objects import DPU_LABEL, DPU_TAINT, ref_of
from dpu_operator.model.prose import counted, listed
from dpu_operator.model.spec import ResourceSpec
from dpu_operator.plan.conditions.drain_gate_ready import never_drained
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.nodes import spare_nodes


@dataclass(frozen=True, slots=True, kw_only=True)
class InitPlan:
    """The steps, in the order in which they are applied. With obstacles, there is nothing else."""

    obstacles: tuple[str, ...] = ()
    new_resource: Obj | None = None
    """The content of the file, unless that exists."""
    new_pool: Obj | None = None
    to_taint: tuple[str, ...] = ()
    to_evict: tuple[Obj, ...] = ()
    to_label: Mapping[str, Obj] = field(default_factory=dict)
    """The merge patch for each DPU that lacks a label or its annotation."""
    warnings: tuple[str, ...] = ()
    objects: tuple[Obj, ...] = ()
    """The pool and the resource, for an administrator who applies them with another tool."""
    commands: tuple[str, ...] = ()
    """The commands by which that administrator changes the Nodes."""

    @property
    def changes_cluster(self) -> bool:
        return bool(self.new_pool or self.to_taint or self.to_evict or self.to_label)


def plan(request: InitRequest, site: InfraSite) -> InitPlan:
    if found := obstacles.find(request, site):
        return InitPlan(obstacles=tuple(found))
    dpus = [site.nodes[name] for name in request.hosts]
    to_evict = tuple(pod for dpu in dpus for pod in pods.must_leave(site.pods[name_of(dpu)], dpu))
    if to_evict and not _spare_nodes(request, site):
        problem = "The pods on the DPUs could run nowhere else, because every other node is tainted or a DPU."
        return InitPlan(obstacles=(f"{problem} Add a worker, or make the control plane nodes schedulable.",))
    resource = request.in_file or build_resource(request, drains=not never_drained(dpus))
    pool = _conventional_pool(request, site)
    patches = {name_of(dpu): nodes.label_patch(dpu, request) for dpu in dpus}
    return InitPlan(
        new_resource=None if request.in_file else resource,
        new_pool=None if request.pool in (site.pools or ()) else pool,
        to_taint=tuple(name_of(dpu) for dpu in dpus if nodes.lacks_taint(dpu)),
        to_evict=to_evict,
        to_label={name: patch for name, patch in patches.items() if patch},
        warnings=tuple(_warnings(request, site, dpus)),
        objects=(pool, resource) if pool else (resource,),
        commands=tuple(nodes.commands(dpus, request)),
    )


def build_resource(request: InitRequest, *, drains: bool = True) -> Obj:
    """Return the OVNKubeConfig. It lacks `evictAfterSeconds`, which deletes pods regardless of their budgets."""
    maintenance = {"drainHosts": "Enabled"} if drains else {}
    return {
        "apiVersion": OVN_KUBE_CONFIG.api_version,
        "kind": OVN_KUBE_CONFIG.kind,
        "metadata": {"name": "cluster", "namespace": request.namespace},
        "spec": {
            "poolName": request.pool,
            "kubeConfigFile": "tenant-kubeconfig",
            "nodeKubeConfigFile": "tenant-kubeconfig-dpus",
            "deletionProtection": "Enabled",
            "maintenance": maintenance | {"taintHosts": "Enabled", "recreatePods": "Enabled"},
            "hosts": {"names": list(request.hosts.values())},
        },
    }


def describe(found: InitPlan, request: InitRequest) -> Iterator[str]:
    """Yield a line for each change to the cluster."""
    if found.new_pool:
        yield f"creates {ref_of(found.new_pool)}"
    if found.to_taint:
        yield f"taints {listed(found.to_taint, 10)} with {DPU_TAINT}:NoSchedule"
    if found.to_evict:
        yield f"evicts {counted(len(found.to_evict), 'pod')}, with any emptyDir data:"
        yield from (f"  {name}" for name in sorted(map(full_name, found.to_evict)))
    if labelled := [name for name, patch in found.to_label.items() if "labels" in patch["metadata"]]:
        yield f"labels {listed(labelled, 10)} as DPUs of the pool {request.pool}, without a pod network"
    for name, patch in found.to_label.items():
        if "annotations" in patch["metadata"]:
            yield f"maps {name} to the host {request.hosts[name]}"


def _conventional_pool(request: InitRequest, site: InfraSite) -> Obj | None:
    """Return the pool, or None if the cluster has no pools, or an administrator has written it differently."""
    if site.pools is None:
        return None
    pool = pool_state.of_role(request.pool)
    live = site.pools.get(request.pool)
    return None if live and changes([pool], {ref_of(pool): live}) else pool


def _spare_nodes(request: InitRequest, site: InfraSite) -> list[str]:
    others = (node for name, node in site.nodes.items() if name not in request.hosts)
    return spare_nodes.schedulable(node for node in others if DPU_LABEL not in labels_of(node))


def _warnings(request: InitRequest, site: InfraSite, dpus: list[Obj]) -> Iterator[str]:
    shortage = spare_nodes.shortage("infra", _spare_nodes(request, site), site.infrastructure)
    if shortage and site.infrastructure:
        yield shortage.message
    if staying := [full_name(pod) for dpu in dpus for pod in pods.tolerating(site.pods[name_of(dpu)], dpu)]:
        yield (
            f"The taint does not keep {listed(staying)} off the DPUs, where no pod gets a pod network. "
            f"Unless their controllers avoid the label {DPU_LABEL}, `dpu-operator check` reports these pods."
        )
    if request.in_file:
        yield from _unselected_hosts(request, ResourceSpec.of(request.in_file).hosts)
    elif never_drained(dpus):
        yield (
            "drainHosts stays off, because a cluster with one control plane node reboots its DPUs without a drain. "
            "docs/reboot-dpus.md shows how to protect the hosts there."
        )


def _unselected_hosts(request: InitRequest, settings: HostsSettings) -> Iterator[str]:
    missing = [host for host in request.hosts.values() if host not in settings.names]
    if missing and not settings.selector:
        yield f"{request.file} exists, and is left unchanged. Add {listed(missing, 10)} to its spec.hosts.names."
