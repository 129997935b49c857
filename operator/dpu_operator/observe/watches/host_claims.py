"""Shares the hosts that each resource's DPUs are mapped to among the resources of the same tenant."""

from collections.abc import Callable
from typing import NamedTuple


class Claim(NamedTuple):
    """The hosts of one resource. `owner` is its `<namespace>/<name>`."""

    owner: str
    tenant_id: str
    hosts: frozenset[str]


class HostClaims:
    """The latest claim of each resource, by its UID. `wake` is called for each resource that a change concerns."""

    def __init__(self, wake: Callable[[str], None]) -> None:
        self._wake = wake
        self._claims: dict[str, Claim] = {}

    def update(self, uid: str, claim: Claim | None) -> None:
        """Replace a resource's claim. None withdraws it."""
        if claim == self._claims.get(uid):
            return
        concerned = self._siblings(uid)
        self._claims.pop(uid, None)
        if claim is not None:
            self._claims[uid] = claim
        if concerned := concerned | self._siblings(uid):
            for each in (uid, *concerned):
                self._wake(each)

    def of_others(self, uid: str) -> dict[str, frozenset[str]]:
        """Return the hosts that this resource and another one both claim, by that resource's name."""
        return {claim.owner: claim.hosts & self._claims[uid].hosts for claim in self._siblings(uid).values()}

    def _siblings(self, uid: str) -> dict[str, Claim]:
        own = self._claims.get(uid)
        if own is None or not own.tenant_id:
            return {}
        return {
            other: claim
            for other, claim in self._claims.items()
            if other != uid and claim.tenant_id == own.tenant_id and not claim.hosts.isdisjoint(own.hosts)
        }
