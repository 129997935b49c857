"""Shares each resource's hosts, and the service of their DPUs, among the resources of the same tenant."""

import asyncio
from collections.abc import Callable
from typing import NamedTuple

from dpu_operator.model.service import Claim

START_PAUSE = 2.0
"""Seconds until a claim that replaces a missing or unread one wakes the other resources. Each restarts the pause.

When the operator starts, the resources read their hosts in sequence. If each woke all earlier ones at once, twenty
would make 200 full plans. The delay is safe, because the others count those hosts as unavailable until they plan again.
"""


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
        self._delayed: dict[str, asyncio.TimerHandle] = {}

    def update(self, uid: str, claimant: Claimant | None) -> None:
        """Replace a resource's claim. None withdraws it."""
        if claimant == self._claimants.get(uid):
            return
        concerned = self._siblings(uid)
        before = self._claimants.pop(uid, None)
        if claimant is not None:
            self._claimants[uid] = claimant
        concerned |= self._siblings(uid)
        if concerned:
            self._wake_now(uid)
        was_unread = before is None or before.claim.is_unread
        for sibling in concerned:
            if was_unread:
                self._wake_after_pause(sibling)
            else:
                self._wake_now(sibling)

    def of_siblings(self, uid: str) -> dict[str, Claim]:
        """Return the claims of the tenant's other resources, by their names."""
        return {each.owner: each.claim for each in self._siblings(uid).values()}

    def _wake_now(self, uid: str) -> None:
        self._cancel_pause(uid)
        self._wake(uid)

    def _wake_after_pause(self, uid: str) -> None:
        self._cancel_pause(uid)
        self._delayed[uid] = asyncio.get_running_loop().call_later(START_PAUSE, self._wake_now, uid)

    def _cancel_pause(self, uid: str) -> None:
        if timer := self._delayed.pop(uid, None):
            timer.cancel()

    def _siblings(self, uid: str) -> dict[str, Claimant]:
        own = self._claimants.get(uid)
        if own is None or not own.tenant:
            return {}
        return {other: each for other, each in self._claimants.items() if other != uid and each.tenant == own.tenant}
