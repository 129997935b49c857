"""Answers about images, for whoever needs them: asked once, kept, and asked again only where they were no good."""

import asyncio
import logging
import os
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass, field

from dpu_operator import image_references
from dpu_operator.image_references import Lookup, LookupNeeded
from dpu_operator.kube.link import backoff
from dpu_operator.registry.access.proxies import proxies_of
from dpu_operator.registry.access.sources import Sources
from dpu_operator.registry.lookup import current_digest, look_up, too_late
from dpu_operator.registry.transport import RegistryTransport

logger = logging.getLogger(__name__)

FIRST_DELAY = 5.0
"""Seconds until a lookup that failed is tried again; doubled for each further try."""
LONGEST_DELAY = 900.0
TAG_LIFE = 3600.0
"""Seconds for which the answer to a tag is good. What a digest stands for does not change."""
SOURCES_LIFE = 10.0
"""Seconds for which what the cluster says is good: many lookups at once read it once."""
IMAGE_LIMIT = 60.0
"""Seconds that all mirrors of an image have together."""
RELEASE_LIMIT = 300.0
"""The same for a release image, of which a layer is read."""
KEPT = 256
"""Answers that are kept although nobody needs them now."""


@dataclass(eq=False)
class _Entry:
    wanted: LookupNeeded
    lookup: Lookup = field(default_factory=Lookup)
    at: float = 0.0
    task: "asyncio.Task[None] | None" = None


class Resolver:
    """Looks up what is wanted, and tells when an answer has come.

    Nothing is asked while nothing is wanted, and nothing twice. The answer to a tag that has grown old is asked again
    when it is wanted the next time. A lookup that fails is repeated for as long as it is wanted.

    Args:
        sources: reads what the cluster says about registries; called before a try, so that a new pull secret or mirror
            set is in use without a restart.
        on_change: called with each asker to whom a new answer matters. Must not block or raise.
        environ: with the proxies; the process's environment by default.
        transport: makes the requests; one of its own by default. It is closed with the resolver.
        first_delay: seconds until the second try.
        longest_delay: seconds between two tries at most.
        tag_life: seconds for which the answer to a tag is good.
        image_limit: seconds that one lookup of an image may take.
        release_limit: seconds that one lookup of a release image may take.

    """

    def __init__(
        self,
        sources: Callable[[], Awaitable[Sources]],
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
        self._transport = transport or RegistryTransport(proxies_of(environ))
        self._delays = (first_delay, longest_delay)
        self._tag_life = tag_life
        self._limits = {False: image_limit, True: release_limit}
        self._entries: dict[LookupNeeded, _Entry] = {}
        self._askers: dict[str, frozenset[LookupNeeded]] = {}
        self._again = asyncio.Event()
        self._reading = asyncio.Lock()
        self._read: tuple[float, Sources] | None = None
        self._closed = False

    def need(self, asker: str, lookups: Iterable[LookupNeeded]) -> None:
        """From now on this asker needs these answers, and no others. What nobody needs is no longer asked for."""
        self._askers[asker] = frozenset(lookups)
        if not self._askers[asker]:
            del self._askers[asker]
        if self._closed:
            return
        needed = frozenset[LookupNeeded]().union(*self._askers.values())
        for want in needed:
            entry = self._entries.setdefault(want, _Entry(want))
            # the most recently needed last, so that the others are forgotten first
            self._entries[want] = self._entries.pop(want)
            if entry.task is None and (not entry.lookup.digest or self._old(entry)):
                entry.task = asyncio.create_task(self._pursue(entry), name=f"look up {want.reference}")
        idle = [want for want in self._entries if want not in needed]
        for want in idle:
            entry = self._entries[want]
            if entry.task is not None:
                entry.task.cancel()
                entry.task = None
        for want in idle[: max(0, len(idle) - KEPT)]:
            del self._entries[want]

    def answers(self) -> Mapping[str, Lookup]:
        """What is known by reference. A lookup under way is there too, without a digest and without a problem."""
        return {want.reference: entry.lookup for want, entry in self._entries.items()}

    def settled(self, asker: str) -> bool:
        """Whether each lookup that this asker needs has been answered, or has failed once."""
        return all(
            (lookup := self._entries[want].lookup).digest or lookup.problem for want in self._askers.get(asker, ())
        )

    def retry(self) -> None:
        """Something that lookups depend on may have changed: try those at once that wait for their next try."""
        self._read = None
        self._again.set()
        self._again = asyncio.Event()

    async def close(self) -> None:
        """End all lookups and connections."""
        self._closed = True
        tasks = [entry.task for entry in self._entries.values() if entry.task is not None]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        await self._transport.close()

    def _old(self, entry: _Entry) -> bool:
        reference = image_references.parse(entry.wanted.reference)
        by_tag = reference is not None and not reference.digest
        return by_tag and time.monotonic() - entry.at >= self._tag_life

    async def _pursue(self, entry: _Entry) -> None:
        """Ask until there is an answer."""
        try:
            attempts = 0
            while not await self._try(entry):
                first, longest = self._delays
                again = self._again
                delay = max(backoff(attempts, first=first, longest=longest), entry.lookup.retry_after)
                try:
                    async with asyncio.timeout(delay):
                        await again.wait()
                except TimeoutError:
                    attempts += 1
        finally:
            if entry.task is asyncio.current_task():
                entry.task = None

    async def _current_sources(self) -> Sources:
        async with self._reading:
            if self._read is None or time.monotonic() - self._read[0] >= SOURCES_LIFE:
                self._read = time.monotonic(), await self._sources()
            return self._read[1]

    async def _try(self, entry: _Entry) -> bool:
        before = entry.lookup
        after = await self._asked(entry)
        if after.problem and before.digest:
            # An answer is not taken back because nobody repeats it; it is asked again when it is wanted again.
            entry.at = time.monotonic()
            return True
        entry.at, entry.lookup = time.monotonic(), after
        if after != before:
            if after.problem:
                logger.warning("%s can't be looked up. %s", entry.wanted.reference, after.problem)
            else:
                logger.info("%s is %s for %s", entry.wanted.reference, after.digest, ", ".join(sorted(after.digests)))
            for asker in [asker for asker, needs in self._askers.items() if entry.wanted in needs]:
                self._on_change(asker)
        return not after.problem

    async def _asked(self, entry: _Entry) -> Lookup:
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
            return too_late(limit)
        except Exception:
            # A defect of ours must not end the lookups, nor be silent.
            logger.exception("The lookup of %s failed. Please report it; it is tried again.", want.reference)
            return Lookup(
                problem="The lookup failed by a defect of the operator, whose log says more.", unanswered=True
            )
