"""Renews an administrator's credential when it expires or is rejected.

The rules are those of client-go's plugin/pkg/client/auth/exec/exec.go.
"""

import asyncio
import contextlib
import datetime as dt
import ssl
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import dataclass, field, replace

from dpu_shared.errors import UserError

RENEWAL_TIMEOUT = 120.0
"""Seconds that requests wait for a renewal. A plugin may wait for a browser; it keeps running after that time."""
FAILURE_DELAY = 5.0
"""Seconds between a failed renewal and the next one."""


@dataclass(frozen=True, slots=True, repr=False)
class LoginCredential:
    """A token, a client certificate, or both."""

    auth_scheme: str
    token: str
    pair_pem: str
    tls: ssl.SSLContext = field(compare=False)
    expires: dt.datetime | None = field(compare=False)


class Login:
    """The current credential of one kubeconfig, shared by all clients and event loops of a command.

    Args:
        credential: the first one.
        load: returns the next one, or raises UserError. It may block.

    """

    def __init__(self, credential: LoginCredential, load: Callable[[], LoginCredential]) -> None:
        self.credential = credential
        self.problem = ""
        """Why the last renewal has not succeeded, or an empty string."""
        self._load = load
        self._renewal: Future[None] | None = None
        self._deadline = self._retry_at = float("-inf")

    async def current(self) -> LoginCredential:
        """Return the credential, renewed first if it has expired. If that fails, the server decides on the old one."""
        if self.credential.expires and self.credential.expires <= dt.datetime.now(dt.UTC):
            await self.renew(self.credential)
        return self.credential

    async def renew(self, old: LoginCredential) -> bool:
        """Replace a credential, unless another request already has. Return whether there is a different one now."""
        if self.credential is old and time.monotonic() >= self._retry_at:
            if self._renewal is None or self._renewal.done():
                self._renewal = self._start()
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(asyncio.wrap_future(self._renewal), self._deadline - time.monotonic())
        return self.credential != old

    def _start(self) -> Future[None]:
        renewal: Future[None] = Future()
        renewal.set_running_or_notify_cancel()  # so that a cancelled request can't cancel it for the others
        self._deadline = time.monotonic() + RENEWAL_TIMEOUT
        self.problem = "Its renewal has not finished."
        # With asyncio.to_thread, the command could not exit while a plugin waits.
        threading.Thread(target=self._run, args=(renewal,), daemon=True).start()
        return renewal

    def _run(self, renewal: Future[None]) -> None:
        try:
            new = self._load()
            old = self.credential
            # Connections are pooled by TLS context. Only a new certificate needs new ones.
            self.credential = replace(new, tls=old.tls) if new.pair_pem == old.pair_pem else new
            self.problem = ""
        except UserError as error:
            self.problem = error.message
            self._retry_at = time.monotonic() + FAILURE_DELAY
        finally:
            renewal.set_result(None)
