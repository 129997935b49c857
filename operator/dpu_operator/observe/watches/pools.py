"""The MachineConfigPools of an OpenShift, and the MachineConfigs that concern them."""

import sys
import time
from collections.abc import Callable, Iterable

from dpu_operator.kinds import MACHINE_CONFIG, MACHINE_CONFIG_POOL, MACHINE_CONFIGURATION, Obj
from dpu_operator.kube.client import ApiError, ClusterError
from dpu_operator.model.clusters import Visibility
from dpu_operator.model.fields import list_at, map_at, name_of
from dpu_operator.model.objects import FIELD_MANAGER, MANAGED_BY_LABEL, Ref
from dpu_operator.observe.clusters import Listing
from dpu_operator.observe.scope import disruption_policy
from dpu_operator.observe.watches.group import WatchGroup
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.delivery.machineconfig import machine_config_name

MOST_CONFIGURATIONS = 3
"""How many older configurations of a pool's machines are read, each of a megabyte or so; there is hardly more than one."""

ABSENT_FOR = 1.0
"""Seconds for which a MachineConfig that was looked for while the tenant's answers came is still believed to be absent."""


class MachineConfigPools:
    """The pools of the machine-config-operator, our MachineConfigs, and what a change of them disrupts."""

    def __init__(self, watches: WatchGroup, *, on_change: Callable[[], None], on_pool: Callable[[str], None]) -> None:
        self._cluster = watches.cluster
        self._on_change = on_change
        self._on_pool = on_pool
        ours = f"{MANAGED_BY_LABEL}={FIELD_MANAGER}"
        self._pools = watches.add(Ref(MACHINE_CONFIG_POOL, None, ""), on_change=self._pool_changed)
        self.machine_configs = watches.add(Ref(MACHINE_CONFIG, None, ""), labels=ours, on_change=self._changed)
        watches.add(Ref(MACHINE_CONFIGURATION, None, "cluster"), keep=disruption_policy, on_change=self._changed)
        self._rendered: dict[str, dict[Ref, Listing]] = {}
        """Pool → its machines' configurations by name. Their content never changes: a name ends in the hash of it."""
        self._foreign = WatchGroup(watches.cluster, watches.link)
        self._absent: dict[Ref, float] = {}
        """Which of our names nobody had, and when."""

    def _changed(self, _: Obj | None) -> None:
        self._on_change()

    def _pool_changed(self, pool: Obj | None) -> None:
        self._on_pool(name_of(pool)) if pool else self._on_change()

    async def look(self, name: str, running: Callable[[Obj], Iterable[str]]) -> dict[Ref, Listing]:
        """The MachineConfigs that concern a pool: the one of our name, and what its machines run."""
        found = await self._ours(machine_config_name(name)) | self._rendered.get(name, {})
        while missing := set(wanted := self._configurations(name, running)) - found.keys():
            found |= {each: _shared(await self._read(each)) for each in missing}
        self._rendered[name] = {each: found[each] for each in wanted if found[each].objects}
        return found

    def _configurations(self, name: str, running: Callable[[Obj], Iterable[str]]) -> list[Ref]:
        """What a pool's machines are to run, and what some still run."""
        pool = self._pools.get(name).object
        if pool is None:
            return []
        target = pool_state.target(pool)
        older = [each for each in running(pool) if each != target][:MOST_CONFIGURATIONS]
        return [Ref(MACHINE_CONFIG, None, each) for each in (target, *older) if each]

    async def _ours(self, name: str) -> dict[Ref, Listing]:
        """Our own MachineConfig, or a foreign one that took its name.

        The watch sees only labelled ones. A foreign one gets a watch of its own, which tells when it makes room.
        """
        ref, own = Ref(MACHINE_CONFIG, None, name), self.machine_configs.get(name).object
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
        """End the watches of foreign ones."""
        await self._foreign.close()


def _shared(rendered: Listing) -> Listing:
    """A rendered MachineConfig, with its files' contents held once for all pools: most are the same in each."""
    for obj in rendered.objects:
        for file in list_at(obj, "spec", "config", "storage", "files"):
            contents = map_at(file, "contents")
            if isinstance(source := contents.get("source"), str):
                contents["source"] = sys.intern(source)
    return rendered
