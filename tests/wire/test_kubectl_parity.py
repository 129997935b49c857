"""With the same kubeconfig and environment, a command sends the same identity to the same server as kubectl.

Each case states the expected request, which the real kubectl must send too.
"""

import asyncio
import base64
import json
import os
import ssl
import tempfile
from pathlib import Path

import pytest

from dpu_operator.kube.client import Cluster, Unreachable
from dpu_operator.kube.kubeconfig.admin_access import admin_access
from dpu_operator.kube.transport import session_as
from dpu_shared.errors import UserError
from tests.unit.operator.hostile_kubeconfigs import jwt
from tests.wire.admin_kubeconfigs import EXEC_VERSION, ID_TOKEN, environment, oidc, write
from tests.wire.scripted_server import TIMEOUT, Server
from tools.programs import binaries

__all__ = ["environment", "write"]

IMPERSONATION = {"as": "ann", "as-uid": "7", "as-groups": ["ops"], "as-user-extra": {"a.io/b": ["c"]}}
IMPERSONATED = {
    "authorization": "Bearer t",
    "impersonate-user": "ann",
    "impersonate-uid": "7",
    "impersonate-group": "ops",
    "impersonate-extra-a.io%2fb": "c",
}


def encode(text):
    return base64.b64encode(text.encode()).decode()


def plugin(**status):
    credential = {"apiVersion": EXEC_VERSION, "kind": "ExecCredential", "status": status}
    return {"exec": {"apiVersion": EXEC_VERSION, "command": "printf", "args": ["%s", json.dumps(credential)]}}


def identity(request):
    headers = {name.lower(): value for name, value in request.headers.items()}
    return {name: value for name, value in headers.items() if name.startswith(("authorization", "impersonate"))}


@pytest.fixture(scope="module", autouse=True)
def kubectl_is_downloaded():
    """A download needs the system's CAs, which each test then hides."""
    binaries.path("kubectl")


async def ours(paths):
    async with Cluster(await asyncio.to_thread(admin_access, paths), request_timeout=TIMEOUT) as cluster:
        await cluster.version()


async def assert_both_send(server, paths, expected):
    await ours(paths)
    assert identity(server.requests.pop()) == expected
    kubectl = await asyncio.create_subprocess_exec(
        binaries.path("kubectl"), "get", "--raw", "/version", env=os.environ | {"KUBECONFIG": paths}
    )
    assert await kubectl.wait() == 0
    assert identity(server.requests.pop()) == expected


@pytest.mark.parametrize(
    ("user", "authorization"),
    [
        pytest.param({"token": "t", "exec": None, "client-key-data": ""}, "Bearer t", id="token"),
        pytest.param({"token": "", "tokenFile": "token"}, "Bearer from-file", id="token file"),
        pytest.param({"token": "t", "tokenFile": "token"}, "Bearer from-file", id="token file wins"),
        pytest.param({"username": "u", "password": "p"}, "Basic dTpw", id="basic"),
        pytest.param(plugin(token="fresh"), "Bearer fresh", id="plugin"),
        pytest.param(plugin(token="fresh") | {"token": "t"}, "Bearer t", id="token wins over plugin"),
        pytest.param(oidc(**{"id-token": ID_TOKEN}), f"Bearer {ID_TOKEN}", id="oidc"),
    ],
)
async def test_credentials(server, write, user, authorization):
    await assert_both_send(server, write(user), {"authorization": authorization})


async def test_impersonation(server, write):
    await assert_both_send(server, write({"token": "t"} | IMPERSONATION), IMPERSONATED)


async def test_kopf_session_impersonates(server, write):
    access = admin_access(write({"token": "t"} | IMPERSONATION))
    async with session_as(access, None) as session, session.get(f"{access.server}/version"):
        assert identity(server.requests.pop()) == IMPERSONATED


async def test_first_current_context_wins(server, write, tmp_path):
    (tmp_path / "empty").touch()
    files = [tmp_path / "empty", tmp_path / "missing", write({"token": "a"}, name="a"), write({"token": "b"}, name="b")]
    await assert_both_send(server, os.pathsep.join(map(str, files)), {"authorization": "Bearer a"})


async def test_insecure_skip_tls_verify(server, write):
    with pytest.raises(Unreachable, match="certificate verify failed"):
        await ours(write({"token": "t"}, {"certificate-authority": None}))
    path = write({"token": "t"}, {"certificate-authority": None, "insecure-skip-tls-verify": True})
    await assert_both_send(server, path, {"authorization": "Bearer t"})


async def test_tls_server_name(server, write):
    await assert_both_send(
        server, write({"token": "t"}, {"tls-server-name": "localhost"}), {"authorization": "Bearer t"}
    )
    with pytest.raises(Unreachable, match="certificate verify failed"):
        await ours(write({"token": "t"}, {"tls-server-name": "other.invalid"}))


@pytest.mark.parametrize("source", ["embedded", "plugin"])
async def test_client_certificate_leaves_no_file(write, certificates, tmp_path, monkeypatch, source):
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cadata=certificates.authority.cert)
    context.load_cert_chain(*certificates.server.write(tmp_path, "server"))
    context.verify_mode = ssl.CERT_REQUIRED
    pair = certificates.client
    user = {
        "embedded": {"client-certificate-data": encode(pair.cert), "client-key-data": encode(pair.key)},
        "plugin": plugin(clientCertificateData=pair.cert, clientKeyData=pair.key),
    }[source]
    created, mkstemp = [], tempfile.mkstemp
    monkeypatch.setattr(tempfile, "mkstemp", lambda **options: created.append(mkstemp(**options)) or created[-1])
    strict = Server(context)
    await strict.start()
    try:
        await assert_both_send(strict, write(user, {"server": f"https://127.0.0.1:{strict.port}"}), {})
    finally:
        await strict.stop()
    assert created
    assert not any(os.access(name, os.F_OK) for _, name in created)


@pytest.mark.parametrize("source", ["proxy-url", "HTTPS_PROXY"])
async def test_proxy(server, write, monkeypatch, source):
    async def pipe(reader, writer):
        while data := await reader.read(65536):
            writer.write(data)
        writer.close()

    async def tunnel(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        upstream_reader, upstream_writer = await asyncio.open_connection("127.0.0.1", server.port)
        writer.write(b"HTTP/1.1 200 OK\r\n\r\n")
        await asyncio.gather(pipe(reader, upstream_writer), pipe(upstream_reader, writer), return_exceptions=True)

    async with await asyncio.start_server(tunnel, "127.0.0.1", 0) as proxy:
        url = f"http://127.0.0.1:{proxy.sockets[0].getsockname()[1]}"
        cluster = {"server": "https://api.invalid:6443", "tls-server-name": "localhost"}
        if source == "proxy-url":
            cluster[source] = url
        else:
            monkeypatch.setenv(source, url)
        await assert_both_send(server, write({"token": "t"}, cluster), {"authorization": "Bearer t"})


async def test_no_proxy_and_loopback_bypass_the_proxy(write, monkeypatch):
    monkeypatch.setenv("HTTPS_PROXY", "http://proxy.invalid:3128")
    monkeypatch.setenv("NO_PROXY", ".invalid")
    assert admin_access(write({"token": "t"})).proxy_url == ""
    assert admin_access(write({"token": "t"}, {"server": "https://api.invalid"})).proxy_url == ""


async def test_plain_http_gets_no_credential(write):
    access = admin_access(write({"token": "t"}, {"server": "http://127.0.0.1:8001"}))
    assert (access.server, access.host, access.token) == ("http://127.0.0.1:8001", "127.0.0.1:8001", "")


async def test_expired_oidc_token_is_refreshed_in_memory(server, write, tmp_path):
    issuer = f"https://127.0.0.1:{server.port}"
    config = {"id-token": jwt({"exp": 1}), "refresh-token": "r", "idp-issuer-url": issuer}
    with pytest.raises(UserError, match="can't be refreshed"):  # the provider's CA is not trusted
        await ours(write(oidc(**config)))
    assert server.requests == []

    responses = [{"token_endpoint": f"{issuer}/token"}, {"access_token": "a", "id_token": ID_TOKEN}]

    async def provider(exchange):
        await exchange.respond(200, responses.pop(0))

    server.on_list.append(provider)
    server.on_other.append(provider)
    path = write(oidc(**config, **{"idp-certificate-authority": str(tmp_path / "ca.crt")}))
    before = await asyncio.to_thread(Path(path).read_bytes)
    await ours(path)
    assert identity(server.requests.pop()) == {"authorization": f"Bearer {ID_TOKEN}"}
    assert await asyncio.to_thread(Path(path).read_bytes) == before
