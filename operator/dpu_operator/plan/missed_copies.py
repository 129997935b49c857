"""Updates the copies of tenant objects that changed while no operator was watching, such as during a failover.

This needs no plan. A plan for a thousand DPUs takes seconds, and a changed tenant should not wait for the others.
"""

from collections.abc import Callable

from dpu_operator.model.clusters import TenantKey
from dpu_operator.model.fields import full_name, map_at, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Apply
from dpu_operator.plan.compose import copy_step
from dpu_operator.plan.diff import differs, extra_keys, is_ours, retyped
from dpu_operator.plan.ovnkube.tenant_copies import COPIED, copy_ref, malformed


def missed_copies(
    config: Obj, *, live: Callable[[Ref], Obj | None], source: Callable[[TenantKey], Obj | None]
) -> tuple[Apply, ...]:
    """Return the steps that update our existing copies if they differ from the tenant's objects.

    Nothing is updated if the tenant's CA differs from its copy: the kubeconfig may now point to another cluster, and
    only a plan can decide whether that one is supported. `live` looks up cached infra objects, and `source` tenant
    objects.
    """
    space = config["metadata"]["namespace"]
    authority = source(TenantKey.ROOT_CA)
    copied = live(copy_ref(TenantKey.ROOT_CA, space))
    if authority is None or map_at(authority, "data") != map_at(copied, "data"):
        return ()
    steps = []
    owner = full_name(config)
    for key in COPIED:
        ref = copy_ref(key, space)
        obj = source(key)
        existing = live(ref)
        if obj is None or existing is None or malformed(key, obj) or not is_ours(existing, owner):
            continue
        step = copy_step(key, obj, ref, config, uid=text_at(existing, "metadata", "uid"))
        if (
            differs(step.object, existing)
            and not extra_keys(step.object, existing)
            and not retyped(step.object, existing)
        ):
            steps.append(step)
    return tuple(steps)
