"""The Leases by which DPUs of newer releases report their health to the tenant.

They are read on demand instead of being watched, because each DPU renews its Lease every ten seconds.
"""

import asyncio

from dpu_operator.kube.client import ClusterError
from dpu_operator.model.clusters import LinkState
from dpu_operator.model.kinds import LEASE, Obj
from dpu_operator.model.objects import Ref
from dpu_operator.observe.scope import health_lease
from dpu_operator.observe.watches.tenant import TenantWatches

MAX_AGE = 10.0
"""Seconds after which a Lease is read again."""


class HealthLeases:
    """A cache of the Leases that the last plan requested."""

    def __init__(self) -> None:
        self._cache: dict[str, tuple[float, Obj | None]] = {}

    @property
    def found(self) -> dict[str, Obj]:
        """The Leases that could be read, by tenant node."""
        return {node: lease for node, (_, lease) in self._cache.items() if lease is not None}

    async def read(self, tenant: TenantWatches, nodes: tuple[str, ...]) -> bool:
        """Refresh the Leases of these tenant nodes, and forget all others. Return whether any was requested."""
        now = asyncio.get_running_loop().time()
        self._cache = {node: entry for node, entry in self._cache.items() if node in nodes}
        due = [node for node in nodes if node not in self._cache or now - self._cache[node][0] >= MAX_AGE]
        if not due or tenant.link.state is not LinkState.UP:
            return False
        leases = await asyncio.gather(*(_get(tenant, node) for node in due))
        self._cache |= {node: (now, lease) for node, lease in zip(due, leases, strict=True)}
        return True


async def _get(tenant: TenantWatches, node: str) -> Obj | None:
    try:
        return health_lease(await tenant.client.get(Ref(LEASE, tenant.namespace, f"ovn-dpu-{node}")))
    except ClusterError:
        return None
