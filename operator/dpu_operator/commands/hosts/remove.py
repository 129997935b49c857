"""`dpu-operator hosts remove`: deletes what `prepare` created, once no host depends on it."""

import asyncio
from collections import Counter
from collections.abc import Sequence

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
from dpu_operator.model.objects import Ref
from dpu_operator.plan.cluster_identity import tenant_id
from dpu_shared import console
from dpu_shared.errors import UserError

_ATTEMPTS = 5
"""How often one object is removed before the command gives up."""


def main(options: ChangeOptions) -> int:
    """Show what would be removed, prompt, and remove it. Return 3 if a host depends on it."""
    tenant = tenant_access(options)
    config = resource.find(options, tenant)
    remover = _Remover(options, config, tenant)
    seen = remover.observe()
    if remover.is_blocked(seen):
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
    return remover.remove()


class _Remover:
    """Removes the preparation beside other writers: the operator, another command, or Git."""

    def __init__(self, options: ChangeOptions, config: Obj, tenant: Access) -> None:
        self._options = options
        self._config = config
        self._tenant = tenant
        self._reads_infra = True
        self._attempts: Counter[Ref] = Counter()

    def observe(self) -> Observation:
        async def read() -> Observation:
            async with observer.connect(self._config, self._tenant, None) as clusters:
                return await clusters.observe()

        return asyncio.run(read())

    def is_blocked(self, seen: Observation) -> bool:
        """Show the obstacle, if there is one."""
        configs = self._read_configs(seen) if removal.removals(seen) else []
        if obstacle := removal.obstacle(seen, configs):
            console.warn(obstacle.message)
        return obstacle is not None

    def remove(self) -> int:
        """Write until a new observation shows that nothing is left, and return the exit code."""
        while True:
            seen = self.observe()  # a hand-over may have begun during the prompt, or during the last writes
            if self.is_blocked(seen):
                if self._attempts:
                    console.warn("The removal had begun. To restore the objects, run `dpu-operator hosts prepare`.")
                return 3
            steps = removal.removals(seen)
            if not steps:
                console.show("Removed.")
                return 0
            asyncio.run(self._write(steps))

    def _read_configs(self, seen: Observation) -> list[Obj]:
        if not self._reads_infra:
            return []
        try:
            return resource.find_all(self._options, self._config, tenant_id(seen.side.tenant))
        except UserError as error:
            if not self._options.filename:
                raise
            self._reads_infra = False  # with -f, that cluster may be gone
            console.warn(
                f"The infra cluster's OVNKubeConfigs were not checked. {error.message} If the operator still runs, "
                "make sure that no spec.hosts selects a host of this tenant."
            )
            return []

    async def _write(self, steps: Sequence[removal.Leftover]) -> None:
        """Carry out the steps, up to the first whose object has changed since it was observed."""
        async with observer.connect(self._config, self._tenant, None) as clusters:
            with user_errors(self._tenant, "write to the whole cluster", which="tenant"):
                for step in steps:
                    self._count_attempt(step.ref)
                    try:
                        if step.patch:
                            await clusters.tenant.merge_patch(step.ref, step.patch)
                        else:
                            await clusters.tenant.delete(step.ref, uid=step.uid)
                    except ApiError as error:
                        if error.conflict:
                            return
                        if not error.not_found:
                            raise

    def _count_attempt(self, ref: Ref) -> None:
        self._attempts[ref] += 1
        if self._attempts[ref] > _ATTEMPTS:
            raise UserError(
                f"The removal is incomplete, because another controller keeps restoring or changing {ref}.",
                "Check spec.hosts of the tenant's OVNKubeConfigs, and what Argo CD or Flux syncs. Then run this again.",
            )
