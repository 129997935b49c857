"""One lookup: an image reference, asked for at its mirrors and its own registry until one of them has it."""

import asyncio
from collections.abc import Mapping

from dpu_operator import image_references
from dpu_operator.image_references import Lookup, Reference
from dpu_operator.registry import manifests
from dpu_operator.registry.access.sources import Sources
from dpu_operator.registry.client import RegistryClient
from dpu_operator.registry.errors import NoAnswerError, NoSuchImageError, RegistryError
from dpu_operator.registry.manifests import Index
from dpu_operator.registry.transport import RegistryTransport

LONGEST = 600
"""Characters of a problem."""


async def look_up(text: str, *, release: bool, transport: RegistryTransport, sources: Sources) -> Lookup:
    """What the registries say of a reference; never an exception, but a `problem`.

    Args:
        text: the reference.
        release: whether it is a release image, whose components are to be read.
        transport: makes the requests.
        sources: logins, mirrors and certificate authorities.

    """
    reference = image_references.parse(text)
    if reference is None:
        return Lookup(problem="It is no reference of an image.")
    client = RegistryClient(transport, sources)
    places = sources.mirrors.places(reference)
    if not places:
        return Lookup(problem=sources.mirrors.refusal(reference))
    failed: list[str] = []
    delays: list[float] = []
    for place in places:
        try:
            return await _ask(client, place, release=release)
        except RegistryError as error:
            failed.append(f"{_named(place, reference)}: {error.message}")
            if isinstance(error, NoAnswerError):
                delays.append(error.retry_after)
    problem = f"{'; '.join(failed)[:LONGEST]}."
    return Lookup(problem=problem, unanswered=bool(delays), retry_after=max(delays, default=0.0))


def too_late(limit: float) -> Lookup:
    """A lookup that has taken longer than so many seconds."""
    return Lookup(problem=f"No registry has answered in full within {limit:g} s.", unanswered=True)


async def current_digest(text: str, *, transport: RegistryTransport, sources: Sources) -> str:
    """The digest that a tag stands for now; empty where nobody says so."""
    reference = image_references.parse(text)
    client = RegistryClient(transport, sources)
    for place in sources.mirrors.places(reference) if reference else ():
        try:
            return await client.digest(place)
        except RegistryError:
            continue
    return ""


async def _ask(client: RegistryClient, place: Reference, *, release: bool) -> Lookup:
    digest, content = await client.manifest(place)
    image = manifests.parse(content)
    if isinstance(image, Index):
        if not image.digests:
            raise RegistryError(f"its manifest list names no image for Linux on {', '.join(manifests.ARCHITECTURES)}")
        digests = await _existing(client, place, image.digests)
        # What is asked below, each image of a list says in the same way.
        _, content = await client.manifest(_by_digest(place, min(digests.values())))
        image = manifests.parse(content)
        if isinstance(image, Index):
            raise RegistryError("its manifest list names a manifest list")
        configuration = await client.configuration(place, image.config)
    else:
        configuration = await client.configuration(place, image.config)
        digests = {manifests.architecture(configuration): digest}
    if not release:
        return Lookup(digest=digest, digests=digests, version=manifests.minor_release(configuration))
    found = await client.release(place, image)
    return Lookup(digest=digest, digests=digests, components=found.components, version=found.version)


async def _existing(client: RegistryClient, place: Reference, digests: Mapping[str, str]) -> Mapping[str, str]:
    """Those images of a manifest list that a registry has: a mirror may keep the list, and leave out architectures."""

    async def has(digest: str) -> bool:
        try:
            await client.digest(_by_digest(place, digest))
        except NoSuchImageError:
            return False
        except RegistryError:
            pass  # whoever refuses this question may still give the image
        return True

    there = await asyncio.gather(*map(has, digests.values()))
    found = {
        architecture: digests[architecture] for architecture, is_there in zip(digests, there, strict=True) if is_there
    }
    if not found:
        raise NoSuchImageError("it has the manifest list, and none of its images")
    return found


def _by_digest(place: Reference, digest: str) -> Reference:
    return Reference(place.name, place.host, place.repository, digest=digest)


def _named(place: Reference, reference: Reference) -> str:
    return place.host if place == reference else f"mirror {place.host}/{place.repository}"
