"""Tests for the registry settings that the operator reads from the infra cluster before a lookup."""

import base64
import json

import pytest

from dpu_operator.model import image_references
from dpu_operator.model.kinds import DAEMON_SET
from dpu_operator.observe.registries import registry_sources
from dpu_operator.registry.access.logins import RegistryLogin
from tests.wire.client_settings import SHORT_TIMEOUT
from tests.wire.scripted_server import hang, refusing
from tools.images.registry_server import pull_secret

pytestmark = pytest.mark.usefixtures("virtual_time")

DIGEST = "sha256:" + "0a" * 32
PATHS = [
    "/api/v1/namespaces/openshift-config/secrets/pull-secret",
    "/apis/config.openshift.io/v1/imagedigestmirrorsets",
    "/apis/config.openshift.io/v1/imagetagmirrorsets",
    "/apis/operator.openshift.io/v1alpha1/imagecontentsourcepolicies",
    "/apis/config.openshift.io/v1/images/cluster",
    "/api/v1/namespaces/openshift-config/configmaps/our-cas",
    "/apis/config.openshift.io/v1/proxies/cluster",
    "/api/v1/namespaces/openshift-config/configmaps/the-proxys",
    "/api/v1/namespaces/openshift-config/configmaps/user-ca-bundle",
]


def responding_with(body):
    async def respond(exchange):
        await exchange.respond(200, json.dumps(body).encode())

    return respond


def named(name, **content):
    return {"metadata": {"name": name, "resourceVersion": "1"}, **content}


def listing(*items):
    return responding_with({"kind": "XList", "metadata": {"resourceVersion": "1"}, "items": list(items)})


def mirrors(field, source, mirror):
    return named(source, spec={field: [{"source": source, "mirrors": [mirror]}]})


async def test_pull_secret_mirrors_and_cas_are_read(cluster, server):
    server.on_list.extend(
        [
            responding_with({"kind": "Secret", **named("pull-secret"), **pull_secret({"quay.io": ("me", "word")})}),
            listing(mirrors("imageDigestMirrors", "quay.io/a", "m.example/a")),
            listing(mirrors("imageTagMirrors", "quay.io/b", "m.example/b")),
            listing(mirrors("repositoryDigestMirrors", "quay.io/c", "m.example/c")),
            responding_with({"kind": "Image", **named("cluster", spec={"additionalTrustedCA": {"name": "our-cas"}})}),
            responding_with({"kind": "ConfigMap", **named("our-cas", data={"m.example..5000": "PEM"})}),
            responding_with({"kind": "Proxy", **named("cluster", spec={"trustedCA": {"name": "the-proxys"}})}),
            responding_with({"kind": "ConfigMap", **named("the-proxys", data={"ca-bundle.crt": "PROXY"})}),
            responding_with({"kind": "ConfigMap", **named("user-ca-bundle", data={"ca-bundle.crt": "SITE"})}),
        ]
    )
    sources = await registry_sources(cluster)
    assert [request.path for request in server.requests] == PATHS
    one = image_references.parse(f"quay.io/a/x@{DIGEST}")
    assert one is not None
    assert sources.logins.of(one) == RegistryLogin("me", "word")
    assert set(sources.mirrors.sources) == {"quay.io/a", "quay.io/b", "quay.io/c"}
    assert (sources.authorities, sources.remarks) == ({"m.example:5000": "PEM"}, ())
    assert sources.trusted == "PROXY\nSITE"


async def test_missing_settings_are_skipped(cluster, server):
    server.on_list.extend([refusing(404, "NotFound")] * 7)
    sources = await registry_sources(cluster)
    assert [request.path for request in server.requests] == [*PATHS[:5], PATHS[6], PATHS[8]]
    assert (dict(sources.logins.entries), dict(sources.mirrors.sources), sources.remarks) == ({}, {}, ())


async def test_forbidden_settings_are_noted(cluster, server):
    server.on_list.extend(
        [refusing(403, "Forbidden"), listing(), refusing(403, "Forbidden"), listing(), refusing(404, "")]
    )
    sources = await registry_sources(cluster)
    assert sources.remarks == (
        "the operator may not read Secret openshift-config/pull-secret",
        "the operator may not read the ImageTagMirrorSets",
    )


@SHORT_TIMEOUT
async def test_api_timeout_is_noted(cluster, server):
    server.on_list.extend([hang, listing(), listing(), listing(), refusing(404, "")])
    sources = await registry_sources(cluster)
    assert sources.remarks == ("there was no response for Secret openshift-config/pull-secret",)


OWN_SECRET = "/api/v1/namespaces/ours/secrets/pull-secret"


async def test_own_pull_secret_is_read_without_openshift(cluster, server):
    secret = {"kind": "Secret", **named("pull-secret"), **pull_secret({"r.example": ("me", "word")})}
    server.on_list.append(responding_with(secret))
    sources = await registry_sources(cluster, DAEMON_SET, namespace="ours")
    assert [request.path for request in server.requests] == [OWN_SECRET]
    assert (dict(sources.logins.entries), sources.remarks) == ({"r.example": RegistryLogin("me", "word")}, ())


@pytest.mark.parametrize(
    ("status", "remarks"), [(404, ()), (403, ("the operator may not read Secret ours/pull-secret",))]
)
async def test_own_pull_secret_may_be_missing_but_not_forbidden(cluster, server, status, remarks):
    server.on_list.append(refusing(status, ""))
    sources = await registry_sources(cluster, DAEMON_SET, namespace="ours")
    assert (dict(sources.logins.entries), sources.remarks) == ({}, remarks)


async def test_operator_outside_a_cluster_has_no_own_pull_secret(cluster, server):
    sources = await registry_sources(cluster, DAEMON_SET)
    assert (server.requests, sources.remarks) == ([], ())


def test_pull_secret_helper_builds_a_docker_config():
    content = json.loads(base64.b64decode(pull_secret({"a": ("b", "c")})["data"][".dockerconfigjson"]))
    assert content == {"auths": {"a": {"auth": base64.b64encode(b"b:c").decode()}}}
