"""Tests for choosing the image that the DPUs run."""

import copy
import dataclasses
import functools

import hypothesis
import pytest
from hypothesis import strategies as st

from dpu_operator.model.clusters import TenantKey
from dpu_operator.model.image_references import Lookup
from dpu_operator.model.kinds import DAEMON_SET
from dpu_operator.model.objects import Ref
from dpu_operator.plan.ovnkube.image import ARCHITECTURES_ANNOTATION, ORIGIN_ANNOTATION, choose, lookups_for
from dpu_operator.plan.ovnkube.image_search import architectures, ovnkube_image
from dpu_operator.plan.tenant.topology import detect
from tests.unit.operator.plan.plan_inputs import (
    ABSENT,
    FORBIDDEN,
    INFRA_IMAGE,
    TENANT_IMAGE,
    at_release,
    changed,
    example_infra,
    example_tenant,
    has_problem_and_hint,
)


def chosen(infra, tenant=None):
    tenant = tenant or example_tenant()
    found = choose(infra, tenant, detect(tenant), infra.nodes)
    assert found.message.endswith(".")
    return found


def without_infra(**changes):
    return dataclasses.replace(example_infra(), infra_ovnkube=ABSENT, **changes)


def running(infra, version="4.20.1", image=INFRA_IMAGE, origin="", archs=""):
    """Return the infra cluster with our DaemonSet running this image, and annotations that describe it."""
    marks = {"release.openshift.io/version": version, ORIGIN_ANNOTATION: origin, ARCHITECTURES_ANNOTATION: archs}
    containers = [{"name": "ovnkube-controller", "image": image}]
    live = {"metadata": {"annotations": marks}, "spec": {"template": {"spec": {"containers": containers}}}}
    return dataclasses.replace(infra, live={Ref(DAEMON_SET, "tenant-1", "ovnkube-node"): live})


def multi():
    tenant, version = changed(example_tenant(), TenantKey.CLUSTER_VERSION)
    version["status"]["desired"]["architecture"] = "Multi"
    return tenant


def test_override_in_the_resource_wins():
    infra = dataclasses.replace(example_infra(ovnKubeImage="registry.example.com/ovn:1"), images={"ovnkube": "other"})
    found = chosen(infra)
    assert (found.image, found.source, found.matched) == ("registry.example.com/ovn:1", "spec", True)


def test_operators_environment_has_second_priority():
    found = chosen(dataclasses.replace(example_infra(), images={"ovnkube": "registry.example.com/ovn:2"}))
    assert (found.image, found.source) == ("registry.example.com/ovn:2", "environment")


def test_infra_image_is_used_if_the_release_matches():
    found = chosen(example_infra())
    assert (found.image, found.version, found.source, found.matched) == (INFRA_IMAGE, "4.20.3", "infra", True)


@pytest.mark.parametrize("version", ["4.20.4", "4.21.3", ""])
def test_infra_image_of_another_release_is_not_used(version):
    infra = example_infra()
    daemon_set = infra.infra_ovnkube.object
    assert daemon_set is not None
    daemon_set["metadata"]["annotations"] = {"release.openshift.io/version": version} if version else {}
    found = chosen(infra)
    assert (found.image, found.matched) == (None, False)
    assert has_problem_and_hint(found.message)
    assert version in found.message


def test_tenants_multi_arch_image_is_used():
    found = chosen(without_infra(), multi())
    assert (found.image, found.source, found.matched) == (TENANT_IMAGE, "tenant", True)


def test_partially_mirrored_multi_arch_image_is_not_used():
    """The manifest list still names all architectures, and a failed pull leaves the DPU's host without a network."""
    assert choose_with_lookups(without_infra(), {TENANT_IMAGE: BOTH}, multi())[0].image == TENANT_IMAGE
    assert choose_with_lookups(without_infra(), {TENANT_IMAGE: DEAD}, multi())[0].image == TENANT_IMAGE, (
        "the override is not verified"
    )
    found, needed = choose_with_lookups(
        without_infra(), {TENANT_IMAGE: AMD, f"{OCP}-aarch64": RELEASE, PART: BOTH}, multi()
    )
    assert (found.image, found.source, needed[0]) == (PART, "release", TENANT_IMAGE)


def test_tenant_image_is_used_if_architectures_match():
    tenant = example_tenant()
    nodes = copy.deepcopy(tenant.nodes)
    for node in nodes:
        node["status"]["nodeInfo"]["architecture"] = "arm64"
    assert chosen(without_infra(), dataclasses.replace(tenant, nodes=nodes)).image == TENANT_IMAGE
    nodes[0]["status"]["nodeInfo"]["architecture"] = "amd64"
    assert chosen(without_infra(), dataclasses.replace(tenant, nodes=nodes)).image is None


def test_an_amd64_image_is_never_started_on_an_arm64_dpu():
    found = chosen(without_infra())
    assert (found.image, found.source, found.matched) == (None, "", False)
    assert "arm64" in found.message
    assert has_problem_and_hint(found.message)


def test_tenant_image_is_not_used_for_unknown_architecture():
    assert chosen(without_infra(nodes=()), multi()).image is None


def test_running_image_is_kept_if_none_matches():
    found = chosen(running(without_infra()))
    assert (found.image, found.version, found.source, found.matched) == (INFRA_IMAGE, "4.20.1", "running", False)
    assert has_problem_and_hint(found.message)
    assert "4.20.3" in found.message
    assert "4.20.1" in found.message


def test_running_image_of_the_tenants_release_matches():
    found = chosen(running(without_infra(), "4.20.3"))
    assert (found.image, found.source, found.matched) == (INFRA_IMAGE, "running", True)


def test_infra_upgrade_does_not_change_the_image():
    infra = running(example_infra(), "4.20.3")
    daemon_set = infra.infra_ovnkube.object
    assert daemon_set is not None
    daemon_set["metadata"]["annotations"]["release.openshift.io/version"] = "4.21.0"
    daemon_set["spec"]["template"]["spec"]["containers"][0]["image"] = "newer"
    assert chosen(infra).image == INFRA_IMAGE


def test_release_follows_the_daemon_set_not_the_target():
    tenant, version = changed(multi(), TenantKey.CLUSTER_VERSION)
    version["status"]["desired"]["version"] = "4.21.0"
    assert chosen(without_infra(), tenant).version == "4.20.3"
    assert chosen(without_infra(), at_release(tenant, "4.21.0")).version == "4.21.0"


def test_running_image_is_kept_if_release_is_unknown():
    tenant = dataclasses.replace(example_tenant(), objects={})
    assert chosen(running(example_infra()), tenant).image == INFRA_IMAGE
    assert chosen(example_infra(), tenant).image is None


def test_unreadable_infra_daemon_set_gives_no_image():
    infra = dataclasses.replace(example_infra(), infra_ovnkube=FORBIDDEN)
    assert chosen(infra).image is None
    assert ovnkube_image({"spec": {"template": {"spec": {"containers": ["x", {"name": "ovnkube-node"}]}}}}) == ""


def test_architecture_comes_from_node_info_or_label():
    nodes = (
        {"status": {"nodeInfo": {"architecture": "arm64"}}},
        {"metadata": {"labels": {"kubernetes.io/arch": "amd64"}}},
        {},
    )
    assert architectures(nodes) == {"arm64", "amd64"}


# registry lookups

A, B, C = ("sha256:" + digit * 64 for digit in "abc")
OVERRIDE = "registry.example.com/ovn:1"
PINNED = f"registry.example.com/ovn@{A}"
OCP = "quay.io/openshift-release-dev/ocp-release:4.20.3"
PART = f"quay.io/openshift-release-dev/ocp-v4.0-art-dev@{B}"
ARM = Lookup(digest=A, digests={"arm64": A})
AMD = Lookup(digest=A, digests={"amd64": A})
BOTH = Lookup(digest=A, digests={"amd64": B, "arm64": C})
RELEASE = Lookup(digest=A, digests={"arm64": A}, components={"ovn-kubernetes": PART}, version="4.20.3")
MULTI = Lookup(digest=A, digests={"amd64": B, "arm64": C}, components={"ovn-kubernetes": PART}, version="4.20.3-multi")
DEAD = Lookup(problem="quay.io: timed out after 15 s.")


the_tenant = functools.cache(example_tenant)
"""The example tenant, shared by the tests that do not modify it."""


def choose_with_lookups(infra, lookups=None, tenant=None, *, queries_registries=True):
    """Return the choice given these registry results, and the references that it needed."""
    infra = dataclasses.replace(infra, lookups=lookups or {}, queries_registries=queries_registries)
    tenant = tenant or the_tenant()
    lookups = lookups_for(infra)
    found = choose(infra, tenant, detect(tenant), infra.nodes, lookups)
    assert has_problem_and_hint(found.message) or found.matched
    assert found.note == "" or found.note.endswith(".")
    assert all(need.release == (":4.2" in need.reference) for need in lookups.needed)
    return found, [need.reference for need in lookups.needed]


def given(text=OVERRIDE, **changes):
    return dataclasses.replace(example_infra(ovnKubeImage=text), **changes)


def mixed():
    """Return an infra cluster whose pool has DPUs of two architectures."""
    infra = without_infra()
    nodes = copy.deepcopy(infra.nodes)
    nodes[0]["status"]["nodeInfo"]["architecture"] = "amd64"
    return dataclasses.replace(infra, nodes=nodes)


def test_no_lookup_if_the_infra_image_matches():
    found, needed = choose_with_lookups(example_infra())
    assert (found.source, needed) == ("infra", [])


def test_no_lookup_if_the_running_image_matches():
    infra = running(without_infra(), "4.20.3", PART, "release", "arm64")
    found, needed = choose_with_lookups(infra)
    assert (found.image, found.source, found.matched, needed) == (PART, "release", True, [])
    assert found.annotations[ORIGIN_ANNOTATION] == "release", "its origin is remembered"


def test_other_source_of_same_release_restarts_nothing():
    infra = running(example_infra(), "4.20.3", PART, "release", "arm64")
    assert choose_with_lookups(infra)[0].image == PART
    tenants = running(example_infra(), "4.20.3", TENANT_IMAGE, "tenant", "amd64,arm64")
    assert choose_with_lookups(tenants)[0].image == TENANT_IMAGE


def test_image_follows_a_change_in_its_source():
    infra = running(example_infra(), "4.20.3", PART, "infra", "arm64")
    assert choose_with_lookups(infra)[0].image == INFRA_IMAGE
    gone = running(without_infra(), "4.20.3", PART, "infra", "arm64")
    assert choose_with_lookups(gone)[0].image == PART


def test_tenant_images_architectures_are_looked_up():
    found, needed = choose_with_lookups(without_infra())
    assert (found.image, found.reason, needed) == (None, "AskingRegistries", [TENANT_IMAGE])
    found, needed = choose_with_lookups(without_infra(), {TENANT_IMAGE: BOTH})
    assert (found.image, found.source, found.matched, needed) == (TENANT_IMAGE, "tenant", True, [TENANT_IMAGE])


def test_running_image_is_kept_during_a_lookup():
    for lookups in ({}, {TENANT_IMAGE: AMD}, {TENANT_IMAGE: AMD, f"{OCP}-aarch64": RELEASE}):
        found, _ = choose_with_lookups(running(without_infra()), lookups)
        assert (found.image, found.source, found.reason) == (INFRA_IMAGE, "running", "AskingRegistries")
        assert (found.matched, found.version) == (False, "4.20.1")


def test_release_for_the_dpus_architecture_is_next():
    lookups = {TENANT_IMAGE: AMD, f"{OCP}-aarch64": RELEASE, PART: ARM}
    found, needed = choose_with_lookups(without_infra(), lookups)
    assert (found.image, found.source, found.version, found.matched) == (PART, "release", "4.20.3", True)
    assert found.architectures == {"arm64"}
    assert needed == [TENANT_IMAGE, f"{OCP}-aarch64", PART]


def test_multi_arch_release_is_accepted_too():
    lookups = {TENANT_IMAGE: AMD, f"{OCP}-aarch64": DEAD, f"{OCP}-multi": MULTI, PART: BOTH}
    assert choose_with_lookups(without_infra(), lookups)[0].image == PART


def test_unreachable_image_inherits_release_architecture():
    lookups = {TENANT_IMAGE: DEAD, f"{OCP}-aarch64": RELEASE, PART: DEAD}
    assert choose_with_lookups(without_infra(), lookups)[0].image == PART
    lookups[f"{OCP}-aarch64"] = dataclasses.replace(RELEASE, digests={"amd64": A})
    lookups[f"{OCP}-multi"] = DEAD
    assert choose_with_lookups(without_infra(), lookups)[0].image is None


def test_tenants_release_repository_is_tried_first():
    tenant, version = changed(example_tenant(), TenantKey.CLUSTER_VERSION)
    version["status"]["desired"]["image"] = f"mirror.example:5000/ocp/release@{C}"
    own = "mirror.example:5000/ocp/release:4.20.3"
    lookups = {TENANT_IMAGE: AMD, f"{own}-aarch64": DEAD, f"{own}-multi": DEAD}
    mirrors = {"quay.io/openshift-release-dev/ocp-release": ("mirror.example:5000/ocp/release",)}
    _, needed = choose_with_lookups(without_infra(image_mirrors=mirrors), lookups, tenant)
    assert needed == [TENANT_IMAGE, f"{own}-aarch64", f"{own}-multi", f"{OCP}-aarch64"]


@pytest.mark.parametrize(
    ("lookup", "detail"),
    [
        (DEAD, "could not be looked up: quay.io: timed out after 15 s"),
        (dataclasses.replace(RELEASE, version="4.20.4"), "is release '4.20.4'"),
        (dataclasses.replace(RELEASE, components={"etcd": PART}), "has no ovn-kubernetes"),
    ],
)
def test_each_failed_source_is_listed_with_its_reason(lookup, detail):
    infra = example_infra()
    assert infra.infra_ovnkube.object is not None
    infra.infra_ovnkube.object["metadata"]["annotations"]["release.openshift.io/version"] = "4.19.9"
    lookups = {TENANT_IMAGE: AMD, f"{OCP}-aarch64": lookup, f"{OCP}-multi": DEAD}
    found, _ = choose_with_lookups(running(infra), lookups)
    assert (found.image, found.source, found.matched, found.reason) == (INFRA_IMAGE, "running", False, None)
    assert found.message == (
        "No ovnkube image of release 4.20.3 for arm64 is known (the tenant's own image is for amd64 only; "
        f"infra runs 4.19.9; {OCP}-aarch64 {detail}; {OCP}-multi could not be looked up: quay.io: "
        "timed out after 15 s), "
        "so the DPUs keep running 4.20.1. Bring infra to release 4.20.3, or set spec.ovnKubeImage."
    )


def test_component_for_another_architecture_is_not_used():
    lookups = {TENANT_IMAGE: AMD, f"{OCP}-aarch64": RELEASE, f"{OCP}-multi": DEAD, PART: AMD}
    found, _ = choose_with_lookups(without_infra(), lookups)
    assert found.image is None
    assert f"ovn-kubernetes of {OCP}-aarch64 is for amd64 only" in found.message


def test_mixed_pool_needs_all_architectures():
    found, needed = choose_with_lookups(mixed(), {TENANT_IMAGE: ARM})
    assert (found.image, needed) == (None, [TENANT_IMAGE, f"{OCP}-multi"])
    assert choose_with_lookups(mixed(), {TENANT_IMAGE: BOTH})[0].image == TENANT_IMAGE
    assert choose_with_lookups(mixed(), {TENANT_IMAGE: ARM, f"{OCP}-multi": MULTI, PART: BOTH})[0].image == PART
    refused, _ = choose_with_lookups(mixed(), {TENANT_IMAGE: ARM, f"{OCP}-multi": MULTI, PART: ARM, OVERRIDE: ARM})
    assert refused.image is None


def test_new_architecture_in_the_pool_restarts_search():
    infra = running(mixed(), "4.20.3", PART, "release", "arm64")
    found, needed = choose_with_lookups(infra, {TENANT_IMAGE: BOTH})
    assert (found.image, needed) == (TENANT_IMAGE, [TENANT_IMAGE])


def test_no_lookup_without_a_node():
    found, needed = choose_with_lookups(without_infra(nodes=()))
    assert (found.image, needed) == (None, [])
    assert "no node that reports its architecture" in found.message


def test_version_that_is_not_a_valid_tag_is_skipped():
    _, needed = choose_with_lookups(without_infra(), {}, at_release(example_tenant(), "4.20.3+local"))
    assert needed == [TENANT_IMAGE]
    found, needed = choose_with_lookups(
        without_infra(), {TENANT_IMAGE: AMD}, at_release(example_tenant(), "4.20.3+local")
    )
    assert (found.image, needed) == (None, [TENANT_IMAGE])


def test_disabled_lookups_are_mentioned():
    found, needed = choose_with_lookups(without_infra(), queries_registries=False)
    assert (found.image, found.reason, needed) == (None, None, [TENANT_IMAGE])
    assert "the tenant's own image has not been looked up" in found.message
    found, needed = choose_with_lookups(without_infra(), {TENANT_IMAGE: AMD}, queries_registries=False)
    assert needed == [TENANT_IMAGE, f"{OCP}-aarch64"]
    assert f"{OCP}-aarch64 has not been looked up" in found.message


def test_suitable_tag_is_pinned_to_a_digest():
    infra = example_infra()
    assert infra.infra_ovnkube.object is not None
    infra.infra_ovnkube.object["spec"]["template"]["spec"]["containers"][0]["image"] = OVERRIDE
    assert choose_with_lookups(infra)[0].reason == "AskingRegistries"
    assert choose_with_lookups(infra, {OVERRIDE: ARM})[0].image == PINNED
    found, _ = choose_with_lookups(infra, {OVERRIDE: DEAD})
    assert (found.image, found.matched) == (OVERRIDE, True)
    assert found.note == (
        f"{OVERRIDE} is used by its tag: its registry could not be queried for its digest (quay.io: "
        "timed out after 15 s)."
    )
    assert choose_with_lookups(infra, queries_registries=False)[0].image == OVERRIDE
    pinned = running(infra, "4.20.3", PINNED, "infra", "arm64")
    assert choose_with_lookups(pinned) == (choose_with_lookups(pinned)[0], [])
    assert choose_with_lookups(pinned)[0].image == PINNED


# an override


def test_an_override_by_tag_becomes_a_digest():
    found, needed = choose_with_lookups(given(), {OVERRIDE: ARM})
    assert (found.image, found.source, found.origin, found.note) == (PINNED, "spec", OVERRIDE, "")
    assert found.annotations == {
        "release.openshift.io/version": "4.20.3",
        ORIGIN_ANNOTATION: OVERRIDE,
        ARCHITECTURES_ANNOTATION: "arm64",
    }
    assert needed == [OVERRIDE]


def test_override_is_used_if_its_registry_is_down():
    found, _ = choose_with_lookups(given(), {OVERRIDE: DEAD})
    assert (found.image, found.matched) == (OVERRIDE, True)
    assert "could not be queried for its digest" in found.note
    found, _ = choose_with_lookups(given(PINNED), {PINNED: DEAD})
    assert found.image == PINNED
    assert "could not be queried for its architecture" in found.note


def test_pinned_override_is_stable_without_lookups():
    infra = running(given(), "4.20.3", PINNED, OVERRIDE, "arm64")
    moved = Lookup(digest=B, digests={"arm64": B})
    for lookups in ({}, {OVERRIDE: DEAD}, {OVERRIDE: Lookup()}, {OVERRIDE: moved}):
        found, needed = choose_with_lookups(infra, lookups)
        assert (found.image, found.source, found.matched, needed) == (PINNED, "spec", True, [])


def test_pinned_override_of_unknown_architecture_stays():
    infra = running(given(), "4.20.3", PINNED, OVERRIDE)
    for lookups in ({}, {OVERRIDE: DEAD}):
        found, needed = choose_with_lookups(infra, lookups)
        assert (found.image, found.matched, needed) == (PINNED, True, [OVERRIDE])
    assert choose_with_lookups(infra, {OVERRIDE: AMD})[0].reason == "ImageRefused"


def test_override_is_pinned_once_its_registry_responds():
    infra = running(given(), "4.20.3", OVERRIDE, OVERRIDE)
    assert choose_with_lookups(infra, {OVERRIDE: DEAD})[0].image == OVERRIDE
    assert choose_with_lookups(infra)[0].image == OVERRIDE
    assert choose_with_lookups(infra, {OVERRIDE: ARM})[0].image == PINNED


def test_new_override_is_looked_up_before_it_is_used():
    infra = running(given("registry.example.com/ovn:2"), "4.20.3", PINNED, OVERRIDE, "arm64")
    found, needed = choose_with_lookups(infra)
    assert (found.image, needed) == (PINNED, ["registry.example.com/ovn:2"])
    assert choose_with_lookups(infra, {"registry.example.com/ovn:2": BOTH})[0].image == PINNED, "it is the same digest"
    moved = Lookup(digest=B, digests={"arm64": B})
    assert choose_with_lookups(infra, {"registry.example.com/ovn:2": moved})[0].image == f"registry.example.com/ovn@{B}"


def test_minor_upgrade_resolves_the_tag_again():
    infra = running(given(), "4.20.3", PINNED, OVERRIDE, "arm64")
    moved = Lookup(digest=B, digests={"arm64": B}, version="4.21")
    found, needed = choose_with_lookups(infra, {OVERRIDE: moved}, at_release(example_tenant(), "4.21.0"))
    assert (found.image, needed) == (f"registry.example.com/ovn@{B}", [OVERRIDE])


def test_override_for_another_architecture_is_rejected():
    found, _ = choose_with_lookups(running(given(), "4.20.3"), {OVERRIDE: AMD})
    assert (found.image, found.source, found.reason) == (INFRA_IMAGE, "running", "ImageRefused")
    assert found.message == (
        f"The image {OVERRIDE} of spec.ovnKubeImage is for amd64, while the pool's DPUs are arm64, so the DPUs keep "
        "running 4.20.3. Set an image for arm64, or remove the setting."
    )
    assert choose_with_lookups(given(), {OVERRIDE: AMD})[0].image is None
    assert choose_with_lookups(given(nodes=()), {OVERRIDE: AMD})[0].image == PINNED, (
        "there is no DPU whose architecture could conflict"
    )
    assert choose_with_lookups(given(nodes=mixed().nodes), {OVERRIDE: AMD})[0].image is None, (
        "some DPUs could not run it"
    )


def test_override_of_another_minor_release_is_rejected():
    old = dataclasses.replace(ARM, version="4.19")
    found, _ = choose_with_lookups(running(given()), {OVERRIDE: old})
    assert (found.image, found.reason) == (INFRA_IMAGE, "ImageRefused")
    assert "is of release 4.19, while the tenant has 4.20.3" in found.message
    assert choose_with_lookups(given(), {OVERRIDE: dataclasses.replace(ARM, version="4.20")})[0].image == PINNED


def test_invalid_override_is_rejected():
    found, needed = choose_with_lookups(running(given("not a reference")))
    assert (found.image, found.reason, needed) == (INFRA_IMAGE, "ImageRefused", [])
    assert "The value 'not a reference' in spec.ovnKubeImage is not a valid image reference" in found.message


def test_the_operators_environment_is_an_override_too():
    infra = dataclasses.replace(example_infra(), images={"ovnkube": OVERRIDE})
    assert choose_with_lookups(infra, {OVERRIDE: ARM})[0].image == PINNED
    assert "of the operator's environment is for amd64" in choose_with_lookups(infra, {OVERRIDE: AMD})[0].message


def test_removed_override_is_replaced():
    infra = running(example_infra(), "4.20.3", PINNED, OVERRIDE, "arm64")
    assert choose_with_lookups(infra)[0].image == INFRA_IMAGE
    searching = running(without_infra(), "4.20.3", PINNED, OVERRIDE, "arm64")
    found, needed = choose_with_lookups(searching)
    assert (found.image, found.matched, needed) == (PINNED, True, [TENANT_IMAGE])


# properties that hold for any registry results

LOOKUPS = st.sampled_from([Lookup(), DEAD, ARM, AMD, BOTH, RELEASE, MULTI, dataclasses.replace(ARM, version="4.19")])
REFERENCES = st.sampled_from([OVERRIDE, PINNED, TENANT_IMAGE, PART, f"{OCP}-aarch64", f"{OCP}-multi"])
WORLDS = st.sampled_from(
    [functools.cache(make) for make in (example_infra, without_infra, mixed, given, lambda: given(PINNED))]
)
RUNNING = st.sampled_from(
    [
        None,
        ("4.20.3", PINNED, OVERRIDE, "arm64"),
        ("4.20.1", INFRA_IMAGE, "infra", "arm64"),
        ("4.20.3", PART, "release", ""),
    ]
)


@hypothesis.given(
    make=WORLDS,
    live=RUNNING,
    lookups=st.dictionaries(REFERENCES, LOOKUPS, max_size=6),
    queries_registries=st.booleans(),
)
def test_incompatible_image_is_never_started(make, live, lookups, *, queries_registries):
    infra = make() if live is None else running(make(), *live)
    found, needed = choose_with_lookups(infra, lookups, queries_registries=queries_registries)
    before = ovnkube_image(next(iter(infra.live.values()), None))
    if found.image and found.image != before:
        messages = [
            lookup
            for text, lookup in lookups.items()
            if text in needed and found.image in (text, f"{text.rpartition(':')[0]}@{lookup.digest}")
        ]
        for lookup in messages:
            assert lookup.problem or not lookup.digest or architectures(infra.nodes) <= set(lookup.digests)
        assert found.version == "4.20.3"
    if before:
        assert found.image, "a running image is never removed"
    # Planning again with the chosen image needs no new lookups and makes the same choice.
    if found.image and found.matched and not found.note and found.architectures:
        again = running(infra, found.version, found.image, found.origin, ",".join(found.architectures))
        assert choose_with_lookups(again, lookups, queries_registries=queries_registries)[0].image == found.image
    assert len(set(needed)) == len(needed)
