"""What the operator's kubeconfig may do to drain a host of the tenant."""

from dpu_operator.kinds import NODE, NODE_MAINTENANCE, POD, Kind
from dpu_operator.kube.budget import TenantBudget
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.kubeconfig.vetting import Access
from dpu_operator.kube.permissions import Permissions
from dpu_operator.kube.turns import few_at_once
from dpu_operator.model.clusters import DrainRights, Visibility
from dpu_operator.model.objects import Ref
from dpu_operator.observe.once import listed
from dpu_operator.plan.maintenance.reboots import EVICT

Question = tuple[str, Kind, str]
"""Verb, kind and subresource."""

_ALWAYS: tuple[tuple[str, Question], ...] = (
    ("read nodes", ("list", NODE, "")),
    ("read nodes", ("watch", NODE, "")),
    ("cordon nodes", ("patch", NODE, "")),
    ("watch pods", ("list", POD, "")),
    ("watch pods", ("watch", POD, "")),
    (EVICT, ("create", POD, "eviction")),
)
"""What for, and the right that it needs."""
_MAINTENANCES: tuple[Question, ...] = tuple((verb, NODE_MAINTENANCE, "") for verb in ("watch", "create", "delete"))
"""Where the tenant has an operator that drains nodes, and shows us so, it is that one which is asked to."""


async def read(access: Access, _: object = None) -> DrainRights:
    """What a drain needs and this kubeconfig may not do, asked now.

    Raises:
        ClusterError: the tenant gives no answer.

    """
    async with Cluster(access, budget=TenantBudget()) as cluster:
        account = Permissions(cluster)

        async def may(question: Question) -> bool:
            verb, kind, subresource = question
            return await account.may(verb, Ref(kind, None, ""), subresource=subresource)

        allowed = await few_at_once(may, [question for _, question in _ALWAYS])
        missing = [what for (what, _), yes in zip(_ALWAYS, allowed, strict=True) if not yes]
        if await may(("list", NODE_MAINTENANCE, "")):
            asked = await few_at_once(may, _MAINTENANCES)
            served = (await listed(cluster, Ref(NODE_MAINTENANCE, None, ""))).visibility is Visibility.PRESENT
            if served and not all(asked):
                missing.append("have nodes maintained by NodeMaintenances")
    return DrainRights(tuple(dict.fromkeys(missing)))
