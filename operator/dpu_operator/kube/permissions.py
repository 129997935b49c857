"""Checks an account's permissions: each by its access reviews, or many with a single SelfSubjectRulesReview."""

import asyncio
from dataclasses import dataclass
from typing import Any, Self

from dpu_operator.kube.client import Cluster
from dpu_operator.kube.errors import ApiError
from dpu_operator.model.kinds import SELF_SUBJECT_RULES_REVIEW
from dpu_operator.model.objects import Ref
from dpu_operator.model.permission import Permission

_NOWHERE = "*"
"""A rules review needs a namespace. This one can't exist, so the review returns only cluster-wide rules."""


async def denied_verbs(cluster: Cluster, permission: Permission) -> tuple[str, ...]:
    """Return the verbs of a permission that the client's account may not use. Each takes one access review."""
    denied = []
    for verb in permission.verbs:
        is_allowed = await cluster.review_access(verb, permission.ref, subresource=permission.subresource)
        if not is_allowed:
            denied.append(verb)
    return tuple(denied)


async def is_granted(cluster: Cluster, permission: Permission) -> bool:
    return not await denied_verbs(cluster, permission)


@dataclass(frozen=True, slots=True)
class Rule:
    """An RBAC rule. Without names, it applies to all objects."""

    verbs: frozenset[str]
    groups: frozenset[str]
    resources: frozenset[str]
    names: frozenset[str]

    @classmethod
    def read(cls, entry: Any) -> Self:
        """Parse an entry of `status.resourceRules`.

        Raises:
            TypeError: it is not a rule.

        """
        if not isinstance(entry, dict):
            raise TypeError("not a rule")
        return cls(*(frozenset(entry.get(key) or ()) for key in ("verbs", "apiGroups", "resources", "resourceNames")))

    def allows(self, verb: str, ref: Ref, subresource: str) -> bool:
        """Return whether the rule allows the verb on this object. An empty name means any."""
        plural = ref.kind.plural
        resources = {"*", f"{plural}/{subresource}", f"*/{subresource}"} if subresource else {"*", plural}
        return not (
            self.verbs.isdisjoint({"*", verb})
            or self.groups.isdisjoint({"*", ref.kind.group})
            or self.resources.isdisjoint(resources)
            or (self.names and ref.name not in self.names)
        )


class Permissions:
    """The cluster-wide permissions of a client's account.

    One access review per tenant node would cost a thousand requests for a thousand DPUs at every start.
    """

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._rules: tuple[Rule, ...] | None = None
        self._complete = False
        """Whether the rules are exhaustive. Some authorizers, such as webhooks, can't list theirs."""
        self._reading = asyncio.Lock()

    async def has(self, permission: Permission) -> bool:
        """Return whether all verbs of a cluster-wide permission are allowed."""
        for verb in permission.verbs:
            if not await self.may(verb, permission.ref, subresource=permission.subresource):
                return False
        return True

    async def may(self, verb: str, ref: Ref, *, subresource: str = "") -> bool:
        """Return whether the verb is allowed on this object. Use an access review if the rules are inconclusive."""
        async with self._reading:
            if self._rules is None:
                self._rules = await self._read()
        if any(rule.allows(verb, ref, subresource) for rule in self._rules):
            return True
        return not self._complete and await self._cluster.review_access(verb, ref, subresource=subresource)

    async def _read(self) -> tuple[Rule, ...]:
        kind = SELF_SUBJECT_RULES_REVIEW
        review = {"apiVersion": kind.api_version, "kind": kind.kind, "spec": {"namespace": _NOWHERE}}
        try:
            status: Any = (await self._cluster.create(kind, None, review)).get("status")
            rules = tuple(map(Rule.read, status["resourceRules"]))
            self._complete = status["incomplete"] is False and not status.get("evaluationError")
        except ApiError as error:
            if error.status == 401:
                raise
            return ()
        except (TypeError, KeyError):  # the response is missing or malformed
            return ()
        return rules
