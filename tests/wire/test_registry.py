"""Tests for lookups against a real registry: manifests, releases, authentication, mirrors and proxies."""

import asyncio
import base64
from collections.abc import AsyncIterator, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import pytest_asyncio
from aiohttp import web

from dpu_operator.kube.proxies import read_proxies
from dpu_operator.model.image_references import Lookup
from dpu_operator.plan.ovnkube.image import choose, lookups_for
from dpu_operator.plan.tenant.topology import detect
from dpu_operator.registry.access.sources import RegistrySettings, build_sources
from dpu_operator.registry.lookup import current_digest, look_up
from dpu_operator.registry.resolver import Resolver
from dpu_operator.registry.transport import RegistryTransport
from tests.unit.operator.plan.plan_inputs import ABSENT, TENANT_IMAGE, example_infra, example_tenant
from tools.images.registry_server import (
    DOCKER_LIST,
    DOCKER_MANIFEST,
    OCI_INDEX,
    OCI_MANIFEST,
    PASSWORD,
    USER,
    Proxy,
    Registry,
    TokenServer,
    build_layer,
    locked_registry,
    plain_registry,
    pull_secret,
    release_layers,
    serving,
    sha256,
)
from tools.lab.cluster.pki import Authority
from tools.programs import ports

OVN = "ocp/ovn"
RELEASES = "ocp/release"


@pytest.fixture(scope="module")
def authority() -> Authority:
    return Authority.make("registries")


@pytest.fixture(scope="module")
def registry(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Registry]:
    with plain_registry(tmp_path_factory.mktemp("plain")) as made:
        yield made


@pytest.fixture(scope="module")
def locked(tmp_path_factory: pytest.TempPathFactory, authority: Authority) -> Iterator[Registry]:
    with locked_registry(tmp_path_factory.mktemp("locked"), authority) as made:
        yield made


@pytest_asyncio.fixture
async def transport() -> AsyncIterator[RegistryTransport]:
    async with RegistryTransport(read_proxies({}), connect_timeout=60, silence=60) as made:
        yield made


def trusting(
    registry: Registry, authority: Authority, *, user: str = USER, password: str = PASSWORD, **more: Any
) -> RegistrySettings:
    """Return the settings of a cluster that has credentials for this registry and trusts its CA."""
    return build_sources(
        pull_secret({registry.host: (user, password)}),
        authorities={"data": {registry.host.replace(":", ".."): authority.cert}},
        **more,
    )


def mirrored(source: str, *mirrors: str, tags: bool = False, policy: str = "AllowContactingSource") -> dict[str, Any]:
    field = "imageTagMirrors" if tags else "imageDigestMirrors"
    entry = {"source": source, "mirrors": list(mirrors), "mirrorSourcePolicy": policy}
    return {"metadata": {"name": "m"}, "spec": {field: [entry]}}


def unused_address() -> str:
    """Return a loopback address on which nothing listens."""
    return f"127.0.0.1:{ports.free_port()}"


async def look_up_image(
    transport: RegistryTransport, text: str, sources: RegistrySettings | None = None, *, release: bool = False
) -> Lookup:
    return await look_up(text, release=release, transport=transport, sources=sources or build_sources())


@pytest.mark.parametrize("media_type", [OCI_INDEX, DOCKER_LIST], ids=["OCI", "Docker"])
async def test_manifest_list_gives_a_digest_per_architecture(
    transport: RegistryTransport, registry: Registry, media_type: str
) -> None:
    digest = registry.list(OVN, "many", media_type=media_type)
    found = await look_up_image(transport, f"{registry.host}/{OVN}:many")
    assert (found.digest, set(found.digests), found.problem) == (digest, {"amd64", "arm64"}, "")
    assert digest not in found.digests.values()
    assert await look_up_image(transport, f"{registry.host}/{OVN}@{digest}") == found


@pytest.mark.parametrize("kept", [("amd64",), ("arm64",), ()], ids=["amd64", "arm64", "none"])
async def test_partial_mirror_lists_only_present_images(transport, registry, kept):
    """oc-mirror can copy only selected platforms, and the smallest digest may belong to any platform."""
    digest = registry.list(OVN, "sparse", labels={"kept": str(kept)})
    complete = await look_up_image(transport, f"{registry.host}/{OVN}@{digest}")
    for architecture in complete.digests.keys() - set(kept):
        registry.delete(OVN, complete.digests[architecture])
    found = await look_up_image(transport, f"{registry.host}/{OVN}@{digest}")
    assert set(found.digests) == set(kept)
    assert ("none of its images" in found.problem) is (not kept)


@pytest.mark.parametrize("media_type", [OCI_MANIFEST, DOCKER_MANIFEST], ids=["OCI", "Docker"])
async def test_architecture_is_read_from_the_image_config(
    transport: RegistryTransport, registry: Registry, media_type: str
) -> None:
    labels = {"name": "openshift/ose-ovn-kubernetes-rhel9", "version": "v4.20.0"}
    digest = registry.image(OVN, "one", labels=labels, media_type=media_type)
    found = await look_up_image(transport, f"{registry.host}/{OVN}:one")
    assert found == Lookup(digest=digest, digests={"arm64": digest}, version="4.20")


async def test_release_image_lists_its_components(transport: RegistryTransport, registry: Registry) -> None:
    image = f"{registry.host}/{OVN}@{sha256(b'x')}"
    digest = registry.image(RELEASES, "4.20.3-aarch64", layers=release_layers("4.20.3", {"ovn-kubernetes": image}))
    found = await look_up_image(transport, f"{registry.host}/{RELEASES}:4.20.3-aarch64", release=True)
    assert found == Lookup(
        digest=digest, digests={"arm64": digest}, components={"ovn-kubernetes": image}, version="4.20.3"
    )


async def test_multi_arch_release_is_read(transport: RegistryTransport, registry: Registry) -> None:
    layers = release_layers("4.20.3-multi", {"ovn-kubernetes": f"{registry.host}/{OVN}:many"})
    digest = registry.list(RELEASES, "4.20.3-multi", ("arm64", "s390x"), layers=layers)
    found = await look_up_image(transport, f"{registry.host}/{RELEASES}:4.20.3-multi", release=True)
    assert (found.digest, set(found.digests), found.version) == (digest, {"arm64", "s390x"}, "4.20.3-multi")
    assert list(found.components) == ["ovn-kubernetes"]


async def test_topmost_layer_with_the_file_wins(transport: RegistryTransport, registry: Registry) -> None:
    """As in any image, a file in a higher layer hides the same file in a lower layer."""
    (_, old), (_, new) = (release_layers(version, {"ovn-kubernetes": "q.io/a:b"}) for version in ("4.20.2", "4.20.3"))
    registry.image(RELEASES, "two", layers=[old, new, build_layer({"etc/motd": b"on top"})])
    assert (await look_up_image(transport, f"{registry.host}/{RELEASES}:two", release=True)).version == "4.20.3"


async def test_image_without_references_is_not_a_release(transport: RegistryTransport, registry: Registry) -> None:
    registry.image(RELEASES, "none", layers=[build_layer({"etc/release-manifests/image-references": b"{}"})])
    found = await look_up_image(transport, f"{registry.host}/{RELEASES}:none", release=True)
    assert found == Lookup(problem=f"{registry.host}: not a release image: no layer contains image-references.")


async def test_missing_tag_differs_from_unreachable_registry(transport: RegistryTransport, registry: Registry) -> None:
    unreachable = unused_address()
    missing = await look_up_image(transport, f"{registry.host}/{OVN}:nowhere")
    assert missing.problem == f"{registry.host}: image not found (HTTP 404 MANIFEST_UNKNOWN)."
    assert (await look_up_image(transport, f"{unreachable}/{OVN}:x")).problem == f"{unreachable}: connection refused."


async def test_current_digest_follows_a_moving_tag(transport: RegistryTransport, registry: Registry) -> None:
    digest = registry.image(OVN, "moving")
    text = f"{registry.host}/{OVN}:moving"
    assert await current_digest(text, transport=transport, sources=build_sources()) == digest
    moved = registry.image(OVN, "moving", arch="amd64")
    assert await current_digest(text, transport=transport, sources=build_sources()) == moved != digest
    assert await current_digest(f"{unused_address()}/a:b", transport=transport, sources=build_sources()) == ""


async def test_pull_secret_authenticates_with_a_password(
    transport: RegistryTransport, locked: Registry, authority: Authority
) -> None:
    digest = locked.image(OVN, "one")
    found = await look_up_image(transport, f"{locked.host}/{OVN}:one", trusting(locked, authority))
    assert (found.digest, found.problem) == (digest, "")


async def test_missing_credentials_are_explained(
    transport: RegistryTransport, locked: Registry, authority: Authority
) -> None:
    sources = build_sources(
        authorities={"data": {locked.host.replace(":", ".."): authority.cert}},
        remarks=["the operator may not read Secret openshift-config/pull-secret"],
    )
    found = await look_up_image(transport, f"{locked.host}/{OVN}:one", sources)
    assert found.problem == (
        f"{locked.host}: authentication is required, but the pull secret has no credentials for this registry "
        "(the operator may not read Secret openshift-config/pull-secret)."
    )


async def test_wrong_password_is_reported_but_not_shown(
    transport: RegistryTransport, locked: Registry, authority: Authority
) -> None:
    sources = trusting(locked, authority, password="hunter2")
    found = await look_up_image(transport, f"{locked.host}/{OVN}:one", sources)
    assert found.problem == f"{locked.host}: the pull secret's credentials were rejected."
    assert "hunter2" not in repr(sources)


async def test_certificate_from_an_unknown_ca_is_rejected(transport: RegistryTransport, locked: Registry) -> None:
    sources = build_sources(pull_secret({locked.host: (USER, PASSWORD)}))
    found = await look_up_image(transport, f"{locked.host}/{OVN}:one", sources)
    assert found.problem.startswith(f"{locked.host}: certificate verify failed:")


async def test_token_is_fetched_from_the_advertised_realm(
    transport: RegistryTransport, tmp_path: Path, authority: Authority
) -> None:
    tokens = TokenServer(authority)
    bundle = tmp_path / "bundle.pem"
    bundle.write_text(authority.cert)
    everything = tokens.token([{"type": "repository", "name": OVN, "actions": ["pull", "push"]}])
    registry = Registry(
        tmp_path, auth={"token": {**tokens.auth, "rootcertbundle": str(bundle)}}, credentials=f"Bearer {everything}"
    )
    registry.start()
    try:
        digest = registry.image(OVN, "one")
        text = f"{registry.host}/{OVN}:one"
        async with serving(tokens.handle, tokens.port):
            found = await look_up_image(
                transport, text, build_sources(pull_secret({f"{registry.host}/{OVN}": (USER, PASSWORD)}))
            )
            assert (found.digest, found.problem) == (digest, "")
            basic = "Basic " + base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()
            assert tokens.requests == [(f"repository:{OVN}:pull", basic)], "one token serves a whole lookup"
            refused = await look_up_image(
                transport, text, build_sources(pull_secret({registry.host: (USER, "hunter2")}))
            )
            nameless = await look_up_image(transport, text)
        unreachable = await look_up_image(transport, text)
    finally:
        registry.stop()
    assert refused.problem == f"{registry.host}: the pull secret's credentials were rejected."
    assert (
        nameless.problem
        == f"{registry.host}: authentication is required, but the pull secret has no credentials for this registry."
    )
    assert unreachable.problem == f"{registry.host}: connection refused."


async def test_mirror_is_used_if_the_source_is_down(transport: RegistryTransport, registry: Registry) -> None:
    source = unused_address()
    digest = registry.image("mirrored/ocp/ovn", "one")
    sources = build_sources(mirror_sets=[mirrored(f"{source}/ocp", f"{registry.host}/mirrored/ocp")])
    assert (await look_up_image(transport, f"{source}/ocp/ovn@{digest}", sources)).digest == digest
    by_tag = await look_up_image(transport, f"{source}/ocp/ovn:one", sources)
    assert by_tag.problem == f"{source}: connection refused.", "digest mirrors are not queried for tags"
    sources = build_sources(mirror_sets=[mirrored(f"{source}/ocp", f"{registry.host}/mirrored/ocp", tags=True)])
    assert (await look_up_image(transport, f"{source}/ocp/ovn:one", sources)).digest == digest


async def test_mirrors_are_tried_in_order_and_errors_listed(transport: RegistryTransport, registry: Registry) -> None:
    source, first = unused_address(), unused_address()
    missing = sha256(b"nothing")
    sources = build_sources(mirror_sets=[mirrored(source, f"{first}/m", f"{registry.host}/empty")])
    found = await look_up_image(transport, f"{source}/ovn@{missing}", sources)
    assert found.problem == (
        f"mirror {first}/m/ovn: connection refused; mirror {registry.host}/empty/ovn: image not found "
        f"(HTTP 404 MANIFEST_UNKNOWN); {source}: connection refused."
    )
    only = build_sources(mirror_sets=[mirrored(source, f"{first}/m", policy="NeverContactSource")])
    assert (
        await look_up_image(transport, f"{source}/ovn@{missing}", only)
    ).problem == f"mirror {first}/m/ovn: connection refused."


async def test_registry_is_queried_through_the_proxy(locked: Registry, authority: Authority) -> None:
    digest = locked.image(OVN, "one")
    host = f"registry.example:{locked.port}"  # a name that only the proxy can resolve
    sources = build_sources(
        pull_secret({host: (USER, PASSWORD)}), authorities={"data": {host.replace(":", ".."): authority.cert}}
    )
    login = "Basic " + base64.b64encode(b"me:pr0xy-word").decode()
    async with Proxy(login).running() as proxy:
        for word, seen in (("pr0xy-word", digest), ("wrong-word", "")):
            environ = {"HTTPS_PROXY": f"http://me:{word}@127.0.0.1:{proxy.port}", "NO_PROXY": ".svc,10.0.0.0/8"}
            async with RegistryTransport(read_proxies(environ)) as transport:
                found = await look_up_image(transport, f"{host}/{OVN}:one", sources)
                assert found.digest == seen
    assert found.problem == f"{host}: the proxy refused with HTTP 407."
    assert set(proxy.seen) == {f"CONNECT {host} HTTP/1.1"}


async def test_loopback_registry_bypasses_the_proxy(registry: Registry) -> None:
    digest = registry.image(OVN, "one")
    async with Proxy().running() as proxy:
        environ = dict.fromkeys(("HTTP_PROXY", "HTTPS_PROXY"), f"http://127.0.0.1:{proxy.port}")
        async with RegistryTransport(read_proxies(environ)) as transport:
            assert (await look_up_image(transport, f"{registry.host}/{OVN}:one")).digest == digest
    assert proxy.seen == [], "loopback is never reached through a proxy"


async def test_remote_registry_is_never_queried_without_tls() -> None:
    requested: list[str] = []

    async def plain(request: web.Request) -> web.Response:
        requested.append(request.path)
        return web.Response()

    async with Proxy().running() as proxy, serving(plain) as place:
        host = f"registry.example:{place.rpartition(':')[2]}"
        environ = dict.fromkeys(("HTTP_PROXY", "HTTPS_PROXY"), f"http://127.0.0.1:{proxy.port}")
        async with RegistryTransport(read_proxies(environ)) as transport:
            found = await look_up_image(
                transport, f"{host}/{OVN}:one", build_sources(pull_secret({host: (USER, PASSWORD)}))
            )
    assert found.problem.startswith(f"{host}: TLS failed")
    assert (requested, proxy.seen) == ([], [f"CONNECT {host} HTTP/1.1"])


async def test_disconnected_site_finds_the_image_via_mirrors(registry: Registry) -> None:
    """Alternates between the plan and the registry lookups, as the operator does."""
    published = "quay.io/openshift-release-dev"
    digest = registry.image(
        "disconnected/ocp-v4.0-art-dev", arch="arm64", layers=[build_layer({"usr/bin/ovnkube": b"arm"})]
    )
    part = f"{published}/ocp-v4.0-art-dev@{digest}"
    layers = release_layers("4.20.3", {"ovn-kubernetes": part})
    registry.image("disconnected/ocp-release", "4.20.3-aarch64", arch="arm64", layers=layers)
    sets = [
        mirrored(published, f"{registry.host}/disconnected", tags=tags, policy="NeverContactSource")
        for tags in (False, True)
    ]
    changed = asyncio.Event()

    async def sources() -> RegistrySettings:
        return build_sources(mirror_sets=sets)

    resolver = Resolver(sources, lambda _: changed.set(), environ={})
    tenant, infra = example_tenant(), replace(example_infra(), infra_ovnkube=ABSENT, queries_registries=True)
    requested: list[str] = []
    try:
        async with asyncio.timeout(60):
            while (found := choose(infra, tenant, detect(tenant), infra.nodes, lookups := lookups_for(infra))).reason:
                requested += [need.reference for need in lookups.needed if need.reference not in requested]
                resolver.need("tenant-1/cluster", lookups.needed)
                if not resolver.settled("tenant-1/cluster"):
                    await changed.wait()
                changed.clear()
                infra = replace(infra, lookups=resolver.results())
    finally:
        await resolver.close()
    assert (found.image, found.source, found.version, found.matched) == (part, "release", "4.20.3", True)
    assert requested == [TENANT_IMAGE, f"{published}/ocp-release:4.20.3-aarch64", part]
