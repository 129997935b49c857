"""Runs image lookups in the background, caches their results, and retries failures."""

import asyncio
import logging
import os
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass, field

from dpu_operator.kube.concurrency import cancel_and_wait
from dpu_operator.kube.link import backoff
from dpu_operator.kube.proxies import read_proxies
from dpu_operator.model import image_references
from dpu_operator.model.image_references import Lookup, LookupNeeded
from dpu_operator.registry.access.sources import RegistrySettings
from dpu_operator.registry.lookup import current_digest, look_up, timed_out
from dpu_operator.registry.transport import RegistryTransport

logger = logging.getLogger(__name__)

FIRST_DELAY = 5.0
"""Seconds before the first retry of a failed lookup. The delay doubles with each retry."""
LONGEST_DELAY = 900.0
TAG_LIFE = 3600.0
"""Seconds to cache the result for a tag. Results for digests never expire."""
SOURCES_LIFE = 10.0
"""Seconds to cache the cluster's registry settings, so concurrent lookups read them only once."""
IMAGE_LIMIT = 60.0
"""Timeout in seconds for one lookup, including all mirrors."""
RELEASE_LIMIT = 300.0
"""The timeout for a release image, which also requires downloading a layer."""
IDLE_LIMIT = 256
"""Maximum number of cached results that no client currently needs."""


@dataclass(eq=False)
class _Entry:
    wanted: LookupNeeded
    lookup: Lookup = field(default_factory=Lookup)
    at: float = 0.0
    task: "asyncio.Task[None] | None" = None


class Resolver:
    """Looks up the images that its clients need, and notifies them when a result changes.

    Clients share lookups of the same image. An expired result for a tag is refreshed the next time a client needs it. A
    failed lookup is retried for as long as a client needs it.

    Args:
        sources: reads the cluster's registry settings. It is called before each attempt, so a new pull secret or mirror
            set takes effect without a restart.
        on_change: called with each client that needs a changed result. Must not block or raise.
        environ: the proxy settings; the process's environment by default.
        transport: makes the requests; a new one by default. It is closed with the resolver.
        first_delay: seconds before the first retry.
        longest_delay: maximum seconds between retries.
        tag_life: seconds to cache the result for a tag.
        image_limit: seconds that one lookup of an image may take.
        release_limit: seconds that one lookup of a release image may take.

    """

    def __init__(
        self,
        sources: Callable[[], Awaitable[RegistrySettings]],
        on_change: Callable[[str], None],
        *,
        environ: Mapping[str, str] = os.environ,
        transport: RegistryTransport | None = None,
        first_delay: float = FIRST_DELAY,
        longest_delay: float = LONGEST_DELAY,
        tag_life: float = TAG_LIFE,
        image_limit: float = IMAGE_LIMIT,
        release_limit: float = RELEASE_LIMIT,
    ) -> None:
        self._sources = sources
        self._on_change = on_change
        self._transport = transport or RegistryTransport(read_proxies(environ))
        self._delays = (first_delay, longest_delay)
        self._tag_life = tag_life
        self._limits = {False: image_limit, True: release_limit}
        self._entries: dict[LookupNeeded, _Entry] = {}
        self._clients: dict[str, frozenset[LookupNeeded]] = {}
        self._retry_now = asyncio.Event()
        self._reading = asyncio.Lock()
        self._read: tuple[float, RegistrySettings] | None = None
        self._closed = False

    def need(self, client: str, lookups: Iterable[LookupNeeded]) -> None:
        """Replace the set of lookups that a client needs. Lookups that no client needs are cancelled."""
        self._clients[client] = frozenset(lookups)
        if not self._clients[client]:
            del self._clients[client]
        if self._closed:
            return
        needed = frozenset[LookupNeeded]().union(*self._clients.values())
        for want in needed:
            entry = self._entries.setdefault(want, _Entry(want))
            # Move the entry to the end, so the least recently needed entries are evicted first.
            self._entries[want] = self._entries.pop(want)
            if entry.task is None and (not entry.lookup.digest or self._is_expired(entry)):
                entry.task = asyncio.create_task(self._retry_until_resolved(entry), name=f"look up {want.reference}")
        idle = [want for want in self._entries if want not in needed]
        for want in idle:
            entry = self._entries[want]
            if entry.task is not None:
                entry.task.cancel()
                entry.task = None
        for want in idle[: max(0, len(idle) - IDLE_LIMIT)]:
            del self._entries[want]

    def results(self) -> Mapping[str, Lookup]:
        """Return the results by reference. A lookup in progress has neither a digest nor a problem."""
        return {want.reference: entry.lookup for want, entry in self._entries.items()}

    def settled(self, client: str) -> bool:
        """Return whether every lookup that the client needs has succeeded or failed at least once."""
        return all(
            (lookup := self._entries[want].lookup).digest or lookup.problem for want in self._clients.get(client, ())
        )

    def retry(self) -> None:
        """Retry failed lookups immediately, because the registry settings may have changed."""
        self._read = None
        self._retry_now.set()
        self._retry_now = asyncio.Event()

    async def close(self) -> None:
        """Cancel all lookups and close all connections."""
        self._closed = True
        await cancel_and_wait(*(entry.task for entry in self._entries.values()))
        await self._transport.close()

    def _is_expired(self, entry: _Entry) -> bool:
        reference = image_references.parse(entry.wanted.reference)
        by_tag = reference is not None and not reference.digest
        return by_tag and time.monotonic() - entry.at >= self._tag_life

    async def _retry_until_resolved(self, entry: _Entry) -> None:
        try:
            attempts = 0
            while True:
                retry_now = self._retry_now  # taken first, so that a change during the attempt counts
                if await self._attempt(entry):
                    break
                first, longest = self._delays
                delay = max(backoff(attempts, first=first, longest=longest), entry.lookup.retry_after)
                try:
                    async with asyncio.timeout(delay):
                        await retry_now.wait()
                except TimeoutError:
                    attempts += 1
        finally:
            if entry.task is asyncio.current_task():
                entry.task = None

    async def _current_sources(self) -> RegistrySettings:
        async with self._reading:
            if self._read is None or time.monotonic() - self._read[0] >= SOURCES_LIFE:
                self._read = time.monotonic(), await self._sources()
            return self._read[1]

    async def _attempt(self, entry: _Entry) -> bool:
        before = entry.lookup
        after = await self._look_up(entry)
        if after.problem and before.digest:
            # Keep the last good result if a refresh fails. It is refreshed when it next expires and is needed.
            entry.at = time.monotonic()
            return True
        entry.at = time.monotonic()
        entry.lookup = after
        if after != before:
            if after.problem:
                logger.warning("%s can't be looked up. %s", entry.wanted.reference, after.problem)
            else:
                logger.info("%s is %s for %s", entry.wanted.reference, after.digest, ", ".join(sorted(after.digests)))
            for client in [client for client, needs in self._clients.items() if entry.wanted in needs]:
                self._on_change(client)
        return not after.problem

    async def _look_up(self, entry: _Entry) -> Lookup:
        want = entry.wanted
        limit = self._limits[want.release]
        try:
            async with asyncio.timeout(limit):
                sources = await self._current_sources()
                if entry.lookup.digest:
                    digest = await current_digest(want.reference, transport=self._transport, sources=sources)
                    if digest == entry.lookup.digest:
                        return entry.lookup
                return await look_up(want.reference, release=want.release, transport=self._transport, sources=sources)
        except TimeoutError:
            return timed_out(limit)
        except Exception:
            # A bug must neither stop the retries nor go unnoticed.
            logger.exception(
                "The lookup of %s failed unexpectedly and will be retried. Please report this as a bug.", want.reference
            )
            return Lookup(problem="The lookup failed with an internal error. See the operator's log.", unavailable=True)
