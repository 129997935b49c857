"""Where the DPUs of a resource and their hosts stand: from the objects of both clusters to what `drain` judges."""

import datetime as dt
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from dpu_operator.kinds import Obj
from dpu_operator.model.clusters import InfraCluster, LinkState, TenantCluster, Visibility
from dpu_operator.model.fields import dig, is_ready, map_at, name_of, text_at
from dpu_operator.plan.maintenance import gate, pods
from dpu_operator.plan.maintenance.drain import Dpu, Host, Stage, stages
from dpu_operator.plan.node_index import indexed
from dpu_operator.plan.nodes.host_label import dpu_host_label
from dpu_operator.plan.nodes.mapping import Assignment
from dpu_operator.plan.reports import report_on
from dpu_shared import node_report
from dpu_shared.node_report import NodeReport
from dpu_shared.steps import Disruption

HELD_FOR = "dpu.openshift.io/drained-for"
"""On a tenant node that we have cordoned: `<namespace>/<name>` of the OVNKubeConfig and the DPU, with a blank between."""
_MCO = "machineconfiguration.openshift.io/"


@dataclass(frozen=True, slots=True)
class Case:
    """One DPU, its host, and what is known of both."""

    dpu: Dpu
    stage: Stage
    node: Obj
    """The DPU's own Node."""
    host: Obj | None
    gates: Sequence[Obj]
    """The pods that hold the DPU, or will."""
    left: tuple[Obj, ...] = ()
    """The host's pods that have to go."""
    agent_waits: bool = False
    """Whether its agent waits with something that cuts the host off."""
    retired: bool = False
    """Whether its OVNKubeConfig is being deleted and it has rebooted without its MachineConfig, so that it serves nobody any more."""
    stranded: str = ""
    """The label that hands its host's network over to it all the same: without it the host would get its own."""

    @property
    def since(self) -> dt.datetime | None:
        """When the DPU was cordoned."""
        return pods.cordoned_at(self.node)

    @property
    def host_away(self) -> bool:
        """Whether its host takes no pods now."""
        if self.host is None:
            return False
        return bool(dig(self.host, "spec", "unschedulable") or self.stranded) or not is_ready(self.host)


@dataclass(frozen=True, slots=True)
class Former:
    """A DPU for which we hold a tenant node, although it has left the pool or no longer serves that node."""

    name: str
    host: Obj
    node: Obj | None
    """Its own Node, where it is still there and none of the pool."""


@dataclass(frozen=True, slots=True)
class Maintenance:
    """All that is known of the maintenance of one resource's hosts."""

    cases: tuple[Case, ...] = ()
    former: tuple[Former, ...] = ()
    stray_gates: tuple[Obj, ...] = ()
    """Gates that hold no DPU of the pool, and must not stay."""
    elsewhere: tuple[str, ...] = ()
    """Other tenant nodes that are held for a DPU, such as those of another resource."""
    unknown: str = ""
    """Why nothing can be done in the tenant, as the end of a sentence; '' where it can."""
    wanted: bool = True
    """Whether hosts are drained at all."""
    most: int = 1
    """How many hosts may be away at once."""


def holds_any(infra: InfraCluster, tenant: TenantCluster, members: Iterable[Obj]) -> bool:
    """Whether something is left of the maintenance of hosts: one that is cordoned, an agent that may disturb its host, or a gate."""
    return (
        any(held_for(node, infra.owner) for node in tenant.nodes)
        or any(told_agent(node) for node in members)
        or any(gate.holds(pod) for pod in infra.gate_pods)
    )


def look(
    infra: InfraCluster,
    tenant: TenantCluster,
    *,
    members: Sequence[Obj],
    mapped: Mapping[str, str],
    current: Mapping[str, Assignment],
    config_hash: str,
    most: int,
    wanted: bool = True,
    retired: frozenset[str] = frozenset(),
) -> Maintenance:
    """Where each DPU and its host stand.

    Args:
        infra: as observed.
        tenant: as observed.
        members: the pool's Nodes.
        mapped: the tenant node of each DPU, as it is to be.
        current: what the DPUs were last told, which is what they serve until they know better.
        config_hash: of the host configuration that the agents should have.
        most: how many hosts may be away at once.
        wanted: whether hosts are to be drained at all; where not, those that are held are let go.
        retired: the DPUs that serve nobody any more, since their OVNKubeConfig is being deleted.

    """
    unknown = _unknown(tenant)
    nodes = {name_of(node): node for node in tenant.nodes}
    label, stranded = text_at(dpu_host_label(tenant), "key"), set()
    # A node that was taken back does not wait for its DPU, which may never serve it again.
    taken_back = {name for name, node in nodes.items() if label not in map_at(node, "metadata", "labels")}
    held = {
        dpu: name
        for name, node in nodes.items()
        if (dpu := held_for(node, infra.owner)) and (name not in taken_back or dpu in retired)
    }
    names = {name_of(node) for node in members}
    gates = gate.gates(infra)
    serving = {text_at(pod, "spec", "nodeName") for pod in infra.pods if is_ready(pod) and not pods.is_going(pod)}
    reports = [_report(node, config_hash) for node in members]
    image = gate.image_of(infra)
    dpus: list[Dpu] = []
    for node, report in zip(members, reports, strict=True):
        name, told = name_of(node), current.get(name_of(node))
        host = held.get(name) or (told.before or told.tenant_node if told else "") or mapped.get(name, "")
        if name in retired:
            # A host that still has the label gets no network from anybody. Pods would be sent there and never start, so that it
            # stays cordoned, and counts as away, until the tenant's administrator takes the label off.
            own_network = label not in map_at(nodes.get(host), "metadata", "labels")
            stranded |= set() if own_network else {host}
            dpus.append(Dpu(name, host, serves=own_network))
            continue
        leaving = wanted and (_drained(node, gates.get(name, ())) or _cuts_off(report))
        guarded = not image or any(map(gate.holds, gates.get(name, ())))
        serves = name in serving and _serves(node, report, guarded=guarded, wanted=wanted)
        dpus.append(Dpu(name, "" if host in taken_back else host, leaving, serves))
    there = {
        dpu.host: _host(nodes[dpu.host], tenant, infra.owner, stranded=dpu.host in stranded)
        for dpu in dpus
        if dpu.host in nodes
    }
    elsewhere = tuple(host for host, node in nodes.items() if host not in there and is_held(node))
    found = stages(dpus, None if unknown else there, most=most - len(elsewhere))
    cases = tuple(
        Case(
            dpu,
            found[dpu.name],
            node,
            nodes.get(dpu.host),
            gates.get(dpu.name, ()),
            left=_left(nodes.get(dpu.host), tenant) or (),
            agent_waits=_cuts_off(report) and dpu.name not in retired,
            retired=dpu.name in retired,
            stranded=label if dpu.name in retired and dpu.host in stranded else "",
        )
        for node, dpu, report in zip(members, dpus, reports, strict=True)
    )
    former = tuple(
        Former(dpu, node, None if dpu in names else indexed(infra.nodes).named(dpu))
        for host, node in nodes.items()
        if (dpu := held_for(node, infra.owner)) and (dpu not in names or held.get(dpu) != host)
    )
    stray = tuple(pod for dpu, there in gates.items() if dpu not in names for pod in there if gate.holds(pod))
    stray += tuple(pod for pod in gate.unplaced(infra) if pods.is_going(pod) or not wanted)
    return Maintenance(cases, former, stray, elsewhere, unknown, wanted, most)


def _unknown(tenant: TenantCluster) -> str:
    """Why the tenant's nodes can't be relied upon now."""
    if tenant.link.state is not LinkState.UP:
        return "the tenant's API server does not answer"
    if tenant.nodes_visibility is not Visibility.PRESENT:
        return "the tenant's nodes can't be read"
    if tenant.drain_rights.missing is None:
        return "the tenant has not said yet what the operator may do there"
    if tenant.drain_rights.missing:
        return f"the tenant's kubeconfig may not {' or '.join(tenant.drain_rights.missing)}"
    return ""


def is_held(node: Obj) -> bool:
    """Whether a tenant node is held for a DPU, by whichever resource."""
    return bool(text_at(node, "metadata", "annotations", HELD_FOR))


def held_for(node: Obj, owner: str) -> str:
    """The DPU for which this resource holds a tenant node; '' where it does not."""
    whose, _, dpu = text_at(node, "metadata", "annotations", HELD_FOR).partition(" ")
    return dpu if whose == owner else ""


def _drained(node: Obj, gates: Sequence[Obj]) -> bool:
    """Whether somebody drains a DPU, or is about to reboot it.

    The machine-config-operator says so before it begins, and until it uncordons the DPU by itself. Whoever uncordons it before
    that does not stop it: once the DPU has been drained it reboots.
    """
    if text_at(node, "metadata", "annotations", f"{_MCO}desiredDrain").startswith("drain-"):
        return True
    return bool(dig(node, "spec", "unschedulable")) and any(gate.holds(pod) and pods.is_going(pod) for pod in gates)


def _report(node: Obj, config_hash: str) -> NodeReport | None:
    """What the agent says of this boot and configuration."""
    report = report_on(node)
    boot = text_at(node, "status", "nodeInfo", "bootID")
    return report if report and node_report.believed(report, config_hash=config_hash, boot_id=boot) else None


def _cuts_off(report: NodeReport | None) -> bool:
    """Whether the agent waits with something of which its host would notice more than a moment."""
    return report is not None and report.waits_for.exceeds(Disruption.OVS_RESTART)


def _serves(node: Obj, report: NodeReport | None, *, guarded: bool, wanted: bool) -> bool:
    """Whether a DPU with a pod that is ready can have its host back.

    Where hosts are drained it needs its gate again: it might be drained anew at once. Where they are no longer, an agent that waits
    for that waits for ever, and its DPU is as good as before.
    """
    if report is None or not is_ready(node) or dig(node, "spec", "unschedulable") or told_agent(node):
        return False
    if wanted:
        return report.can_serve and guarded
    return report.can_serve or _cuts_off(report)


def _host(node: Obj, tenant: TenantCluster, owner: str, *, stranded: bool) -> Host:
    left = _left(node, tenant)
    return Host(
        ready=is_ready(node) and not stranded,
        cordoned=bool(dig(node, "spec", "unschedulable")),
        held=bool(held_for(node, owner)),
        left=None if left is None else tuple(name_of(pod) for pod in left),
    )


def _left(node: Obj | None, tenant: TenantCluster) -> tuple[Obj, ...] | None:
    found = tenant.workloads.get(name_of(node)) if node else None
    return None if found is None or node is None else pods.to_go(found, node)


def told_agent(node: Obj) -> str:
    """What a DPU's agent is told of its host; '' for nothing."""
    return text_at(node, "metadata", "annotations", node_report.HOST_DRAINED)
