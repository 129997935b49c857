"""Tests for what `check --upgrade-to` reports before a tenant is upgraded."""

import copy
import dataclasses

import pytest

from dpu_operator.commands.check.plan.upgrade import upgrade_lines
from dpu_operator.model.checks import CheckResult
from dpu_operator.model.clusters import UNSEEN_TENANT, Seen, TenantKey, Visibility
from dpu_operator.model.image_references import Lookup
from dpu_operator.plan.ovnkube.image_search import ovnkube_image
from dpu_operator.plan.tenant.topology import VERSION_ANNOTATION
from tests.unit.operator.example_world import OPERAND, healthy
from tests.unit.operator.plan.plan_inputs import (
    at_release,
    central_tenant,
    changed,
    example_infra,
    example_tenant,
    single_zone_tenant,
)
from tests.unit.operator.plan.pods import upgrading_tenant


def lines(release, tenant=None, infra=None):
    found = upgrade_lines(infra or example_infra(), tenant or at_release(example_tenant(), "4.20.3"), release)
    return {line.name: line for line in found}


def infra_at_release(release, **spec):
    infra = copy.deepcopy(example_infra(**spec))
    assert infra.infra_ovnkube.object is not None
    infra.infra_ovnkube.object["metadata"].setdefault("annotations", {})[VERSION_ANNOTATION] = release
    return infra


@pytest.mark.parametrize(
    ("tenant", "release", "state", "expected"),
    [
        (at_release(example_tenant(), "4.20.3"), "4.20.3", CheckResult.OK, "already"),
        (at_release(example_tenant(), "4.20.3"), "4.20.9", CheckResult.OK, "can follow from 4.20.3 to 4.20.9"),
        (at_release(example_tenant(), "4.20.3"), "4.22.0", CheckResult.OK, "can follow"),
        (at_release(example_tenant(), "4.23.1"), "5.0.0", CheckResult.OK, "can follow"),
        (at_release(example_tenant(), "4.21.1"), "4.20.3", CheckResult.OK, "control plane goes first"),
        (at_release(example_tenant(), "4.20.3"), "4.19.3", CheckResult.MISSING, "lose their network with 4.19"),
        (central_tenant("4.12.9"), "4.13.1", CheckResult.OK, "can follow"),
        (
            central_tenant("4.13.9"),
            "4.14.1",
            CheckResult.MISSING,
            "lose their network with 4.14. Before that, remove label",
        ),
        (
            central_tenant("4.13.9"),
            "4.20.1",
            CheckResult.MISSING,
            "lose their network with 4.14 to 4.19. Before that, remove label",
        ),
        (single_zone_tenant(), "4.20.1", CheckResult.MISSING, "with 4.15 to 4.19"),
        (at_release(example_tenant(), "4.16.1"), "4.20.1", CheckResult.OK, "can follow"),
    ],
)
def test_unsupported_release_on_the_path_is_reported(tenant, release, state, expected):
    found = lines(release, tenant)["upgrade"]
    assert (found.result, expected in found.message) == (state, True), found.message


@pytest.mark.parametrize(
    ("now", "release", "minors"),
    [
        ("4.20.3", "4.20.9", ""),
        ("4.20.3", "4.21.0", ""),
        ("4.20.3", "4.22.0", "4.21"),
        ("4.20.3", "4.23.0", "4.21, 4.22"),
    ],
)
def test_every_intermediate_minor_release_is_named(now, release, minors):
    message = lines(release, at_release(example_tenant(), now))["upgrade"].message
    assert (f"The tenant goes through {minors}, where the DPUs need an image as well" in message) is bool(minors), (
        message
    )


def test_path_to_the_next_major_release_is_unknown():
    message = lines("5.0.0", at_release(example_tenant(), "4.20.3"))["upgrade"].message
    assert "If the tenant goes through other minor releases" in message


def test_intermediate_release_prefers_infras_version():
    tenant, version = changed(at_release(example_tenant(), "4.20.3"), TenantKey.CLUSTER_VERSION)
    version["status"]["availableUpdates"] = [{"version": each} for each in ("4.21.9", "4.21.10", "4.20.30")]
    assert "such as 4.21.10." in lines("4.22.0", tenant)["upgrade"].message
    assert "such as 4.21.7." in lines("4.22.0", tenant, infra_at_release("4.21.7"))["upgrade"].message


def test_minor_downgrade_is_reported_as_unsupported():
    tenant = at_release(example_tenant(), "4.21.4")
    assert "does not support" in lines("4.20.3", tenant)["upgrade"].message
    assert "does not support" not in lines("4.21.3", tenant)["upgrade"].message


@pytest.mark.parametrize("field", ["availableUpdates", "conditionalUpdates"])
def test_release_that_is_not_offered_is_reported(field):
    tenant, version = changed(at_release(example_tenant(), "4.20.3"), TenantKey.CLUSTER_VERSION)
    entry = {"version": "4.20.8"}
    version["status"][field] = [entry if field == "availableUpdates" else {"release": entry}]
    assert "does not offer now" in lines("4.21.0", tenant)["upgrade"].message
    assert "does not offer" not in lines("4.20.8", tenant)["upgrade"].message


def test_image_needs_the_release_in_the_infra_cluster():
    assert lines("4.21.0", infra=infra_at_release("4.21.0"))["next image"].result is CheckResult.OK
    late = lines("4.21.0", infra=infra_at_release("4.20.3"))["next image"]
    assert late.result is CheckResult.UNKNOWN
    assert "upgrade infra first" in late.message


def test_image_override_would_stay():
    found = lines("4.21.0", infra=infra_at_release("4.21.0", ovnKubeImage="example.com/ovnkube:v1"))["next image"]
    assert found.result is CheckResult.MISSING
    assert "spec.ovnKubeImage is set to example.com/ovnkube:v1" in found.message


class Same(dict):
    """A lookup table that returns the same result for every image reference."""

    def __init__(self, lookup):
        super().__init__()
        self._lookup = lookup

    def get(self, _reference, _default=None):
        return self._lookup


def with_lookup(lookup, infra):
    return dataclasses.replace(infra, lookups=Same(lookup), queries_registries=True)


OVERRIDE = "example.com/ovnkube:v1"
LOOKUP_4_21 = Lookup(digest="sha256:" + 64 * "a", digests={"arm64": "sha256:" + 64 * "a"}, version="4.21")


@pytest.mark.parametrize(
    ("lookup", "release", "state"),
    [
        (LOOKUP_4_21, "4.21.0", CheckResult.OK),
        (LOOKUP_4_21, "4.22.0", CheckResult.MISSING),
        (LOOKUP_4_21, "4.20.9", CheckResult.MISSING),
        (dataclasses.replace(LOOKUP_4_21, version=""), "4.21.0", CheckResult.MISSING),
        (dataclasses.replace(LOOKUP_4_21, digests={"amd64": LOOKUP_4_21.digest}), "4.21.0", CheckResult.MISSING),
        (Lookup(problem="example.com: timed out.", unavailable=True), "4.21.0", CheckResult.UNKNOWN),
        (Lookup(problem="example.com: image not found."), "4.21.0", CheckResult.MISSING),
    ],
)
def test_image_override_must_match_the_target_release(lookup, release, state):
    infra = with_lookup(lookup, infra_at_release("4.20.3", ovnKubeImage=OVERRIDE))
    found = lines(release, infra=infra)["next image"]
    assert found.result is state, found.message
    assert OVERRIDE.partition(":")[0] in found.message


def test_installation_image_override_would_stay():
    infra = dataclasses.replace(infra_at_release("4.21.0"), images={"ovnkube": OVERRIDE})
    found = lines("4.21.0", infra=infra)["next image"]
    assert (found.result, "RELATED_IMAGE_OVNKUBE" in found.message) == (CheckResult.MISSING, True)


def test_newer_infra_gets_no_upgrade_advice():
    not_found = Lookup(problem="quay.io: image not found.")
    found = lines("4.21.0", infra=with_lookup(not_found, infra_at_release("4.22.0")))["next image"]
    assert (found.result, "upgrade infra" in found.message) == (CheckResult.MISSING, False)


def test_multi_arch_release_needs_no_registry_lookup():
    tenant, version = changed(at_release(example_tenant(), "4.20.3"), TenantKey.CLUSTER_VERSION)
    version["status"]["desired"]["architecture"] = "Multi"
    dead = Lookup(problem="quay.io: timed out.", unavailable=True)
    for infra in (infra_at_release("4.20.3"), with_lookup(dead, infra_at_release("4.20.3"))):
        found = lines("4.21.0", tenant, infra)["next image"]
        assert (found.result, "tenant's own images" in found.message) == (CheckResult.OK, True)


@pytest.mark.parametrize(
    ("present", "release", "warns"),
    [("4.20.3", "4.21.0", False), ("4.21.3", "4.22.0", True), ("4.22.3", "5.0.1", True), ("4.23.1", "4.23.2", False)],
)
def test_first_release_with_leases_is_announced(present, release, warns):
    tenant = upgrading_tenant.tenant(present, present, present, present)
    assert ("first release with Leases" in lines(release, tenant)["next hosts"].message) == warns


def test_rollout_pace_and_unready_dpus_are_reported():
    infra = copy.deepcopy(example_infra())
    for node in infra.nodes:
        node["status"]["conditions"] = [{"type": "Ready", "status": "True"}]
    healthy_line = lines("4.21.0", infra=infra)["next hosts"]
    assert healthy_line.result is CheckResult.OK
    assert healthy_line.message.startswith(
        "3 DPUs restart their ovnkube: one first, then one after the other, the next when"
    )
    assert infra.pool.object is not None
    infra.pool.object["spec"]["maxUnavailable"] = 2
    assert "one first, then 2 at a time" in lines("4.21.0", infra=infra)["next hosts"].message
    infra.nodes[1]["status"]["conditions"][0]["status"] = "Unknown"
    unavailable_line = lines("4.21.0", infra=infra)["next hosts"]
    assert unavailable_line.result is CheckResult.MISSING
    assert "dpu-1 is not Ready" in unavailable_line.message


def test_dpus_on_the_target_release_do_not_restart():
    world = healthy()
    there = lines("4.20.3", world.tenant, world.infra())
    assert ovnkube_image(world.live(OPERAND)) in there["next image"].message
    assert "run 4.20.3 already" in there["next hosts"].message
    assert "already" not in lines("4.20.9", world.tenant, world.infra())["next hosts"].message


def test_unread_tenant_gives_only_unknown_results():
    blind = dataclasses.replace(example_infra(), nodes=(), pool=Seen(Visibility.FORBIDDEN))
    assert {line.result for line in lines("4.21.0", UNSEEN_TENANT, blind).values()} == {CheckResult.UNKNOWN}
