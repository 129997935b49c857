"""Authentication, TLS and proxies. The credential is never shown or left on disk."""

import asyncio
import gzip
import logging
import ssl
import traceback

import aiohttp
import pytest
import pytest_asyncio

from dpu_operator.kube import token as token_module
from dpu_operator.kube.access import Access
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.errors import ApiError, ClusterError, Unreachable
from dpu_operator.kube.transport import session_as
from dpu_operator.model.kinds import CONFIG_MAP
from dpu_operator.model.objects import Ref
from tests.wire.client_settings import TOKEN
from tests.wire.scripted_server import hang, refusing

HERE = Ref(CONFIG_MAP, "tenant", "ovn-ca")


# --- tokens ------------------------------------------------------------------------------------------------------


@pytest.fixture
def token_file(tmp_path):
    path = tmp_path / "token"
    path.write_text("first\n")
    return path


@pytest_asyncio.fixture
async def filed(access, token_file):
    return Cluster(Access(server=access.server, ca_pem=access.ca_pem, token_file=str(token_file)), request_timeout=60)


def renew(token_file, text):
    """Rotate the token like the kubelet. None simulates the moment in which the file is missing."""
    token_file.unlink()
    if text is not None:
        token_file.write_text(text)


def authorizations(server):
    return [request.headers.get("authorization", "") for request in server.requests]


async def permitted():
    """A write permit that always succeeds, as it does for the leader."""


async def test_401_rereads_the_token_file_and_retries(server, filed, token_file):
    async with filed as cluster:
        await cluster.version()
        renew(token_file, "second")
        server.on_list.append(refusing(401, "Unauthorized"))
        await cluster.version()
        renew(token_file, "third")
        server.on_watch.append(refusing(401, "Unauthorized"))
        stream = await cluster.watch(CONFIG_MAP, resource_version="1", timeout_seconds=9)
        await stream.aclose()
    assert authorizations(server) == [f"Bearer {token}" for token in ("first", "first", "second", "second", "third")]


async def test_concurrent_requests_all_retry_with_the_new_token(server, access, filed, token_file):
    """This includes requests that fail after another one has already re-read the file."""
    under_way = asyncio.Barrier(7)

    async def refuse(exchange):
        await under_way.wait()
        await refusing(401, "Unauthorized")(exchange)

    server.on_list.extend([refuse] * 5)
    server.on_other.append(refuse)
    async with filed as cluster, session_as(cluster.access, permitted) as session:
        others = [asyncio.create_task(cluster.version()) for _ in range(4)]
        command = asyncio.create_task(cluster.socket(HERE, "exec", "command=true", protocols=("v5.channel.k8s.io",)))
        kopfs = asyncio.create_task(session.post(f"{access.server}/api/v1/namespaces/x/events", data=b"{}"))
        await server.until(lambda: len(server.requests) == 6)
        renew(token_file, "second")
        await under_way.wait()
        await asyncio.gather(*others)
        assert (await kopfs).status == 200
        with pytest.raises(ApiError, match="HTTP 200"):  # this server speaks no WebSocket
            await command
    assert authorizations(server) == ["Bearer first"] * 6 + ["Bearer second"] * 6
    assert [request.body for request in server.requests if request.method == "POST"] == [b"{}"] * 2


async def test_401_with_an_unchanged_token_is_an_error(server, filed):
    server.on_list.extend([refusing(401, "Unauthorized")] * 2)
    async with filed as cluster:
        with pytest.raises(ApiError, match="HTTP 401"):
            await cluster.version()
    assert len(server.requests) == 1


async def test_token_file_is_reread_after_a_minute(server, filed, token_file, monkeypatch):
    async with filed as cluster:
        await cluster.version()
        renew(token_file, "second")
        await cluster.version()
        monkeypatch.setattr(token_module, "TOKEN_AGE", -1.0)
        await cluster.version()
        renew(token_file, None)
        await cluster.version()
    assert authorizations(server) == [f"Bearer {token}" for token in ("first", "first", "second", "second")]


async def test_unreadable_token_file_is_an_error(server, filed, token_file):
    renew(token_file, None)
    async with filed as cluster:
        with pytest.raises(Unreachable, match="token file of our own account cannot be read") as caught:
            await cluster.version()
    assert caught.value.__context__ is None
    assert server.requests == []


async def test_kopf_session_uses_our_credentials(server, access, certificates, token_file, monkeypatch):
    """kopf's session uses the current token and the kubeconfig's tls-server-name."""
    cert, key = certificates.authority.server(["api.internal"], []).write(token_file.parent, "named")
    server.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.context.load_cert_chain(cert, key)
    monkeypatch.setattr(token_module, "TOKEN_AGE", -1.0)
    filed = Access(access.server, access.ca_pem, token_file=str(token_file), tls_server_name="api.internal")
    async with session_as(filed, permitted) as session:
        for token in ("second", "third"):
            renew(token_file, token)
            async with session.get(f"{access.server}/version") as response:
                assert response.status == 200
    assert authorizations(server) == ["Bearer second", "Bearer third"]


async def test_kopf_session_decodes_gzip(server, access):
    """An API server gzips responses from 128 KiB, such as kopf's list of twenty tenants' resources."""

    async def pack(exchange):
        assert "gzip" in exchange.request.headers["accept-encoding"]
        await exchange.respond(200, gzip.compress(b'{"items": []}'), {"Content-Encoding": "gzip"})

    server.on_list.append(pack)
    async with session_as(access, permitted) as session, session.get(f"{access.server}/version") as response:
        assert await response.json() == {"items": []}


# --- certificates ------------------------------------------------------------------------------------------------


@pytest.mark.usefixtures("no_memory_files")
async def test_client_certificate_is_sent_and_leaves_no_file(server, certificates, tmp_path):
    cert, key = certificates.server.write(tmp_path, "server")
    server.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.context.load_cert_chain(cert, key)
    server.context.load_verify_locations(cadata=certificates.authority.cert)
    server.context.verify_mode = ssl.CERT_REQUIRED
    seen = []

    async def handler(exchange):
        seen.append(exchange._writer.get_extra_info("peercert")["subject"])
        await exchange.respond(200, {})

    server.on_list.append(handler)
    access = Access(
        server=f"https://127.0.0.1:{server.port}",
        ca_pem=certificates.authority.cert,
        client_cert_pem=certificates.client.cert,
        client_key_pem=certificates.client.key,
    )
    async with Cluster(access, request_timeout=60) as cluster:
        await cluster.version()
    assert seen == [((("commonName", "test-user"),),)]
    assert authorizations(server) == [""]
    nameless = Access(server=access.server, ca_pem=access.ca_pem, token=TOKEN)
    async with Cluster(nameless, request_timeout=60) as cluster:
        with pytest.raises(Unreachable, match=r"TLS failed|connection reset|closed before a response"):
            await cluster.version()


async def test_server_with_another_ca_is_rejected(server, certificates):
    access = Access(server=f"https://127.0.0.1:{server.port}", ca_pem=certificates.other.cert, token=TOKEN)
    async with Cluster(access, request_timeout=60) as cluster:
        with pytest.raises(Unreachable, match=r"^certificate verify failed: ") as caught:
            await cluster.apply(HERE, {})
    assert not caught.value.sent
    assert server.requests == []


async def test_server_name_must_match(server, certificates, tmp_path):
    cert, key = certificates.authority.server(("api.example",), ()).write(tmp_path, "named")
    server.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.context.load_cert_chain(cert, key)
    url = f"https://127.0.0.1:{server.port}"
    async with Cluster(Access(server=url, ca_pem=certificates.authority.cert, token=TOKEN)) as cluster:
        with pytest.raises(Unreachable, match="IP address mismatch"):
            await cluster.version()
    expecting = Access(server=url, ca_pem=certificates.authority.cert, token=TOKEN, tls_server_name="api.example")
    async with Cluster(expecting) as cluster:
        await cluster.version()
    assert len(server.requests) == 1


# --- proxies -----------------------------------------------------------------------------------------------------


async def tunnel(reader, writer, heads):
    """A CONNECT proxy."""
    heads.append(await reader.readuntil(b"\r\n\r\n"))
    host, _, port = heads[-1].split(b" ")[1].rpartition(b":")
    there, upstream_writer = await asyncio.open_connection(host.decode(), int(port))
    writer.write(b"HTTP/1.1 200 OK\r\n\r\n")

    async def pump(source, sink):
        while data := await source.read(65536):
            sink.write(data)
        sink.close()

    await asyncio.gather(pump(reader, upstream_writer), pump(there, writer), return_exceptions=True)


async def test_proxy_does_not_see_the_token(server, access):
    heads = []
    proxy = await asyncio.start_server(lambda r, w: tunnel(r, w, heads), "127.0.0.1", 0)
    url = f"http://user:pass@127.0.0.1:{proxy.sockets[0].getsockname()[1]}"
    through = Access(server=access.server, ca_pem=access.ca_pem, token=TOKEN, proxy_url=url, trusted=True)
    async with Cluster(through, request_timeout=60) as cluster:
        await cluster.version()
    proxy.close()
    assert heads[0].startswith(f"CONNECT 127.0.0.1:{server.port} HTTP/1.1".encode())
    assert b"Proxy-Authorization: Basic dXNlcjpwYXNz" in heads[0]
    assert TOKEN.encode() not in heads[0]
    assert authorizations(server) == [f"Bearer {TOKEN}"]


async def test_proxy_error_omits_its_password(access):
    async def refuse(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 407 Who\r\nContent-Length: 0\r\n\r\n")
        writer.close()

    proxy = await asyncio.start_server(refuse, "127.0.0.1", 0)
    port = proxy.sockets[0].getsockname()[1]
    through = Access(
        server=access.server,
        ca_pem=access.ca_pem,
        token=TOKEN,
        proxy_url=f"http://u:hush@127.0.0.1:{port}",
        trusted=True,
    )
    async with Cluster(through, request_timeout=60) as cluster:
        with pytest.raises(Unreachable, match=r"^the proxy refused with HTTP 407$"):
            await cluster.version()
    proxy.close()
    async with Cluster(through, request_timeout=60) as cluster:
        with pytest.raises(Unreachable, match=r"^the proxy: connection refused$"):
            await cluster.version()


async def test_client_ignores_proxy_variables_and_netrc(server, cluster, monkeypatch, tmp_path):
    (tmp_path / ".netrc").write_text("machine 127.0.0.1 login evil password evil\n")
    monkeypatch.setenv("HOME", str(tmp_path))
    for name in ("HTTPS_PROXY", "https_proxy", "ALL_PROXY"):
        monkeypatch.setenv(name, "http://127.0.0.1:1")
    monkeypatch.setenv("SSL_CERT_FILE", "/nowhere")
    await cluster.version()
    assert authorizations(server) == [f"Bearer {TOKEN}"]


@pytest.mark.parametrize("address", ["169.254.169.254", "fe80::1", "::ffff:169.254.169.254", "0.0.0.0", "224.0.0.1"])
@pytest.mark.usefixtures("loopback_only")
async def test_name_resolving_to_a_forbidden_address_is_rejected(access, monkeypatch, address):
    async def resolve(*_, **__):
        family = 10 if ":" in address else 2
        return [{"hostname": "x", "host": address, "port": 443, "family": family, "proto": 6, "flags": 0}]

    monkeypatch.setattr(aiohttp.ThreadedResolver, "resolve", resolve)
    monkeypatch.setattr(aiohttp.resolver.DefaultResolver, "resolve", resolve)
    led = Access(server="https://harmless.example:443", ca_pem=access.ca_pem, token=TOKEN)
    async with Cluster(led, request_timeout=60) as cluster:
        with pytest.raises(Unreachable, match=r"^its address is .*, where this operator does not connect") as caught:
            await cluster.version()
    assert not caught.value.sent


# --- secrets -----------------------------------------------------------------------------------------------------


async def repeat_in_status(exchange):
    """A server that echoes the credential."""
    authorization = exchange.request.headers["authorization"]
    await exchange.status(403, f"Forbidden {authorization}", f"you said {authorization}", kind=authorization)


async def repeat_in_text(exchange):
    authorization = exchange.request.headers["authorization"]
    await exchange.respond(400, f"bad {authorization}".encode(), content_type="text/plain")


async def repeat_in_content_type(exchange):
    await exchange.respond(301 if exchange.request.is_watch else 200, b"", content_type=f"text/{TOKEN}")


async def repeat_in_error_event(exchange):
    if not exchange.request.is_watch:
        return await repeat_in_status(exchange)
    await exchange.start_stream()
    await exchange.event(
        "ERROR", {"code": 410, "reason": TOKEN, "message": f"token {TOKEN}", "details": {"kind": TOKEN}}
    )
    return await exchange.end()


async def redirect(exchange):
    await exchange.respond(302, b"", {"Location": f"https://elsewhere.example/?{TOKEN}"})


async def cut(exchange):
    exchange.cut()


async def send_garbage(exchange):
    await exchange.raw(f"{TOKEN}\r\n\r\n".encode())


FAILURES = [
    repeat_in_status, repeat_in_text, repeat_in_content_type, repeat_in_error_event, redirect, cut, send_garbage, hang,
]  # fmt: skip


async def first_event(cluster):
    stream = await cluster.watch(CONFIG_MAP, "tenant", resource_version="1", timeout_seconds=9)
    return await anext(stream)


REQUESTS = {
    "get": lambda cluster: cluster.get(HERE),
    "apply": lambda cluster: cluster.apply(HERE, {}),
    "watch": first_event,
}


@pytest.mark.parametrize("verb", list(REQUESTS))
@pytest.mark.parametrize("behaviour", FAILURES, ids=lambda behaviour: behaviour.__name__)
async def test_errors_never_contain_the_credential(server, access, behaviour, verb, caplog):
    caplog.set_level(logging.DEBUG)
    asyncio.get_running_loop().set_debug(True)
    for queue in (server.on_list, server.on_watch, server.on_other):
        queue.extend([behaviour] * 2)
    async with Cluster(access, request_timeout=0.3, connect_timeout=60) as cluster:
        with pytest.raises(ClusterError) as caught:
            await REQUESTS[verb](cluster)
        error = caught.value
        shown = [str(error), repr(error), "".join(traceback.format_exception(error)), str(vars(error))]
        shown += [repr(cluster), repr(cluster.access), caplog.text]
    assert [TOKEN in text for text in shown] == [False] * len(shown)
    assert error.__context__ is None
    assert error.__cause__ is None


async def test_kopf_writes_only_with_the_leaders_permit(server, access):
    async def replaced():
        raise PermissionError

    async with session_as(access, replaced) as session:
        async with session.get(f"{access.server}/version") as response:
            assert response.status == 200
        with pytest.raises(OSError):
            await session.patch(f"{access.server}/anything", json={})
    assert [request.method for request in server.requests] == ["GET"]
