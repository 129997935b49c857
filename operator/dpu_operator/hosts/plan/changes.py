"""Describes what applying the objects would change in the tenant, for the confirmation prompt."""

import json
import shlex
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from dpu_operator.hosts.model import HostSide, host_problem
from dpu_operator.hosts.plan.names import POOL
from dpu_operator.hosts.plan.ownership import is_ours
from dpu_operator.model.fields import map_at, name_of
from dpu_operator.model.kinds import CONFIG_MAP, MACHINE_CONFIG, MACHINE_CONFIG_POOL, Obj, kind_of
from dpu_operator.model.objects import Ref, ref_of
from dpu_operator.model.planned import Problem
from dpu_operator.plan.delivery.pool_state import role_label
from dpu_operator.plan.diff import differences

_SHOWN = 60
"""Longer values are left out of a description, because their beginnings would look alike."""


@dataclass(frozen=True, slots=True)
class NeededChange:
    """An object that is missing or out of date."""

    ref: Ref
    object: Obj
    fields: tuple[str, ...] = ()
    """A description of each field that would change. Empty if the object is new."""
    paths: tuple[str, ...] = ()
    """Those fields."""
    patch: Obj | None = None
    """A merge patch of only those fields, if the object exists and has another owner."""

    @property
    def only_labels(self) -> bool:
        return bool(self.paths) and all(path.startswith("metadata.labels") for path in self.paths)

    @property
    def command(self) -> str:
        """A command that makes this change in an object of another owner, and leaves its other fields alone."""
        ref = self.ref
        namespace = ("-n", ref.namespace) if ref.namespace else ()
        # A backtick in the tenant's own values would end the command in a message.
        content = json.dumps(self.patch or self.object, separators=(",", ":")).replace("`", r"\u0060")
        if self.patch is not None:
            resource = ".".join(filter(None, (ref.kind.plural, ref.kind.group)))
            return shlex.join(["kubectl", "patch", resource, ref.name, *namespace, "--type=merge", "-p", content])
        if ref.kind == CONFIG_MAP:
            data = (f"--from-literal={key}={value}" for key, value in self.object["data"].items())
            return shlex.join(["kubectl", "create", "configmap", ref.name, *namespace, *data])
        return f"echo {shlex.quote(content)} | kubectl create -f -"

    def __str__(self) -> str:
        return f"changes {self.ref}: {'; '.join(self.fields)}" if self.fields else f"creates {self.ref}"


def changes(objects: Iterable[Obj], live: Mapping[Ref, Obj]) -> tuple[NeededChange, ...]:
    """Return the objects that have to be written. Fields that the objects do not set are ignored."""
    found = []
    for obj in objects:
        ref = ref_of(obj)
        there = live.get(ref)
        if there is None:
            found.append(NeededChange(ref, obj))
        elif differing := list(differences(obj, there)):
            fields = tuple(_describe_field(*each) for each in differing)
            paths = tuple(each[0] for each in differing)
            found.append(NeededChange(ref, obj, fields, paths, None if is_ours(there) else _differing(obj, there)))
    return tuple(found)


def _differing(desired: Obj, live: Obj) -> Obj:
    changed = {key: value for key, value in desired.items() if any(differences(value, live.get(key), key))}
    return {
        key: _differing(value, live[key]) if isinstance(value, dict) and isinstance(live.get(key), dict) else value
        for key, value in changed.items()
    }


def _describe_field(path: str, have: Any, want: Any) -> str:
    new = json.dumps(want)
    old = json.dumps(have)
    if max(len(new), len(old)) > _SHOWN:
        return f"{path} is {'added' if have is None else 'replaced'}"
    return f"{path} is {new}" + ("" if have is None else f", was {old}")


def rebooting(found: Iterable[NeededChange], nodes: Iterable[Obj]) -> tuple[str, ...]:
    """Return the nodes that the changes reboot: the members of the hosts' pool, if its configuration changes."""
    if not any(map(_changes_configuration, found)):
        return ()
    return tuple(sorted(name_of(node) for node in nodes if role_label(POOL) in map_at(node, "metadata", "labels")))


def _changes_configuration(change: NeededChange) -> bool:
    if change.ref.kind not in (MACHINE_CONFIG, MACHINE_CONFIG_POOL):
        return False
    return not change.fields or any(each.startswith("spec.") for each in change.paths)


def unserved(objects: Iterable[Obj], side: HostSide) -> tuple[Problem, ...]:
    """Return an obstacle for each kind that the tenant does not serve, naming the component that provides it."""
    missing = dict.fromkeys(kind for obj in objects if (kind := kind_of(obj)) in side.unserved)
    return tuple(
        host_problem(
            f"The tenant does not know the type {kind.kind}.",
            f"Install {_PROVIDERS.get(kind.group, 'the component that provides it')}.",
        )
        for kind in missing
    )


_PROVIDERS = {
    "sriovnetwork.openshift.io": "the SR-IOV Network Operator",
    "k8s.cni.cncf.io": "Multus, which is part of OpenShift",
    "machineconfiguration.openshift.io": "the machine-config-operator, which is part of OpenShift",
}
