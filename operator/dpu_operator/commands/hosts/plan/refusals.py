"""What must not be done to a tenant: a host that would take the cluster's own pods with it, or be left without any network."""

from collections.abc import Collection, Iterable, Iterator

from dpu_operator.commands.hosts.model import HostSide
from dpu_operator.commands.hosts.plan.mapped import Host
from dpu_operator.commands.hosts.plan.names import POOL
from dpu_operator.commands.hosts.plan.obstacle import Obstacle
from dpu_operator.kinds import Obj
from dpu_operator.model.clusters import TenantCluster
from dpu_operator.model.fields import list_at, map_at, name_of, text_at
from dpu_operator.model.objects import DPU_LABEL
from dpu_operator.model.shell import quoted
from dpu_operator.plan.delivery.pool_state import BUILT_IN_POOLS, role_label, selects
from dpu_operator.plan.nodes.host_label import dpu_host_label
from dpu_operator.plan.reports import report_on
from dpu_operator.plan.tenant.topology import Topology, detect

INJECTOR = "ovn.dpu.nvidia.com"
"""The webhook by which NVIDIA's DPF gives pods their virtual functions."""
CONTROL_PLANE = (role_label("control-plane"), role_label("master"))
_DPU_ROLES = (DPU_LABEL, "network.operator.openshift.io/smart-nic")
"""What OpenShift's network operator takes for the DPU itself. With a host's label beside it, it renders nothing any more, for no node."""


def of_tenant(side: HostSide) -> Iterator[Obstacle]:
    """Why this tenant can have no hosts at all."""
    detection = detect(side.tenant)
    if detection.problem is not None:
        yield Obstacle(detection.problem.what, detection.problem.hint)
    elif detection.topology is not Topology.INTERCONNECT:
        yield Obstacle(
            f"The network operator of release {detection.version} does not know what is made here for hosts.",
            "Upgrade the tenant to 4.20 or newer.",
        )
    if any(text_at(hook, "name") == INJECTOR for each in side.webhooks for hook in list_at(each, "webhooks")):
        yield Obstacle(
            f"The tenant runs the resource injector of NVIDIA's DPF (webhook {INJECTOR}), so that pods would get two virtual functions.",
            "Serve its hosts by DPF alone, or remove that first.",
        )
    if _topology(side) == "External":
        yield Obstacle(
            "The tenant has a hosted control plane, whose nodes are configured by NodePools in its management cluster.",
            "`dpu-operator hosts` needs MachineConfigPools, and does not support hosted tenants.",
        )
    if len(side.tenant.nodes) == 1 and _topology(side) == "SingleReplica":
        yield Obstacle(
            f"{name_of(side.tenant.nodes[0])} is the tenant's only node, and its own pods have no virtual functions.",
            "Add a worker without a DPU, and let that DPU serve another worker.",
        )


def _topology(side: HostSide) -> str:
    return text_at(side.infrastructure, "status", "controlPlaneTopology")


def of_host(host: Host, side: HostSide) -> Obstacle | None:
    """Why this node can't be a host; None where it can."""
    labels = map_at(host.node, "metadata", "labels")
    if any(label in labels for label in CONTROL_PLANE):
        return Obstacle(
            f"{host.name} is a control plane node, whose pods run the cluster and have no virtual functions.",
            "Map the DPU to a worker, or move the card into one.",
            host.name,
        )
    if label := next((label for label in _DPU_ROLES if label in labels), ""):
        return Obstacle(
            f"{host.name} has the label {label}, by which the tenant's network operator takes it for a DPU.",
            f"Take it off: `kubectl label node {quoted(host.name)} {quoted(label)}-`.",
            host.name,
        )
    if pool := next((name for name in _other_pools(side.pools, labels)), ""):
        return Obstacle(
            f"{host.name} is in MachineConfigPool {pool}, and a node in two pools gets no configuration at all.",
            f"Take it out of {pool}: its nodeSelector or the node's label says why it is there.",
            host.name,
        )
    return _too_early(host, side.tenant)


def _other_pools(pools: Iterable[Obj], labels: Obj) -> Iterator[str]:
    for pool in pools:
        if name_of(pool) not in (*BUILT_IN_POOLS, POOL) and selects(map_at(pool, "spec", "nodeSelector"), labels):
            yield name_of(pool)


def _too_early(host: Host, tenant: TenantCluster) -> Obstacle | None:
    """A host that has lost its own ovnkube before there is another one."""
    key = text_at(dpu_host_label(tenant), "key")
    reported = report_on(host.dpu)
    if key not in map_at(host.node, "metadata", "labels") or reported is not None:
        return None
    return Obstacle(
        f"{host.name} has the label {key} already, and no agent runs on its DPU {name_of(host.dpu)}, so that it has no network.",
        f"Give it its own network with --take-back {host.name}, and hand it over when HostsConfigured is True.",
        host.name,
    )


def too_few(free: Collection[str]) -> Obstacle | None:
    """That nothing would be left for the tenant's own pods, which have no virtual functions; None where one node is."""
    if free:
        return None
    return Obstacle(
        "No node would be left where the tenant's own pods can run: each is a host, cordoned or tainted.",
        "Add a worker without a DPU, better two.",
    )


def few(free: Collection[str]) -> str:
    """That one node is not enough for what OpenShift runs twice; '' where there are more."""
    if len(free) != 1:
        return ""
    (only,) = free
    return (
        f"{only} is the only node where the tenant's own pods can run, and OpenShift never runs both of a pair, such as its routers, on one. "
        "Add a worker without a DPU."
    )
