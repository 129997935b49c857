"""Predicts whether a change of the pool's configuration drains or reboots the DPUs.

The rules come from openshift/machine-config-operator, pkg/daemon/update.go
(calculatePostConfigChangeNodeDisruptionAction) and drain.go. A file uses the policy for its path or its closest parent
directory, a unit uses the policy for its name, and a change without a policy causes a reboot. OpenShift has no such
policies before 4.17.
"""

import enum
import posixpath
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from dpu_operator.model.clusters import InfraCluster, Visibility
from dpu_operator.model.fields import list_at, map_at, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.delivery.machineconfig import differing

_ALWAYS_REBOOT = ("osImageURL", "kernelArguments", "kernelType", "fips", "extensions")
"""Fields of a MachineConfig's `spec` that no policy covers."""


class Effect(enum.IntEnum):
    """What happens to a DPU, in order of increasing disruption."""

    NONE = 0
    MAYBE_DRAINED = 1
    DRAINED = 2
    REBOOTED = 3


_EFFECTS = {"Reboot": Effect.REBOOTED, "Drain": Effect.DRAINED, "Special": Effect.MAYBE_DRAINED}
"""The effect of each action type. Special applies to registries.conf. Unlisted types only affect services."""


@dataclass(frozen=True, slots=True)
class Impact:
    """The effect of a change on each DPU. `because` is a clause that explains it."""

    effect: Effect
    because: str = ""

    @property
    def description(self) -> str:
        match self.effect:
            case Effect.REBOOTED:
                return f"Each DPU is drained and rebooted, because {self.because}."
            case Effect.DRAINED:
                return f"Each DPU is drained but not rebooted, because {self.because}."
            case Effect.MAYBE_DRAINED:
                return f"Each DPU may be drained but is not rebooted, because {self.because}."
        by = ", according to the cluster's NodeDisruptionPolicy" if self.because else ""
        return f"No DPU is drained or rebooted{by}."


def of_update(infra: InfraCluster, pool: Obj) -> Impact | None:
    """Return the effect of the pool's target configuration on the DPUs that do not run it yet, or None if unknown."""
    target = infra.rendered.object
    if target is None:
        return None
    late = (running for name, running in _running(infra, pool).items() if name != pool_state.target(pool))
    return _worst(infra, (_changed(running, target) for running in late))


def of_next_render(infra: InfraCluster, pool: Obj, ours: Obj) -> Impact | None:
    """Return the effect of our MachineConfig on the DPUs before the pool has rendered it, or None if unknown."""
    return _worst(infra, (differing(running, ours) for running in _running(infra, pool).values()))


def _running(infra: InfraCluster, pool: Obj) -> dict[str, Obj]:
    """Return the rendered MachineConfigs that the pool's machines run, by name, omitting those not read yet."""
    read = dict(infra.configurations)
    if infra.rendered.object is not None:
        read[pool_state.target(pool)] = infra.rendered.object
    return {name: read[name] for name in pool_state.running(pool, infra.nodes) if name in read}


def _changed(old: Obj, new: Obj) -> Iterator[str]:
    """Yield what differs between two MachineConfigs, as "field NAME", "file PATH", "unit NAME" or "keys"."""
    before = map_at(old, "spec")
    after = map_at(new, "spec")
    yield from (f"field {key}" for key in _ALWAYS_REBOOT if (before.get(key) or None) != (after.get(key) or None))
    for what, path, key in (("file", ("storage", "files"), "path"), ("unit", ("systemd", "units"), "name")):
        there = {text_at(each, key): each for each in list_at(before, "config", *path)}
        wanted = {text_at(each, key): each for each in list_at(after, "config", *path)}
        yield from (f"{what} {name}" for name in sorted({*there, *wanted}) if there.get(name) != wanted.get(name))
    if map_at(before, "config", "passwd") != map_at(after, "config", "passwd"):
        yield "keys"


def _worst(infra: InfraCluster, changes: Iterable[Iterable[str]]) -> Impact | None:
    if infra.disruption_policy.visibility is Visibility.UNSEEN:
        return None
    policies = map_at(infra.disruption_policy.object, "status", "nodeDisruptionPolicyStatus", "clusterPolicies")
    each = [
        max((_outcome(part, policies) for part in parts), key=_effect, default=Impact(Effect.NONE)) for parts in changes
    ]
    return max(each, key=_effect, default=None)


def _effect(outcome: Impact) -> Effect:
    return outcome.effect


def _outcome(part: str, policies: Obj) -> Impact:
    kind, _, name = part.partition(" ")
    if kind == "field":
        return Impact(Effect.REBOOTED, f"a change of {name} always requires a reboot")
    if kind == "keys":
        return _by(map_at(policies, "sshkey"), "the SSH keys")
    if kind == "file":
        policy = _closest(name, list_at(policies, "files"))
    else:
        kind = "unit"
        name = name.partition(".d/")[0]  # a drop-in is a change of its unit
        policy = next((each for each in list_at(policies, "units") if text_at(each, "name") == name), None)
    if policy is None:
        return Impact(Effect.REBOOTED, f"no NodeDisruptionPolicy covers {kind} {name}")
    return _by(policy, f"{kind} {name}")


def _closest(path: str, policies: list[Obj]) -> Obj | None:
    """Return the policy for the file itself or for its closest parent directory."""
    above = [p for p in policies if path == text_at(p, "path") or path.startswith(_directory(text_at(p, "path")))]
    return max(above, key=lambda policy: len(text_at(policy, "path")), default=None)


def _directory(path: str) -> str:
    return posixpath.normpath(path).rstrip("/") + "/"


def _by(policy: Obj, what: str) -> Impact:
    effects = [_EFFECTS.get(text_at(action, "type"), Effect.NONE) for action in list_at(policy, "actions")]
    return Impact(max(effects, default=Effect.NONE), f"the NodeDisruptionPolicy of {what} specifies that")
