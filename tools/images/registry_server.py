"""A real container registry on loopback, helpers to push test images, and a token server, fake registry and proxy.

It uses the system's docker-registry if there is one, and otherwise unpacks Debian's package into the cache.
"""

import asyncio
import base64
import contextlib
import functools
import gzip
import hashlib
import http.client
import io
import json
import socket
import ssl
import tarfile
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import yaml
from aiohttp import web
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, utils

from tools.lab.cluster.pki import Authority, Pair
from tools.programs import debs, ports, processes, workstation
from tools.programs.ovs_server import until

USER = "test-user"
PASSWORD = "correct horse"
_HASHED = "$2b$05$abcdefghijklmnopqrstuuHNbAKRhpaujgo33bRWs.NLUTJO3lOy2"
"""The password as hashed by `htpasswd -B`."""
REALM_ISSUER = "tests"
SERVICE = "registry"
_REQUEST_SECONDS = 120
"""The timeout covers the whole upload of a layer, which can take more than ten seconds beside two virtual DPUs."""

OCI_MANIFEST = "application/vnd.oci.image.manifest.v1+json"
OCI_INDEX = "application/vnd.oci.image.index.v1+json"
OCI_CONFIG = "application/vnd.oci.image.config.v1+json"
OCI_LAYER = "application/vnd.oci.image.layer.v1.tar+gzip"
DOCKER_MANIFEST = "application/vnd.docker.distribution.manifest.v2+json"
DOCKER_LIST = "application/vnd.docker.distribution.manifest.list.v2+json"


@functools.cache
def program() -> str:
    """Return the path of the docker-registry binary."""
    on_fedora = workstation.find("/usr/bin/registry")
    return on_fedora or debs.files_of("docker-registry", ("docker-registry",)).program("docker-registry")


def sha256(content: bytes) -> str:
    return f"sha256:{hashlib.sha256(content).hexdigest()}"


class Registry:
    """A docker-registry process. It stores images in memory; use `on_disk` for large ones, where memory is slow."""

    def __init__(
        self, folder: Path, *, pair: Pair | None = None, authority: Authority | None = None,
        auth: Mapping[str, Any] | None = None, credentials: str = "", on_disk: bool = False,
        listen: str = "127.0.0.1",
    ) -> None:  # fmt: skip
        self.port = ports.free_port()
        self.host = f"127.0.0.1:{self.port}"
        self._folder = folder
        self._process: processes.Process | None = None
        self._headers = {"Authorization": credentials} if credentials else {}
        self._context = ssl.create_default_context(cadata=authority.cert) if authority else None
        http_part: dict[str, Any] = {"addr": f"{listen}:{self.port}", "secret": "s"}
        if pair is not None:
            cert, key = pair.write(folder, "server")
            http_part["tls"] = {"certificate": str(cert), "key": str(key)}
        storage: dict[str, Any] = (
            {"filesystem": {"rootdirectory": str(folder / "storage")}} if on_disk else {"inmemory": {}}
        )
        storage["delete"] = {"enabled": True}
        config = {"version": "0.1", "log": {"level": "warn"}, "storage": storage, "http": http_part}
        if auth:
            config["auth"] = dict(auth)
        self._config = folder / "config.yml"
        self._config.write_text(yaml.safe_dump(config))

    def start(self) -> None:
        """Start the registry and wait until it accepts connections."""
        self._process = processes.start(
            "docker-registry",
            [program(), "serve", str(self._config)],
            self._folder,
            env={"OTEL_TRACES_EXPORTER": "none"},
        )
        until(self.listens)

    def listens(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def stop(self) -> None:
        if self._process is not None:
            self._process.kill()
            self._process = None

    def blob(self, repository: str, content: bytes) -> dict[str, Any]:
        """Upload a blob and return its digest and size, for use in a manifest."""
        digest = sha256(content)
        location = self._call("POST", f"/v2/{repository}/blobs/uploads/", b"", 202).getheader("Location") or ""
        path = "/v2/" + location.partition("/v2/")[2]
        path += f"{'&' if '?' in path else '?'}digest={digest}"
        self._call("PUT", path, content, 201, {"Content-Type": "application/octet-stream"})
        return {"digest": digest, "size": len(content)}

    def manifest(self, repository: str, name: str, tree: dict[str, Any]) -> str:
        """Upload a manifest or manifest list under a tag or digest, and return its digest."""
        content = json.dumps(tree).encode()
        name = name or sha256(content)
        self._call("PUT", f"/v2/{repository}/manifests/{name}", content, 201, {"Content-Type": tree["mediaType"]})
        return sha256(content)

    def delete(self, repository: str, digest: str) -> None:
        """Delete a manifest, leaving any manifest list that refers to it."""
        self._call("DELETE", f"/v2/{repository}/manifests/{digest}", b"", 202)

    def image(
        self, repository: str, name: str = "", *, arch: str = "arm64", layers: Sequence[bytes] = (),
        labels: Mapping[str, str] | None = None, media_type: str = OCI_MANIFEST,
    ) -> str:  # fmt: skip
        """Upload an image for one architecture and return its digest."""
        config = {"architecture": arch, "os": "linux", "config": {"Labels": dict(labels or {})}}
        tree = {
            "schemaVersion": 2,
            "mediaType": media_type,
            "config": {"mediaType": OCI_CONFIG, **self.blob(repository, json.dumps(config).encode())},
            "layers": [
                {"mediaType": OCI_LAYER, **self.blob(repository, layer)} for layer in layers or (build_layer({}),)
            ],
        }
        return self.manifest(repository, name, tree)

    def list(
        self, repository: str, name: str, archs: Sequence[str] = ("amd64", "arm64"), *, media_type: str = OCI_INDEX,
        layers: Sequence[bytes] = (), labels: Mapping[str, str] | None = None,
    ) -> str:  # fmt: skip
        """Upload a manifest list with an image for each architecture, and return its digest."""
        image = DOCKER_MANIFEST if media_type == DOCKER_LIST else OCI_MANIFEST
        entries = []
        for arch in archs:
            digest = self.image(repository, arch=arch, media_type=image, layers=layers, labels=labels)
            size = len(self._call("GET", f"/v2/{repository}/manifests/{digest}", b"", 200, {"Accept": image}).body)
            platform = {"architecture": arch, "os": "linux"}
            entries.append({"mediaType": image, "digest": digest, "size": size, "platform": platform})
        return self.manifest(repository, name, {"schemaVersion": 2, "mediaType": media_type, "manifests": entries})

    def archive(self, repository: str, file: Path) -> str:
        """Upload the image in an OCI archive unchanged and return its digest."""
        digest = digest_of(file)
        manifest = _blob(file, digest)
        tree = json.loads(manifest)
        for part in (tree["config"], *tree["layers"]):
            self.blob(repository, _blob(file, part["digest"]))
        self._call("PUT", f"/v2/{repository}/manifests/{digest}", manifest, 201, {"Content-Type": tree["mediaType"]})
        return digest

    def runnable(
        self, repository: str, name: str = "", *, base: Path | None = None, layers: Sequence[bytes] = (),
        entrypoint: Sequence[str] = (),
    ) -> str:  # fmt: skip
        """Upload an image that runs on this machine, and return its digest.

        It has the image in the OCI archive `base`, if any, and these tar archives on top, gzipped or not.
        """
        config: dict[str, Any] = {"architecture": "amd64", "os": "linux", "config": {}}
        config["rootfs"] = {"type": "layers", "diff_ids": []}
        parts = []
        if base is not None:
            self.archive(repository, base)
            manifest = json.loads(_blob(base, digest_of(base)))
            config = json.loads(_blob(base, manifest["config"]["digest"]))
            parts = manifest["layers"]
            del config["history"]  # it would need an entry for each layer
        for layer in layers:
            packed = layer.startswith(b"\x1f\x8b")
            config["rootfs"]["diff_ids"].append(sha256(gzip.decompress(layer) if packed else layer))
            media_type = OCI_LAYER if packed else OCI_LAYER.removesuffix("+gzip")
            parts.append({"mediaType": media_type, **self.blob(repository, layer)})
        if entrypoint:
            config["config"]["Entrypoint"] = entrypoint
        described = {"mediaType": OCI_CONFIG, **self.blob(repository, json.dumps(config).encode())}
        tree = {"schemaVersion": 2, "mediaType": OCI_MANIFEST, "config": described, "layers": parts}
        return self.manifest(repository, name, tree)

    def _call(
        self, method: str, path: str, body: bytes, expected: int, headers: Mapping[str, str] | None = None
    ) -> "_Response":
        if self._context is not None:
            link: http.client.HTTPConnection = http.client.HTTPSConnection(
                "127.0.0.1", self.port, context=self._context, timeout=_REQUEST_SECONDS
            )
        else:
            link = http.client.HTTPConnection("127.0.0.1", self.port, timeout=_REQUEST_SECONDS)
        with contextlib.closing(link):
            link.request(method, path, body, {**self._headers, **(headers or {})})
            response = link.getresponse()
            content = response.read()
            assert response.status == expected, f"{method} {path}: {response.status} {content[:300]!r}"
            return _Response(dict(response.getheaders()), content)


def renamed(archive: Path, note: str) -> dict[str, Any]:
    """Return the archive's manifest with an added annotation, which gives the same image a different digest."""
    tree: dict[str, Any] = json.loads(_blob(archive, digest_of(archive)))
    return tree | {"annotations": {"note": note}}


def digest_of(archive: Path) -> str:
    """Return the digest of the image in an OCI archive."""
    digest: str = json.loads(_member(archive, "index.json"))["manifests"][0]["digest"]
    return digest


def _blob(archive: Path, digest: str) -> bytes:
    return _member(archive, f"blobs/{digest.replace(':', '/')}")


def _member(archive: Path, name: str) -> bytes:
    with tarfile.open(archive) as packed:
        found = packed.extractfile(name)
        assert found is not None
        return found.read()


@dataclass(frozen=True)
class _Response:
    headers: dict[str, str]
    body: bytes

    def getheader(self, name: str) -> str | None:
        return self.headers.get(name)


@contextlib.contextmanager
def plain_registry(folder: Path, *, on_disk: bool = False) -> Iterator[Registry]:
    """Run a registry without TLS or authentication."""
    made = Registry(folder, on_disk=on_disk)
    made.start()
    try:
        yield made
    finally:
        made.stop()


@contextlib.contextmanager
def locked_registry(folder: Path, authority: Authority) -> Iterator[Registry]:
    """Run a registry with TLS and basic authentication (htpasswd)."""
    passwords = folder / "htpasswd"
    passwords.write_text(f"{USER}:{_HASHED}\n")
    basic = "Basic " + base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()
    pair = authority.server(names=("localhost", "registry.example"))
    auth = {"htpasswd": {"realm": "tests", "path": str(passwords)}}
    made = Registry(folder, pair=pair, authority=authority, auth=auth, credentials=basic)
    made.start()
    try:
        yield made
    finally:
        made.stop()


def pull_secret(auths: Mapping[str, tuple[str, str]]) -> dict[str, Any]:
    """Return a Secret in the format of openshift-config/pull-secret."""
    entries = {
        host: {"auth": base64.b64encode(f"{user}:{password}".encode()).decode()}
        for host, (user, password) in auths.items()
    }
    content = json.dumps({"auths": entries}).encode()
    return {"data": {".dockerconfigjson": base64.b64encode(content).decode()}}


def build_layer(files: Mapping[str, bytes], *, form: int = tarfile.PAX_FORMAT, mode: int = 0o644) -> bytes:
    """Return an image layer (a gzipped tar archive) with these files."""
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w", format=form) as tar:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(content)
            entry.mode = mode
            tar.addfile(entry, io.BytesIO(content))
    return gzip.compress(archive.getvalue(), mtime=0)


def image_references(version: str, components: Mapping[str, str]) -> bytes:
    """Return the contents of a release image's /release-manifests/image-references."""
    tags = [{"name": name, "from": {"kind": "DockerImage", "name": image}} for name, image in components.items()]
    tree = {
        "kind": "ImageStream",
        "apiVersion": "image.openshift.io/v1",
        "metadata": {"name": version},
        "spec": {"tags": tags},
    }
    return json.dumps(tree).encode()


def release_layers(version: str, components: Mapping[str, str]) -> list[bytes]:
    """Return layers like those of a release image: a base layer, and the manifests on top."""
    manifests = {
        "release-manifests/0000_50_cluster-network-operator_02_rbac.yaml": b"kind: ClusterRole\n" * 500,
        "release-manifests/image-references": image_references(version, components),
        "release-manifests/release-metadata": b"{}",
    }
    return [build_layer({"usr/bin/cluster-version-operator": b"\x7fELF" * 5000}), build_layer(manifests)]


# Servers that a registry client also deals with


@dataclass(eq=False)
class TokenServer:
    """Issues JSON Web Tokens for a registry with token authentication, signed by a key that the registry trusts."""

    authority: Authority
    port: int = field(default_factory=ports.free_port)
    requests: list[tuple[str, str]] = field(default_factory=list)
    """Scope and Authorization header of each request."""

    @property
    def auth(self) -> dict[str, Any]:
        """The registry's token authentication settings, except the certificate file."""
        return {"realm": f"http://127.0.0.1:{self.port}/token", "service": SERVICE, "issuer": REALM_ISSUER}

    async def handle(self, request: web.Request) -> web.Response:
        scope = request.query.get("scope", "")
        given = request.headers.get("Authorization", "")
        self.requests.append((scope, given))
        if given and given != "Basic " + base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode():
            return web.json_response({"details": "incorrect username or password"}, status=401)
        kind, name, actions = scope.split(":")
        access = [{"type": kind, "name": name, "actions": actions.split(",")}] if given else []
        return web.json_response({"token": self.token(access), "expires_in": 300})

    def token(self, access: list[dict[str, Any]]) -> str:
        certificate = x509.load_pem_x509_certificate(self.authority.cert.encode())
        packed = base64.b64encode(certificate.public_bytes(serialization.Encoding.DER)).decode()
        head = {"typ": "JWT", "alg": "ES256", "x5c": [packed]}
        claims = {
            "iss": REALM_ISSUER, "sub": USER, "aud": SERVICE, "exp": 4_000_000_000, "nbf": 1, "iat": 1, "jti": "1",
            "access": access,
        }  # fmt: skip
        signed = b".".join(_url64(json.dumps(part).encode()) for part in (head, claims))
        key = serialization.load_pem_private_key(self.authority.key.encode(), None)
        assert isinstance(key, ec.EllipticCurvePrivateKey)
        r, s = utils.decode_dss_signature(key.sign(signed, ec.ECDSA(hashes.SHA256())))
        return (signed + b"." + _url64(r.to_bytes(32, "big") + s.to_bytes(32, "big"))).decode()


def _url64(content: bytes) -> bytes:
    return base64.urlsafe_b64encode(content).rstrip(b"=")


Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]


@contextlib.asynccontextmanager
async def serving(handler: Handler, port: int = 0, context: ssl.SSLContext | None = None) -> AsyncIterator[str]:
    """Serve all requests on loopback with one handler, and yield `127.0.0.1:port`."""
    runner = web.ServerRunner(
        web.Server(handler),  # type: ignore[arg-type]  # a Request is a BaseRequest with an application
        shutdown_timeout=0.1,
    )
    await runner.setup()
    site = web.TCPSite(runner, "127.0.0.1", port, ssl_context=context)
    await site.start()
    try:
        yield ":".join(str(part) for part in runner.addresses[0][:2])
    finally:
        await runner.cleanup()


@dataclass(eq=False)
class Rogue:
    """A scriptable fake registry. It serves `manifests` and `blobs`; `instead` overrides them by last path segment."""

    manifests: dict[str, bytes] = field(default_factory=dict)
    blobs: dict[str, bytes] = field(default_factory=dict)
    instead: dict[str, Handler] = field(default_factory=dict)
    requests: list[str] = field(default_factory=list)
    """Method, path and Authorization header of each request."""
    chunk_delay: float = 0.0
    """Delay of each response, in seconds."""
    at_once: int = 0
    most_at_once: int = 0

    def image(self, tag: str, *, layers: Sequence[bytes] = (), arch: str = "arm64") -> dict[str, Any]:
        """Store an image and return its manifest."""
        config = json.dumps({"architecture": arch, "os": "linux"}).encode()
        tree = {
            "schemaVersion": 2,
            "mediaType": OCI_MANIFEST,
            "config": {"mediaType": OCI_CONFIG, "digest": sha256(config), "size": len(config)},
            "layers": [{"mediaType": OCI_LAYER, "digest": sha256(layer), "size": len(layer)} for layer in layers],
        }
        self.blobs |= {sha256(blob): blob for blob in (config, *layers)}
        self.manifests[tag] = json.dumps(tree).encode()
        return tree

    async def handle(self, request: web.Request) -> web.StreamResponse:
        self.requests.append(f"{request.method} {request.path} {request.headers.get('Authorization', '')}".strip())
        self.at_once += 1
        self.most_at_once = max(self.most_at_once, self.at_once)
        try:
            name = request.path.rpartition("/")[2]
            await asyncio.sleep(self.chunk_delay)
            if name in self.instead:
                return await self.instead[name](request)
            content = self.manifests.get(name) if "/manifests/" in request.path else self.blobs.get(name)
            if content is None:
                return web.json_response(
                    {"errors": [{"code": "MANIFEST_UNKNOWN", "message": "secret path"}]}, status=404
                )
            return web.Response(body=content, headers={"Docker-Content-Digest": sha256(content)})
        finally:
            self.at_once -= 1


@dataclass(eq=False)
class Proxy:
    """An HTTP CONNECT proxy that ignores the requested host and connects to the same port on loopback."""

    login: str = ""
    seen: list[str] = field(default_factory=list)
    """The request line of each request."""
    port: int = 0

    def __post_init__(self) -> None:
        self._tasks: set[asyncio.Task[None]] = set()

    async def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.current_task()
        assert task is not None
        self._tasks.add(task)
        try:
            await self._serve(reader, writer)
        except (OSError, asyncio.IncompleteReadError, asyncio.CancelledError):
            pass
        finally:
            writer.transport.abort()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        head = (await reader.readuntil(b"\r\n\r\n")).decode()
        first = head.partition("\r\n")[0]
        self.seen.append(first)
        method, target, _ = first.split()
        if self.login and f"proxy-authorization: {self.login}".lower() not in head.lower():
            writer.write(b"HTTP/1.1 407 Proxy Authentication Required\r\nContent-Length: 0\r\n\r\n")
            await writer.drain()
            return
        assert method == "CONNECT", "a registry that is not on loopback must be contacted over TLS"
        there, back = await asyncio.open_connection("127.0.0.1", int(target.rpartition(":")[2]))
        try:
            writer.write(b"HTTP/1.1 200 Connection established\r\n\r\n")
            await asyncio.gather(_pump(reader, back), _pump(there, writer))
        finally:
            back.transport.abort()

    @contextlib.asynccontextmanager
    async def running(self) -> AsyncIterator["Proxy"]:
        server = await asyncio.start_server(self._accept, "127.0.0.1", 0)
        self.port = server.sockets[0].getsockname()[1]
        try:
            yield self
        finally:
            server.close()
            for task in self._tasks:
                task.cancel()
            await asyncio.gather(*self._tasks, return_exceptions=True)


async def _pump(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with contextlib.suppress(OSError):
        while data := await reader.read(65536):
            writer.write(data)
            await writer.drain()
        if writer.can_write_eof():
            writer.write_eof()
