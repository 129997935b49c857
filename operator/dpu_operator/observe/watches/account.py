"""Whether the tenant has revoked the operator's account, though open streams go on.

An open stream outlives the account and the rights that it was opened with; only a new request tells. So either one watch is short
and tells within a minute, or, where the account may see itself, the tenant tells at once when it is deleted.
"""

import asyncio
import re
from collections.abc import Callable

from dpu_operator.kinds import ROLE_BINDING, SERVICE_ACCOUNT
from dpu_operator.kube.access import Access
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.kubeconfig.certificates import token_claims
from dpu_operator.kube.link import LinkGate
from dpu_operator.kube.listwatch import WATCH_SECONDS
from dpu_operator.model.clusters import Visibility
from dpu_operator.model.objects import Ref
from dpu_operator.observe.watches.group import WatchGroup

SHORT = 60
"""Seconds of a watch that has to tell by its end."""
TELLING = (0.5, 11.5)
"""Seconds after a change until it is looked whether we still may. An API server believes in a token for ten more."""
_SUBJECT = re.compile(r"system:serviceaccount:([a-z0-9-]{1,63}):([a-z0-9.-]{1,253})")


def account_of(access: Access) -> Ref | None:
    """The ServiceAccount behind a token, if nothing but its end ends the token. No signature is checked."""
    claims = token_claims(access.token)
    try:
        found = _SUBJECT.fullmatch(claims["sub"])
        bound = claims["kubernetes.io"].keys() - {"namespace", "serviceaccount", "warnafter"}
    except (TypeError, KeyError, AttributeError):
        return None
    return Ref(SERVICE_ACCOUNT, found[1], found[2]) if found and not bound else None


def own_objects(access: Access, namespace: str) -> tuple[Ref, ...]:
    """What tells at once that a tenant revokes an account: itself, and the binding of its name in this namespace."""
    account = account_of(access)
    return (account, Ref(ROLE_BINDING, namespace, account.name)) if account else ()


class OwnAccount:
    """The operator's account in a tenant and the binding of its name, watched where it may see them.

    Args:
        cluster: the tenant's API server; it is not closed here.
        namespace: the tenant's of OVN-Kubernetes, where the binding is.
        link: that of all watches there.
        on_doubt: called when a new request should be made, since the account may be gone or have lost rights.

    """

    def __init__(self, cluster: Cluster, namespace: str, link: LinkGate, *, on_doubt: Callable[[], None]) -> None:
        self._on_doubt = on_doubt
        self._watches = WatchGroup(cluster, link)
        self._own = own_objects(cluster.access, namespace)
        self._timers: list[asyncio.TimerHandle] = []

    def watch(self) -> None:
        """Begin; once is enough."""
        for ref in self._own:
            self._watches.add(ref, optional=True, on_change=lambda _: self._changed())
        self._own = ()

    def seconds(self) -> int:
        """How long the watch may be that has to tell."""
        found = self._watches.found().values()
        return WATCH_SECONDS if found and all(each.objects for each in found) else SHORT

    def _changed(self) -> None:
        found = self._watches.found()
        if any(each.visibility in (Visibility.FORBIDDEN, Visibility.UNSERVED) for each in found.values()):
            self._watches.end(*found)  # it may not see itself, and need not ask again with this credential
        loop = asyncio.get_running_loop()
        # The checks after the newest change cover the earlier ones.
        self._cancel_timers()
        self._timers = [loop.call_later(seconds, self._on_doubt) for seconds in TELLING]

    async def close(self) -> None:
        """Stop the watches and the timers."""
        self._cancel_timers()
        await self._watches.close()

    def _cancel_timers(self) -> None:
        for timer in self._timers:
            timer.cancel()
