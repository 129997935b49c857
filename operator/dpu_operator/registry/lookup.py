"""Looks up one image reference, trying its mirrors and then its own registry until one has the image."""

import asyncio
from collections.abc import Mapping

from dpu_operator.model import image_references
from dpu_operator.model.image_references import Lookup, Reference
from dpu_operator.registry import manifests
from dpu_operator.registry.access.sources import RegistrySettings
from dpu_operator.registry.client import RegistryClient
from dpu_operator.registry.errors import NoSuchImageError, RegistryError, RegistryUnavailableError
from dpu_operator.registry.manifests import Index
from dpu_operator.registry.transport import RegistryTransport

MESSAGE_LIMIT = 600
"""Maximum length of an error message."""


async def look_up(text: str, *, release: bool, transport: RegistryTransport, sources: RegistrySettings) -> Lookup:
    """Look up an image reference. Failures are returned in `Lookup.problem`, not raised.

    Args:
        text: the reference.
        release: whether it is a release image, whose components are to be read.
        transport: makes the requests.
        sources: logins, mirrors and certificate authorities.

    """
    reference = image_references.parse(text)
    if reference is None:
        return Lookup(problem="It is not a valid image reference.")
    client = RegistryClient(transport, sources)
    places = sources.mirrors.places(reference)
    if not places:
        return Lookup(problem=sources.mirrors.refusal(reference))
    failed: list[str] = []
    delays: list[float] = []
    for place in places:
        try:
            return await _query(client, place, release=release)
        except RegistryError as error:
            failed.append(f"{_describe(place, reference)}: {error.message}")
            if isinstance(error, RegistryUnavailableError):
                delays.append(error.retry_after)
    problem = f"{'; '.join(failed)[:MESSAGE_LIMIT]}."
    return Lookup(problem=problem, unavailable=bool(delays), retry_after=max(delays, default=0.0))


def timed_out(limit: float) -> Lookup:
    """Return the result of a lookup that exceeded its time limit."""
    return Lookup(problem=f"The registry lookup timed out after {limit:g} s.", unavailable=True)


async def current_digest(text: str, *, transport: RegistryTransport, sources: RegistrySettings) -> str:
    """Return the current digest of a tag, or '' if no registry reports one."""
    reference = image_references.parse(text)
    client = RegistryClient(transport, sources)
    for place in sources.mirrors.places(reference) if reference else ():
        try:
            return await client.digest(place)
        except RegistryError:
            continue
    return ""


async def _query(client: RegistryClient, place: Reference, *, release: bool) -> Lookup:
    digest, content = await client.manifest(place)
    image = manifests.parse(content)
    if isinstance(image, Index):
        if not image.digests:
            raise RegistryError(f"the manifest list has no image for Linux on {', '.join(manifests.ARCHITECTURES)}")
        digests = await _existing(client, place, image.digests)
        # The version and components are the same for every architecture, so any one image will do.
        _, content = await client.manifest(_by_digest(place, min(digests.values())))
        image = manifests.parse(content)
        if isinstance(image, Index):
            raise RegistryError("the manifest list refers to another manifest list")
        configuration = await client.configuration(place, image.config)
    else:
        configuration = await client.configuration(place, image.config)
        digests = {manifests.architecture(configuration): digest}
    if not release:
        return Lookup(digest=digest, digests=digests, version=manifests.minor_release(configuration))
    found = await client.release(place, image)
    return Lookup(digest=digest, digests=digests, components=found.components, version=found.version)


async def _existing(client: RegistryClient, place: Reference, digests: Mapping[str, str]) -> Mapping[str, str]:
    """Return the images of a manifest list that the registry has. A mirror may omit some architectures."""

    async def has(digest: str) -> bool:
        try:
            await client.digest(_by_digest(place, digest))
        except NoSuchImageError:
            return False
        except RegistryError:
            pass  # a registry that rejects HEAD requests may still serve the image
        return True

    there = await asyncio.gather(*map(has, digests.values()))
    found = {
        architecture: digests[architecture] for architecture, is_there in zip(digests, there, strict=True) if is_there
    }
    if not found:
        raise NoSuchImageError("the manifest list exists, but none of its images do")
    return found


def _by_digest(place: Reference, digest: str) -> Reference:
    return Reference(place.name, place.host, place.repository, digest=digest)


def _describe(place: Reference, reference: Reference) -> str:
    return place.host if place == reference else f"mirror {place.host}/{place.repository}"
