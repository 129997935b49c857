"""Distinguishes the objects that `hosts prepare` created from an administrator's own, which `hosts remove` keeps."""

from collections.abc import Mapping

from dpu_operator.model.fields import labels_of
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import FIELD_MANAGER, Ref, ref_of
from dpu_operator.plan.objects import PART_OF_LABEL


def is_ours(obj: Obj) -> bool:
    """Return whether this command created an object."""
    return labels_of(obj).get(PART_OF_LABEL) == FIELD_MANAGER


def without_claim(obj: Obj, live: Mapping[Ref, Obj]) -> Obj:
    """Return a desired object, without the ownership label if the tenant already has its own object of that name."""
    existing = live.get(ref_of(obj))
    if existing is None or is_ours(existing) or not is_ours(obj):
        return obj
    metadata = {key: value for key, value in obj["metadata"].items() if key != "labels"}
    labels = {key: value for key, value in labels_of(obj).items() if key != PART_OF_LABEL}
    return obj | {"metadata": metadata | ({"labels": labels} if labels else {})}
