"""Shares each resource's hosts, and the service of their DPUs, among the resources of the same tenant."""

from collections.abc import Callable
from typing import NamedTuple

from dpu_operator.model.service import Claim


class Claimant(NamedTuple):
    """One resource. `owner` is its `<namespace>/<name>`, and `tenant` the ID of its tenant, or else its address."""

    owner: str
    tenant: str
    claim: Claim


class HostClaims:
    """The latest claim of each resource, by its UID. `wake` is called for each resource that a change concerns."""

    def __init__(self, wake: Callable[[str], None]) -> None:
        self._wake = wake
        self._claimants: dict[str, Claimant] = {}

    def update(self, uid: str, claimant: Claimant | None) -> None:
        """Replace a resource's claim. None withdraws it."""
        if claimant == self._claimants.get(uid):
            return
        concerned = self._siblings(uid)
        self._claimants.pop(uid, None)
        if claimant is not None:
            self._claimants[uid] = claimant
        if concerned := concerned | self._siblings(uid):
            for each in (uid, *concerned):
                self._wake(each)

    def of_siblings(self, uid: str) -> dict[str, Claim]:
        """Return the claims of the tenant's other resources, by their names."""
        return {each.owner: each.claim for each in self._siblings(uid).values()}

    def _siblings(self, uid: str) -> dict[str, Claimant]:
        own = self._claimants.get(uid)
        if own is None or not own.tenant:
            return {}
        return {other: each for other, each in self._claimants.items() if other != uid and each.tenant == own.tenant}
