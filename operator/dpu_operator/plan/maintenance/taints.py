"""Taints a host while its DPU does not serve it: `NoSchedule` at once, and optionally `NoExecute` after a delay.

The host's Node stays Ready if its kubelet reaches the API server, so Kubernetes does neither. Each change needs
evidence that has lasted, so the taint's `timeAdded` is when the present evidence began. There is no other state.

| state | taint | ends when |
| --- | --- | --- |
| open | none | the host is not served → closed, or failing |
| closed | `NoSchedule`, without a time | its pods are no longer spared → failing; it has a network → recovering |
| failing | `NoSchedule` | the delay has passed → evicted; they are spared → closed; it has a network → recovering |
| evicted | also `NoExecute` | it has a network → recovering; most hosts fail, or its traffic flows → closed |
| recovering | `NoSchedule`, with a value | `STABLE_FOR` has passed → open; the evidence ends → closed, or failing |

The safeguards follow Kubernetes' node lifecycle controller (pkg/controller/nodelifecycle): one eviction at a time, none
if most hosts are affected, and a grace period after the operator has been unable to observe.
"""

import datetime as dt
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Self

from dpu_operator.model.clusters import InfraCluster, LinkState, TenantCluster, Visibility
from dpu_operator.model.fields import dig, full_name, list_at, name_of, parse_time, text_at, uid_of
from dpu_operator.model.kinds import NODE, Obj
from dpu_operator.model.objects import TAINTED_BY, UNSERVED_TAINT, Ref
from dpu_operator.model.planned import NodeNote, Patch
from dpu_operator.model.reasons import Reason
from dpu_operator.model.service import MOVES, UNSERVED, Evidence, HostService, Service, Services, Traffic, Work
from dpu_operator.model.shell import quoted
from dpu_operator.model.spec import MaintenanceSettings
from dpu_operator.plan.node_index import indexed

NO_SCHEDULE = "NoSchedule"
NO_EXECUTE = "NoExecute"
RECOVERING = "recovering"
"""The taint's value while its host has a network again."""
STABLE_FOR = dt.timedelta(minutes=1)
"""How long a host must have had a network before it is reopened. That outlasts a pod in a crash loop."""
CONNECTED_FOR = dt.timedelta(seconds=90)
"""No taint is added this long after the operator has connected to the tenant. After an outage of its API server, the
DPUs need that time to renew their Leases, and their agents to report again."""
ESTABLISHED_AFTER = dt.timedelta(hours=1)
"""A delay that has run this long survives a gap in the observation. Otherwise the renewals of the operator's token
would keep a delay of a day from ever passing."""
EVICTION_INTERVAL = dt.timedelta(seconds=10)
"""Between two hosts, like the default of Kubernetes' --node-eviction-rate."""
_RESTARTING = "its DPU is being updated or restarted"
_NOT_STARTED = dt.datetime.max.replace(tzinfo=dt.UTC)
"""Stands for a taint without `timeAdded`."""

Effects = Mapping[str, dt.datetime]
"""The `timeAdded` of each effect of the taint."""


@dataclass(frozen=True, slots=True)
class TaintedHost:
    """A host that has this resource's taint, or is not served."""

    node: Obj
    record: HostService
    wanted: Effects = field(default_factory=dict)
    is_recovering: bool = False
    due: dt.datetime | None = None
    """When time alone changes `wanted`."""
    spared: str = ""
    """Why its pods are not evicted, or why it gets no taint, as a clause."""

    @property
    def is_failing(self) -> bool:
        """Whether it is closed, and nothing has spared its pods from the eviction that is still to come."""
        return self.wanted.keys() == {NO_SCHEDULE} and not (self.spared or self.is_recovering)


@dataclass(frozen=True, slots=True)
class Taints:
    """The decisions for one OVNKubeConfig."""

    hosts: tuple[TaintedHost, ...] = ()
    foreign: tuple[Obj, ...] = ()
    """Its hosts that an administrator or another resource has tainted."""
    known: bool = True
    """Whether the Nodes of both clusters are known. Otherwise every taint stays as it is."""


def evaluate(infra: InfraCluster, tenant: TenantCluster, services: Services, own: Collection[str]) -> Taints | None:
    """Return the taints that hosts should have, or None if `taintHosts` is off and none is left to remove.

    `own` are the hosts of this resource's DPUs, and those that have no DPU.
    """
    settings = infra.spec.maintenance
    if not settings.taint_hosts and not any(tainted_by(node) == infra.owner for node in tenant.nodes):
        return None
    if not _are_nodes_known(infra, tenant):
        return Taints(known=False)
    in_use = {host: each for host, each in services.items() if host in own and each.service is not Service.UNUSED}
    rules = _Rules(infra, tenant, settings, in_use)
    protected = in_use if settings.taint_hosts else {}
    hosts = []
    foreign = []
    for node in sorted(tenant.nodes, key=name_of):
        owner = tainted_by(node)
        record = protected.get(name_of(node))
        if owner == infra.owner:  # first, because our taint must also be removed from a host that is no longer ours
            hosts.append(rules.decide(node, services[name_of(node)]))
        elif record is None:
            continue
        elif _has_foreign_taint(infra, node, record):
            foreign.append(node)
        elif owner or record.service in UNSERVED:  # any other taint is adopted
            hosts.append(rules.decide(node, record))
    # Evictions come last, because their limits apply to all hosts together.
    return Taints(tuple(rules.with_next_eviction(hosts)), tuple(foreign))


def _are_nodes_known(infra: InfraCluster, tenant: TenantCluster) -> bool:
    knows_hosts = tenant.link.state is LinkState.UP and tenant.nodes_visibility is Visibility.PRESENT
    knows_dpus = infra.pool.settled and infra.nodes_visibility is Visibility.PRESENT
    return knows_hosts and knows_dpus


def _has_foreign_taint(infra: InfraCluster, node: Obj, record: HostService) -> bool:
    """Return whether an administrator or another resource is responsible for the host's taint."""
    owner = tainted_by(node)
    if not owner:
        return is_tainted_by_hand(node)
    owner_exists = owner in map(full_name, infra.others)
    return owner_exists and not _has_changed_hands(infra, record, owner)


def _has_changed_hands(infra: InfraCluster, record: HostService, owner: str) -> bool:
    """Return whether another resource has tainted a host, as while it had no DPU, that now has only our DPU."""
    of_owner = infra.claimed_by_others.get(owner)
    return bool(record.dpu.name) and of_owner is not None and record.host not in of_owner


@dataclass(frozen=True, slots=True)
class _Outage:
    """How many of a resource's hosts are affected. A fault of most is probably not one that moving pods can help."""

    total: int
    unserved: int
    silent: int
    """The hosts whose DPU is silent although no work on it is planned."""

    @classmethod
    def count(cls, in_use: Services, *, at_rest: int) -> Self:
        records = in_use.values()
        return cls(
            total=len(records) + at_rest,
            unserved=sum(record.service in UNSERVED for record in records),
            silent=sum(record.evidence is Evidence.DPU_SILENT and not record.work for record in records),
        )

    @property
    def most_fail(self) -> bool:
        return self.unserved > self.total / 2

    @property
    def most_are_silent(self) -> bool:
        return self.silent > 1 and self.silent > self.total / 2


class _Rules:
    """The transitions in the module's table."""

    def __init__(
        self, infra: InfraCluster, tenant: TenantCluster, settings: MaintenanceSettings, in_use: Services
    ) -> None:
        self._now = infra.now
        self._settings = settings
        self._in_use = in_use
        self._delay = None if infra.deleting else settings.evict_after
        self._observes_from = tenant.link.since + CONNECTED_FOR if tenant.link.since else infra.now
        self._outage = _Outage.count(in_use, at_rest=infra.at_rest.total)

    def decide(self, node: Obj, record: HostService) -> TaintedHost:
        """Return a host's taints, without a new eviction."""
        host = TaintedHost(node, record)
        # A host that is moved stays cordoned until it has a network, and must admit the pods of its verification.
        is_moved = record.work in MOVES and record.is_cordoned
        if not self._settings.taint_hosts or is_moved or record.evidence is Evidence.OWN_NETWORK:
            return host
        if not record.is_tainted:
            return self._of_open(host)
        return self._recovering(host) if record.has_network else self._closed(host)

    def _of_open(self, host: TaintedHost) -> TaintedHost:
        record = host.record
        is_drained = record.work is Work.DRAIN and record.is_cordoned
        if record.service not in UNSERVED or is_drained:
            return host
        if self._now < self._observes_from:
            return replace(host, due=self._observes_from, spared="the operator has only just connected")
        if record.evidence is Evidence.DPU_SILENT and self._outage.most_are_silent:
            return replace(host, spared="most DPUs are silent, so the infra cluster has probably only lost contact")
        return self._closed(host)

    def _recovering(self, host: TaintedHost) -> TaintedHost:
        if host.record.dpu.has_new_pod:
            return host  # nothing suggests a crash loop, and a rollout is about to close the next host
        since = effects(host.node, self._now)[NO_SCHEDULE] if _is_recovering(host.node) else self._now
        stable_at = since + STABLE_FOR
        if self._now >= stable_at:
            return host
        return replace(host, wanted={NO_SCHEDULE: since}, is_recovering=True, due=stable_at)

    def _closed(self, host: TaintedHost) -> TaintedHost:
        """Return a host that gets no new pods, with the start of its delay if that runs."""
        if self._delay is None:
            return replace(host, wanted={NO_SCHEDULE: _NOT_STARTED})
        # The time on a recovering host is that of its recovery, so its delay starts again.
        present = {} if _is_recovering(host.node) else effects(host.node, self._now)
        since = present.get(NO_SCHEDULE, self._now)

        # This comes before the test for evidence, because doubt alone does not end an eviction.
        ends_eviction = self._outage.most_fail or host.record.traffic is Traffic.FLOWING
        if NO_EXECUTE in present and not ends_eviction:
            return replace(host, wanted={NO_SCHEDULE: since, NO_EXECUTE: present[NO_EXECUTE]})

        is_connecting = self._now < self._observes_from
        if is_connecting or host.record.service is Service.UNKNOWN:
            is_established = self._now - since >= ESTABLISHED_AFTER
            kept = since if is_established else _NOT_STARTED
            due = self._observes_from if is_connecting else None
            return replace(host, wanted={NO_SCHEDULE: kept}, due=due, spared="the operator lacks current evidence")

        if spared := self._why_spared(host.record):
            return replace(host, wanted={NO_SCHEDULE: _NOT_STARTED}, spared=spared)
        return replace(host, wanted={NO_SCHEDULE: since})

    def _why_spared(self, record: HostService) -> str:
        """Return why the delay does not run, or ''."""
        if not (record.host in self._in_use and record.dpu.name):
            return "no DPU of this resource serves it"
        if not record.evidence.traffic.has_stopped:
            is_flowing = record.evidence.traffic is Traffic.FLOWING
            return "they keep their network" if is_flowing else "nothing proves that they have lost their network"
        if self._outage.most_fail:
            return f"{self._outage.unserved} of {self._outage.total} hosts are not served, which is more than half"
        if record.work:
            return _RESTARTING
        return "" if record.is_ready else "its Node is not Ready, which Kubernetes handles itself"

    def with_next_eviction(self, hosts: Sequence[TaintedHost]) -> Iterator[TaintedHost]:
        """Add `NoExecute` to the host that has failed longest, if it is due. Record what the others wait for."""
        evictions = [host.wanted[NO_EXECUTE] for host in hosts if NO_EXECUTE in host.wanted]
        longest_first = sorted(hosts, key=lambda host: host.wanted.get(NO_SCHEDULE, self._now))
        for host in longest_first:
            if self._delay is None or not host.is_failing:
                yield host
                continue
            due = host.wanted[NO_SCHEDULE] + self._delay
            if evictions:
                due = max(due, max(evictions) + EVICTION_INTERVAL)

            if self._now < due:
                yield replace(host, due=due)
            elif starts_until := host.record.dpu.starts_until:
                yield replace(host, due=starts_until, spared=_RESTARTING)
            elif len(evictions) >= self._settings.max_evicted_hosts:
                yield replace(host, spared="spec.maintenance.maxEvictedHosts is reached")
            else:
                evictions.append(self._now)
                yield replace(host, wanted={**host.wanted, NO_EXECUTE: self._now})


def tainted_by(node: Obj) -> str:
    return text_at(node, "metadata", "annotations", TAINTED_BY)


def is_tainted_by_hand(node: Obj) -> bool:
    return bool(_taints_on(node)) and not tainted_by(node)


def describe_foreign_taint(node: Obj) -> str:
    host = name_of(node)
    if owner := tainted_by(node):
        return f"{host} is tainted by OVNKubeConfig {owner}."
    return (
        f"{host} has the taint {UNSERVED_TAINT}, which the operator has not set and leaves alone. "
        f"To remove it, run `kubectl taint node {quoted(host)} {UNSERVED_TAINT}-` in the tenant."
    )


def _taints_on(node: Obj) -> dict[str, Obj]:
    ours = (taint for taint in list_at(node, "spec", "taints") if dig(taint, "key") == UNSERVED_TAINT)
    return {text_at(taint, "effect"): taint for taint in ours}


def _is_recovering(node: Obj) -> bool:
    return text_at(_taints_on(node), NO_SCHEDULE, "value") == RECOVERING


def effects(node: Obj, now: dt.datetime) -> Effects:
    """Return the effects that a host has. A time that is missing or in the future counts as `now`."""
    times = {effect: parse_time(text_at(taint, "timeAdded")) or now for effect, taint in _taints_on(node).items()}
    return {effect: min(times[effect], now) for effect in (NO_SCHEDULE, NO_EXECUTE) if effect in times}


def steps(infra: InfraCluster, taints: Taints) -> Iterator[Patch]:
    for host in taints.hosts:
        # A time that is not valid would never pass, so it is written again.
        before = effects(host.node, _NOT_STARTED)
        owner = infra.owner if host.wanted else ""
        has_taints = before == host.wanted and _is_recovering(host.node) == host.is_recovering
        if has_taints and tainted_by(host.node) == owner:
            continue
        reason, why = _describe(host, before)
        body = patch_body(host.node, host.wanted, owner, is_recovering=host.is_recovering)
        step = _patch(host.node, body, reason, why)
        if reason is Reason.HOST_EVICTED:
            yield replace(step, unchanged_dpu=indexed(infra.nodes).named(host.record.dpu.name))
        elif before.keys() == host.wanted.keys():
            yield replace(step, note=None)  # nothing changes for the tenant's pods
        else:
            yield step


def _describe(host: TaintedHost, before: Effects) -> tuple[Reason, str]:
    if not host.wanted:
        is_served = host.record.service is Service.SERVED
        return Reason.HOST_UNTAINTED, "Its DPU serves it again." if is_served else "Its taint no longer applies."
    if NO_EXECUTE in host.wanted.keys() - before.keys():
        return Reason.HOST_EVICTED, f"Its pods are evicted, because {describe_cause(host)}."
    spared = f" Its pods stay, because {host.spared}." if host.spared else ""
    return Reason.HOST_TAINTED, f"It gets no new pods, because {describe_cause(host)}.{spared}"


def describe_cause(host: TaintedHost) -> str:
    """Return why a host is closed, as a clause."""
    return "its DPU has only just begun to serve it again" if host.is_recovering else host.record.evidence_clause


def remove_all(owner: str, nodes: Iterable[Obj]) -> tuple[Patch, ...]:
    """Return the steps that remove the taints of an OVNKubeConfig, at the end of its deletion."""
    ours = (node for node in nodes if tainted_by(node) == owner)
    why = "Its OVNKubeConfig is being deleted."
    return tuple(_patch(node, patch_body(node, {}, ""), Reason.HOST_UNTAINTED, why) for node in ours)


def patch_body(node: Obj, wanted: Effects, owner: str, *, is_recovering: bool = False) -> Obj:
    """Return a merge patch. It replaces all taints, so it must fail if the Node has changed since it was observed."""
    taints = [taint for taint in list_at(node, "spec", "taints") if dig(taint, "key") != UNSERVED_TAINT]
    for effect, time in wanted.items():
        taint = {"key": UNSERVED_TAINT, "effect": effect}
        if time != _NOT_STARTED:
            taint["timeAdded"] = f"{time.astimezone(dt.UTC):%FT%TZ}"
        if is_recovering:
            taint["value"] = RECOVERING
        taints.append(taint)
    version = text_at(node, "metadata", "resourceVersion")
    metadata = {"resourceVersion": version, "annotations": {TAINTED_BY: owner or None}}
    return {"metadata": metadata, "spec": {"taints": taints or None}}


def _patch(node: Obj, body: Obj, reason: Reason, why: str) -> Patch:
    note = NodeNote(name_of(node), uid_of(node), reason, why, warning=reason is not Reason.HOST_UNTAINTED)
    return Patch(Ref(NODE, None, name_of(node)), body, why, in_tenant=True, note=note)
