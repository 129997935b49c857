"""Formats the output of `dpu-operator render`: a summary, and objects that can be passed to `kubectl apply`."""

import base64
import binascii
import json
from collections import Counter
from collections.abc import Iterator, Sequence

from dpu_operator.commands.files import yaml_text
from dpu_operator.model.fields import map_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.planned import Condition, TenantPlan

HIDDEN = "<a private key: see --private-keys>"
"""Deliberately invalid base64, so an API server rejects the object instead of storing this as the key."""


def as_json(plan: TenantPlan, *, private_keys: bool) -> str:
    """Format the objects, conditions and facts as one JSON object."""
    shown = {
        "objects": [obj if private_keys else without_keys(obj) for obj in plan.desired],
        "conditions": [
            {"type": c.type, "status": str(c.status), "reason": c.reason, "message": c.message} for c in plan.conditions
        ],
        "facts": dict(plan.facts),
    }
    return f"{json.dumps(shown, indent=2)}\n"


def as_yaml(plan: TenantPlan, known: Sequence[Condition], *, private_keys: bool) -> Iterator[str]:
    """Format the objects as a YAML stream, after a summary in comments.

    Args:
        plan: what would be applied.
        known: the conditions that can be evaluated without a cluster.
        private_keys: whether to show them.

    """
    for line in _summary(plan, known):
        yield f"# {' '.join(line.split())}\n"
    for obj in plan.desired:
        yield yaml_text.as_yaml(obj if private_keys else without_keys(obj))


def without_keys(obj: Obj) -> Obj:
    """Replace each private key in a Secret by `HIDDEN`. Other objects are returned unchanged."""
    if obj["kind"] != "Secret":
        return obj
    return {**obj, "data": {key: HIDDEN if _is_private(value) else value for key, value in map_at(obj, "data").items()}}


def _is_private(value: object) -> bool:
    try:
        return b"PRIVATE KEY" in base64.b64decode(str(value))
    except (binascii.Error, ValueError):
        return False


def _summary(plan: TenantPlan, known: Sequence[Condition]) -> Iterator[str]:
    facts = plan.facts
    tenant = f"release {facts.get('tenantVersion') or 'unknown'}, topology {facts.get('topology') or 'unknown'}"
    yield f"What the DPUs of a tenant get: {tenant}"
    if facts.get("image"):
        yield f"ovnkube is {facts['image']}"
    kinds = Counter(obj["kind"] for obj in plan.desired)
    named = [kind if count == 1 else f"{kind} ({count})" for kind, count in kinds.items()]
    yield f"Objects: {', '.join(named) or 'none'}"
    for condition in known:
        yield f"{condition.type}={condition.status} {condition.reason}: {condition.message}"
