"""Answers about images for a person who asks once and waits: from the same registries, in the same way, as the operator gets them."""

import asyncio
import os
from collections.abc import Callable, Iterable, Mapping

from dpu_operator.image_references import Lookup, LookupNeeded
from dpu_operator.registry.access.proxies import read_proxies
from dpu_operator.registry.access.sources import Sources
from dpu_operator.registry.lookup import look_up, timed_out
from dpu_operator.registry.resolver import IMAGE_LIMIT, RELEASE_LIMIT
from dpu_operator.registry.transport import RegistryTransport


async def answers(
    needed: Callable[[Mapping[str, Lookup]], Iterable[LookupNeeded]],
    sources: Sources,
    *,
    environ: Mapping[str, str] = os.environ,
    asking: Callable[[str], None] = lambda _: None,
) -> Mapping[str, Lookup]:
    """Look up all that is needed, by reference.

    Args:
        needed: what has to be looked up, given the answers so far; asked again until they are complete.
        sources: what the cluster says about registries.
        environ: with the proxies.
        asking: called with each reference before it is looked up, which may take long.

    """
    known: dict[str, Lookup] = {}
    async with RegistryTransport(read_proxies(environ)) as transport:

        async def ask(want: LookupNeeded) -> Lookup:
            limit = RELEASE_LIMIT if want.release else IMAGE_LIMIT
            asking(want.reference)
            try:
                async with asyncio.timeout(limit):
                    return await look_up(want.reference, release=want.release, transport=transport, sources=sources)
            except TimeoutError:
                return timed_out(limit)

        while missing := [want for want in needed(known) if want.reference not in known]:
            found = await asyncio.gather(*map(ask, missing))
            known |= {want.reference: told for want, told in zip(missing, found, strict=True)}
    return known
