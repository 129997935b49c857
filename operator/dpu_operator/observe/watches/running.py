"""Tracks which rendered MachineConfigs each pool's machines run."""

from collections import Counter
from collections.abc import Callable, Container, Iterable
from typing import NamedTuple

from dpu_operator.model.fields import labels_of, map_at, name_of
from dpu_operator.model.kinds import Obj
from dpu_operator.observe.watches.journal import Journal
from dpu_operator.plan.delivery import pool_state


class _Counted(NamedTuple):
    selector: Obj
    members: set[str]
    machines: Counter[str]
    since: Journal


class RunningConfigurations:
    """Computes `pool_state.running` incrementally, from the changes to Nodes.

    Args:
        nodes: returns infra's current Nodes.
        journal: returns a new journal that follows the given Nodes.

    """

    def __init__(self, nodes: Callable[[], Iterable[Obj]], journal: Callable[[Container[str]], Journal]) -> None:
        self._nodes = nodes
        self._journal = journal
        self._pools: dict[str, _Counted] = {}

    def of(self, pool: Obj) -> list[str]:
        """Return the sorted names of the configs that the pool's machines run."""
        selector = map_at(pool, "spec", "nodeSelector")
        known = self._pools.get(name_of(pool))
        if known and known.selector == selector and (changes := known.since.changes) is not None:
            members = known.members
            machines = known.machines
            before = _members(selector, (change.before for change in changes))
            after = _members(selector, (change.after for change in changes))
        else:
            members = set()
            machines = Counter()
            before = {}
            after = _members(selector, pool_state.members(pool, self._nodes()))
        members.difference_update(before)
        members.update(after)
        machines = machines + Counter(after.values()) - Counter(before.values())
        self._pools[name_of(pool)] = _Counted(selector, members, machines, self._journal(members))
        return sorted(machines.keys() - {""})


def _members(selector: Obj, nodes: Iterable[Obj | None]) -> dict[str, str]:
    """Return the current config of each node that the selector matches, by node name."""
    members = (node for node in nodes if node and pool_state.selects(selector, labels_of(node)))
    return {name_of(node): pool_state.machine_state(node)[0] for node in members}
