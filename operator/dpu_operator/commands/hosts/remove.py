"""`dpu-operator hosts remove`: deletes what `prepare` created, once no host depends on it."""

import asyncio

from dpu_operator.commands.common import resource
from dpu_operator.commands.common.access import tenant_access
from dpu_operator.commands.common.prompt import require_confirmation
from dpu_operator.commands.hosts.options import ChangeOptions
from dpu_operator.hosts import observer
from dpu_operator.hosts.plan import removal
from dpu_operator.hosts.plan.observation import Observation
from dpu_operator.kube.access import Access
from dpu_operator.kube.client import ApiError
from dpu_operator.kube.user_errors import user_errors
from dpu_operator.model.kinds import SRIOV_POLICY, Obj
from dpu_shared import console


def main(options: ChangeOptions) -> int:
    """Show what would be removed, prompt, and remove it. Return 3 if a host depends on it."""
    tenant = tenant_access(options)
    config = resource.find(options, tenant)
    seen = asyncio.run(_observe(config, tenant))
    if _is_rejected(seen):
        return 3
    steps = removal.removals(seen)
    if not steps:
        console.show(f"The tenant {tenant.host} has nothing to remove.")
        return 0
    console.show(f"In the tenant {tenant.host} this", *(f"  {step}" for step in steps), removal.KEPT)
    if any(step.ref.kind == SRIOV_POLICY for step in steps):
        console.show("The SR-IOV network operator may drain the former hosts to remove their virtual functions.")
    if options.dry_run:
        return 0
    require_confirmation("Remove?", yes=options.yes)
    return asyncio.run(_remove(config, tenant))


def _is_rejected(seen: Observation) -> bool:
    if obstacle := removal.obstacle(seen):
        console.warn(obstacle.message)
    return obstacle is not None


async def _observe(config: Obj, tenant: Access) -> Observation:
    async with observer.connect(config, tenant, None) as clusters:
        return await clusters.observe()


async def _remove(config: Obj, tenant: Access) -> int:
    async with observer.connect(config, tenant, None) as clusters:
        seen = await clusters.observe()  # a hand-over may have begun during the prompt
        if _is_rejected(seen):
            return 3
        with user_errors(tenant, "write to the whole cluster", which="tenant"):
            for step in removal.removals(seen):
                try:
                    if step.patch:
                        await clusters.tenant.merge_patch(step.ref, step.patch)
                    else:
                        await clusters.tenant.delete(step.ref, uid=step.uid)
                except ApiError as error:
                    if not error.not_found:
                        raise
    console.show("Removed.")
    return 0
