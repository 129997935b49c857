"""Detects that the tenant has revoked the operator's account.

An open watch keeps working after its account or permissions are gone; only a new request fails. If the account may
watch itself and its RoleBinding, a change to either triggers such a request at once. Otherwise one watch is restarted
every minute.
"""

import asyncio
from collections.abc import Callable

from dpu_operator.kube.client import Cluster
from dpu_operator.kube.link import LinkGate
from dpu_operator.kube.listwatch import WATCH_SECONDS
from dpu_operator.model.clusters import Visibility
from dpu_operator.observe.credentials import account_of
from dpu_operator.observe.watches.group import WatchGroup
from dpu_operator.plan.tenant_permissions import own_objects

SHORT = 60
"""Duration in seconds of the watch that is restarted to detect a revocation."""
RECHECK_DELAYS = (0.5, 11.5)
"""Seconds after a change at which access is checked again. An API server caches a valid token for ten seconds."""


class OwnAccount:
    """Watches the operator's own ServiceAccount and RoleBinding in a tenant, if it is allowed to.

    Args:
        cluster: the tenant's API server. It is not closed here.
        namespace: the tenant's OVN-Kubernetes namespace, which contains the RoleBinding.
        link: the connection state that all watches of that tenant share.
        on_doubt: called when a new request should be made, because the account may have lost access.

    """

    def __init__(self, cluster: Cluster, namespace: str, link: LinkGate, *, on_doubt: Callable[[], None]) -> None:
        self._on_doubt = on_doubt
        self._watches = WatchGroup(cluster, link)
        self._own = own_objects(account_of(cluster.access), namespace)
        self._timers: list[asyncio.TimerHandle] = []

    def watch(self) -> None:
        """Start the watches. Further calls do nothing."""
        for ref in self._own:
            self._watches.add(ref, optional=True, on_change=lambda _: self._changed())
        self._own = ()

    def seconds(self) -> int:
        """Return the duration of the watch that detects a revocation. It is short unless the account is watched too."""
        found = self._watches.found().values()
        return WATCH_SECONDS if found and all(each.objects for each in found) else SHORT

    def _changed(self) -> None:
        found = self._watches.found()
        if any(each.visibility in (Visibility.FORBIDDEN, Visibility.UNSERVED) for each in found.values()):
            self._watches.end(*found)  # not allowed, so don't retry with this credential
        loop = asyncio.get_running_loop()
        # The checks after the newest change cover the earlier ones.
        self._cancel_timers()
        self._timers = [loop.call_later(seconds, self._on_doubt) for seconds in RECHECK_DELAYS]

    async def close(self) -> None:
        self._cancel_timers()
        await self._watches.close()

    def _cancel_timers(self) -> None:
        for timer in self._timers:
            timer.cancel()
