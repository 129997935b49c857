"""`dpu-operator check --upgrade-to` queries the infra cluster's registries for the image that the DPUs would get."""

import types

import pytest

from dpu_operator.kube.errors import ApiError
from dpu_operator.model.kinds import CLUSTER_VERSION, CONTENT_SOURCES, DIGEST_MIRRORS, IMAGE_CONFIG, TAG_MIRRORS
from dpu_operator.model.objects import Ref
from dpu_operator.observe.registries import CONFIG_NAMESPACE
from tests.unit.operator.checklist import checklist
from tools.images.registry_server import PASSWORD, USER, locked_registry, plain_registry, pull_secret, release_layers
from tools.lab.cluster.pki import Authority

RELEASES, OVN = "ocp/release", "ocp/ovn"
NEW = "4.20.9"
VERSION = Ref(CLUSTER_VERSION, None, "version")


@pytest.fixture(scope="module")
def registry(tmp_path_factory):
    with plain_registry(tmp_path_factory.mktemp("registry")) as made:
        yield made


@pytest.fixture
def checks(monkeypatch, capsys, tmp_path, registry):
    """A checklist whose tenant's releases are in this registry, and whose nodes may pull from no other."""
    made = checklist(monkeypatch, capsys, tmp_path)
    comes_from(made, registry)
    allow(made, registry.host)
    return made


def comes_from(checks, registry, **changes):
    """Make the tenant's current release image come from the given registry."""
    desired = {"image": f"{registry.host}/{RELEASES}@sha256:{64 * '0'}", **changes}
    checks.tenant.patch_now(VERSION, {"status": {"desired": desired}})
    checks.allow(f"{registry.host}/ocp")


def allow(checks, *hosts):
    settings = {"metadata": {"name": "cluster"}, "spec": {"registrySources": {"allowedRegistries": list(hosts)}}}
    checks.infra.objects[Ref(IMAGE_CONFIG, None, "cluster")] = settings


def publish(registry, version, suffix="aarch64", **ovn):
    """Publish a release and its ovnkube image, and return the ovnkube image's reference."""
    digest = registry.image(OVN, labels={"of": version}, **ovn) if suffix != "multi" else registry.list(OVN, version)
    image = f"{registry.host}/{OVN}@{digest}"
    layers = release_layers(version, {"ovn-kubernetes": image})
    registry.image(RELEASES, f"{version}-{suffix}", layers=layers)
    return image


def test_registry_lookup_is_shown_on_a_terminal(checks, registry, monkeypatch):
    publish(registry, NEW)
    messages = []
    monkeypatch.setattr(
        "dpu_operator.commands.check.prerequisites.sys.stderr",
        types.SimpleNamespace(isatty=lambda: True, write=messages.append, flush=lambda: None),
    )
    checks.check("--upgrade-to", NEW)
    assert f"Looking up {registry.host}/{RELEASES}:{NEW}-aarch64 …\n" in messages


def test_next_digest_and_its_release_image_are_named(checks, registry):
    image = publish(registry, NEW)
    code, lines = checks.check("--upgrade-to", NEW)
    assert lines["next image"]["state"] == "ok", lines["next image"]["message"]
    assert (
        f"The DPUs will get {image}, from the release image {registry.host}/{RELEASES}:{NEW}-aarch64."
        in (lines["next image"]["message"])
    )
    assert code == 0


def test_unavailable_release_is_missing_with_a_remedy(checks):
    code, lines = checks.check("--upgrade-to", "4.20.10")
    line = lines["next image"]
    assert (code, line["state"]) == (3, "missing"), line["message"]
    assert "4.20.10-aarch64 and 3 more: " in line["message"]
    assert "upgrade infra first" in line["message"]
    assert "mirror that release for the DPUs" in line["message"]
    assert "spec.ovnKubeImage" in line["message"]


def test_unreachable_registry_gives_unknown(checks, registry):
    allow(checks, registry.host, "quay.io")  # unreachable: the configured proxy does not respond
    code, lines = checks.check("--upgrade-to", "4.20.10")
    line = lines["next image"]
    assert (code, line["state"]) == (0, "unknown"), line["message"]
    assert "From this machine: quay.io: " in line["message"]
    assert "The operator's lookup may still succeed." in line["message"]


def test_unreadable_infra_settings_give_unknown(checks, registry):
    hidden = {TAG_MIRRORS, DIGEST_MIRRORS, CONTENT_SOURCES}
    checks.infra.refuse = lambda _verb, ref: ApiError(403, "Forbidden", "no") if ref.kind in hidden else None
    _, lines = checks.check("--upgrade-to", "4.20.10")
    line = lines["next image"]
    assert line["state"] == "unknown", line["message"]
    assert "another result, because this account may not read " in line["message"]
    assert "the ImageTagMirrorSets" in line["message"]


def in_configuration(kind, name, **content):
    """Return an object in the infra cluster's configuration namespace."""
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "namespace": CONFIG_NAMESPACE}, **content}


def test_infra_pull_secret_mirrors_and_cas_are_used(checks, tmp_path):
    authority, source = Authority.make("site"), f"releases.example.com/{RELEASES}"
    with locked_registry(tmp_path, authority) as mirror:
        image = publish(mirror, NEW)
        checks.tenant.patch_now(VERSION, {"status": {"desired": {"image": f"{source}@sha256:{64 * '0'}"}}})
        allow(checks, "releases.example.com", mirror.host)
        checks.allow("releases.example.com", f"{mirror.host}/{OVN}")
        moved = {"source": source, "mirrors": [f"{mirror.host}/{RELEASES}"], "mirrorSourcePolicy": "NeverContactSource"}
        checks.infra.objects[Ref(TAG_MIRRORS, None, "m")] = {"spec": {"imageTagMirrors": [moved]}}
        checks.infra.put(in_configuration("ConfigMap", "user-ca-bundle", data={"ca-bundle.crt": authority.cert}))
        _, lines = checks.check("--upgrade-to", NEW)
        assert (
            "authentication is required, but the pull secret has no credentials for this registry"
            in lines["next image"]["message"]
        )
        checks.infra.put(in_configuration("Secret", "pull-secret", **pull_secret({mirror.host: (USER, PASSWORD)})))
        _, lines = checks.check("--upgrade-to", NEW)
        assert lines["next image"]["state"] == "ok", lines["next image"]["message"]
        assert image in lines["next image"]["message"]


def test_multi_arch_release_uses_the_tenants_image(checks, registry):
    image = publish(registry, NEW, "multi")
    comes_from(checks, registry, architecture="Multi")
    _, lines = checks.check("--upgrade-to", NEW)
    assert lines["next image"]["state"] == "ok", lines["next image"]["message"]
    assert f"The DPUs will get {image}, the tenant's own" in lines["next image"]["message"]


def test_image_absent_from_the_mirror_is_missing(checks, registry):
    version = "4.20.11"
    image = publish(registry, version)
    registry.delete(OVN, image.partition("@")[2])
    code, lines = checks.check("--upgrade-to", version)
    line = lines["next image"]
    assert (code, line["state"]) == (3, "missing"), line["message"]
    assert "They can't pull it" in line["message"]
    assert image in line["message"]


def test_release_from_disallowed_repository_is_missing(checks, registry):
    publish(registry, NEW)
    checks.allow("registry.example.com/other")
    code, lines = checks.check("--upgrade-to", NEW)
    (message,) = [line["message"] for line in lines.values() if line["state"] == "missing"]
    assert code == 3
    assert f"add {registry.host}/{RELEASES} to spec.allowedImageRepositories" in message
