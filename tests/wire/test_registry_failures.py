"""Tests for registries that are down, slow or send invalid responses, and for the resolver that caches lookups."""

import asyncio
import gzip
import json

import pytest
import pytest_asyncio
from aiohttp import web

from dpu_operator.kube.proxies import read_proxies
from dpu_operator.model.image_references import Lookup, LookupNeeded
from dpu_operator.registry import client, release
from dpu_operator.registry.access.sources import build_sources
from dpu_operator.registry.lookup import look_up
from dpu_operator.registry.resolver import Resolver
from dpu_operator.registry.transport import RegistryTransport
from tools.images.registry_server import (
    PASSWORD,
    USER,
    Rogue,
    build_layer,
    image_references,
    pull_secret,
    serving,
    sha256,
)
from tools.programs.waiting import until

pytestmark = [pytest.mark.exhaustive, pytest.mark.usefixtures("virtual_time")]

TIMEOUT = 60.0
"""Seconds to wait before a test is considered to hang."""
ENDLESS = 64 * 1024 * 1024


@pytest_asyncio.fixture
async def transport():
    async with RegistryTransport(read_proxies({}), connect_timeout=60, silence=0.5) as made:
        yield made


@pytest.fixture
def rogue():
    return Rogue()


@pytest_asyncio.fixture
async def host(rogue):
    async with serving(rogue.handle) as place:
        yield place


async def look_up_image(transport, text, sources=None, *, release=False):
    async with asyncio.timeout(TIMEOUT):
        return await look_up(text, release=release, transport=transport, sources=sources or build_sources())


async def hang(_):
    return await asyncio.Event().wait()


def responding_with(content, status=200, **headers):
    async def say(_):
        return web.Response(body=content, status=status, headers={k.replace("_", "-"): v for k, v in headers.items()})

    return say


def endless(sent):
    async def stream_endlessly(request):
        response = web.StreamResponse()
        await response.prepare(request)
        try:
            while sum(sent) < ENDLESS:
                await response.write(b"\0" * 65536)
                sent.append(65536)
        except OSError:  # the client has disconnected
            pass
        return response

    return stream_endlessly


async def begin_and_stop(request):
    response = web.StreamResponse()
    await response.prepare(request)
    await response.write(b"{")
    return await hang(request)


@pytest.mark.parametrize("behaviour", [hang, begin_and_stop])
async def test_silent_registry_times_out(transport, rogue, host, behaviour):
    rogue.instead["x"] = behaviour
    assert (await look_up_image(transport, f"{host}/a/b:x")).problem == f"{host}: timed out after 0.5 s."


@pytest.mark.parametrize(
    ("status", "expected"),
    [
        (403, "access to the repository is denied (HTTP 403)"),
        (404, "image not found (HTTP 404)"),
        (418, "the request was rejected (HTTP 418)"),
        (429, "too many requests (HTTP 429)"),
        (503, "server error (HTTP 503)"),
        (401, "authentication is required, but the pull secret has no credentials for this registry"),
    ],
)
async def test_each_http_error_has_its_own_message(transport, rogue, host, status, expected):
    rogue.instead["x"] = responding_with(b'{"errors": [{"message": "free text"}]}', status)
    assert (await look_up_image(transport, f"{host}/a/b:x")).problem == f"{host}: {expected}."


@pytest.mark.parametrize(
    ("status", "no_response"), [(403, False), (404, False), (401, False), (429, True), (503, True)]
)
async def test_only_429_and_5xx_count_as_unanswered(transport, rogue, host, status, *, no_response):
    rogue.instead["x"] = responding_with(b"{}", status)
    assert (await look_up_image(transport, f"{host}/a/b:x")).unavailable is no_response


@pytest.mark.parametrize(
    ("content", "expected"),
    [
        (b"<html>", "the manifest is not JSON"),
        (b"[" * 100_000, "the manifest is not JSON"),
        (b"[]", "the manifest is not JSON"),
        (b"{}", "the response is neither an image manifest nor a manifest list"),
        (b'{"schemaVersion": 1, "architecture": "arm64"}', "the manifest uses the obsolete schema 1"),
        (b'{"layers": []}', "the manifest has an entry without a valid digest or size"),
        (b'{"layers": [{"digest": "sha256:x", "size": 1}], "config": {}}', "the manifest has an entry without"),
        (b'{"manifests": []}', "the manifest list has no image for Linux"),
        (
            b'{"manifests": [1, {}, {"platform": {"os": "windows", "architecture": "amd64"}}]}',
            "the manifest list has no",
        ),
    ],
)
async def test_invalid_manifest_is_rejected(transport, rogue, host, content, expected):
    rogue.manifests["x"] = content
    assert expected in (await look_up_image(transport, f"{host}/a/b:x")).problem


async def test_manifest_must_match_its_digest(transport, rogue, host):
    rogue.image("good")
    honest = sha256(rogue.manifests["good"])
    rogue.manifests[honest] = rogue.manifests["good"] + b" "
    lie = f"{host}: the manifest does not match its digest."
    assert (await look_up_image(transport, f"{host}/a/b@{honest}")).problem == lie
    rogue.manifests[honest] = rogue.manifests["good"]
    assert (await look_up_image(transport, f"{host}/a/b@{honest}")).digest == honest
    rogue.instead["good"] = responding_with(rogue.manifests["good"], Docker_Content_Digest=sha256(b"else"))
    assert (await look_up_image(transport, f"{host}/a/b:good")).problem == lie


async def test_image_config_must_match_its_digest(transport, rogue, host):
    config = rogue.image("x")["config"]["digest"]
    rogue.blobs[config] = rogue.blobs[config].replace(b"arm64", b"amd64")
    found = await look_up_image(transport, f"{host}/a/b:x")
    assert found == Lookup(problem=f"{host}: the image's configuration does not match its digest.")


async def test_whole_layer_must_match_its_digest(transport, rogue, host):
    references = image_references("4.20.3", {"ovn-kubernetes": "quay.io/a/b:c"})
    layers = [build_layer({release.PATH: references, "release-manifests/later": bytes(1024 * 1024)})]
    digest = rogue.image("x", layers=layers)["layers"][-1]["digest"]
    assert (await look_up_image(transport, f"{host}/a/b:x", release=True)).version == "4.20.3"
    rogue.blobs[digest] = layers[-1][:-1] + b"\x01"  # corrupts the gzip trailer, long after the file
    found = await look_up_image(transport, f"{host}/a/b:x", release=True)
    assert found == Lookup(problem=f"{host}: a layer does not match its digest.")


async def test_endless_response_is_cut_off(transport, rogue, host):
    sent = []
    layer = build_layer({"a": b"b"})
    tree = rogue.image("x", layers=[layer])
    for name, limit, what in (
        ("x", client.MANIFEST_LIMIT, "the manifest"),
        (tree["config"]["digest"], tree["config"]["size"], "the image's configuration"),
        (tree["layers"][0]["digest"], len(layer), "a layer"),
    ):
        sent.clear()
        rogue.instead = {name: endless(sent)}
        found = await look_up_image(transport, f"{host}/a/b:x", release=True)
        assert found.problem == f"{host}: {what} exceeds the limit of {limit} bytes."
        assert sum(sent) < ENDLESS


async def test_decompression_bomb_is_rejected(transport, rogue, host, monkeypatch):
    monkeypatch.setattr(release, "UNPACKED_LIMIT", 8 * 1024 * 1024)
    rogue.image("x", layers=[gzip.compress(b"\0" * 512 + bytes(32 * 1024 * 1024))])
    # Two empty blocks end a tar archive, so the zeros must be inside a file, as in a real bomb.
    archive = gzip.decompress(build_layer({"big": bytes(32 * 1024 * 1024)}))
    rogue.image("x", layers=[gzip.compress(archive)])
    found = await look_up_image(transport, f"{host}/a/b:x", release=True)
    assert found.problem == f"{host}: an unpacked layer is too large for a release image."


async def test_oversized_layer_is_not_requested(transport, rogue, host):
    tree = rogue.image("x", layers=[b"layer"])
    tree["layers"][0]["size"] = release.LAYER_LIMIT + 1
    rogue.manifests["x"] = json.dumps(tree).encode()
    found = await look_up_image(transport, f"{host}/a/b:x", release=True)
    assert found.problem == f"{host}: not a release image: no layer contains image-references."
    assert not [line for line in rogue.requests if sha256(b"layer") in line]


@pytest.mark.parametrize(
    ("layer", "expected"),
    [
        (b"\x28\xb5\x2f\xfd" + bytes(600), "a layer is compressed with zstd, which is not supported"),
        (b"\x1f\x8b" + b"x" * 600, "a layer is not valid gzip"),
        (b"x" * 600, "a layer is not a tar archive"),
        (build_layer({release.PATH: b"{}"}), "its image-references can't be read"),
        (build_layer({release.PATH: b"x" * (release.LIMIT + 1)}), "its image-references is longer than"),
    ],
)
async def test_unreadable_layer_is_reported(transport, rogue, host, layer, expected):
    rogue.image("x", layers=[layer])
    assert expected in (await look_up_image(transport, f"{host}/a/b:x", release=True)).problem


async def test_credentials_do_not_follow_a_redirect(transport, rogue, host):
    elsewhere = Rogue()
    config = rogue.image("x")["config"]["digest"]
    elsewhere.blobs = rogue.blobs
    challenge = {"WWW-Authenticate": 'Basic realm="x"'}

    async def locked(request):
        if "Authorization" not in request.headers:
            return web.Response(status=401, headers=challenge)
        return web.Response(body=rogue.manifests["x"])

    rogue.instead["x"] = locked
    async with serving(elsewhere.handle) as other:
        rogue.instead[config] = responding_with(b"", 307, Location=f"http://{other}/a/b/blobs/{config}?signed=1")
        found = await look_up_image(transport, f"{host}/a/b:x", build_sources(pull_secret({host: (USER, PASSWORD)})))
    assert (found.problem, set(found.digests)) == ("", {"arm64"})
    assert rogue.requests[-1].startswith(f"GET /v2/a/b/blobs/{config} Basic ")
    assert elsewhere.requests == [f"GET /a/b/blobs/{config}"]


async def test_signed_redirect_url_is_not_reencoded(transport, rogue, host):
    config = rogue.image("x")["config"]["digest"]
    requested = []

    async def storage(request):
        requested.append(request.raw_path)
        return web.Response(body=rogue.blobs[config])

    signed = "/a%2Fb?X-Amz-Credential=K%2F2026%2Fs3&sig=a%2Bb%2F%3D"
    async with serving(storage) as other:
        rogue.instead[config] = responding_with(b"", 307, Location=f"http://{other}{signed}")
        assert (await look_up_image(transport, f"{host}/a/b:x")).problem == ""
    assert requested == [signed]


@pytest.mark.parametrize(
    ("location", "expected"),
    [
        ("http://169.254.169.254/latest", "redirect to an address without TLS"),
        ("https://169.254.169.254/latest", "the address is link-local, which is not allowed for a registry"),
        ("http://registry.example/x", "redirect to an address without TLS"),
        ("file:///etc/passwd", "redirect to an invalid address"),
        ("", "redirect to an invalid address"),
        ("x", "more than 5 redirects"),
    ],
)
@pytest.mark.usefixtures("loopback_only")
async def test_unsafe_redirect_is_rejected(transport, rogue, host, location, expected):
    rogue.instead["x"] = responding_with(b"", 302, Location=location)
    assert (await look_up_image(transport, f"{host}/a/b:x")).problem == f"{host}: {expected}."


@pytest.mark.parametrize("realm", ["http://tokens.example/", "https://user@tokens.example/", "ftp://x/", "", "//"])
@pytest.mark.usefixtures("loopback_only")
async def test_token_service_without_tls_gets_no_password(transport, rogue, host, realm):
    rogue.instead["x"] = responding_with(b"", 401, WWW_Authenticate=f'Bearer realm="{realm}",service="s"')
    found = await look_up_image(transport, f"{host}/a/b:x", build_sources(pull_secret({host: (USER, PASSWORD)})))
    assert found.problem == f"{host}: the URL of the token service is invalid or does not use TLS."


@pytest.mark.parametrize("body", [b"{}", b"[]", b"<html>", b'{"token": "line\\nbreak"}', b'{"token": 1}'])
async def test_response_without_a_token_is_reported(transport, rogue, host, body):
    rogue.instead |= {
        "x": responding_with(b"", 401, WWW_Authenticate=f'Bearer realm="http://{host}/token"'),
        "token": responding_with(body),
    }
    found = await look_up_image(transport, f"{host}/a/b:x")
    assert found.problem == f"{host}: the token service returned no token."


@pytest.mark.parametrize("address", ["169.254.169.254", "[fe80::1]", "100.100.100.200", "0.0.0.0"])
@pytest.mark.usefixtures("loopback_only")
async def test_forbidden_address_is_not_queried(transport, address):
    assert "which is not allowed for a registry" in (await look_up_image(transport, f"{address}:80/a/b:x")).problem


async def test_invalid_reference_is_reported(transport):
    assert (await look_up_image(transport, "Not A Reference")).problem == "It is not a valid image reference."


# the resolver


class Harness:
    """Owns a Resolver, and records which callers it notifies."""

    def __init__(self, transport, **settings):
        self.notified = []
        self.reads = 0
        self.resolver = Resolver(
            self._sources, self._notify, transport=transport, **{"first_delay": 0.02, "longest_delay": 0.1, **settings}
        )

    async def _sources(self):
        self.reads += 1
        return build_sources()

    def _notify(self, caller):
        self.notified.append(caller)

    async def until(self, condition):
        await until(condition, on_timeout=lambda: f"The results are {self.resolver.results()}.")

    def lookup(self, text):
        return self.resolver.results().get(text)


@pytest_asyncio.fixture
async def harness(transport):
    made = Harness(transport)
    yield made
    await made.resolver.close()


async def test_lookup_is_shared_between_callers(harness, rogue, host):
    rogue.image("x")
    text = f"{host}/a/b:x"
    for name in ("one", "two"):
        harness.resolver.need(name, [LookupNeeded(text)])
    assert harness.lookup(text) == Lookup(), "the lookup is in progress"
    assert not harness.resolver.settled("one")
    await harness.until(lambda: len(harness.notified) == 2)
    assert sorted(harness.notified) == ["one", "two"]
    assert harness.resolver.settled("one")
    assert harness.lookup(text) == Lookup(
        digest=sha256(rogue.manifests["x"]), digests={"arm64": sha256(rogue.manifests["x"])}
    )
    before = list(rogue.requests)
    harness.resolver.need("one", [LookupNeeded(text)])
    harness.resolver.need("three", [LookupNeeded(text)])
    assert harness.resolver.settled("three")
    await asyncio.sleep(0)
    assert (rogue.requests, harness.reads) == (before, 1)


async def test_failed_lookup_is_retried_while_needed(harness, rogue, host):
    text = f"{host}/a/b:x"
    harness.resolver.need("me", [LookupNeeded(text)])
    await harness.until(lambda: bool((harness.lookup(text) or Lookup()).problem))
    assert harness.resolver.settled("me")
    rogue.image("x")
    await harness.until(lambda: bool((harness.lookup(text) or Lookup()).digest))
    assert harness.notified == ["me", "me"], "notified of each change, and of nothing else"


async def test_unneeded_lookup_is_not_retried(transport, rogue, host):
    harness = Harness(transport, first_delay=60, longest_delay=60)
    text = f"{host}/a/b:x"
    harness.resolver.need("me", [LookupNeeded(text)])
    await harness.until(lambda: bool((harness.lookup(text) or Lookup()).problem))
    harness.resolver.need("me", [])
    rogue.image("x")
    harness.resolver.retry()
    assert [
        task for task in asyncio.all_tasks() if task.get_name().startswith("look up") and not task.cancelling()
    ] == []
    harness.resolver.need("me", [LookupNeeded(text)])
    await harness.until(lambda: bool((harness.lookup(text) or Lookup()).digest))
    await harness.resolver.close()


async def test_retry_skips_the_backoff(transport, rogue, host):
    harness = Harness(transport, first_delay=600, longest_delay=600)
    text = f"{host}/a/b:x"
    harness.resolver.need("me", [LookupNeeded(text)])
    await harness.until(lambda: bool((harness.lookup(text) or Lookup()).problem))
    rogue.image("x")
    harness.resolver.retry()
    await harness.until(lambda: bool((harness.lookup(text) or Lookup()).digest))
    await harness.resolver.close()


async def test_stale_tag_is_refreshed_with_one_head_request(transport, rogue, host):
    harness = Harness(transport, tag_life=0.0)
    tag = LookupNeeded(f"{host}/a/b:x")
    rogue.image("x")
    first = sha256(rogue.manifests["x"])
    harness.resolver.need("me", [tag])
    await harness.until(lambda: (harness.lookup(tag.reference) or Lookup()).digest == first)
    rogue.manifests[first] = rogue.manifests["x"]
    pinned = LookupNeeded(f"{host}/a/b@{first}")
    harness.resolver.need("me", [pinned])
    await harness.until(lambda: bool((harness.lookup(pinned.reference) or Lookup()).digest))
    rogue.requests.clear()

    harness.resolver.need("me", [tag, pinned])
    await until_idle()
    assert rogue.requests == ["HEAD /v2/a/b/manifests/x"], "a digest is never requested twice"

    rogue.image("x", arch="amd64")
    harness.resolver.need("me", [tag])
    await harness.until(lambda: (harness.lookup(tag.reference) or Lookup()).digest != first)
    rogue.instead["x"] = responding_with(b"", 500)
    before = harness.lookup(tag.reference)
    harness.resolver.need("me", [tag])
    await until_idle()
    assert harness.lookup(tag.reference) == before, "a result is kept if refreshing it fails"
    await harness.resolver.close()


async def until_idle():
    async with asyncio.timeout(TIMEOUT):
        while tasks := [task for task in asyncio.all_tasks() if task.get_name().startswith("look up")]:
            await asyncio.wait(tasks)


async def test_requests_to_one_registry_are_serialized(harness, rogue, host):
    rogue.chunk_delay = 0.01
    texts = [f"{host}/a/b:x{number}" for number in range(8)]
    for text in texts:
        rogue.image(text.rpartition(":")[2])
    harness.resolver.need("me", [LookupNeeded(text) for text in texts])
    await harness.until(lambda: all((harness.lookup(text) or Lookup()).digest for text in texts))
    assert (rogue.most_at_once, len(rogue.requests)) == (1, 16)
    assert harness.reads == 1, "the cluster's settings are read once for all lookups"


async def test_hanging_registry_does_not_block_another(harness, rogue, host):
    rogue.instead["x"] = hang
    fine = Rogue()
    fine.image("x")
    async with serving(fine.handle) as other:
        harness.resolver.need("me", [LookupNeeded(f"{host}/a/b:x"), LookupNeeded(f"{other}/a/b:x")])
        await harness.until(lambda: bool((harness.lookup(f"{other}/a/b:x") or Lookup()).digest))
        assert harness.lookup(f"{host}/a/b:x") == Lookup()


async def test_lookup_has_an_overall_timeout(transport, rogue, host):
    """A registry that trickles bytes never triggers the read timeout, and never finishes."""

    async def drip(request):
        response = web.StreamResponse()
        await response.prepare(request)
        while True:
            await response.write(b" ")
            await asyncio.sleep(0.05)

    rogue.instead["x"] = drip
    harness = Harness(transport, image_limit=0.3)
    harness.resolver.need("me", [LookupNeeded(f"{host}/a/b:x")])
    await harness.until(lambda: bool(harness.notified))
    assert harness.lookup(f"{host}/a/b:x") == Lookup(
        problem="The registry lookup timed out after 0.3 s.", unavailable=True
    )
    await harness.resolver.close()


async def test_internal_error_is_reported_and_retried(transport, caplog):
    harness = Harness(transport)
    broken = True

    async def sources():
        if broken:
            raise KeyError("oops")
        return build_sources()

    harness.resolver._sources = sources
    harness.resolver.need("me", [LookupNeeded("no reference")])
    await harness.until(lambda: bool(harness.notified))
    problem = (harness.lookup("no reference") or Lookup()).problem
    assert problem == "The lookup failed with an internal error. See the operator's log."
    assert "KeyError" in caplog.text
    broken = False
    await harness.until(
        lambda: (harness.lookup("no reference") or Lookup()).problem == "It is not a valid image reference."
    )
    await harness.resolver.close()


async def test_close_cancels_running_lookups(harness, rogue, host):
    rogue.instead["x"] = hang
    harness.resolver.need("me", [LookupNeeded(f"{host}/a/b:x")])
    await asyncio.sleep(0)
    async with asyncio.timeout(TIMEOUT):
        await harness.resolver.close()
    await until_idle()
    harness.resolver.need("me", [LookupNeeded(f"{host}/a/b:y")])
    assert harness.lookup(f"{host}/a/b:y") is None, "nothing is requested after closing"


async def test_cache_size_is_limited(transport, monkeypatch):
    from dpu_operator.registry import resolver

    monkeypatch.setattr(resolver, "IDLE_LIMIT", 3)
    harness = Harness(transport)
    texts = [f"no reference {number}" for number in range(6)]
    for text in texts:
        harness.resolver.need("me", [LookupNeeded(text)])
    assert list(harness.resolver.results()) == texts[2:]
    await harness.resolver.close()


async def test_unknown_architectures_cost_no_request(transport, rogue, host):
    rogue.image("one")
    digest = sha256(rogue.manifests["one"])
    rogue.manifests[digest] = rogue.manifests["one"]
    names = ("arm64", *(f"cpu{number}" for number in range(2000)))
    entries = [{"digest": digest, "size": 1, "platform": {"architecture": name}} for name in names]
    rogue.manifests["x"] = json.dumps({"manifests": entries}).encode()
    assert (await look_up_image(transport, f"{host}/a/b:x")).digests == {"arm64": digest}
    assert len(rogue.requests) == 4


async def test_retry_after_delays_only_that_lookup(harness, rogue, host):
    rogue.instead |= {"throttled": responding_with(b"", 429, Retry_After="600"), "failing": responding_with(b"", 429)}
    harness.resolver.need("me", [LookupNeeded(f"{host}/a/b:{tag}") for tag in rogue.instead])
    await harness.until(lambda: rogue.requests.count("GET /v2/a/b/manifests/failing") >= 4)
    assert rogue.requests.count("GET /v2/a/b/manifests/throttled") == 1
