"""Watches OpenShift's MachineConfigPools, and reads the MachineConfigs that they use."""

import sys
import time
from collections.abc import Callable, Iterable

from dpu_operator.kube.client import ApiError, ClusterError
from dpu_operator.model.clusters import Visibility
from dpu_operator.model.fields import list_at, map_at, name_of
from dpu_operator.model.kinds import MACHINE_CONFIG, MACHINE_CONFIG_POOL, MACHINE_CONFIGURATION, Obj
from dpu_operator.model.objects import FIELD_MANAGER, MANAGED_BY_LABEL, Ref
from dpu_operator.observe.clusters import Listing
from dpu_operator.observe.scope import disruption_policy
from dpu_operator.observe.watches.group import WatchGroup
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.delivery.machineconfig import machine_config_name

MOST_CONFIGURATIONS = 3
"""Maximum older rendered configs read per pool. Each is about 1 MB, and there is rarely more than one."""

ABSENT_FOR = 1.0
"""Seconds for which a MachineConfig's absence is cached. Each response from a new tenant triggers a plan."""


class MachineConfigPools:
    """The MachineConfigPools, our MachineConfigs, and the node disruption policy."""

    def __init__(self, watches: WatchGroup, *, on_change: Callable[[], None], on_pool: Callable[[str], None]) -> None:
        self._cluster = watches.cluster
        self._on_change = on_change
        self._on_pool = on_pool
        ours = f"{MANAGED_BY_LABEL}={FIELD_MANAGER}"
        self._pools = watches.add(Ref(MACHINE_CONFIG_POOL, None, ""), on_change=self._pool_changed)
        self.machine_configs = watches.add(Ref(MACHINE_CONFIG, None, ""), labels=ours, on_change=self._changed)
        watches.add(Ref(MACHINE_CONFIGURATION, None, "cluster"), keep=disruption_policy, on_change=self._changed)
        self._rendered: dict[str, dict[Ref, Listing]] = {}
        """Each pool's rendered configs. They can be cached, because a name ends in the hash of the content."""
        self._foreign = WatchGroup(watches.cluster, watches.link)
        self._absent: dict[Ref, float] = {}
        """When each of our MachineConfig names was last found to be unused."""

    def _changed(self, _: Obj | None) -> None:
        self._on_change()

    def _pool_changed(self, pool: Obj | None) -> None:
        self._on_pool(name_of(pool)) if pool else self._on_change()

    async def observe(self, name: str, running: Callable[[Obj], Iterable[str]]) -> dict[Ref, Listing]:
        """Return the MachineConfig with our name for this pool, and the rendered configs of the pool's machines."""
        found = await self._ours(machine_config_name(name)) | self._rendered.get(name, {})
        while missing := set(wanted := self._configurations(name, running)) - found.keys():
            found |= {each: _intern_files(await self._read(each)) for each in missing}
        self._rendered[name] = {each: found[each] for each in wanted if found[each].objects}
        return found

    def _configurations(self, name: str, running: Callable[[Obj], Iterable[str]]) -> list[Ref]:
        """Return the pool's target config, and the older ones that some machines still run."""
        pool = self._pools.get(name).object
        if pool is None:
            return []
        target = pool_state.target(pool)
        older = [each for each in running(pool) if each != target][:MOST_CONFIGURATIONS]
        return [Ref(MACHINE_CONFIG, None, each) for each in (target, *older) if each]

    async def _ours(self, name: str) -> dict[Ref, Listing]:
        """Return our MachineConfig, or a foreign one with the same name.

        The main watch sees only objects with our label. A foreign one gets its own watch, to notice its deletion.
        """
        ref = Ref(MACHINE_CONFIG, None, name)
        own = self.machine_configs.get(name).object
        found = Listing((own,), Visibility.PRESENT) if own else self._foreign.found()[ref]
        now = time.monotonic()
        if found.visibility is Visibility.UNSEEN:
            if now - self._absent.get(ref, float("-inf")) < ABSENT_FOR:
                return {ref: Listing((), Visibility.PRESENT)}
            found = await self._read(ref)
            if found.objects:
                self._foreign.add(ref, on_change=self._changed)
            elif found.visibility is Visibility.PRESENT:
                self._absent[ref] = now
        return {ref: found}

    async def _read(self, ref: Ref) -> Listing:
        try:
            return Listing((await self._cluster.get(ref),), Visibility.PRESENT)
        except ApiError as error:
            return Listing(
                (), {403: Visibility.FORBIDDEN, 404: Visibility.PRESENT}.get(error.status, Visibility.UNSEEN)
            )
        except ClusterError:
            return Listing()

    async def close(self) -> None:
        """Stop the watches of foreign MachineConfigs."""
        await self._foreign.close()


def _intern_files(rendered: Listing) -> Listing:
    """Intern the file contents of a rendered MachineConfig, because most are identical in all pools."""
    for obj in rendered.objects:
        for file in list_at(obj, "spec", "config", "storage", "files"):
            contents = map_at(file, "contents")
            if isinstance(source := contents.get("source"), str):
                contents["source"] = sys.intern(source)
    return rendered
