"""How far the DaemonSet controller may go with a rollout: one DPU first, and further ones while those before them serve.

The controller changes as many pods at once as maxUnavailable says, and the next ones when these have been available for
minReadySeconds. Whether a host is served it does not know. So whenever it has changed DPUs, the DaemonSet's updateStrategy is
turned to OnDelete, with which it changes none, and back when those serve. That restarts no pod: a pod's revision is a hash of
the template alone (kubernetes pkg/controller/daemon/update.go, getPatch), and the template's generation counts changes of that
(pkg/registry/apps/daemonset/strategy.go). An operator that is killed in between leaves a rollout that stands still.
"""

import dataclasses
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from dpu_operator.kinds import CONFIG_MAP, Obj
from dpu_operator.model.clusters import InfraCluster, TenantCluster, Visibility
from dpu_operator.model.fields import dig, is_ready, made, map_at, name_of, text_at
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Problem
from dpu_operator.plan.diff import differs
from dpu_operator.plan.ovnkube.daemonset import DPU_CONF, HASH_PREFIX, SCRIPTS, at_pace
from dpu_operator.plan.ovnkube.image import DAEMON_SET_NAME, daemon_set_ref
from dpu_operator.plan.ovnkube.namespace_objects import Desired
from dpu_operator.plan.pods import serving
from dpu_operator.plan.pods.rollout import away_at_once, is_held, is_noted, is_rolling
from dpu_operator.plan.pods.serving import Notes
from dpu_operator.plan.pods.waiting import Wait, current_pods


@dataclass(frozen=True, slots=True)
class RolloutPace:
    """How many DPUs the controller may change at once, whether it may change any now, and what is noted for later."""

    at_once: int
    held: bool = False
    notes: Notes | None = None


def at_running_release(wanted: Desired, hold: Problem | None, namespace: str) -> Desired:
    """What should exist while the DPUs stay with the release that they run: the pods and what rolls them, as they are.

    The tenant's settings change before its release does here, and each DPU would restart for the one and for the other.
    """
    if hold is None:
        return wanted
    kept = {
        daemon_set_ref(namespace),
        Ref(CONFIG_MAP, namespace, DPU_CONF),
        Ref(CONFIG_MAP, namespace, SCRIPTS),
    }
    places = {(ref.kind.kind, ref.name) for ref in kept}
    objects = tuple(obj for obj in wanted.objects if (obj["kind"], name_of(obj)) not in places)
    return dataclasses.replace(wanted, objects=objects, keep=wanted.keep | kept)


def paced(
    wanted: Desired,
    live: Obj | None,
    infra: InfraCluster,
    tenant: TenantCluster,
    *,
    mapped: Mapping[str, str],
    waits: Sequence[Wait],
) -> Desired:
    """What should exist, with the DaemonSet's strategy as its rollout needs it now. At rest nothing is changed.

    Args:
        wanted: with the DaemonSet as it is at rest.
        live: the DaemonSet as it is; None where there is none of ours.
        infra: the infra cluster.
        tenant: the tenant cluster.
        mapped: tenant node by DPU node.
        waits: the DPUs that are not ready or do not serve, see `waiting.waits`.

    """
    rest = next((o for o in wanted.objects if o["kind"] == "DaemonSet" and name_of(o) == DAEMON_SET_NAME), None)
    if live is None or rest is None:
        return wanted
    anew = _has_other_pods(rest, live)
    if not anew and not _is_under_way(live):
        return wanted
    look = _Look(live, infra, tenant, mapped, waits)
    if not anew and look.only_grows:
        return wanted
    pace = RolloutPace(1, notes=look.notes(current=frozenset())) if anew else _pace(rest, live, look)
    notes = {serving.NOTES_ANNOTATION: pace.notes.text} if pace.notes else {}
    moving = at_pace(rest, at_once=pace.at_once, held=pace.held, notes=notes)
    return dataclasses.replace(wanted, objects=tuple(moving if obj is rest else obj for obj in wanted.objects))


def _is_under_way(live: Obj) -> bool:
    """Whether some pods have yet to get the present revision; before the controller has looked, the notes tell."""
    return is_rolling(live) if is_noted(live) else serving.notes_of(live) is not None


def _pace(rest: Obj, live: Obj, look: "_Look") -> RolloutPace:
    """The pace of a rollout that is under way."""
    notes = serving.notes_of(live)
    now = RolloutPace(away_at_once(live), held=is_held(live), notes=notes)
    if not is_noted(live) or look.infra.pods_visibility is Visibility.UNSEEN:
        return now
    if look.infra.pods_visibility is not Visibility.PRESENT:
        return RolloutPace(1, notes=notes)  # nobody can say whether they serve, and the tenant's upgrade has to end
    seen = look.at_pods()
    if seen.between:
        return now
    if seen.unproven:
        return dataclasses.replace(now, held=True)
    on = RolloutPace((away_at_once(rest) if seen.serving else 1) + seen.away, notes=notes)
    if notes and on == now and not look.tried:
        return now  # those who are next have not been changed yet
    return dataclasses.replace(on, notes=look.notes(look.current))


def _has_other_pods(rest: Obj, live: Obj) -> bool:
    """Whether writing the DaemonSet gives its pods another revision, be it for a new image or for new settings."""
    wanted, there = (map_at(obj, "spec", "template") for obj in (rest, live))
    hashes, known = (
        {key for key in map_at(template, "metadata", "annotations") if key.startswith(HASH_PREFIX)}
        for template in (wanted, there)
    )
    return hashes != known or bool(differs({"template": wanted}, {"template": there}))


@dataclass(slots=True)
class _Seen:
    """What the pods tell of a rollout.

    `between`: a DPU is without a pod for a moment. `unproven`: one that was changed does not serve, or not yet. `serving`:
    one with the present revision does. `away`: how many the controller counts as unavailable although the change is not why.
    """

    between: bool = False
    unproven: bool = False
    serving: bool = False
    away: int = 0


class _Look:
    """One look at the DPUs of a DaemonSet."""

    def __init__(
        self,
        live: Obj,
        infra: InfraCluster,
        tenant: TenantCluster,
        mapped: Mapping[str, str],
        waits: Sequence[Wait],
    ) -> None:
        self.infra = infra
        self._live = live
        hosts = {name_of(node): node for node in tenant.nodes}
        self._hosts = {dpu: hosts.get(target) for dpu, target in mapped.items()}
        self._waits = {wait.dpu: wait for wait in waits}
        self.current = current_pods(live, infra.pods)
        self.tried = serving.on_trial(live, infra.pods, self.current)

    @property
    def only_grows(self) -> bool:
        """Whether no pod has another revision than the present one: a DPU that joins is no rollout."""
        seen = self.infra.pods_visibility is Visibility.PRESENT
        return seen and serving.notes_of(self._live) is None and len(self.current) == len(self.infra.pods)

    def notes(self, current: frozenset[str]) -> Notes:
        """How it is now; who was unwell before its change and still is, is not unwell because of it."""
        before = serving.notes_of(self._live) or Notes()
        unwell = frozenset(
            dpu
            for pod in self.infra.pods
            if (dpu := _dpu_of(pod))
            and (name_of(pod) not in current or dpu in before.unwell)
            and (not is_ready(pod) or serving.is_not_ready(self._hosts.get(dpu)))
        )
        return Notes(max(map(made, self.infra.pods), default=""), unwell)

    def at_pods(self) -> _Seen:
        """How the rollout is."""
        seen = _Seen()
        scheduled = dig(self._live, "status", "desiredNumberScheduled")
        places = {_dpu_of(pod) or name_of(pod) for pod in self.infra.pods}
        seen.between = isinstance(scheduled, int) and len(places) < scheduled
        for pod in self.infra.pods:
            self._add(pod, seen)
        return seen

    def _add(self, pod: Obj, seen: _Seen) -> None:
        name, dpu = name_of(pod), _dpu_of(pod)
        wait = self._waits.get(dpu or name)
        if text_at(pod, "metadata", "deletionTimestamp"):
            late = wait is not None and wait.late
            seen.away += late
            seen.between |= not late
        elif name not in self.current:
            return
        elif wait is not None and wait.before and wait.late:
            seen.away += 1
        elif wait is not None and wait.stops:
            seen.unproven = True
        elif wait is not None or not serving.is_available(self._live, pod, self.infra.now):
            seen.unproven |= name in self.tried
        elif not serving.is_not_ready(self._hosts.get(dpu)):
            seen.serving = True


def _dpu_of(pod: Obj) -> str:
    return text_at(pod, "spec", "nodeName")
