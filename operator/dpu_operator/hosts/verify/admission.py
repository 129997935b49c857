"""Creates the objects of a verification under the tenant's admission policies, quotas and LimitRanges."""

import asyncio
import copy
import time
from collections.abc import Iterable

from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.model.fields import list_at, map_at, name_of
from dpu_operator.model.kinds import LIMIT_RANGE, POD, Kind, Obj
from dpu_operator.model.objects import Ref
from dpu_operator.model.quantities import parse_quantity
from dpu_operator.observe.once import listed
from dpu_operator.plan.delivery.pool_state import quotable
from dpu_shared.errors import UserError

SETUP_SECONDS = 15
"""How long the tenant's controllers may take to set up a new namespace."""
POLL_SECONDS = 0.5
_NO_PERMISSION = "cannot create resource"
_FINAL = (_NO_PERMISSION, "denied request", "denied the request", "exceeded quota")
"""From the messages of RBAC, admission policies, webhooks and quotas. The status code does not distinguish them."""


class RejectedError(UserError):
    """The tenant does not admit an object, which says nothing about the host's network."""


async def create(tenant: Cluster, kind: Kind, space: str | None, obj: Obj) -> Obj:
    """Create an object, or raise RejectedError with the policy's own message.

    A new namespace rejects objects with 403 until OpenShift has annotated it, and until its quota's usage is known.
    """
    deadline = time.monotonic() + SETUP_SECONDS
    while True:
        # Listed for each attempt, because a policy engine generates a LimitRange some time after the namespace.
        fitted = _fit(obj, (await listed(tenant, Ref(LIMIT_RANGE, space, ""))).objects) if kind == POD else obj
        try:
            return await tenant.create(kind, space, fitted)
        except ApiError as error:
            if error.status not in (400, 403, 409, 422):
                raise
            # A conflict is one of two updates to a quota's status.
            transient = error.status in (403, 409) and not any(each in error.message for each in _FINAL)
            if not transient or time.monotonic() >= deadline:
                raise _rejection(obj, error) from None
        await asyncio.sleep(POLL_SECONDS)


def _rejection(obj: Obj, error: ApiError) -> RejectedError:
    hint = (
        "Use the account of the tenant's administrator."
        if _NO_PERMISSION in error.message
        else "Exempt the namespaces dpu-verify-* from that policy. If it only requires labels, add them with --label "
        "(--verify-label in a hand-over, verificationLabels in spec.hosts)."
    )
    return RejectedError(
        f"The tenant rejected {obj['kind']} {name_of(obj)} of the verification: {quotable(error.message)}.", hint
    )


def _fit(pod: Obj, limit_ranges: Iterable[Obj]) -> Obj:
    """Return the pod with its resources within the ranges. Requests equal limits, which satisfies any ratio."""
    pod = copy.deepcopy(pod)
    (container,) = pod["spec"]["containers"]
    amounts = container["resources"]["limits"]
    for limit in (limit for each in limit_ranges for limit in list_at(each, "spec", "limits")):
        for bound, choose in (("min", max), ("max", min)):
            for name in map_at(limit, bound).keys() & {"cpu", "memory", "ephemeral-storage"}:
                amounts[name] = choose(amounts[name], limit[bound][name], key=parse_quantity)
    container["resources"]["requests"] = amounts
    return pod
