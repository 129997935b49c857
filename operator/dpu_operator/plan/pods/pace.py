"""Paces the DaemonSet's rollout: one DPU first, and more only while the updated ones serve their hosts.

The DaemonSet controller updates maxUnavailable pods at a time, and continues when they have been ready for
minReadySeconds. It does not know whether a host is served. So after each batch the operator pauses it by setting
updateStrategy to OnDelete, and switches back when the batch serves its hosts. That restarts no pod: a pod's revision is
a hash of the template alone (kubernetes pkg/controller/daemon/update.go, getPatch), and the template's generation
counts only changes of the template (pkg/registry/apps/daemonset/strategy.go). If the operator is killed in between, the
rollout stays paused.

A host that rejects new pods until its DPU is updated needs no slot. The controller can't be made to prefer such DPUs,
so the operator deletes their pods itself, all at once, when the new revision is known to renew a Lease.
"""

import dataclasses
from collections.abc import Container, Mapping, Sequence
from dataclasses import dataclass

from dpu_operator.model.budget import Budget
from dpu_operator.model.clusters import InfraCluster, TenantCluster, Visibility
from dpu_operator.model.fields import creation_time, dig, is_ready, map_at, name_of, text_at, uid_of
from dpu_operator.model.kinds import CONFIG_MAP, POD, Obj
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Delete, Problem
from dpu_operator.model.reasons import Reason
from dpu_operator.model.service import Evidence, HostService, Services, Work
from dpu_operator.plan.diff import differs
from dpu_operator.plan.ovnkube.daemonset import DPU_CONF, HASH_PREFIX, with_update_strategy
from dpu_operator.plan.ovnkube.image import DAEMON_SET_NAME, daemon_set_ref
from dpu_operator.plan.ovnkube.namespace_objects import Desired
from dpu_operator.plan.pods import serving
from dpu_operator.plan.pods.rollout import is_held, is_rolling, is_status_current, max_unavailable_pods
from dpu_operator.plan.pods.serving import Notes
from dpu_operator.plan.pods.waiting import UnreadyDpu, current_pods


@dataclass(frozen=True, slots=True)
class RolloutPace:
    """How many DPUs may be updated at once, whether the rollout is paused (`held`), and its state to annotate."""

    at_once: int
    held: bool = False
    notes: Notes | None = None


@dataclass(frozen=True, slots=True)
class Paced:
    """The desired objects at the current step of a rollout."""

    wanted: Desired
    replacements: tuple[Delete, ...] = ()
    """The pods that need not wait for their batch."""
    awaits: tuple[str, ...] = ()
    """The hosts that must return before the next batch."""


def unless_held(wanted: Desired, hold: Problem | None, namespace: str) -> Desired:
    """Leave the DaemonSet and its settings unchanged if there is a reason (`hold`) not to roll the pods yet.

    The settings stay too, because a container that restarts would read the new ones.
    """
    if hold is None:
        return wanted
    kept = {daemon_set_ref(namespace), Ref(CONFIG_MAP, namespace, DPU_CONF)}
    names = {(ref.kind.kind, ref.name) for ref in kept}
    objects = tuple(obj for obj in wanted.objects if (obj["kind"], name_of(obj)) not in names)
    return dataclasses.replace(wanted, objects=objects, keep=wanted.keep | kept)


def paced(
    wanted: Desired,
    live: Obj | None,
    infra: InfraCluster,
    tenant: TenantCluster,
    *,
    mapped: Mapping[str, str],
    waits: Sequence[UnreadyDpu],
    stuck: Container[str],
    services: Services,
    drained_at_once: int,
) -> Paced:
    """Return the `wanted` objects with the DaemonSet's update strategy set for the current step of a rollout, if any.

    `live` is our DaemonSet, if it exists. `mapped` has the tenant node of each DPU, and `waits` lists the DPUs that are
    not ready, with the reasons. `drained_at_once` is the limit of drains, whose free slots a rollout may use too.
    The `stuck` DPUs connect no pods.
    """
    steady = next((o for o in wanted.objects if o["kind"] == "DaemonSet" and name_of(o) == DAEMON_SET_NAME), None)
    if live is None or steady is None:
        return Paced(wanted)
    new_revision = _changes_revision(steady, live)
    if not new_revision and not _is_in_progress(live):
        return Paced(wanted)
    hosts = {dpu: services[host] for dpu, host in mapped.items() if host in services}
    snapshot = _Snapshot(live, infra, tenant, hosts, waits, stuck=stuck)
    if not new_revision and snapshot.only_grows:
        return Paced(wanted)
    budget = Budget.of(services.values(), max(max_unavailable_pods(steady), drained_at_once))
    room = budget.room(Work.UPDATE)
    if any(map(_needs_update, hosts.values())):
        room = max(room, 1)
    if new_revision:
        pace = RolloutPace(1, held=not room, notes=snapshot.notes(current=frozenset()))
    else:
        pace = _pace(live, snapshot, min(room, max_unavailable_pods(steady)))
    notes = {serving.NOTES_ANNOTATION: pace.notes.text} if pace.notes else {}
    moving = with_update_strategy(steady, at_once=pace.at_once, held=pace.held, notes=notes)
    return Paced(
        dataclasses.replace(wanted, objects=tuple(moving if obj is steady else obj for obj in wanted.objects)),
        replacements=() if new_revision else snapshot.replacements(),
        awaits=() if room else tuple(budget.expected_back),
    )


def _needs_update(host: HostService) -> bool:
    """Return whether a host may be waiting for the rollout, which then must not wait for other hosts."""
    is_handed_over_now = host.work is Work.HAND_OVER and host.dpu.is_outdated
    return is_handed_over_now or host.evidence is Evidence.LEASE_AWAITS_UPDATE


def _is_in_progress(live: Obj) -> bool:
    """Return whether a rollout is under way. While the status is stale, rely on our rollout annotation instead."""
    return is_rolling(live) if is_status_current(live) else serving.notes_of(live) is not None


def _pace(live: Obj, snapshot: "_Snapshot", room: int) -> RolloutPace:
    """Decide whether a rollout pauses or continues, and with how many DPUs. There is `room` for so many."""
    notes = serving.notes_of(live)
    now = RolloutPace(max_unavailable_pods(live), held=is_held(live), notes=notes)
    if not is_status_current(live) or snapshot.infra.pods_visibility is Visibility.UNSEEN:
        return now
    if snapshot.infra.pods_visibility is not Visibility.PRESENT:
        return RolloutPace(1, notes=notes)  # the pods cannot be read, but the tenant's upgrade must still finish
    seen = snapshot.progress()
    if seen.between:
        return now
    if seen.unproven or not room:
        return dataclasses.replace(now, held=True)
    on = RolloutPace((room if seen.serving else 1) + seen.away, notes=notes)
    if notes and on == now and not snapshot.tried:
        return now  # the controller has not updated the next batch yet
    return dataclasses.replace(on, notes=snapshot.notes(snapshot.current))


def _changes_revision(steady: Obj, live: Obj) -> bool:
    """Return whether writing the desired DaemonSet `steady` over the `live` one would replace its pods."""
    wanted, existing = (map_at(obj, "spec", "template") for obj in (steady, live))
    hashes, known = (
        {key for key in map_at(template, "metadata", "annotations") if key.startswith(HASH_PREFIX)}
        for template in (wanted, existing)
    )
    return hashes != known or bool(differs({"template": wanted}, {"template": existing}))


@dataclass(slots=True)
class _Progress:
    """The state of a rollout, derived from its pods."""

    between: bool = False
    """Whether some DPU is briefly without a pod."""
    unproven: bool = False
    """Whether some updated DPU does not serve its host, or not yet."""
    serving: bool = False
    """Whether at least one DPU with the current revision serves its host."""
    away: int = 0
    """How many pods the controller counts as unavailable for reasons unrelated to the rollout."""


class _Snapshot:
    """The pods of a DaemonSet and their hosts at one moment."""

    def __init__(
        self,
        live: Obj,
        infra: InfraCluster,
        tenant: TenantCluster,
        hosts: Mapping[str, HostService],
        waits: Sequence[UnreadyDpu],
        *,
        stuck: Container[str],
    ) -> None:
        self.infra = infra
        self._stuck = stuck
        self._live = live
        self._tenant = tenant
        self._hosts = hosts
        """The host of each DPU."""
        self._waits = {wait.dpu: wait for wait in waits}
        self.current = current_pods(live, infra.pods)
        self.tried = serving.on_trial(live, infra.pods, self.current)

    @property
    def only_grows(self) -> bool:
        """Whether all pods have the current revision. Adding a DPU is not a rollout."""
        seen = self.infra.pods_visibility is Visibility.PRESENT
        return seen and serving.notes_of(self._live) is None and len(self.current) == len(self.infra.pods)

    def notes(self, current: frozenset[str]) -> Notes:
        """Return the rollout state to store: the newest pod's creation time, and the DPUs unhealthy before updating."""
        before = serving.notes_of(self._live) or Notes()
        stale = {wait.dpu for wait in self._waits.values() if wait.stale}
        unwell = frozenset(
            dpu
            for pod in self.infra.pods
            if (dpu := _dpu_of(pod))
            and (name_of(pod) not in current or dpu in before.unwell)
            and (not is_ready(pod) or dpu in stale or dpu in self._stuck or self._is_host_down(dpu))
        )
        return Notes(max(map(creation_time, self.infra.pods), default=""), unwell)

    def progress(self) -> _Progress:
        seen = _Progress()
        scheduled = dig(self._live, "status", "desiredNumberScheduled")
        names = {_dpu_of(pod) or name_of(pod) for pod in self.infra.pods}
        seen.between = isinstance(scheduled, int) and len(names) < scheduled
        for pod in self.infra.pods:
            self._add(pod, seen)
        return seen

    def _add(self, pod: Obj, seen: _Progress) -> None:
        name = name_of(pod)
        dpu = _dpu_of(pod)
        wait = self._waits.get(dpu or name)
        if text_at(pod, "metadata", "deletionTimestamp"):
            late = wait is not None and wait.late
            seen.away += late
            seen.between |= not late
        elif name not in self.current:
            return
        elif wait is not None and wait.before and (wait.late or wait.reason is Reason.WAITING_FOR_MAPPING):
            # A DPU without a host, as before its hand-over, would not become ready however long the rollout waits.
            seen.away += not wait.stale
        elif wait is not None and wait.stops:
            seen.unproven = True
        elif wait is not None or not serving.is_available(self._live, pod, self.infra.now):
            seen.unproven |= name in self.tried
        elif self._serves(pod):
            seen.serving = True

    def _is_host_down(self, dpu: str) -> bool:
        return dpu in self._hosts and not self._hosts[dpu].is_ready

    def _serves(self, pod: Obj) -> bool:
        """Return whether a pod proves that the current revision works."""
        host = self._hosts.get(_dpu_of(pod))
        if host is None or not (host.has_network and host.is_ready):
            return False
        return name_of(pod) in self.current and serving.is_available(self._live, pod, self.infra.now)

    def replacements(self) -> tuple[Delete, ...]:
        """Return the deletions of the outdated pods whose hosts reject new pods because of them."""
        outdated = [pod for pod in self.infra.pods if name_of(pod) not in self.current and self._is_awaited(pod)]
        if not outdated or any(wait.stops for wait in self._waits.values()):
            return ()
        served = (self._hosts[_dpu_of(pod)].host for pod in self.infra.pods if self._serves(pod))
        leases = self._tenant.leases
        if not any(leases.is_renewed(host) and not leases.is_unused(host) for host in served):
            return ()
        why = "Its host rejects new pods until it is updated."
        return tuple(Delete(Ref(POD, self.infra.namespace, name_of(pod)), uid_of(pod), why) for pod in outdated)

    def _is_awaited(self, pod: Obj) -> bool:
        host = self._hosts.get(_dpu_of(pod))
        if host is None or host.evidence is not Evidence.LEASE_AWAITS_UPDATE:
            return False
        # After an outage of the API server, Leases that were in use have expired too, and are about to be renewed.
        connected = self._tenant.link.since
        has_settled = connected is None or connected + serving.HOST_GRACE_PERIOD <= self.infra.now
        return has_settled or self._tenant.leases.is_unused(host.host)


def _dpu_of(pod: Obj) -> str:
    return text_at(pod, "spec", "nodeName")
