"""Collects the maintenance state of each DPU and its host from both clusters, from which drains are planned."""

import datetime as dt
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from dpu_operator.model.budget import Budget
from dpu_operator.model.clusters import Evaluated, InfraCluster, LinkState, TenantCluster, Visibility
from dpu_operator.model.fields import dig, is_ready, map_at, name_of, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.service import MOVES, Evidence, HostService, Services
from dpu_operator.plan.maintenance import gate, pods
from dpu_operator.plan.maintenance.stages import DrainedDpu, DrainedHost, DrainStage, stages
from dpu_operator.plan.node_index import indexed
from dpu_operator.plan.nodes.host_label import PROGRESS, HostProgress, dpu_host_label
from dpu_operator.plan.nodes.mapping import Assignment
from dpu_operator.plan.reports import report_on
from dpu_shared import node_report
from dpu_shared.node_report import NodeReport
from dpu_shared.steps import Disruption

HELD_FOR = "dpu.openshift.io/drained-for"
"""Annotation on a tenant node that the operator cordoned: `<namespace>/<name> <DPU>`, naming the OVNKubeConfig."""
EMPTIED_FOR = "dpu.openshift.io/emptied-for"
"""Annotation on a tenant node that a hand-over has drained: the DPU whose agent may now apply its pending change."""
_MCO = "machineconfiguration.openshift.io/"


@dataclass(frozen=True, slots=True)
class Case:
    """The maintenance state of one DPU and its host."""

    dpu: DrainedDpu
    stage: DrainStage
    node: Obj
    """The DPU's Node."""
    host: Obj | None
    gates: Sequence[Obj]
    """The pods that block the DPU's drain with a finalizer, including those that have no finalizer yet."""
    left: tuple[Obj, ...] = ()
    """The pods that must still be evicted from the host."""
    returned: tuple[Obj, ...] = ()
    """The pods that have arrived on the host despite its cordon, and are left alone."""
    agent_waits: bool = False
    """Whether the agent has a pending change that would disconnect the host."""
    emptied_by_hand_over: bool = False
    """Whether the agent has any pending change, and a hand-over has drained the host so that it can be applied."""
    retired: bool = False
    """Whether the DPU has rebooted without its MachineConfig during the deletion of the OVNKubeConfig."""
    stranded: str = ""
    """For a retired DPU, the label that still delegates the host's network to it, and must be removed."""

    @property
    def since(self) -> dt.datetime | None:
        """When the DPU was cordoned."""
        return pods.cordoned_at(self.node)


@dataclass(frozen=True, slots=True)
class Former:
    """A DPU that has left the pool or changed hosts, while a tenant node is still cordoned for it."""

    name: str
    host: Obj
    node: Obj | None
    """The DPU's Node, if it still exists outside the pool."""
    kept_because: str = ""
    """Why the host stays cordoned, as a clause. Empty if it is released."""


@dataclass(frozen=True, slots=True)
class Maintenance:
    """The maintenance state of all hosts of one OVNKubeConfig."""

    budget: Budget
    cases: Evaluated[Case] = ()
    former: tuple[Former, ...] = ()
    stray_gates: tuple[Obj, ...] = ()
    """Drain gate pods that are on no DPU of the pool, and whose finalizer must be removed."""
    unknown: str = ""
    """Why the operator cannot act in the tenant, as a clause for a message. Empty if it can."""
    wanted: bool = True
    """Whether `drainHosts` is enabled."""


def needs_cleanup(infra: InfraCluster, tenant: TenantCluster, members: Iterable[Obj]) -> bool:
    """Return whether there is work although drains are disabled.

    That is a hand-over that waits for an agent, or cleanup: a cordoned host, an agent's permission to disrupt, or a
    gate's finalizer.
    """
    return (
        any(held_for(node, infra.owner) or _emptied_for(node) for node in tenant.nodes)
        or any(drain_signal(node) for node in members)
        or any(gate.holds(pod) for pod in infra.gate_pods)
    )


def evaluate(
    infra: InfraCluster,
    tenant: TenantCluster,
    *,
    members: Evaluated[Obj],
    mapped: Mapping[str, str],
    current: Mapping[str, Assignment],
    config_hash: str,
    services: Services,
    most: int,
    wanted: bool = True,
    retired: frozenset[str] = frozenset(),
) -> Maintenance:
    """Return the maintenance state of each DPU and its host.

    Args:
        infra: the observed infra cluster.
        tenant: the observed tenant cluster.
        members: the pool's Nodes.
        mapped: the desired tenant node of each DPU.
        current: the published assignments, which the DPUs follow until they receive new ones.
        config_hash: the hash of the host configuration that the agents should have.
        services: what each host can do.
        most: how many hosts may be unavailable at once.
        wanted: whether to drain hosts. If False, hosts that the operator has cordoned are released.
        retired: the DPUs that no longer serve a host because their OVNKubeConfig is being deleted.
    """
    unknown = _unknown(tenant)
    nodes = {name_of(node): node for node in tenant.nodes}
    label = text_at(dpu_host_label(tenant), "key")
    # A node that has its own network again does not wait for its DPU, which may never serve it again.
    taken_back = {name for name, node in nodes.items() if label not in map_at(node, "metadata", "labels")}
    held = {
        dpu: name
        for name, node in nodes.items()
        if (dpu := held_for(node, infra.owner)) and (name not in taken_back or dpu in retired)
    }
    names = {name_of(node) for node in members}
    gates = gate.gates(infra)
    reports = [_report(node, config_hash) for node in members]
    image = gate.image_of(infra)
    dpus: list[DrainedDpu] = []
    for node, report in zip(members, reports, strict=True):
        name = name_of(node)
        assigned = current.get(name_of(node))
        host = held.get(name) or (assigned.before or assigned.tenant_node if assigned else "") or mapped.get(name, "")
        if name in retired:
            dpus.append(DrainedDpu(name, host, serves=_may_reopen(services.get(host))))
            continue
        # A host with its own network also sends its traffic through the card. The change waits for its hand-over.
        has_host = bool(host) and host not in taken_back
        leaving = wanted and (_drained(node, gates.get(name, ())) or (has_host and _cuts_off(report)))
        guarded = not image or any(map(gate.holds, gates.get(name, ())))
        serves = _is_back(node, report, guarded=guarded, wanted=wanted) and _may_reopen(services.get(host))
        dpus.append(DrainedDpu(name, "" if host in taken_back else host, leaving, serves))
    there = {dpu.host: _host(nodes[dpu.host], tenant, infra.owner) for dpu in dpus if dpu.host in nodes}
    budget = Budget.of(services.values(), most)
    found = stages(dpus, None if unknown else there, budget)
    emptied = {dpu: name for name, node in nodes.items() if (dpu := _emptied_for(node))}
    if tenant.link.state is not LinkState.UP:
        emptied = {}
    cases = tuple(
        Case(
            dpu,
            found[dpu.name],
            node,
            nodes.get(dpu.host),
            gates.get(dpu.name, ()),
            left=_left(nodes.get(dpu.host), tenant) or (),
            returned=pods.returned_pods(tenant.workloads.get(dpu.host, ()), nodes.get(dpu.host, {})),
            agent_waits=_cuts_off(report) and dpu.name not in retired,
            emptied_by_hand_over=dpu.name in emptied and dpu.host in ("", emptied[dpu.name]) and _is_pending(report),
            retired=dpu.name in retired,
            stranded=label if dpu.name in retired and not dpu.serves else "",
        )
        for node, dpu, report in zip(members, dpus, reports, strict=True)
    )
    former = tuple(
        Former(
            dpu,
            node,
            None if dpu in names else indexed(infra.nodes).named(dpu),
            _why_kept(services[host]) if wanted else "",
        )
        for host, node in nodes.items()
        if (dpu := held_for(node, infra.owner)) and (dpu not in names or held.get(dpu) != host)
    )
    stray = tuple(pod for dpu, there in gates.items() if dpu not in names for pod in there if gate.holds(pod))
    stray += tuple(pod for pod in gate.unplaced(infra) if pods.is_terminating(pod) or not wanted)
    return Maintenance(budget, cases, former, stray, unknown, wanted)


def _may_reopen(record: HostService | None) -> bool:
    """Return whether a drain may end. A hand-over or take-back keeps its host cordoned until that has a network."""
    if record is None or record.work in MOVES:
        return True
    # A Lease stays valid for a while after its DPU was switched off.
    return record.has_network and record.evidence is not Evidence.RENEWED_LEASE


def _why_kept(record: HostService) -> str:
    """Return why a host stays cordoned after it has lost its DPU, or ''. An administrator's uncordon ends that."""
    return "" if _may_reopen(record) or not record.is_cordoned else record.evidence_clause


def _unknown(tenant: TenantCluster) -> str:
    """Return why the operator cannot act on the tenant's nodes now, or an empty string."""
    if tenant.link.state is not LinkState.UP:
        return "the tenant's API server does not respond"
    if tenant.nodes_visibility is not Visibility.PRESENT:
        return "the tenant's nodes can't be read"
    if tenant.drain_permissions.missing is None:
        return "the operator's permissions in the tenant are not known yet"
    if tenant.drain_permissions.missing:
        return f"the tenant's kubeconfig may not {' or '.join(tenant.drain_permissions.missing)}"
    return ""


def is_held(node: Obj) -> bool:
    """Return whether any OVNKubeConfig has cordoned this tenant node for a DPU."""
    return bool(text_at(node, "metadata", "annotations", HELD_FOR))


def held_for(node: Obj, owner: str) -> str:
    """Return the DPU for which this owner has cordoned the tenant node, or an empty string."""
    whose, _, dpu = text_at(node, "metadata", "annotations", HELD_FOR).partition(" ")
    return dpu if whose == owner else ""


def _emptied_for(node: Obj) -> str:
    """Return the DPU for which a hand-over that is still in progress has drained this tenant node, or ''."""
    notes = map_at(node, "metadata", "annotations")
    in_progress = notes.get(PROGRESS) == HostProgress.HANDING_OVER and dig(node, "spec", "unschedulable")
    return text_at(notes, EMPTIED_FOR) if in_progress else ""


def _drained(node: Obj, gates: Sequence[Obj]) -> bool:
    """Return whether a DPU is being drained or is about to be rebooted.

    The machine-config-operator sets `desiredDrain` before it starts, and keeps it until it uncordons the DPU. A manual
    uncordon does not stop it: the DPU reboots once it has been drained.
    """
    if text_at(node, "metadata", "annotations", f"{_MCO}desiredDrain").startswith("drain-"):
        return True
    return bool(dig(node, "spec", "unschedulable")) and any(
        gate.holds(pod) and pods.is_terminating(pod) for pod in gates
    )


def _report(node: Obj, config_hash: str) -> NodeReport | None:
    """Return the agent's report if it is about the current boot and configuration."""
    report = report_on(node)
    boot = text_at(node, "status", "nodeInfo", "bootID")
    return report if report and node_report.believed(report, config_hash=config_hash, boot_id=boot) else None


def _is_pending(report: NodeReport | None) -> bool:
    return report is not None and report.waits_for.exceeds(Disruption.NONE)


def _cuts_off(report: NodeReport | None) -> bool:
    """Return whether the agent has a pending change that is more disruptive than a restart of Open vSwitch."""
    return report is not None and report.waits_for.exceeds(Disruption.OVS_RESTART)


def _is_back(node: Obj, report: NodeReport | None, *, guarded: bool, wanted: bool) -> bool:
    """Return whether a DPU's own maintenance is over.

    If draining is enabled (`wanted`), the DPU first needs a new pod that blocks drains (`guarded`), because another
    drain may follow at once. If draining has been disabled, an agent that waits for a drain would wait forever, but its
    DPU still works.
    """
    if report is None or not is_ready(node) or dig(node, "spec", "unschedulable") or drain_signal(node):
        return False
    if wanted:
        return report.can_serve and guarded
    return report.can_serve or _cuts_off(report)


def _host(node: Obj, tenant: TenantCluster, owner: str) -> DrainedHost:
    left = _left(node, tenant)
    return DrainedHost(
        cordoned=bool(dig(node, "spec", "unschedulable")),
        held=bool(held_for(node, owner)),
        left=None if left is None else tuple(name_of(pod) for pod in left),
    )


def _left(node: Obj | None, tenant: TenantCluster) -> tuple[Obj, ...] | None:
    found = tenant.workloads.get(name_of(node)) if node else None
    return None if found is None or node is None else pods.pods_to_evict(found, node)


def drain_signal(node: Obj) -> str:
    """Return the annotation that permits the DPU's agent to disrupt its host, or an empty string."""
    return text_at(node, "metadata", "annotations", node_report.HOST_DRAINED)
