"""Chooses between a partial and a full plan for each reconcile of one OVNKubeConfig."""

from dpu_operator.model.changes import Changes
from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.planned import TenantPlan
from dpu_operator.observe.watches.journal import Journal
from dpu_operator.observe.watches.object_store import Stores
from dpu_operator.plan.delivery.machineconfig import Tree
from dpu_operator.plan.partial import replan


class Planner:
    """Remembers the last full plan, and what has changed since. `tree` has the files for the MachineConfig."""

    def __init__(self, tree: Tree) -> None:
        self._tree = tree
        self._basis: replan.Basis | None = None
        self._stores: Stores | None = None
        self._journals: list[Journal] = []

    def plan(self, infra: InfraCluster, tenant: TenantCluster, stores: Stores) -> TenantPlan:
        """Return a plan, evaluating only the changed and unhealthy DPUs if possible.

        The caller must not `await` between reading `infra` and `tenant` from `stores` and this call, or changes in
        between would be lost.
        """
        basis = self._basis
        self._basis = None  # if planning raises, the next plan is a full one
        changes = self._changes() if stores == self._stores else None
        plan = None
        if basis is not None and changes is not None:
            plan = replan.partial_plan(basis, changes, infra, tenant, tree=self._tree)
        if plan is None:
            plan, basis = replan.full_plan(infra, tenant, tree=self._tree)
            self._stores = stores
            nodes, *own = stores
            followed = basis.selection.at_rest if basis else ()
            self._journals = [nodes.journal(followed), *(store.journal() if store else Journal() for store in own)]
        self._basis = basis
        return plan

    def _changes(self) -> Changes | None:
        known = [changes for journal in self._journals if (changes := journal.changes) is not None]
        return Changes(*known) if len(known) == len(self._journals) else None
