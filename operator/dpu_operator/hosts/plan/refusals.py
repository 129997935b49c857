"""Rejects tenants and hosts for which a hand-over would break the cluster's own pods or leave a host offline."""

from collections.abc import Collection, Iterable, Iterator, Sequence

from dpu_operator.hosts.model import HostSide, host_problem
from dpu_operator.hosts.plan.discovery import Host
from dpu_operator.hosts.plan.names import ATTACHMENT_REF, POOL, SRIOV_CONFIG_REF
from dpu_operator.hosts.plan.ownership import is_ours
from dpu_operator.model.clusters import TenantCluster
from dpu_operator.model.fields import list_at, map_at, name_of, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import DPU_LABEL
from dpu_operator.model.planned import Problem
from dpu_operator.model.shell import quoted
from dpu_operator.plan.delivery.pool_state import BUILT_IN_POOLS, role_label, selects
from dpu_operator.plan.nodes import spare_nodes
from dpu_operator.plan.nodes.host_label import dpu_host_label, hosts_command
from dpu_operator.plan.reports import report_on
from dpu_operator.plan.tenant.topology import Topology, detect

INJECTOR = "ovn.dpu.nvidia.com"
"""The webhook with which NVIDIA's DPF gives pods their virtual functions."""
CONTROL_PLANE = (role_label("control-plane"), role_label("master"))
_DPU_ROLES = (DPU_LABEL, "network.operator.openshift.io/smart-nic")
"""Labels that mark a DPU. If a node also has the host label, the network operator stops rendering for all nodes."""


def tenant_obstacles(side: HostSide) -> Iterator[Problem]:
    """Yield the reasons why this tenant cannot have any hosts."""
    detection = detect(side.tenant)
    if detection.problem is not None:
        yield host_problem(detection.problem.what, detection.problem.hint)
    elif detection.topology is not Topology.INTERCONNECT:
        yield host_problem(
            f"The network operator of release {detection.version} does not support the objects that hosts need.",
            "Upgrade the tenant to 4.20 or newer.",
        )
    if any(text_at(hook, "name") == INJECTOR for each in side.webhooks for hook in list_at(each, "webhooks")):
        yield host_problem(
            f"The tenant runs the resource injector of NVIDIA's DPF (webhook {INJECTOR}), so pods would get two "
            "virtual functions.",
            "Either manage its hosts only with DPF, or remove DPF first.",
        )
    if text_at(side.live.get(SRIOV_CONFIG_REF), "spec", "configurationMode") == "systemd":
        # `Reconcile` and `apply` in the SR-IOV network operator's pkg/daemon/daemon.go.
        yield host_problem(
            f"{SRIOV_CONFIG_REF} has configurationMode systemd. In that mode, each policy reboots its hosts, and "
            "virtual functions that a DPU's reboot has removed stay missing until its host reboots too.",
            "Set configurationMode to daemon.",
        )
    attachment = side.live.get(ATTACHMENT_REF)
    if attachment and not is_ours(attachment) and '"ovn-kubernetes"' not in text_at(attachment, "spec", "config"):
        yield host_problem(
            f"{ATTACHMENT_REF} exists and defines another network than ovn-kubernetes. The hosts' pods need that name.",
            "Move its pods to an attachment with another name, and delete it.",
        )
    if _topology(side) == "External":
        yield host_problem(
            "The tenant has a hosted control plane, whose nodes are configured by NodePools in its management cluster.",
            "`dpu-operator hosts` needs MachineConfigPools, and does not support hosted tenants.",
        )
    if len(side.tenant.nodes) == 1 and _topology(side) == "SingleReplica":
        yield host_problem(
            f"{name_of(side.tenant.nodes[0])} is the tenant's only node, and its own pods have no virtual functions.",
            "Add a worker without a DPU, and let that DPU serve another worker.",
        )


def _topology(side: HostSide) -> str:
    return text_at(side.infrastructure, "status", "controlPlaneTopology")


def host_obstacle(host: Host, side: HostSide) -> Problem | None:
    """Return why this node cannot be a host, or None."""
    labels = map_at(host.node, "metadata", "labels")
    if any(label in labels for label in CONTROL_PLANE):
        return host_problem(
            f"{host.name} is a control plane node, whose pods run the cluster and have no virtual functions.",
            "Map the DPU to a worker, or move the card into one.",
            host.name,
        )
    if label := next((label for label in _DPU_ROLES if label in labels), ""):
        return host_problem(
            f"{host.name} has the label {label}, so the tenant's network operator treats it as a DPU.",
            f"Remove the label: `kubectl label node {quoted(host.name)} {quoted(label)}-`.",
            host.name,
        )
    if pool := next((name for name in _other_pools(side.pools, labels)), ""):
        return host_problem(
            f"{host.name} is in MachineConfigPool {pool}, and a node in two pools gets no configuration at all.",
            f"Remove it from {pool} by changing the pool's nodeSelector or the node's labels.",
            host.name,
        )
    return _labelled_too_early(host, side.tenant)


def _other_pools(pools: Iterable[Obj], labels: Obj) -> Iterator[str]:
    for pool in pools:
        if name_of(pool) not in (*BUILT_IN_POOLS, POOL) and selects(map_at(pool, "spec", "nodeSelector"), labels):
            yield name_of(pool)


def _labelled_too_early(host: Host, tenant: TenantCluster) -> Problem | None:
    """Detect a host that was labelled, and so lost its own ovnkube, before its DPU could replace it."""
    key = text_at(dpu_host_label(tenant), "key")
    reported = report_on(host.dpu)
    if key not in map_at(host.node, "metadata", "labels") or reported is not None:
        return None
    return host_problem(
        f"{host.name} has the label {key} already, and no agent runs on its DPU {name_of(host.dpu)}, so it has no "
        "network.",
        f"Give it its own network with {hosts_command('take-back', host.name)}, and hand it over when the agent "
        "has reported.",
        host.name,
    )


def no_spare_node_obstacle(free: Collection[str]) -> Problem | None:
    """Return an obstacle if no node would be left for the tenant's own pods, which have no virtual functions."""
    if free:
        return None
    return host_problem(
        "No node would be left where the tenant's own pods can run: each is a host, cordoned or tainted.",
        "Add a worker without a DPU, and a second one unless the tenant's topology is SingleReplica.",
    )


def spare_nodes_note(free: Sequence[str], side: HostSide) -> str:
    """Return a note if too few nodes are left. It is no obstacle, because served hosts still need their objects."""
    problem = spare_nodes.shortage("tenant", free, side.infrastructure)
    return problem.message if problem else ""
