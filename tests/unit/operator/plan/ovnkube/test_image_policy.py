"""A tenant chooses the DPUs' image only from repositories that infra allows."""

import dataclasses

import pytest

from dpu_operator.model.clusters import TenantKey
from dpu_operator.model.image_references import Lookup
from dpu_operator.model.kinds import DIGEST_MIRRORS
from dpu_operator.plan.ovnkube.image import choose, lookups_for
from dpu_operator.plan.ovnkube.image_policy import ImagePolicy
from dpu_operator.plan.ovnkube.image_search import ovnkube_image
from dpu_operator.plan.tenant.topology import VERSION_ANNOTATION, detect
from tests.unit.operator.example_world import OPERAND, World, healthy

DIGEST = "sha256:" + "ab" * 32
FOREIGN = f"registry.example.com/anybody/anything@{DIGEST}"
POLICY = ImagePolicy(
    configured=("corp.example/ocp4", "all.example:5000"),
    trusted_images=("running.example/ovn/kube:v1", ""),
    mirrors={
        "quay.io/openshift-release-dev/ocp-release": ("mirror.example/releases",),
        "quay.io": ("cache.example/q",),
    },
)


@pytest.mark.parametrize(
    ("repository", "allowed"),
    [
        ("quay.io/openshift-release-dev/ocp-v4.0-art-dev", True),
        ("quay.io/okd/scos-content", True),
        ("quay.io/openshift-release-dev2/ocp-release", False),
        ("quay.io.example.com/openshift-release-dev/ocp-release", False),
        ("quay.io:444/openshift-release-dev/ocp-release", False),
        ("quay.io/openshift-release-dev/../anybody/anything", False),
        ("corp.example/ocp4/ovn", True),
        ("corp.example/ocp42", False),
        ("all.example:5000/a/b", True),
        ("running.example/ovn/kube", True),
        ("running.example/ovn/kube/other", False),
        ("mirror.example/releases", True),
        ("mirror.example/other", False),
        ("cache.example/q/okd/scos-content", True),
        ("cache.example/q/anybody/anything", False),
        ("busybox", False),
        ("", False),
    ],
)
def test_policy_matches_whole_path_segments(repository, allowed):
    assert POLICY.allows(f"{repository}@{DIGEST}") is allowed


def name_image(world, version, image=FOREIGN):
    """The tenant claims a multi-architecture release with this image."""

    def change(daemon_set):
        daemon_set["metadata"]["annotations"][VERSION_ANNOTATION] = version
        for container in daemon_set["spec"]["template"]["spec"]["containers"]:
            container["image"] = image

    for key in (TenantKey.NODE_DAEMON_SET, TenantKey.DPU_HOST_DAEMON_SET):
        world.edit_tenant(key, change)
    world.edit_tenant(TenantKey.CLUSTER_VERSION, lambda obj: obj["status"]["desired"].update(architecture="Multi"))
    return world


def test_rejected_image_is_named_and_the_running_one_stays():
    world = name_image(healthy(), "4.20.5")
    running = ovnkube_image(world.live(OPERAND))
    plan = world.converge()
    assert ovnkube_image(world.live(OPERAND)) == running
    assert FOREIGN not in {each.reference for each in plan.lookups_needed}
    aligned = world.condition("VersionAligned")
    assert (aligned.status, aligned.reason) == ("False", "ImageNotAllowed")
    assert FOREIGN in aligned.message
    assert "add registry.example.com/anybody/anything to spec.allowedImageRepositories" in aligned.message


def test_infras_image_is_used_instead_of_a_rejected_one():
    world = name_image(World(), "4.20.3")
    assert world.converge().facts["image"] == ovnkube_image(world.infra().infra_ovnkube.object)
    assert f"{FOREIGN} was rejected" in world.condition("VersionAligned").message


def test_configured_repository_stays_allowed_while_in_use():
    world = name_image(healthy(), "4.20.5")
    world.config["spec"]["allowedImageRepositories"] = ["registry.example.com/anybody"]
    world.converge()
    assert ovnkube_image(world.live(OPERAND)) == FOREIGN
    del world.config["spec"]["allowedImageRepositories"]
    newer = FOREIGN.replace("ab", "cd")
    assert name_image(world, "4.20.6", newer).plan().facts["image"] == newer


def test_infras_mirror_of_the_releases_is_allowed():
    world = name_image(healthy(), "4.20.5")
    mirror = {"source": "quay.io/openshift-release-dev", "mirrors": ["registry.example.com/anybody"]}
    kind = {"apiVersion": DIGEST_MIRRORS.api_version, "kind": DIGEST_MIRRORS.kind}
    world.server.put({**kind, "metadata": {"name": "releases"}, "spec": {"imageDigestMirrors": [mirror]}})
    assert world.plan().facts["image"] == FOREIGN


def test_release_image_and_its_component_must_be_allowed():
    world = name_image(World(), "4.20.5", image="")
    world.edit_tenant(TenantKey.CLUSTER_VERSION, lambda obj: obj["status"]["desired"].update(image=FOREIGN))
    official = "quay.io/openshift-release-dev/ocp-release:4.20.5"
    release = Lookup(DIGEST, {"arm64": DIGEST}, {"ovn-kubernetes": FOREIGN}, "4.20.5")
    results = {f"{official}-aarch64": release, f"{official}-multi": release}
    infra = dataclasses.replace(world.infra(), lookups=results, queries_registries=True)
    lookups = lookups_for(infra)
    choice = choose(infra, world.tenant, detect(world.tenant), infra.nodes, lookups)
    assert (choice.image, choice.reason) == (None, "ImageNotAllowed")
    assert [each.reference for each in lookups.needed] == list(results)
