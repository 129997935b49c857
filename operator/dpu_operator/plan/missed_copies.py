"""The copies of tenant objects that have changed while nobody looked, as between two operators.

They need no plan. One of a thousand DPUs takes seconds until it comes, and the tenants that have changed should not wait for the others.
"""

from collections.abc import Callable

from dpu_operator.kinds import Obj
from dpu_operator.model.clusters import TenantKey
from dpu_operator.model.fields import map_at, text_at
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Apply
from dpu_operator.plan.compose import copy_step
from dpu_operator.plan.diff import differs, extra_keys, is_ours, retyped
from dpu_operator.plan.ovnkube.tenant_copies import COPIED, copy_ref, malformed


def missed_copies(
    config: Obj, *, live: Callable[[Ref], Obj | None], source: Callable[[TenantKey], Obj | None]
) -> tuple[Apply, ...]:
    """The steps for copies that are there, ours, and no longer like their tenant objects.

    Only while the tenant's CA is the one that was copied. A kubeconfig may lead to another cluster by now, and whether that one can be
    served only a plan tells.

    Args:
        config: the OVNKubeConfig.
        live: gives an object of infra, where it is known.
        source: gives an object of the tenant, where it is known.

    """
    space = config["metadata"]["namespace"]
    authority = source(TenantKey.ROOT_CA)
    copied = live(copy_ref(TenantKey.ROOT_CA, space))
    if authority is None or map_at(authority, "data") != map_at(copied, "data"):
        return ()
    steps = []
    for key in COPIED:
        ref = copy_ref(key, space)
        obj, there = source(key), live(ref)
        if (
            obj is None
            or there is None
            or malformed(key, obj)
            or not is_ours(there, f"{space}/{config['metadata']['name']}")
        ):
            continue
        step = copy_step(key, obj, ref, config, uid=text_at(there, "metadata", "uid"))
        if differs(step.object, there) and not extra_keys(step.object, there) and not retyped(step.object, there):
            steps.append(step)
    return tuple(steps)
