"""Checks a kubeconfig's permissions in the tenant, and repeats the check while any are missing.

The checks are access reviews or dry runs, so they change nothing in the tenant.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Generic, Protocol, TypeVar

from dpu_operator.kube.client import ClusterError
from dpu_operator.kube.concurrency import cancel_and_wait
from dpu_operator.kube.kubeconfig.vetting import Access

AGAIN = 60.0
"""Seconds between checks while a permission is missing. No event signals that one was granted."""
AGAIN_CAP = 600.0
"""The longest interval between checks while the tenant is unreachable."""


class PermissionResult(Protocol):
    """What a check has found."""

    @property
    def complete(self) -> bool:
        """Whether the check need not be repeated."""


N = TypeVar("N")
R = TypeVar("R", bound=PermissionResult)


class PermissionCheck(Generic[N, R]):
    """The permissions of one kubeconfig, for a requirement of type N.

    Args:
        unknown: the value before the first result.
        on_change: called with the first result, and whenever it changes.
        check: queries the permissions.
        interval: the seconds between checks once all permissions are granted. If None, they stop then.

    """

    def __init__(
        self,
        unknown: R,
        *,
        on_change: Callable[[], None],
        check: Callable[[Access, N], Awaitable[R]],
        interval: float | None = None,
    ) -> None:
        self._result = self._unknown = unknown
        self._on_change = on_change
        self._check = check
        self._interval = interval
        self._subject: tuple[str, N] | None = None
        self._has_result = False
        self._task: asyncio.Task[None] | None = None
        self.requested_at = 0.0
        """The event loop time at which the current check was first requested."""

    def of(self, access: Access | None) -> R:
        """Return this kubeconfig's permissions, or the unknown value if the last check was for another one."""
        checked = access is not None and self._subject is not None and access.fingerprint == self._subject[0]
        return self._result if checked else self._unknown

    @property
    def settled(self) -> bool:
        """Whether no check is wanted, or the first attempt has finished, successfully or not."""
        return self._subject is None or self._has_result

    def want(self, access: Access | None, needed: N | None) -> None:
        """Start checking this kubeconfig, unless the same check was already started.

        Args:
            access: the kubeconfig. None if it is unusable, which discards the result.
            needed: what it must be able to do. None if that is not known yet, which keeps the result.

        """
        if access is not None and needed is None:
            return
        subject = None if access is None or needed is None else (access.fingerprint, needed)
        if subject == self._subject:
            return
        self._stop()
        if subject is None or self._subject is None or subject[0] != self._subject[0]:
            self._result = self._unknown
        self._subject = subject
        self._has_result = False
        self.requested_at = asyncio.get_running_loop().time()
        if access is not None and needed is not None:
            self._task = asyncio.create_task(self._run(access, needed), name=f"tenant {access.host} permissions")

    async def _run(self, access: Access, needed: N) -> None:
        pause = AGAIN
        while True:
            before = self._result
            try:
                self._result = await self._check(access, needed)
            except ClusterError:
                # Keep the last result: an outage does not revoke permissions.
                pause = min(2 * pause, AGAIN_CAP)
                done = False
            else:
                pause = AGAIN
                done = self._result.complete
            self._notify(changed=self._result != before)
            if not done:
                await asyncio.sleep(pause)
            elif self._interval is not None:
                await asyncio.sleep(self._interval)
            else:
                return

    def _notify(self, *, changed: bool) -> None:
        first = not self._has_result
        self._has_result = True
        if first or changed:
            self._on_change()

    def _stop(self) -> None:
        if self._task is not None:
            self._task.cancel()
            self._task = None

    async def close(self) -> None:
        task = self._task
        self._task = None
        await cancel_and_wait(task)
