"""Taints a host while its DPU does not serve it: `NoSchedule` at once, and optionally `NoExecute` after a delay.

The host's Node stays Ready if its kubelet reaches the API server, so Kubernetes does neither. The safeguards follow
its node lifecycle controller (pkg/controller/nodelifecycle): one eviction at a time, none if most hosts are affected,
and a grace period after the operator has been unable to observe. The only state is on the Node: the taints with their
times, and their owner.
"""

import datetime as dt
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace

from dpu_operator.model.clusters import Evaluated, InfraCluster, LinkState, TenantCluster, Visibility
from dpu_operator.model.fields import (
    condition,
    creation_time,
    dig,
    full_name,
    is_ready,
    list_at,
    name_of,
    parse_time,
    text_at,
    uid_of,
)
from dpu_operator.model.health import UNSERVED, Health, Service
from dpu_operator.model.kinds import NODE, Obj
from dpu_operator.model.objects import TAINTED_BY, UNSERVED_TAINT, Ref
from dpu_operator.model.planned import NodeNote, Patch
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.maintenance.cases import is_held
from dpu_operator.plan.maintenance.pods import is_terminating
from dpu_operator.plan.maintenance.settings import MaintenanceSettings
from dpu_operator.plan.node_index import indexed
from dpu_operator.plan.ovnkube.image import daemon_set_ref
from dpu_operator.plan.pods import serving, waiting

NO_SCHEDULE, NO_EXECUTE = "NoSchedule", "NoExecute"
STABLE_FOR = dt.timedelta(minutes=1)
"""A taint stays this long after it was added, and after the readiness of the DPU's Node or pod has changed.

That outlasts a pod in a crash loop, and the Lease of a DPU that has just been switched off.
"""
CONNECTED_FOR = dt.timedelta(seconds=90)
"""No taint is added this long after the operator has connected to the tenant. After an outage of its API server, the
DPUs need that time to renew their Leases, and their agents to report again."""
EVICTION_INTERVAL = dt.timedelta(seconds=10)
"""Between two hosts, like the default of Kubernetes' --node-eviction-rate."""
_PLANNED = "its DPU is being updated or restarted"
_NOT_STARTED = dt.datetime.max.replace(tzinfo=dt.UTC)
"""Stands for a taint without `timeAdded`. The delay before an eviction begins when it gets one."""

Effects = Mapping[str, dt.datetime]
"""When each effect of the taint was added."""


@dataclass(frozen=True, slots=True)
class TaintedHost:
    """A host that has the taint, or is to get it."""

    node: Obj
    record: Health | None
    """None if the host no longer depends on a DPU of this resource, or if `taintHosts` is off."""
    wanted: Effects
    due: dt.datetime | None = None
    """When time alone changes `wanted`."""
    spared: str = ""
    """Why its pods are not evicted after the delay, as a clause."""


@dataclass(frozen=True, slots=True)
class Taints:
    """The decisions for one OVNKubeConfig."""

    hosts: tuple[TaintedHost, ...] = ()
    known: bool = True
    """Whether the Nodes of both clusters are known. Otherwise every taint stays as it is."""


def evaluate(infra: InfraCluster, tenant: TenantCluster, records: Evaluated[Health]) -> Taints | None:
    """Return the taints that hosts should have, or None if `taintHosts` is off and none is left to remove."""
    settings = MaintenanceSettings.from_spec(infra.spec)
    if not settings.taint_hosts and not any(tainted_by(node) == infra.owner for node in tenant.nodes):
        return None
    nodes_known = {tenant.nodes_visibility, infra.nodes_visibility} == {Visibility.PRESENT}
    if tenant.link.state is not LinkState.UP or not nodes_known or not infra.pool.settled:
        return Taints(known=False)
    in_use = {each.host: each for each in records if settings.taint_hosts and each.service is not Service.UNUSED}
    rules, others = _Rules(infra, tenant, settings, in_use), set(map(full_name, infra.others))
    hosts = []
    for node in sorted(tenant.nodes, key=name_of):
        record, owner = in_use.get(name_of(node)), tainted_by(node)
        if owner == infra.owner or (record and owner not in others and (owner or record.service in UNSERVED)):
            hosts.append(rules.decide(node, record))
    return Taints(tuple(rules.with_next_eviction(hosts)))


class _Rules:
    def __init__(
        self, infra: InfraCluster, tenant: TenantCluster, settings: MaintenanceSettings, in_use: Mapping[str, Health]
    ) -> None:
        self._infra, self._settings, self._now = infra, settings, infra.now
        self._pods = {text_at(pod, "spec", "nodeName"): pod for pod in infra.pods}
        self._unserved = sum(record.service in UNSERVED for record in in_use.values())
        self._total = len(in_use) + infra.at_rest.total
        self._most_fail = 2 * self._unserved > self._total
        silent = sum(record.service is Service.SILENT for record in in_use.values())
        self._most_are_silent = silent > 1 and 2 * silent > self._total
        self._observes_from = tenant.link.since + CONNECTED_FOR if tenant.link.since else infra.now
        daemon_set = infra.live.get(daemon_set_ref(infra.namespace), {})
        self._on_trial = serving.on_trial(daemon_set, infra.pods, waiting.current_pods(daemon_set, infra.pods))

    def decide(self, node: Obj, record: Health | None) -> TaintedHost:
        """Return a host's taints, without a new eviction."""
        # If most DPUs fall silent together, it is more likely that infra has lost them than that they are down.
        if record is None or (record.service is Service.SILENT and self._most_are_silent):
            return TaintedHost(node, record, {})
        kept = dict(effects(node, self._now))
        if self._settings.evict_after is None or self._most_fail:
            kept.pop(NO_EXECUTE, None)
        if record.service is Service.SERVED:
            stable_at = self._last_change(record, kept) + STABLE_FOR if kept else self._now
            return (
                TaintedHost(node, record, kept, stable_at) if self._now < stable_at else TaintedHost(node, record, {})
            )
        if record.service is Service.UNKNOWN or NO_SCHEDULE in kept or is_held(node):
            return TaintedHost(node, record, kept)
        if self._now < self._observes_from:
            return TaintedHost(node, record, kept, self._observes_from)
        return TaintedHost(node, record, {NO_SCHEDULE: self._now} | kept)

    def _last_change(self, record: Health, kept: Effects) -> dt.datetime:
        """Return when the host was tainted, or its DPU changed since. Times from a clock that is ahead are ignored."""
        objects = (indexed(self._infra.nodes).named(record.dpu), self._pods.get(record.dpu))
        times = (parse_time(text_at(condition(each, "Ready"), "lastTransitionTime")) for each in objects)
        return max((min(kept.values()), *(time for time in times if time and time <= self._now)))

    def with_next_eviction(self, hosts: list[TaintedHost]) -> Iterator[TaintedHost]:
        """Add `NoExecute` to the host that has waited longest, if it may get it. Record why the others do not."""
        evicted = [host.wanted[NO_EXECUTE] for host in hosts if NO_EXECUTE in host.wanted]
        for host in sorted(hosts, key=lambda each: each.wanted.get(NO_SCHEDULE, self._now)):
            delay, record = self._settings.evict_after, host.record
            if not (delay and record and record.service in UNSERVED and list(host.wanted) == [NO_SCHEDULE]):
                yield host
                continue
            # Otherwise the end of an update or an outage would evict a host that needs only seconds more.
            if postponed := self._why_postponed(host.node, record):
                yield replace(host, wanted={NO_SCHEDULE: _NOT_STARTED}, spared=postponed)
                continue
            due = max(
                host.wanted[NO_SCHEDULE] + delay, self._observes_from, *(at + EVICTION_INTERVAL for at in evicted)
            )
            if self._now < due:
                yield replace(host, due=due)
            elif spared := self._why_spared(host.node, record, len(evicted)):
                yield replace(host, spared=spared, due=self._starting_until(record))
            else:
                evicted.append(self._now)
                yield replace(host, wanted={**host.wanted, NO_EXECUTE: self._now})

    def _why_postponed(self, node: Obj, record: Health) -> str:
        if self._most_fail:
            return f"{self._unserved} of {self._total} hosts are not served, which is more than half"
        dpu = indexed(self._infra.nodes).named(record.dpu)
        if dpu is None:
            return "no DPU of this resource is mapped to it"
        is_planned = is_held(node) or dig(dpu, "spec", "unschedulable") or pool_state.is_updating(dpu)
        return _PLANNED if is_planned else ""

    def _why_spared(self, node: Obj, record: Health, evicted: int) -> str:
        reasons = {
            "its DPU is silent, and no Lease shows that it is down": record.service is Service.SILENT,
            "its Node is not Ready, which Kubernetes handles itself": not is_ready(node),
            _PLANNED: self._gets_new_pod(record),
            "spec.maintenance.maxEvictedHosts is reached": evicted >= self._settings.max_evicted_hosts,
        }
        return next((reason for reason, applies in reasons.items() if applies), "")

    def _gets_new_pod(self, record: Health) -> bool:
        dpu, pod = indexed(self._infra.nodes).named(record.dpu), self._pods.get(record.dpu)
        is_replaced = pod is None or is_terminating(pod) or name_of(pod) in self._on_trial
        return is_ready(dpu or {}) and (is_replaced or self._starting_until(record) is not None)

    def _starting_until(self, record: Health) -> dt.datetime | None:
        """Return the end of the grace period of a DPU's new pod, or None if that has passed."""
        created = parse_time(creation_time(self._pods.get(record.dpu)))
        return end if created and self._now < (end := created + waiting.GRACE_PERIOD) else None


def tainted_by(node: Obj) -> str:
    return text_at(node, "metadata", "annotations", TAINTED_BY)


def effects(node: Obj, now: dt.datetime) -> Effects:
    """Return the effects that a host has. A time that is missing or in the future counts as `now`."""
    ours = (taint for taint in list_at(node, "spec", "taints") if dig(taint, "key") == UNSERVED_TAINT)
    times = {text_at(taint, "effect"): parse_time(text_at(taint, "timeAdded")) or now for taint in ours}
    return {effect: min(times[effect], now) for effect in (NO_SCHEDULE, NO_EXECUTE) if effect in times}


def steps(infra: InfraCluster, taints: Taints) -> Iterator[Patch]:
    for host in taints.hosts:
        # A time that is not valid would never pass, so it is written again.
        before, owner = effects(host.node, _NOT_STARTED), infra.owner * bool(host.wanted)
        if (before, tainted_by(host.node)) == (host.wanted, owner):
            continue
        reason, why = _describe(host, before)
        step = _patch(host.node, host.wanted, owner, reason, why)
        dpu = indexed(infra.nodes).named(host.record.dpu) if host.record and reason is Reason.HOST_EVICTED else None
        yield replace(step, unchanged_dpu=dpu)


def _describe(host: TaintedHost, before: Effects) -> tuple[Reason, str]:
    if not host.wanted:
        is_served = host.record is not None and host.record.service is Service.SERVED
        return Reason.HOST_UNTAINTED, "Its DPU serves it again." if is_served else "Its taint no longer applies."
    if NO_EXECUTE in host.wanted.keys() - before.keys():
        return Reason.HOST_EVICTED, f"Its pods are evicted, because {describe_cause(host)}."
    return Reason.HOST_TAINTED, f"It gets no new pods, because {describe_cause(host)}."


def describe_cause(host: TaintedHost) -> str:
    """Return a clause. It is shown in the tenant too, so it has no details of the infra cluster."""
    if host.record is None or not host.record.dpu:
        return "no DPU serves it"
    states = {Service.SERVED: "has only just begun to serve it again", Service.CUT_OFF: "does not serve it"}
    return f"its DPU {host.record.dpu} {states.get(host.record.service, 'is not known to serve it')}"


def remove_all(owner: str, nodes: Iterable[Obj]) -> tuple[Patch, ...]:
    """Return the steps that remove the taints of a deleted OVNKubeConfig."""
    ours = (node for node in nodes if tainted_by(node) == owner)
    return tuple(_patch(node, {}, "", Reason.HOST_UNTAINTED, "Its OVNKubeConfig is being deleted.") for node in ours)


def patch_body(node: Obj, wanted: Effects, owner: str) -> Obj:
    """Return a merge patch. It replaces all taints, so it must fail if the Node has changed since it was observed."""
    others = [taint for taint in list_at(node, "spec", "taints") if dig(taint, "key") != UNSERVED_TAINT]
    ours = [
        {"key": UNSERVED_TAINT, "effect": effect}
        | ({} if time == _NOT_STARTED else {"timeAdded": f"{time.astimezone(dt.UTC):%FT%TZ}"})
        for effect, time in wanted.items()
    ]
    version = text_at(node, "metadata", "resourceVersion")
    metadata = {"resourceVersion": version, "annotations": {TAINTED_BY: owner or None}}
    return {"metadata": metadata, "spec": {"taints": [*others, *ours] or None}}


def _patch(node: Obj, wanted: Effects, owner: str, reason: Reason, why: str) -> Patch:
    note = NodeNote(name_of(node), uid_of(node), reason, why, warning=bool(wanted))
    return Patch(Ref(NODE, None, name_of(node)), patch_body(node, wanted, owner), why, in_tenant=True, note=note)
