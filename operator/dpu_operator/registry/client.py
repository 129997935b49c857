"""A read-only client for the OCI distribution API."""

import asyncio
import contextlib
import json
from collections.abc import AsyncIterator

import aiohttp
from yarl import URL

from dpu_operator.kube.proxies import is_loopback
from dpu_operator.model import image_references
from dpu_operator.model.image_references import DOCKER_HUB, Reference
from dpu_operator.registry import challenge, manifests, release
from dpu_operator.registry.access.sources import RegistrySettings
from dpu_operator.registry.errors import RegistryError, RegistryUnavailableError
from dpu_operator.registry.manifests import Blob, Manifest
from dpu_operator.registry.transport import RegistryTransport, check_host, server_of

MANIFEST_LIMIT = 4 * 1024 * 1024
"""Maximum size of a manifest in bytes. The specification requires registries to accept at least this size."""
CONFIG_LIMIT = 4 * 1024 * 1024
"""Maximum size of an image configuration in bytes."""
TOKEN_LIMIT = 256 * 1024
"""Maximum size of a token response in bytes."""
HUB_SERVER = "registry-1.docker.io"
_CLIENT_ID = "dpu-network-operator"
"""The OAuth `client_id` for exchanging an identity token for an access token."""


class RegistryClient:
    """Reads manifests, configurations and layers from the registries of one cluster.

    Args:
        transport: makes the requests; it is not closed here.
        sources: logins and certificate authorities.

    """

    def __init__(self, transport: RegistryTransport, sources: RegistrySettings) -> None:
        self._transport = transport
        self._sources = sources
        self._headers: dict[tuple[str, str], str] = {}
        self._plain: set[tuple[str, str]] = set()
        """The repositories that responded without TLS. Each lookup has a new client, and so tries TLS again."""

    async def digest(self, reference: Reference) -> str:
        """Return the current digest of a tag without downloading the manifest, or '' if the registry reports none.

        Raises:
            RegistryError: the request failed.

        """
        async with self._get(reference, _manifest_path(reference), manifests.ACCEPT, method="HEAD") as response:
            reported = response.headers.get("Docker-Content-Digest", "")
        return reported if image_references.is_digest(reported) else ""

    async def manifest(self, reference: Reference) -> tuple[str, bytes]:
        """Return the digest and the verified content of a manifest or manifest list.

        Raises:
            RegistryError: the request failed, or the content does not match the digest.

        """
        async with self._get(reference, _manifest_path(reference), manifests.ACCEPT) as response:
            reported = response.headers.get("Docker-Content-Digest", "")
            content = await self._transport.read(response, MANIFEST_LIMIT, "the manifest")
        for digest in (reference.digest, reported):
            if digest and (
                not image_references.is_digest(digest) or manifests.compute_digest(content, digest) != digest
            ):
                raise RegistryError("the manifest does not match its digest")
        return reference.digest or manifests.compute_digest(content), content

    async def configuration(self, reference: Reference, blob: Blob) -> bytes:
        """Return the verified configuration of an image.

        Raises:
            RegistryError: the request failed, or the content is too large or does not match the digest.

        """
        if blob.size > CONFIG_LIMIT:
            raise RegistryError("the image's configuration is too large")
        async with self._get(reference, f"blobs/{blob.digest}") as response:
            content = await self._transport.read(response, blob.size, "the image's configuration")
        if manifests.compute_digest(content, blob.digest) != blob.digest:
            raise RegistryError("the image's configuration does not match its digest")
        return content

    async def release(self, reference: Reference, image: Manifest) -> release.Release:
        """Read the version and components of a release image from the topmost layer that has them.

        Raises:
            RegistryError: a request failed, a layer is invalid, or it is not a release image.

        """
        for layer in list(reversed(image.layers))[: release.LAYERS]:
            found = await self._file(reference, layer) if layer.size <= release.LAYER_LIMIT else None
            if found is not None:
                return release.parse(found)
        raise RegistryError("not a release image: no layer contains image-references")

    async def _file(self, reference: Reference, layer: Blob) -> bytes | None:
        """Return the file image-references of a layer, or None."""
        async with (
            self._get(reference, f"blobs/{layer.digest}") as response,
            contextlib.aclosing(self._transport.chunks(response, layer.size, "a layer")) as chunks,
        ):
            content = b"".join([chunk async for chunk in chunks])
        seen = manifests.hasher(layer.digest)
        seen.update(content)
        if seen.hexdigest() != layer.digest.partition(":")[2]:
            raise RegistryError("a layer does not match its digest")
        return await asyncio.to_thread(release.extract, content)

    @contextlib.asynccontextmanager
    async def _get(
        self, reference: Reference, path: str, accept: str = "*/*", *, method: str = "GET"
    ) -> AsyncIterator[aiohttp.ClientResponse]:
        """Yield an HTTP 200 response, after authenticating if required. Requests to one registry are serialized."""
        async with self._transport.lock(reference.host):
            async with self._request(reference, path, accept, method) as response:
                if response.status == 200:
                    yield response
                    return
                offered = _challenges(response)
                refusal = await self._transport.refusal(response)
                if not (offered or self._may_hide_challenge(reference, response.status)):
                    raise self._denied(reference) if response.status == 401 else refusal

            offered = offered or await self._root_challenges(reference)
            if not offered:
                raise refusal
            key = _repository_key(reference)
            self._headers.pop(key, None)  # first, so that a failed login does not leave the rejected token
            self._headers[key] = await self._login(reference, offered, self._authority(reference.host))

            async with self._request(reference, path, accept, method) as response:
                if response.status == 401:
                    raise self._denied(reference)
                if response.status != 200:
                    raise await self._transport.refusal(response)
                yield response

    @contextlib.asynccontextmanager
    async def _request(
        self, reference: Reference, path: str, accept: str, method: str
    ) -> AsyncIterator[aiohttp.ClientResponse]:
        """Send one request, with the scheme and the authorization that have worked for this repository."""
        key = _repository_key(reference)
        url = _url(reference, path)
        plain = url.with_scheme("http")
        target = plain if key in self._plain else url
        headers = {"Accept": accept}
        if key in self._headers:
            headers["Authorization"] = self._headers[key]
        authority = self._authority(reference.host)
        insecure = self._sources.mirrors.is_insecure(reference)
        async with self._transport.request(method, target, headers, authority, insecure=insecure) as response:
            if response.url.origin() == plain.origin():
                self._plain.add(key)
            yield response

    def _may_hide_challenge(self, reference: Reference, status: int) -> bool:
        """Some registries send their challenge only at /v2/, and show anonymous clients no private image."""
        was_anonymous = _repository_key(reference) not in self._headers
        has_login = self._sources.logins.of(reference) is not None
        return was_anonymous and has_login and status in (401, 403, 404)

    async def _root_challenges(self, reference: Reference) -> tuple[challenge.Challenge, ...]:
        """Return the challenges that the registry sends at /v2/, if it requires authentication."""
        authority = self._authority(reference.host)
        insecure = self._sources.mirrors.is_insecure(reference)
        async with self._transport.request("GET", _root(reference), {}, authority, insecure=insecure) as response:
            return _challenges(response)

    async def _login(self, reference: Reference, offered: tuple[challenge.Challenge, ...], authority: str) -> str:
        """Authenticate, and return the value for the Authorization header."""
        chosen = challenge.choose(offered)
        login = self._sources.logins.of(reference)
        if chosen is None:
            raise RegistryError("unsupported authentication scheme (HTTP 401)")
        if chosen.scheme == "basic":
            if login is None:
                raise self._denied(reference)
            return login.basic
        insecure = self._sources.mirrors.is_insecure(reference)
        realm = _realm(chosen.parameters.get("realm", ""), reference, insecure=insecure)
        same = realm.host == URL(f"//{reference.host}").host
        query = {
            "scope": chosen.parameters.get("scope") or f"repository:{reference.repository}:pull",
            **({"service": service} if (service := chosen.parameters.get("service")) else {}),
        }
        headers = {"Accept": "application/json"}
        method = "GET"
        form = None
        if login and login.identity_token:
            method = "POST"
            form = {
                **query,
                "grant_type": "refresh_token",
                "refresh_token": login.identity_token,
                "client_id": _CLIENT_ID,
            }
        else:
            realm = realm.update_query(query)
            headers |= {"Authorization": login.basic} if login else {}
        async with self._transport.request(
            method,
            realm,
            headers,
            authority if same else self._authority(server_of(realm)),
            insecure=insecure and same,
            form=form,
        ) as response:
            if response.status in (401, 403):
                raise self._denied(reference)
            if response.status != 200:
                failure = await self._transport.refusal(response)
                message = f"the token request failed: {failure.message}"
                if isinstance(failure, RegistryUnavailableError):
                    raise RegistryUnavailableError(message, failure.retry_after)
                raise RegistryError(message)
            return f"Bearer {_token(await self._transport.read(response, TOKEN_LIMIT, 'the token'))}"

    def _denied(self, reference: Reference) -> RegistryError:
        if self._sources.logins.of(reference) is not None:
            return RegistryError("the pull secret's credentials were rejected")
        why = f" ({', '.join(self._sources.remarks)})" if self._sources.remarks else ""
        return RegistryError(
            f"authentication is required, but the pull secret has no credentials for this registry{why}"
        )

    def _authority(self, host: str) -> str:
        return f"{self._sources.authorities.get(host, '')}\n{self._sources.trusted}".strip()


def _repository_key(reference: Reference) -> tuple[str, str]:
    return reference.host, reference.repository


def _challenges(response: aiohttp.ClientResponse) -> tuple[challenge.Challenge, ...]:
    return challenge.parse(response.headers.getall("WWW-Authenticate", ())) if response.status == 401 else ()


def _url(reference: Reference, path: str) -> URL:
    return _api_url(reference, f"{reference.repository}/{path}")


def _root(reference: Reference) -> URL:
    return _api_url(reference, "")


def _api_url(reference: Reference, path: str) -> URL:
    server = HUB_SERVER if reference.host == DOCKER_HUB else reference.host
    try:
        url = URL(f"https://{server}/v2/{path}")
        port = url.port
    except ValueError:
        port = None
    if not port or not url.host:
        raise RegistryError("invalid registry address")
    check_host(url.host)
    return url


def _manifest_path(reference: Reference) -> str:
    return f"manifests/{reference.digest or reference.tag or 'latest'}"


def _realm(text: str, reference: Reference, *, insecure: bool) -> URL:
    """Validate the URL of the token service.

    It receives credentials, so it needs TLS, unless both are on loopback or it is on an insecure registry's own host.
    """
    try:
        realm = URL(text)
    except ValueError:
        realm = URL()
    host = URL(f"//{reference.host}").host or ""
    local = is_loopback(realm.host or "") and is_loopback(host)
    plain = realm.scheme == "http" and (local or (insecure and realm.host == host))
    if not realm.host or realm.user or not (realm.scheme == "https" or plain):
        raise RegistryError("the URL of the token service is invalid or does not use TLS")
    check_host(realm.host)
    return realm


def _token(body: bytes) -> str:
    try:
        fields = json.loads(body)
        token = fields.get("token") or fields.get("access_token")
    except (ValueError, AttributeError, RecursionError):
        token = None
    if not isinstance(token, str) or not token.isascii() or not token.isprintable() or not token:
        raise RegistryError("the token service returned no token")
    return token
