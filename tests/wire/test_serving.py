"""Tests for /metrics over HTTPS: authorization by the API server, certificate reloading, and resource limits."""

import asyncio
import contextlib
import logging
import ssl

import aiohttp
import pytest
import pytest_asyncio

from dpu_operator.controller import metrics_server
from dpu_operator.controller.metrics_server import Endpoint, Settings
from dpu_operator.kube import callers
from dpu_operator.kube.callers import Callers
from tests.wire.scripted_server import TIMEOUT
from tools.programs.ports import free_port
from tools.programs.waiting import until

pytestmark = pytest.mark.usefixtures("virtual_time")

METRICS = b"up 1\n"
GOOD, BETTER, OLD = CIPHERS = "ECDHE-ECDSA-AES128-GCM-SHA256", "ECDHE-ECDSA-AES256-GCM-SHA384", "ECDHE-ECDSA-AES128-SHA"
USER = {
    "username": "system:serviceaccount:openshift-monitoring:prometheus-k8s",
    "uid": "u",
    "groups": ["g"],
}


class Api:
    """Responds to token reviews and access reviews, as the API server would."""

    def __init__(self, server):
        self.server = server
        self.user = USER
        self.allowed = True
        server.on_other = self  # acts as an endless queue of behaviours

    def __bool__(self):
        return True

    def popleft(self):
        return self.respond

    async def respond(self, exchange):
        if exchange.request.path.endswith("/tokenreviews"):
            status = {"authenticated": True, "user": self.user} if self.user else {"error": "unknown"}
        else:
            status = {"allowed": self.allowed}
        await exchange.respond(201, {"kind": "Review", "metadata": {}, "status": status})


class Scraper:
    """A metrics client, together with the endpoint's certificate folder."""

    def __init__(self, port, folder):
        self.port = port
        self.folder = folder
        self.profile = {}

    def put(self, pair):
        (self.folder / "tls.key").write_text(pair.key)
        (self.folder / "tls.crt").write_text(pair.cert)

    async def get(self, authority, token="t0ken", path="/metrics"):
        headers = {} if token is None else {"Authorization": f"Bearer {token}"}
        context = ssl.create_default_context(cadata=authority.cert)
        async with (
            aiohttp.ClientSession() as session,
            session.get(f"https://127.0.0.1:{self.port}{path}", headers=headers, ssl=context) as response,
        ):
            return response.status, await response.read()

    async def taken(self, authority):
        """Return what the endpoint accepts, out of TLS 1.3 and the TLS 1.2 ciphers in CIPHERS."""
        found = set()
        for name in ("TLSv1.3", *CIPHERS):
            context = ssl.create_default_context(cadata=authority.cert)
            if name == "TLSv1.3":
                context.minimum_version = ssl.TLSVersion.TLSv1_3
            else:
                context.maximum_version = ssl.TLSVersion.TLSv1_2
                context.set_ciphers(name)
            with contextlib.suppress(OSError):
                _, writer = await asyncio.open_connection("127.0.0.1", self.port, ssl=context)
                writer.close()
                found.add(name)
        return found

    async def until_served(self, authority):
        await until(lambda: self.get(authority), "a response over TLS", retry=(aiohttp.ClientError,))


@pytest.fixture
def api(server):
    return Api(server)


@pytest_asyncio.fixture
async def scraper(access, api, tmp_path, monkeypatch, caplog):
    monkeypatch.setattr(metrics_server, "RELOAD_INTERVAL", 0.02)
    caplog.set_level(logging.INFO)
    made = Scraper(free_port(), tmp_path)
    place = Settings(("127.0.0.1", made.port), tmp_path)
    endpoint = Endpoint(place, lambda: METRICS, Callers(access, "/metrics"), lambda: made.profile)
    task = asyncio.create_task(endpoint.run())
    yield made
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)


async def test_api_server_decides_who_may_read(scraper, api, certificates, monkeypatch):
    monkeypatch.setattr(callers, "LIFE", 0.0)
    ours = certificates.authority
    scraper.put(certificates.server)
    await scraper.until_served(ours)
    assert await scraper.get(ours) == (200, METRICS)
    bodies = [request.body.decode() for request in api.server.requests[-2:]]
    assert '"token":"t0ken"' in bodies[0]
    assert f'"user":"{USER["username"]}"' in bodies[1]
    assert '"path":"/metrics","verb":"get"' in bodies[1]

    api.allowed = False
    assert (await scraper.get(ours))[0] == 403
    api.user = None
    assert (await scraper.get(ours))[0] == 401
    assert (await scraper.get(ours, token=None))[0] == 401
    assert (await scraper.get(ours, token="tökèn"))[0] == 401
    assert (await scraper.get(ours, path="/"))[0] == 404
    await api.server.stop()
    status, body = await scraper.get(ours)
    assert (status, body) == (503, b"The API server could not verify the token. Try again.\n")


async def test_reviews_are_cached_in_a_bounded_cache(scraper, api, certificates, monkeypatch):
    monkeypatch.setattr(callers, "REMEMBERED", 3)
    scraper.put(certificates.server)
    await scraper.until_served(certificates.authority)
    request_count = len(api.server.requests)
    for _ in range(5):
        await scraper.get(certificates.authority)
    assert len(api.server.requests) == request_count
    api.user = None
    for number in range(4):
        await scraper.get(certificates.authority, token=f"guess-{number}")
    assert (await scraper.get(certificates.authority))[0] == 401, (
        "the first one was evicted from the cache, and is reviewed again"
    )


async def test_endpoint_waits_for_and_reloads_its_certificate(scraper, certificates, caplog):
    def log_messages():
        return [record.getMessage() for record in (*caplog.get_records("setup"), *caplog.records)]

    await until(log_messages)
    await asyncio.sleep(0.1)  # five more polls
    assert log_messages() == [f"/metrics is not served until there is a certificate in {scraper.folder}."]
    scraper.put(certificates.server)
    await scraper.until_served(certificates.authority)

    (scraper.folder / "tls.key").write_text(certificates.client.key)  # a mismatched key, as during a rotation
    await until(lambda: "can't be used" in caplog.text)
    assert (await scraper.get(certificates.authority))[0] == 200, "the previous one is still valid"
    scraper.put(certificates.other.server())
    await scraper.until_served(certificates.other)
    assert "t0ken" not in caplog.text


async def test_endpoint_follows_the_tls_security_profile(scraper, certificates):
    ours = certificates.authority
    scraper.put(certificates.server)
    await scraper.until_served(ours)
    assert await scraper.taken(ours) == {"TLSv1.3", GOOD, BETTER}, "without a profile it is Intermediate"
    some = {"ciphers": ["TLS_AES_128_GCM_SHA256", "NOT-KNOWN-HERE", BETTER], "minTLSVersion": "VersionTLS11"}
    profiles = [
        ({"type": "Old", "old": {}}, {"TLSv1.3", GOOD, BETTER, OLD}),
        ({"type": "Modern", "modern": {}}, {"TLSv1.3"}),
        ({"type": "Intermediate", "intermediate": {}}, {"TLSv1.3", GOOD, BETTER}),
        ({"type": "Custom", "custom": some}, {"TLSv1.3", BETTER}),
        ({"type": "Custom", "custom": some | {"minTLSVersion": "VersionTLS13"}}, {"TLSv1.3"}),
    ]
    for scraper.profile, allowed in profiles:

        async def followed(allowed=allowed):
            return await scraper.taken(ours) == allowed

        await until(followed, f"only {allowed} to be accepted")


async def test_bad_clients_cannot_hold_connections_or_log(scraper, certificates, monkeypatch, caplog):
    monkeypatch.setattr(metrics_server, "MOST", 3)
    monkeypatch.setattr(metrics_server, "SECONDS", 0.5)
    scraper.put(certificates.server)
    await scraper.until_served(certificates.authority)
    log_count = len(caplog.records)
    context = ssl.create_default_context(cadata=certificates.authority.cert)
    held = [await asyncio.open_connection("127.0.0.1", scraper.port, ssl=context) for _ in range(6)]
    held[0][1].write(b"\x00 nonsense\r\n\r\n")
    held[1][1].write(b"GET /metrics HTTP/1.1\r\nAuthorization: Bea")
    async with asyncio.timeout(TIMEOUT):
        for reader, writer in held:
            with contextlib.suppress(ConnectionError):
                await reader.read()  # until the server closes the connection
            writer.close()
    await scraper.until_served(certificates.authority)
    assert caplog.records[log_count:] == []
