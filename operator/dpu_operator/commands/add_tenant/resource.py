"""Writes the OVNKubeConfig of `add-tenant`, and leaves its fields to whichever tool applies it next."""

from collections.abc import Iterator

from dpu_operator.hosts.plan.changes import NeededChange, changes
from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.model.fields import annotations_of, full_name
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import ref_of
from dpu_operator.model.prose import listed
from dpu_operator.plan import field_owners
from dpu_operator.plan.cluster_identity import ACCEPT_ANNOTATION
from dpu_operator.plan.diff import differences

_TRIES = 5
"""The operator writes to a new resource at the same time."""


async def needed(cluster: Cluster, resource: Obj, *, exists: bool) -> tuple[tuple[NeededChange, ...], list[str]]:
    """Return how the resource would change, and warnings about what the file has in vain."""
    if not exists:
        return changes([resource], {}), []
    ref = ref_of(resource)
    live = await cluster.get(ref, managed_fields=True)
    if field_owners.applier(live):
        changed = changes([_own_part(resource)], {ref: live})
        warnings = list(_warnings(resource, live))
    else:
        predicted = await cluster.apply(ref, resource, dry_run=True)
        changed = changes([resource | {"spec": predicted["spec"]}], {ref: live})
        warnings = []
    removed = (f"{'.'.join(path)} is removed" for path in sorted(set(field_owners.leftovers(live, resource).values())))
    fields = (*(changed[0].fields if changed else ()), *removed)
    return ((NeededChange(ref, resource, fields),) if fields else ()), warnings


async def write(cluster: Cluster, resource: Obj, *, exists: bool) -> None:
    """Make the change that `needed` has found, if any, and give up the ownership of the fields."""
    ref = ref_of(resource)
    if exists and field_owners.applier(await cluster.get(ref, managed_fields=True)):
        await cluster.merge_patch(ref, _own_part(resource))
    else:
        await cluster.apply(ref, resource)
    for tries_left in reversed(range(_TRIES)):
        try:
            await cluster.merge_patch(ref, field_owners.release(await cluster.get(ref, managed_fields=True), resource))
        except ApiError as error:
            if not (error.conflict and tries_left):
                raise
        else:
            return


def _own_part(resource: Obj) -> Obj:
    """Return what must agree with the Secrets that the command writes, even if another tool applies the resource."""
    accepted = {key: value for key, value in annotations_of(resource).items() if key == ACCEPT_ANNOTATION}
    metadata = {key: resource["metadata"][key] for key in ("name", "namespace")} | {"annotations": accepted}
    spec = {key: resource["spec"][key] for key in ("kubeConfigFile", "nodeKubeConfigFile")}
    return resource | {"metadata": metadata, "spec": spec}


def _warnings(resource: Obj, live: Obj) -> Iterator[str]:
    spec = {key: value for key, value in resource["spec"].items() if key not in _own_part(resource)["spec"]}
    if paths := [path for path, _, _ in differences(spec, live["spec"], "spec")]:
        yield (
            f"{field_owners.applier(live)} applies OVNKubeConfig {full_name(live)}, so this command leaves "
            f"{listed(paths, 10)} unchanged. Apply the file with that tool."
        )
