"""Which references must be looked up, and where a release may be found."""

import dataclasses

import pytest

from dpu_operator.model.clusters import UNSEEN_TENANT, TenantKey
from dpu_operator.model.image_references import Lookup, LookupNeeded
from dpu_operator.observe.systemd_tree import load_tree
from dpu_operator.plan import compose
from dpu_operator.plan.ovnkube.image import lookups_for
from dpu_operator.plan.ovnkube.image_lookups import DEFAULT_RELEASES, pending, release_images, same_release
from tests.unit.operator.plan.plan_inputs import (
    ABSENT,
    TENANT_IMAGE,
    changed,
    example_infra,
    example_tenant,
    with_object,
)

DIGEST = "sha256:" + "0a" * 32


def needed(infra, tenant=None):
    return compose.plan(infra, tenant or example_tenant(), tree=load_tree({})).lookups_needed


def test_plan_lists_only_the_lookups_it_needs():
    infra = dataclasses.replace(example_infra(), queries_registries=True)
    assert needed(infra) == ()
    searching = dataclasses.replace(infra, infra_ovnkube=ABSENT)
    assert needed(searching) == (LookupNeeded(TENANT_IMAGE),)
    amd = dataclasses.replace(searching, lookups={TENANT_IMAGE: Lookup(digest=DIGEST, digests={"amd64": DIGEST})})
    assert needed(amd) == (LookupNeeded(TENANT_IMAGE), LookupNeeded(f"{DEFAULT_RELEASES}:4.20.3-aarch64", release=True))


def test_unsupported_tenant_needs_no_lookups():
    tenant, network = changed(example_tenant(), TenantKey.OPERATOR_NETWORK)
    network["spec"]["clusterNetwork"] = [{"cidr": "fd01::/48"}]
    infra = dataclasses.replace(example_infra(), infra_ovnkube=ABSENT, queries_registries=True)
    assert needed(infra, tenant) == ()
    assert needed(infra, UNSEEN_TENANT) == ()


@pytest.mark.parametrize(
    ("image", "names"),
    [
        ("mirror.example:5000/ocp/release@" + DIGEST, ["mirror.example:5000/ocp/release", DEFAULT_RELEASES]),
        ("mirror.example/ocp/release:4.20.3-x86_64", ["mirror.example/ocp/release", DEFAULT_RELEASES]),
        (f"{DEFAULT_RELEASES}@{DIGEST}", [DEFAULT_RELEASES]),
        ("not a reference", [DEFAULT_RELEASES]),
        (None, [DEFAULT_RELEASES]),
    ],
)
def test_release_is_sought_in_tenant_and_default_repos(image, names):
    tenant, version = changed(example_tenant(), TenantKey.CLUSTER_VERSION)
    version["status"]["desired"]["image"] = image
    expected = [f"{name}:4.20.3-{end}" for name in names for end in ("aarch64", "multi")]
    assert list(release_images(tenant, "4.20.3", {"arm64"})) == expected


@pytest.mark.parametrize(
    ("needed", "ends"),
    [
        ({"arm64"}, ["aarch64", "multi"]),
        ({"amd64"}, ["x86_64", "multi"]),
        ({"s390x"}, ["s390x", "multi"]),
        ({"ppc64le"}, ["ppc64le", "multi"]),
        ({"riscv64"}, ["multi"]),
        ({"amd64", "arm64"}, ["multi"]),
        (set(), []),
    ],
)
def test_the_tag_ends_with_the_architecture(needed, ends):
    tenant = with_object(example_tenant(), TenantKey.CLUSTER_VERSION, ABSENT)
    assert list(release_images(tenant, "4.20.3", needed)) == [f"{DEFAULT_RELEASES}:4.20.3-{end}" for end in ends]


def test_invalid_tag_version_has_no_release_image():
    for version in ("4.20.3+x", "4 20", "", "-4.20", "4" * 130):
        assert list(release_images(example_tenant(), version, {"arm64"})) == [], version


def test_release_version_may_have_a_multi_suffix():
    assert same_release("4.20.3", "4.20.3")
    assert same_release("4.20.3-multi", "4.20.3")
    assert not same_release("4.20.30", "4.20.3")
    assert not same_release("4.20.3-multi-multi", "4.20.3")
    assert not same_release("", "4.20.3")


def test_needed_lookups_are_recorded_once_in_order():
    lookups = lookups_for(dataclasses.replace(example_infra(), lookups={"b": Lookup(problem="No.")}))
    assert lookups.request("a", release=True) is None
    assert lookups.request("b") == Lookup(problem="No.")
    assert lookups.request("a", release=True) is None
    assert lookups.needed == (LookupNeeded("a", release=True), LookupNeeded("b"))
    assert pending(lookups_for(dataclasses.replace(example_infra(), queries_registries=True)).request("a")), (
        "a pending lookup is transient"
    )


def test_lookup_is_pending_without_digest_or_problem():
    assert pending(Lookup())
    assert not pending(Lookup(digest=DIGEST))
    assert not pending(Lookup(problem="No."))
    assert not pending(None)
