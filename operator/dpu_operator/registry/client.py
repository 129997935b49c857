"""A client of container registries: the OCI distribution specification, read only."""

import asyncio
import contextlib
import json
from collections.abc import AsyncIterator

import aiohttp
from yarl import URL

from dpu_operator import image_references
from dpu_operator.image_references import DOCKER_HUB, Reference
from dpu_operator.registry import challenge, manifests, release
from dpu_operator.registry.access.proxies import is_loopback
from dpu_operator.registry.access.sources import Sources
from dpu_operator.registry.errors import NoAnswerError, RegistryError
from dpu_operator.registry.manifests import Blob, Manifest
from dpu_operator.registry.transport import RegistryTransport, check_host

MANIFEST_LIMIT = 4 * 1024 * 1024
"""Bytes of a manifest; the specification asks registries to take at least as many."""
CONFIG_LIMIT = 4 * 1024 * 1024
"""Bytes of an image's configuration."""
TOKEN_LIMIT = 256 * 1024
"""Bytes of a response with a token."""
HUB_SERVER = "registry-1.docker.io"
_CLIENT = "dpu-network-operator"
"""Who asks, where an identity token is changed for an access token (OAuth's `client_id`)."""


class RegistryClient:
    """Reads manifests, configurations and layers of one cluster's registries.

    Args:
        transport: makes the requests; it is not closed here.
        sources: logins and certificate authorities.

    """

    def __init__(self, transport: RegistryTransport, sources: Sources) -> None:
        self._transport = transport
        self._sources = sources
        self._headers: dict[tuple[str, str], str] = {}

    async def digest(self, reference: Reference) -> str:
        """The digest that a tag stands for now, without reading what it stands for; empty where the registry does not say.

        Raises:
            RegistryError: there is no usable answer.

        """
        async with self._get(reference, _manifest_path(reference), manifests.ACCEPT, method="HEAD") as response:
            told = response.headers.get("Docker-Content-Digest", "")
        return told if image_references.is_digest(told) else ""

    async def manifest(self, reference: Reference) -> tuple[str, bytes]:
        """A manifest, or a manifest list: its digest and its content, which fit together.

        Raises:
            RegistryError: there is no usable answer, or one that is not what was asked for.

        """
        async with self._get(reference, _manifest_path(reference), manifests.ACCEPT) as response:
            told = response.headers.get("Docker-Content-Digest", "")
            content = await self._transport.read(response, MANIFEST_LIMIT, "the manifest")
        for digest in (reference.digest, told):
            if digest and (not image_references.is_digest(digest) or manifests.digest_of(content, digest) != digest):
                raise RegistryError("it gives another manifest than the digest says")
        return reference.digest or manifests.digest_of(content), content

    async def configuration(self, reference: Reference, blob: Blob) -> bytes:
        """The configuration of an image.

        Raises:
            RegistryError: as `manifest`.

        """
        if blob.size > CONFIG_LIMIT:
            raise RegistryError("the image's configuration is too long to be one")
        async with self._get(reference, f"blobs/{blob.digest}") as response:
            content = await self._transport.read(response, blob.size, "the image's configuration")
        if manifests.digest_of(content, blob.digest) != blob.digest:
            raise RegistryError("it gives another configuration than the digest says")
        return content

    async def release(self, reference: Reference, image: Manifest) -> release.Release:
        """What a release image says of itself, from its topmost layer that does.

        Raises:
            RegistryError: as `manifest`, or it is no release image.

        """
        for layer in list(reversed(image.layers))[: release.LAYERS]:
            found = await self._file(reference, layer) if layer.size <= release.LAYER_LIMIT else None
            if found is not None:
                return release.parse(found)
        raise RegistryError("it is no release image: no layer of it has image-references")

    async def _file(self, reference: Reference, layer: Blob) -> bytes | None:
        """Return the file image-references of a layer, or None."""
        async with (
            self._get(reference, f"blobs/{layer.digest}") as response,
            contextlib.aclosing(self._transport.pieces(response, layer.size, "a layer")) as pieces,
        ):
            content = b"".join([piece async for piece in pieces])
        seen = manifests.hasher(layer.digest)
        seen.update(content)
        if seen.hexdigest() != layer.digest.partition(":")[2]:
            raise RegistryError("it gives another layer than the digest says")
        return await asyncio.to_thread(release.extract, content)

    @contextlib.asynccontextmanager
    async def _get(
        self, reference: Reference, path: str, accept: str = "*/*", *, method: str = "GET"
    ) -> AsyncIterator[aiohttp.ClientResponse]:
        """An answer with HTTP 200, after a login where one is asked for; one request at a time to one registry."""
        url = _url(reference, path)
        authority, insecure = self._authority(reference.host), self._sources.mirrors.is_insecure(reference)
        key = (reference.host, reference.repository)
        async with self._transport.turn(reference.host):
            for attempt in (1, 2):
                headers = {"Accept": accept}
                if key in self._headers:
                    headers["Authorization"] = self._headers[key]
                async with self._transport.request(method, url, headers, authority, insecure=insecure) as response:
                    if response.status == 200:
                        yield response
                        return
                    if response.status == 401 and attempt == 2:
                        raise self._denied(reference)
                    offered = challenge.parse(response.headers.getall("WWW-Authenticate", ()))
                    refusal = await self._transport.refusal(response)
                    told = response.status == 401 and bool(offered)
                    # Some registries say only at their root how to log in, and call missing what a stranger may not see.
                    stranger = "Authorization" not in headers and self._sources.logins.of(reference) is not None
                    if not told and not (stranger and response.status in (401, 403, 404)):
                        raise self._denied(reference) if response.status == 401 else refusal
                if not told:
                    offered = await self._asked_at_the_root(reference, authority, insecure=insecure)
                    if not offered:
                        raise refusal
                self._headers.pop(key, None)
                self._headers[key] = await self._login(reference, offered, authority)

    async def _asked_at_the_root(
        self, reference: Reference, authority: str, *, insecure: bool
    ) -> tuple[challenge.Challenge, ...]:
        """How the registry wants a login, as it says to whoever asks whether it is one; nothing where it wants none."""
        async with self._transport.request("GET", _root(reference), {}, authority, insecure=insecure) as response:
            return challenge.parse(response.headers.getall("WWW-Authenticate", ())) if response.status == 401 else ()

    async def _login(self, reference: Reference, offered: tuple[challenge.Challenge, ...], authority: str) -> str:
        """The Authorization header that a registry asks for."""
        chosen = challenge.choose(offered)
        login = self._sources.logins.of(reference)
        if chosen is None:
            raise RegistryError("it asks for a kind of login that is not known (HTTP 401)")
        if chosen.scheme == "basic":
            if login is None:
                raise self._denied(reference)
            return login.basic
        realm = _realm(chosen.parameters.get("realm", ""), reference)
        query = {
            "scope": chosen.parameters.get("scope") or f"repository:{reference.repository}:pull",
            **({"service": service} if (service := chosen.parameters.get("service")) else {}),
        }
        headers, method, form = {"Accept": "application/json"}, "GET", None
        if login and login.identity_token:
            method = "POST"
            form = {**query, "grant_type": "refresh_token", "refresh_token": login.identity_token, "client_id": _CLIENT}
        else:
            realm = realm.update_query(query)
            headers |= {"Authorization": login.basic} if login else {}
        same = realm.host == URL(f"//{reference.host}").host
        async with self._transport.request(
            method, realm, headers, authority if same else self._authority(_place(realm)), form=form
        ) as response:
            if response.status in (401, 403):
                raise self._denied(reference)
            if response.status != 200:
                said = await self._transport.refusal(response)
                message = f"where it sends us for a token, {said.message}"
                if isinstance(said, NoAnswerError):
                    raise NoAnswerError(message, said.retry_after)
                raise RegistryError(message)
            return f"Bearer {_token(await self._transport.read(response, TOKEN_LIMIT, 'the token'))}"

    def _denied(self, reference: Reference) -> RegistryError:
        if self._sources.logins.of(reference) is not None:
            return RegistryError("it does not accept the login that the pull secret has for it")
        why = f" ({', '.join(self._sources.remarks)})" if self._sources.remarks else ""
        return RegistryError(f"it asks for a login, and the pull secret has none for it{why}")

    def _authority(self, host: str) -> str:
        return f"{self._sources.authorities.get(host, '')}\n{self._sources.trusted}".strip()


def _url(reference: Reference, path: str) -> URL:
    return _checked(reference, f"{reference.repository}/{path}")


def _root(reference: Reference) -> URL:
    return _checked(reference, "")


def _checked(reference: Reference, path: str) -> URL:
    server = HUB_SERVER if reference.host == DOCKER_HUB else reference.host
    try:
        url = URL(f"https://{server}/v2/{path}")
        port = url.port
    except ValueError:
        port = None
    if not port or not url.host:
        raise RegistryError("its address can't be read")
    check_host(url.host)
    return url


def _manifest_path(reference: Reference) -> str:
    return f"manifests/{reference.digest or reference.tag or 'latest'}"


def _place(url: URL) -> str:
    return (url.host or "") if url.is_default_port() else f"{url.host}:{url.port}"


def _realm(text: str, reference: Reference) -> URL:
    """Where a token is asked for. A login goes there, so it must have TLS, except between neighbours on loopback."""
    try:
        realm = URL(text)
    except ValueError:
        realm = URL()
    host = URL(f"//{reference.host}").host or ""
    plain = realm.scheme == "http" and is_loopback(realm.host or "") and is_loopback(host)
    if not realm.host or realm.user or not (realm.scheme == "https" or plain):
        raise RegistryError("it sends us for a token to an address without TLS, or one that can't be read")
    check_host(realm.host)
    return realm


def _token(body: bytes) -> str:
    try:
        told = json.loads(body)
        token = told.get("token") or told.get("access_token")
    except (ValueError, AttributeError, RecursionError):
        token = None
    if not isinstance(token, str) or not token.isascii() or not token.isprintable() or not token:
        raise RegistryError("where it sends us for a token, there is none in the answer")
    return token
