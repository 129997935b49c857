"""Collects the maintenance state of each DPU and its host from both clusters, from which drains are planned."""

import datetime as dt
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from dpu_operator.model.budget import Budget
from dpu_operator.model.clusters import Evaluated, InfraCluster, LinkState, TenantCluster, Visibility
from dpu_operator.model.fields import is_cordoned, is_ready, labels_of, map_at, name_of, text_at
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
    site = _Site(infra, tenant, services, wanted=wanted, retired=retired)
    nodes = {name_of(node): node for node in members}
    reports = {name: _report(node, config_hash) for name, node in nodes.items()}
    dpus = []
    for name, node in nodes.items():
        # A drain that has begun stays with its host, even if the mapping changes meanwhile.
        host = site.held_hosts.get(name) or _assigned_host(current.get(name)) or mapped.get(name, "")
        dpus.append(site.describe_dpu(node, reports[name], host))

    # The stages are decided together, because all DPUs draw on one budget.
    budget = Budget.of(services.values(), most)
    unknown = _unknown(tenant)
    hosts = None if unknown else site.describe_hosts(dpus)
    stage_of = stages(dpus, hosts, budget)

    return Maintenance(
        budget=budget,
        cases=tuple(site.build_case(dpu, stage_of[dpu.name], nodes[dpu.name], reports[dpu.name]) for dpu in dpus),
        former=tuple(site.former_dpus(nodes.keys())),
        stray_gates=tuple(site.stray_gates(nodes.keys())),
        unknown=unknown,
        wanted=wanted,
    )


class _Site:
    """The hosts and gates of both clusters, indexed once for all DPUs. The arguments are those of `evaluate`."""

    def __init__(
        self, infra: InfraCluster, tenant: TenantCluster, services: Services, *, wanted: bool, retired: frozenset[str]
    ) -> None:
        self._infra = infra
        self._tenant = tenant
        self._services = services
        self._wanted = wanted
        self._retired = retired
        self._hosts = {name_of(node): node for node in tenant.nodes}
        self._host_label = text_at(dpu_host_label(tenant), "key")
        self._gates = gate.gates(infra)
        self._can_have_gates = bool(gate.image_of(infra))
        self.held_hosts = dict(self._find_held_hosts())
        """DPU → the host that is cordoned for it, and waits for it."""
        self._emptied_hosts = dict(self._find_emptied_hosts())
        """DPU → the host that a hand-over has drained for it."""

    def _find_held_hosts(self) -> Iterator[tuple[str, str]]:
        for host, node in self._hosts.items():
            dpu = held_for(node, self._infra.owner)
            if not dpu:
                continue
            # A node that has its own network again does not wait for its DPU, which may never serve it again.
            if dpu in self._retired or not self._has_own_network(host):
                yield dpu, host

    def _find_emptied_hosts(self) -> Iterator[tuple[str, str]]:
        if self._tenant.link.state is not LinkState.UP:
            return  # a host may have got pods since it was last seen
        for host, node in self._hosts.items():
            if dpu := _emptied_for(node):
                yield dpu, host

    def _has_own_network(self, host: str) -> bool:
        return host in self._hosts and self._host_label not in labels_of(self._hosts[host])

    def describe_dpu(self, node: Obj, report: NodeReport | None, host: str) -> DrainedDpu:
        name = name_of(node)
        may_reopen = _may_reopen(self._services.get(host))
        if name in self._retired:
            return DrainedDpu(name, host, serves=may_reopen)

        served_host = "" if self._has_own_network(host) else host
        gates = self._gates.get(name, ())
        # A host with its own network also sends its traffic through the card. The change waits for its hand-over.
        agent_needs_drain = bool(served_host) and _cuts_off(report)
        leaving = self._wanted and (_drained(node, gates) or agent_needs_drain)

        guarded = not self._can_have_gates or any(map(gate.holds, gates))
        is_back = _is_back(node, report, guarded=guarded, wanted=self._wanted)
        return DrainedDpu(name, served_host, leaving=leaving, serves=is_back and may_reopen)

    def describe_hosts(self, dpus: Iterable[DrainedDpu]) -> dict[str, DrainedHost]:
        existing = (dpu.host for dpu in dpus if dpu.host in self._hosts)
        return {host: _host(self._hosts[host], self._tenant, self._infra.owner) for host in existing}

    def build_case(self, dpu: DrainedDpu, stage: DrainStage, node: Obj, report: NodeReport | None) -> Case:
        host = self._hosts.get(dpu.host)
        workloads = self._tenant.workloads.get(dpu.host, ())
        is_retired = dpu.name in self._retired
        is_stranded = is_retired and not dpu.serves
        emptied = self._emptied_hosts.get(dpu.name)
        # The agent's change must not hit another host that the DPU still serves.
        is_emptied = emptied is not None and dpu.host in ("", emptied)
        return Case(
            dpu,
            stage,
            node,
            host,
            self._gates.get(dpu.name, ()),
            left=_left(host, self._tenant) or (),
            returned=pods.returned_pods(workloads, host or {}),
            agent_waits=_cuts_off(report) and not is_retired,
            emptied_by_hand_over=is_emptied and _is_pending(report),
            retired=is_retired,
            stranded=self._host_label if is_stranded else "",
        )

    def former_dpus(self, members: Container[str]) -> Iterator[Former]:
        for host, node in self._hosts.items():
            dpu = held_for(node, self._infra.owner)
            has_case = dpu in members and self.held_hosts.get(dpu) == host
            if not dpu or has_case:
                continue
            outside_pool = None if dpu in members else indexed(self._infra.nodes).named(dpu)
            kept_because = _why_kept(self._services[host]) if self._wanted else ""
            yield Former(dpu, node, outside_pool, kept_because)

    def stray_gates(self, members: Container[str]) -> Iterator[Obj]:
        for dpu, gates in self._gates.items():
            if dpu not in members:
                yield from filter(gate.holds, gates)
        for pod in gate.unplaced(self._infra):
            if pods.is_terminating(pod) or not self._wanted:
                yield pod


def _assigned_host(assigned: Assignment | None) -> str:
    """Return the host that a DPU serves now. While its assignment changes, that is still the earlier one."""
    if assigned is None:
        return ""
    return assigned.before or assigned.tenant_node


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
    in_progress = notes.get(PROGRESS) == HostProgress.HANDING_OVER and is_cordoned(node)
    return text_at(notes, EMPTIED_FOR) if in_progress else ""


def _drained(node: Obj, gates: Sequence[Obj]) -> bool:
    """Return whether a DPU is being drained or is about to be rebooted.

    The machine-config-operator sets `desiredDrain` before it starts, and keeps it until it uncordons the DPU. A manual
    uncordon does not stop it: the DPU reboots once it has been drained.
    """
    if text_at(node, "metadata", "annotations", f"{_MCO}desiredDrain").startswith("drain-"):
        return True
    return is_cordoned(node) and any(gate.holds(pod) and pods.is_terminating(pod) for pod in gates)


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
    if report is None or not is_ready(node) or is_cordoned(node) or drain_signal(node):
        return False
    if wanted:
        return report.can_serve and guarded
    return report.can_serve or _cuts_off(report)


def _host(node: Obj, tenant: TenantCluster, owner: str) -> DrainedHost:
    left = _left(node, tenant)
    return DrainedHost(
        cordoned=is_cordoned(node),
        held=bool(held_for(node, owner)),
        left=None if left is None else tuple(name_of(pod) for pod in left),
    )


def _left(node: Obj | None, tenant: TenantCluster) -> tuple[Obj, ...] | None:
    found = tenant.workloads.get(name_of(node)) if node else None
    return None if found is None or node is None else pods.pods_to_evict(found, node)


def drain_signal(node: Obj) -> str:
    """Return the annotation that permits the DPU's agent to disrupt its host, or an empty string."""
    return text_at(node, "metadata", "annotations", node_report.HOST_DRAINED)
