"""Decides when a drain whose evictions the tenant refuses needs an administrator.

| the same pods are refused for | an administrator has to act |
| --- | --- |
| less than `GRACE` | no |
| `GRACE` or longer | if a PodDisruptionBudget can't be met without a change |
| `LIMIT` or longer | whatever the cause |

This changes only what is reported. The evictions are repeated in any case, and a restart only delays the report.
"""

import datetime as dt
from dataclasses import dataclass

from dpu_operator.hosts.model import Inventory
from dpu_operator.hosts.plan.checks import budgets
from dpu_operator.hosts.plan.workloads import list_pods
from dpu_operator.model.fields import full_name
from dpu_operator.model.kinds import Obj

GRACE = dt.timedelta(seconds=30)
"""A budget's status trails its pods, and a database's operator lifts its budget only after it has seen the cordon."""
LIMIT = dt.timedelta(minutes=15)
"""Time for a replica to start, or for a virtual machine to migrate."""


@dataclass(frozen=True, slots=True)
class RefusedEvictions:
    """The pods of one host that the last attempt could not evict, and since when they have been the same."""

    pods: tuple[Obj, ...]
    since: dt.datetime

    def after(self, pods: tuple[Obj, ...], now: dt.datetime) -> "RefusedEvictions":
        """Return the record after one more attempt. Other pods mean that the drain has made progress."""
        is_unchanged = set(map(full_name, pods)) == set(map(full_name, self.pods))
        return RefusedEvictions(pods, self.since if is_unchanged else now)

    def is_lasting(self, now: dt.datetime) -> bool:
        return bool(self.pods) and now - self.since >= GRACE

    def blockers(self, inventory: Inventory, now: dt.datetime) -> list[str]:
        """Return each cause of a lasting refusal that needs an administrator, with its remedy."""
        if causes := list(budgets.blockers(self.pods, inventory)):
            return causes
        if now - self.since < LIMIT:
            return []
        cause = f"The tenant has refused to evict {list_pods(self.pods)} for {LIMIT.seconds // 60} minutes."
        return [f"{cause} For a PodDisruptionBudget, repair or add a replica elsewhere, or relax the budget."]
