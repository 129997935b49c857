"""Which rendered MachineConfigs the machines of each pool run, kept up from the changes of nodes."""

from collections import Counter
from collections.abc import Callable, Iterable
from typing import NamedTuple

from dpu_operator.kinds import Obj
from dpu_operator.observe.watches.journal import Journal
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.objects import labels_of, map_at, name_of


class _Counted(NamedTuple):
    selector: Obj
    machines: Counter[str]
    since: Journal


class RunningConfigurations:
    """What `pool_state.running` tells, without a look at each machine.

    Args:
        nodes: gives infra's as they are now.
        journal: gives a new one of them.

    """

    def __init__(self, nodes: Callable[[], Iterable[Obj]], journal: Callable[[], Journal]) -> None:
        self._nodes = nodes
        self._journal = journal
        self._pools: dict[str, _Counted] = {}

    def of(self, pool: Obj) -> list[str]:
        """Their names, in order."""
        selector, known = map_at(pool, "spec", "nodeSelector"), self._pools.get(name_of(pool))
        if known and known.selector == selector and (changes := known.since.changes) is not None:
            machines = known.machines + _count(selector, (change.after for change in changes))
            machines -= _count(selector, (change.before for change in changes))
        else:
            machines = _count(selector, pool_state.members(pool, self._nodes()))
        self._pools[name_of(pool)] = _Counted(selector, machines, self._journal())
        return sorted(machines.keys() - {""})


def _count(selector: Obj, nodes: Iterable[Obj | None]) -> Counter[str]:
    members = (node for node in nodes if node and pool_state.selects(selector, labels_of(node)))
    return Counter(pool_state.machine_state(node)[0] for node in members)
