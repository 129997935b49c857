"""Tracks whether a cluster is reachable, once for all of its watches."""

import asyncio
import contextlib
import datetime as dt
import random
import time
from collections.abc import AsyncIterator, Callable, Iterator

from dpu_operator.kube.errors import ApiError, ClusterError, Unreachable
from dpu_operator.model.clusters import LinkState, TenantLink

FIRST_DELAY = 0.2
"""Seconds until the second attempt; doubled for each further one."""
DOWN_DELAY = 2.0
"""Maximum seconds between attempts while the server is down, so that recovery is noticed within 5 s."""
REFUSED_DELAY = 30.0
"""Maximum seconds between attempts while the credential is rejected."""
LISTS_AT_ONCE = 2
"""Concurrent lists and new watches. Each needs a TLS handshake, so more would compete for CPU."""
LISTS_FIRST = 5.0
"""Maximum seconds that an initial watch waits for other lists. It resumes from its own list, so it misses nothing."""
SERVER_ERRORS = 3
"""Consecutive 5xx responses after which the server counts as down, unless a watch is still open."""


class LinkGate:
    """The connection state of one cluster, shared by all its list-watches.

    While the cluster is down, only one of them probes it and the others wait here, so a dead tenant costs one attempt
    every two seconds. A broken stream does not mark the cluster as down; only a failed request does.

    Args:
        server: the host to show in `TenantLink.server`.
        lists_at_once: the number of slots.
        on_change: called with the new `TenantLink` whenever its state or message changes. Must not block or raise.

    """

    def __init__(
        self,
        *,
        server: str = "",
        lists_at_once: int = LISTS_AT_ONCE,
        on_change: Callable[[TenantLink], None] | None = None,
    ) -> None:
        self.link = TenantLink(server=server)
        self.outages = 0
        """How often it went down."""
        self._on_change = on_change
        self._stream_broke = False
        self.listed = float("-inf")
        """When a list was last read, in monotonic seconds."""
        self._lists = 0
        self._no_list = asyncio.Event()
        self._no_list.set()
        self.slots = asyncio.Semaphore(lists_at_once)
        """Held for each list, and to open an initial watch."""
        self._streams = 0
        self._attempts = 0
        self._server_errors = 0
        self._retry_at = float("-inf")
        self._probe = asyncio.Lock()
        self._retried = asyncio.Event()

    @property
    def is_open(self) -> bool:
        """Whether requests may go ahead: the last one got a response, and no stream has broken since."""
        return self.link.state is LinkState.UP and not self._stream_broke

    @contextlib.asynccontextmanager
    async def attempt(self) -> AsyncIterator[None]:
        """Wait until a request may be sent. Report its result inside the block, with `succeeded` or `failed`."""
        probing = not self.is_open and await self._become_prober()
        try:
            yield
        finally:
            if probing:
                self._probe.release()

    @contextlib.asynccontextmanager
    async def listing(self) -> AsyncIterator[None]:
        """Hold a slot for a list."""
        self._lists += 1
        self._no_list.clear()
        try:
            async with self.slots:
                yield
        finally:
            self.listed = time.monotonic()
            self._lists -= 1
            if not self._lists:
                self._no_list.set()

    async def wait_for_lists(self) -> None:
        """Wait for pending lists, for at most LISTS_FIRST seconds, before an initial watch is opened."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(LISTS_FIRST):
                await self._no_list.wait()

    async def pause(self, seconds: float) -> None:
        """Sleep, but wake early on `retry_now()` or when the server recovers."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._retried.wait()

    async def back_off(self, attempts: int, *, longest: float) -> None:
        """Pause with exponential backoff after this many failed attempts."""
        await self.pause(backoff(attempts, first=FIRST_DELAY, longest=longest))

    def retry_now(self) -> None:
        """Wake all waiters, so that they retry now."""
        self._retry_at = float("-inf")
        # Current waiters hold the old event. Later ones wait for the new one.
        self._retried.set()
        self._retried = asyncio.Event()

    def succeeded(self) -> None:
        """Record that the server responded, even if it denied the request."""
        recovered = self.link.state in (LinkState.DOWN, LinkState.REFUSED)
        self._attempts = 0
        self._server_errors = 0
        self._retry_at = float("-inf")
        self._stream_broke = False
        self._set_state(LinkState.UP, "")
        if recovered:
            self.retry_now()

    def failed(self, error: ClusterError) -> None:
        """Record a failed request. The type of error determines the new state."""
        if isinstance(error, Unreachable):
            self._set_state(LinkState.DOWN, error.message)
        elif isinstance(error, ApiError) and error.status == 401:
            self._set_state(LinkState.REFUSED, str(error))
        elif isinstance(error, ApiError) and error.status >= 500:
            self._server_errors += 1
            if self._server_errors >= SERVER_ERRORS and not self._streams:
                self._set_state(LinkState.DOWN, str(error))
        else:
            self.succeeded()
            return
        self._schedule()

    def stream_broke(self) -> None:
        """Record a broken stream. The next request is sent alone, to probe whether the server is down."""
        self._stream_broke = True

    @contextlib.contextmanager
    def streaming(self) -> Iterator[None]:
        """Count a stream as open for the duration of the block."""
        self._streams += 1
        try:
            yield
        finally:
            self._streams -= 1

    async def _become_prober(self) -> bool:
        """Wait until the caller is the only one to probe the server (True), or until it is reachable again (False)."""
        await self._probe.acquire()
        try:
            while not self.is_open and (wait := self._retry_at - time.monotonic()) > 0:
                await self.pause(wait)
        except BaseException:
            self._probe.release()
            raise
        if self.is_open:
            self._probe.release()
        return not self.is_open

    def _schedule(self) -> None:
        longest = REFUSED_DELAY if self.link.state is LinkState.REFUSED else DOWN_DELAY
        self._retry_at = time.monotonic() + backoff(self._attempts, first=FIRST_DELAY, longest=longest)
        self._attempts += 1

    def _set_state(self, state: LinkState, message: str) -> None:
        before = self.link
        if (state, message) == (before.state, before.message):
            return
        self.outages += state is LinkState.DOWN and before.state is not state
        since = before.since if state is before.state else dt.datetime.now(dt.UTC)
        self.link = TenantLink(state=state, message=message, since=since, server=before.server)
        if self._on_change is not None:
            self._on_change(self.link)


def backoff(attempts: int, *, first: float, longest: float) -> float:
    """Return an exponential delay in seconds, capped at `longest`, minus up to 25% of jitter."""
    return min(longest, first * 2.0 ** min(attempts, 30)) * random.uniform(0.75, 1.0)  # noqa: S311 - no secret
