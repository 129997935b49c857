"""Makes the record of each host's service, from its Node and the evidence about its DPU. See `model.service`."""

import datetime as dt
from collections.abc import Collection, Iterable, Mapping

from dpu_operator.model.budget import Budget
from dpu_operator.model.clusters import InfraCluster, LinkState, TenantCluster, Visibility
from dpu_operator.model.fields import (
    annotations_of,
    is_cordoned,
    is_ready,
    labels_of,
    name_of,
    parse_time,
    text_at,
)
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import TAINTED_BY
from dpu_operator.model.service import Claim, DpuService, Evidence, HostService, Services, Work
from dpu_operator.plan.delivery.pool_state import machine_state
from dpu_operator.plan.health.dpu_service import DpuServices
from dpu_operator.plan.maintenance import taints
from dpu_operator.plan.maintenance.cases import is_held
from dpu_operator.plan.maintenance.pods import cordoned_at, drained_since
from dpu_operator.plan.nodes.host_label import (
    FAILED_CHECKS,
    FAILURE,
    PROGRESS,
    SINCE,
    HostProgress,
    dpu_host_label,
    is_for_hosts,
)
from dpu_operator.plan.pods.waiting import GRACE_PERIOD

_MOVES: Mapping[str, Work] = {HostProgress.HANDING_OVER: Work.HAND_OVER, HostProgress.TAKING_BACK: Work.TAKE_BACK}


def evaluate(
    infra: InfraCluster, tenant: TenantCluster, dpus: Mapping[str, str], without_dpu: Collection[str]
) -> Services:
    """Return the records of all hosts of the tenant. `dpus` has the DPU of each host of this resource."""
    observed = DpuServices(infra, tenant)
    own = dict.fromkeys(without_dpu, "") | dict(dpus)
    label = text_at(dpu_host_label(tenant), "key")
    found = {}
    for node in tenant.nodes:
        host = name_of(node)
        if label not in labels_of(node):
            dpu = _unlabelled(node)
        elif tenant.link.state is not LinkState.UP:
            dpu = DpuService(Evidence.UNREAD, own.get(host, ""))
        elif host in own:
            dpu = observed.of(node, own[host])
        elif infra.siblings is None:
            dpu = _unobserved(host, tenant)
        else:
            dpu = _of_sibling(host, infra.siblings.values())
        if dpu is not None:
            found[host] = _record(node, dpu, infra.now)
    return found


def without_infra(tenant: TenantCluster, now: dt.datetime) -> Services:
    """Return the records for a command that reads only the tenant."""
    label = text_at(dpu_host_label(tenant), "key")
    found = {}
    for node in tenant.nodes:
        dpu = _unobserved(name_of(node), tenant) if label in labels_of(node) else _unlabelled(node)
        if dpu is not None:
            found[name_of(node)] = _record(node, dpu, now)
    return found


def of_ordinary_node(node: Obj, now: dt.datetime) -> HostService:
    """Return a record for a node that `evaluate` leaves out, because no budget counts it."""
    return _record(node, DpuService(Evidence.OWN_NETWORK), now)


def build_claim(infra: InfraCluster, tenant: TenantCluster, hosts: frozenset[str], services: Services) -> Claim | None:
    """Return what the tenant's other resources need to know about these hosts, or None if some may be missing."""
    are_nodes_known = {infra.nodes_visibility, tenant.nodes_visibility} == {Visibility.PRESENT}
    if not are_nodes_known or not infra.pool.settled:
        return None
    own = (each for each in services.values() if each.host in hosts)
    impaired = (each for each in own if each.evidence is not Evidence.READY_POD or each.dpu.is_updating)
    return Claim(hosts, {each.host: each.dpu for each in impaired})


def recounted(budget: Budget, cordoned: Iterable[Obj]) -> Budget:
    """Add the work on these Nodes, which may have begun after the records were made."""
    for node in cordoned:
        known = budget.unavailable.get(name_of(node))
        work = _work_on(node)
        if work and (known is None or known.work is not work):
            budget = budget.with_work(name_of(node), work)
    return budget


def deadlines(services: Services) -> Iterable[dt.datetime | None]:
    """Return the times at which records change without an event."""
    return (time for each in services.values() for time in (each.dpu.changes_at, each.expected_by))


def _unlabelled(node: Obj) -> DpuService | None:
    """Return the evidence for a node that uses no DPU, or None if it is an ordinary node."""
    if is_for_hosts(machine_state(node)[0]):
        return DpuService(Evidence.NO_NETWORK)
    if _work_on(node) or TAINTED_BY in annotations_of(node):
        return DpuService(Evidence.OWN_NETWORK)
    return None


def _unobserved(host: str, tenant: TenantCluster) -> DpuService:
    if host in tenant.leases.expired:
        return DpuService(Evidence.LEASE_EXPIRED, is_provisional=True)
    return DpuService(Evidence.NODE_ONLY)


def _of_sibling(host: str, claims: Iterable[Claim]) -> DpuService:
    for claim in claims:
        if host in claim.hosts:
            return claim.impaired.get(host, DpuService(Evidence.READY_POD))
    return DpuService(Evidence.UNREAD)  # its resource has made no plan yet, or its mapping is in doubt


def _work_on(node: Obj) -> Work | None:
    if move := _MOVES.get(text_at(node, "metadata", "annotations", PROGRESS)):
        return move
    return Work.DRAIN if is_held(node) else None


def _record(node: Obj, dpu: DpuService, now: dt.datetime) -> HostService:
    effects = taints.effects(node, now)
    record = HostService(
        name_of(node),
        dpu,
        is_ready=is_ready(node),
        is_cordoned=is_cordoned(node),
        is_tainted=bool(effects),
        is_evicted=taints.NO_EXECUTE in effects,
        work=Work.UPDATE if dpu.is_updating else None,
    )
    work = _work_on(node)
    if work is None:
        return record
    has_failed = work is not Work.DRAIN and not annotations_of(node).keys().isdisjoint((FAILURE, FAILED_CHECKS))
    return record._replace(work=work, has_failed=has_failed, expected_by=_expected_by(node, now))


def _expected_by(node: Obj, now: dt.datetime) -> dt.datetime | None:
    since = drained_since(node) or cordoned_at(node) or parse_time(text_at(annotations_of(node), SINCE))
    if since is None or abs(now - since) >= GRACE_PERIOD:
        return None
    return since + GRACE_PERIOD
