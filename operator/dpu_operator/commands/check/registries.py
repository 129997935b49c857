"""One-time image lookups for a command, with the same registries and code as the running operator."""

import asyncio
import os
from collections.abc import Callable, Iterable, Mapping

from dpu_operator.kube.proxies import read_proxies
from dpu_operator.model.image_references import Lookup, LookupNeeded
from dpu_operator.registry.access.sources import RegistrySettings
from dpu_operator.registry.lookup import look_up, timed_out
from dpu_operator.registry.resolver import IMAGE_LIMIT, RELEASE_LIMIT
from dpu_operator.registry.transport import RegistryTransport


async def look_up_all(
    needed: Callable[[Mapping[str, Lookup]], Iterable[LookupNeeded]],
    sources: RegistrySettings,
    *,
    environ: Mapping[str, str] = os.environ,
    on_lookup: Callable[[str], None] = lambda _: None,
) -> Mapping[str, Lookup]:
    """Look up all needed images, and return the results by reference.

    Args:
        needed: returns the lookups that the results so far require. It is called until none is missing.
        sources: the cluster's mirrors, credentials and CAs for registries.
        environ: the environment with the proxy settings.
        on_lookup: called with each reference before its lookup, to show progress.
    """
    known: dict[str, Lookup] = {}
    async with RegistryTransport(read_proxies(environ)) as transport:

        async def fetch(want: LookupNeeded) -> Lookup:
            limit = RELEASE_LIMIT if want.release else IMAGE_LIMIT
            on_lookup(want.reference)
            try:
                async with asyncio.timeout(limit):
                    return await look_up(want.reference, release=want.release, transport=transport, sources=sources)
            except TimeoutError:
                return timed_out(limit)

        while missing := [want for want in needed(known) if want.reference not in known]:
            found = await asyncio.gather(*map(fetch, missing))
            known |= {want.reference: result for want, result in zip(missing, found, strict=True)}
    return known
