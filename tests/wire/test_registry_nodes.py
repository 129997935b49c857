"""The operator finds images wherever the nodes do, using the same CAs, credentials and registry settings."""

import base64
import contextlib
import json
import ssl
from collections.abc import Awaitable, Callable

import pytest
import pytest_asyncio
from aiohttp import web

from dpu_operator.kube.proxies import read_proxies
from dpu_operator.registry.access.sources import build_sources
from dpu_operator.registry.lookup import look_up
from dpu_operator.registry.transport import RegistryTransport
from tools.images.registry_server import Rogue, pull_secret, serving, sha256
from tools.lab.cluster.pki import Authority

Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]
SITE = Authority.make("site")


@pytest_asyncio.fixture
async def transport():
    async with RegistryTransport(read_proxies({}), connect_timeout=60, silence=60) as made:
        yield made


@pytest.fixture
def rogue():
    made = Rogue()
    made.image("v1")
    return made


@pytest.fixture
def certified(tmp_path):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*SITE.server().write(tmp_path, "server"))
    return context


async def found(transport, rogue, host, sources):
    result = await look_up(f"{host}/a/b:v1", release=False, transport=transport, sources=sources)
    return result.digest == sha256(rogue.manifests["v1"])


async def test_site_ca_is_trusted(transport, rogue, certified):
    async with serving(rogue.handle, context=certified) as host:
        assert not await found(transport, rogue, host, build_sources())
        assert await found(transport, rogue, host, build_sources(trusted=[SITE.cert]))


async def test_insecure_registry_needs_no_valid_certificate(transport, rogue, certified):
    async with serving(rogue.handle, context=certified) as host:
        assert not await found(
            transport, rogue, host, build_sources(registries={"insecureRegistries": ["other.example"]})
        )
        assert await found(transport, rogue, host, build_sources(registries={"insecureRegistries": [host]}))


PLAIN = "registry.example"
INSECURE = {"insecureRegistries": [PLAIN]}


@contextlib.asynccontextmanager
async def plain_registry(handler):
    """Yield a transport for which PLAIN has a server on port 80, and none on 443. Proxies stand in for the ports."""
    async with serving(handler) as place:
        proxies = read_proxies({"HTTP_PROXY": place, "HTTPS_PROXY": "127.0.0.1:1"})
        async with RegistryTransport(proxies, connect_timeout=60, silence=60) as transport:
            yield transport


async def test_plain_registry_needs_no_port_in_its_name(rogue):
    async with plain_registry(rogue.handle) as transport:
        assert not await found(transport, rogue, PLAIN, build_sources())
        assert rogue.requests == []
        assert await found(transport, rogue, PLAIN, build_sources(registries=INSECURE))


async def test_registry_that_moved_to_tls_is_found_again(transport, rogue, certified):
    async with serving(rogue.handle) as host:
        assert await found(transport, rogue, host, build_sources(registries={"insecureRegistries": [host]}))
    async with serving(rogue.handle, int(host.rpartition(":")[2]), certified):
        assert await found(transport, rogue, host, build_sources(trusted=[SITE.cert]))


@pytest.mark.parametrize(("target", "followed"), [(PLAIN, True), ("other.example", False)])
async def test_plain_registry_may_redirect_only_to_itself(rogue, target, followed):
    async def redirect(request):
        if request.query:
            return await rogue.handle(request)
        return web.Response(status=307, headers={"Location": f"http://{target}{request.path}?moved"})

    async with plain_registry(redirect) as transport:
        assert await found(transport, rogue, PLAIN, build_sources(registries=INSECURE)) is followed


async def test_plain_registry_may_have_a_token_service(rogue):
    async with plain_registry(gated(rogue, 401, lambda *_: True)) as transport:
        sources = build_sources(pull_secret({PLAIN: ("me", "word")}), registries=INSECURE)
        assert await found(transport, rogue, PLAIN, sources)


@pytest.mark.parametrize("setting", ["blockedRegistries", "allowedRegistries"])
async def test_blocked_registry_is_not_queried(transport, rogue, setting):
    async with serving(rogue.handle) as host:
        assert await found(transport, rogue, host, build_sources())
        rogue.requests.clear()
        listed = host if setting == "blockedRegistries" else "quay.io"
        sources = build_sources(registries={setting: [listed]})
        result = await look_up(f"{host}/a/b:v1", release=False, transport=transport, sources=sources)
        assert setting in result.problem
        assert rogue.requests == []


def gated(rogue, status, grants):
    """Return a handler that sends its auth challenge only at /v2/, and `status` for other anonymous requests."""

    async def handle(request):
        if request.path == "/token":
            granted = grants(request, await request.post())
            return web.json_response({"access_token": "T"}) if granted else web.json_response({}, status=401)
        if request.headers.get("Authorization") == "Bearer T":
            return await rogue.handle(request)
        if request.path != "/v2/":
            return web.json_response({"errors": [{"code": "DENIED"}]}, status=status)
        challenge = f'Bearer realm="http://{request.host}/token",service="s"'
        return web.json_response({}, status=401, headers={"WWW-Authenticate": challenge})

    return handle


@pytest.mark.parametrize("status", [401, 403, 404])
async def test_login_works_if_registry_hides_its_images(transport, rogue, status):
    basic = "Basic " + base64.b64encode(b"me:word").decode()

    def by_password(request, _form):
        return request.method == "GET" and request.headers.get("Authorization") == basic

    async with serving(gated(rogue, status, by_password)) as host:
        assert await found(transport, rogue, host, build_sources(pull_secret({host: ("me", "word")})))
        assert not await found(transport, rogue, host, build_sources())


async def test_identity_token_is_exchanged_for_access_token(transport, rogue):
    """A login to Azure's registry stores such an entry, with a placeholder user name and no password."""

    def by_token(request, form):
        fields = form.get("grant_type"), form.get("refresh_token"), form.get("service"), form.get("scope")
        return request.method == "POST" and fields == ("refresh_token", "REFRESH", "s", "repository:a/b:pull")

    async with serving(gated(rogue, 401, by_token)) as host:
        entry = {
            "auth": base64.b64encode(b"00000000-0000-0000-0000-000000000000:").decode(),
            "identitytoken": "REFRESH",
        }
        packed = base64.b64encode(json.dumps({"auths": {host: entry}}).encode()).decode()
        assert await found(transport, rogue, host, build_sources({"data": {".dockerconfigjson": packed}}))
