"""Tests for when the DPUs follow the tenant's upgrade, and how many do so at once."""

import itertools

import pytest

from dpu_operator.model.clusters import UNSEEN_TENANT, TenantKey
from dpu_operator.plan.pods.rollout import (
    HUNG_ANNOTATION,
    Following,
    UpgradePhase,
    behind,
    follow,
    is_newer,
    max_unavailable,
    tenant_phase,
)
from dpu_operator.plan.tenant.topology import detect
from tests.unit.operator.plan.plan_inputs import changed, has_problem_and_hint, with_object
from tests.unit.operator.plan.pods.upgrading_tenant import NEW, OLD, following, tenant, workload

PHASES = {
    "all is done": (tenant(), UpgradePhase.SETTLED, ""),
    "a goal": (
        tenant(goal=NEW),
        UpgradePhase.ANNOUNCED,
        "is about to move from release 4.20.3 to 4.21.0, and its nodes have not begun",
    ),
    "only the hosts": (
        tenant(NEW, goal=NEW),
        UpgradePhase.NODES,
        "from release 4.20.3 to 4.21.0: its nodes are being updated",
    ),
    "half of the nodes": (
        tenant(NEW, NEW, goal=NEW, new=2),
        UpgradePhase.NODES,
        "its nodes are being updated (2 of 4), and its control plane comes after",
    ),
    "all nodes": (
        tenant(NEW, NEW, goal=NEW),
        UpgradePhase.CONTROL_PLANE,
        "its nodes are done, and its control plane is next",
    ),
    "up": (tenant(NEW, NEW, NEW, NEW), UpgradePhase.SETTLED, ""),
    "the hosts late": (
        tenant(OLD, NEW, OLD, NEW),
        UpgradePhase.PEERS_BEHIND,
        "its ovnkube-node-dpu-host on the hosts of the DPUs still has 4.20.3",
    ),
    "without a goal": (tenant(NEW, OLD, OLD, ""), UpgradePhase.NODES, "from release 4.20.3 to 4.21.0"),
    "no dpu-host": (tenant("", NEW, OLD, NEW), UpgradePhase.CONTROL_PLANE, "its control plane is next"),
    "rollback, at the start": (
        tenant(OLD, NEW, NEW, OLD),
        UpgradePhase.CONTROL_PLANE,
        "from release 4.21.0 to 4.20.3: its control plane goes first",
    ),
    "rollback, in progress": (
        tenant(OLD, NEW, OLD, OLD, done=False),
        UpgradePhase.CONTROL_PLANE,
        "its control plane goes first",
    ),
    "rollback, then the nodes": (
        tenant(OLD, NEW, OLD, OLD),
        UpgradePhase.NODES,
        "its nodes are being updated, after its control plane",
    ),
    "rollback, masters not visible": (tenant(OLD, NEW, "", OLD), UpgradePhase.NODES, "its nodes are being updated"),
}


@pytest.mark.parametrize("case", PHASES)
def test_tenant_phase_follows_from_component_releases(case):
    world, phase, expected = PHASES[case]
    found = tenant_phase(world, detect(world).version)
    assert found.phase is phase
    assert expected in found.description
    assert bool(found.description) == bool(expected)
    assert found.description[:1].isupper() or not expected


def test_hung_tenant_rollout_is_reported():
    world, node_set = changed(tenant(NEW, NEW, goal=NEW, new=3), TenantKey.NODE_DAEMON_SET)
    node_set["metadata"]["annotations"][HUNG_ANNOTATION] = ""
    assert "(3 of 4), which its network operator reports as hung" in tenant_phase(world, NEW).description


def test_central_ovn_has_its_control_plane_in_a_daemon_set():
    world = with_object(tenant(NEW, NEW, "", NEW), TenantKey.MASTER_DAEMON_SET, workload(OLD, kind="DaemonSet"))
    assert tenant_phase(world, NEW).phase is UpgradePhase.CONTROL_PLANE
    world = with_object(world, TenantKey.MASTER_DAEMON_SET, workload(NEW, kind="DaemonSet"))
    assert tenant_phase(world, NEW).control_plane_done


def test_stale_status_does_not_count_as_done():
    plane = workload(NEW)
    plane["status"]["observedGeneration"] = 3
    world = with_object(tenant(NEW, NEW, NEW, NEW), TenantKey.CONTROL_PLANE, plane)
    assert not tenant_phase(world, NEW).control_plane_done


def test_on_upgrade_dpus_follow_their_hosts():
    assert following(tenant(goal=NEW)).release == OLD
    assert following(tenant(OLD, NEW, goal=NEW)).release == OLD, "the other nodes are not their peers"
    for world in (tenant(NEW, goal=NEW), tenant(NEW, NEW, goal=NEW), tenant(NEW, NEW, NEW, NEW)):
        assert following(world).release == NEW
        assert following(world).hold is None


def test_on_downgrade_the_control_plane_goes_first():
    for world in (tenant(OLD, NEW, NEW, OLD), tenant(OLD, NEW, OLD, OLD, done=False)):
        found = following(world, running=NEW)
        assert found.release == NEW
        assert found.hold is not None
        assert found.hold.reason == "WaitingForControlPlane"
        assert has_problem_and_hint(found.hold.message)
        assert NEW in found.hold.message
        assert OLD in found.hold.message
    for world in (
        tenant(OLD, NEW, OLD, OLD),
        tenant(OLD, OLD, OLD, OLD),
        tenant(OLD, OLD, "", OLD),  # its nodes are released only after the control plane
        tenant("", OLD, NEW, OLD),
    ):
        assert following(world, running=NEW) == Following(OLD, tenant_phase(world, OLD))


def test_order_holds_for_every_combination_of_releases():
    """The DPUs get their hosts' release or keep their own, and are downgraded only after the control plane."""
    releases = ("4.20.3", "4.21.0", "4.22.1")
    for peers, nodes, control, running in itertools.product(releases, releases, (*releases, ""), releases):
        found = following(tenant(peers, nodes, control, peers), running)
        assert found.release in (peers, running)
        assert (found.hold is not None) == (found.release != peers)
        assert found.hold is None or is_newer(running, peers)
        if is_newer(running, found.release):
            assert peers in (control, nodes)
        if is_newer(found.release, running):
            assert found.release == peers


def test_unknown_release_is_not_held_back():
    assert following(tenant(OLD, NEW, NEW, OLD), running="").hold is None
    unread = UNSEEN_TENANT
    assert follow(unread, detect(unread), OLD) == Following("", tenant_phase(unread, ""))


@pytest.mark.parametrize(
    ("newer", "older"),
    [
        ("4.21.0", "4.20.9"),
        ("4.20.10", "4.20.9"),
        ("5.0.0", "4.22.30"),
        ("4.21.0", "4.21.0-rc.1"),
        ("4.21.0-rc.10", "4.21.0-rc.9"),
        ("4.21.0-rc.1", "4.21.0-ec.5"),
        ("4.21.0-rc.1", "4.21.0-0.nightly-2026-05-20-120000"),
        ("4.21.0-0.nightly-2026-05-20-120000", "4.21.0-0.nightly-2026-05-19-120000"),
        ("4.21.0-rc.1.1", "4.21.0-rc.1"),
    ],
)
def test_releases_are_ordered_by_semantic_versioning(newer, older):
    assert is_newer(newer, older)
    assert not is_newer(older, newer)
    assert not is_newer(newer, newer)
    assert not is_newer(f"{older}+build", older)


def pool(given):
    return {"spec": {} if given is None else {"maxUnavailable": given}}


@pytest.mark.parametrize(
    ("given", "machines", "allowed"),
    [
        (None, 30, 1), (1, 30, 1), (5, 30, 5), (0, 30, 1), ("3", 30, 3),
        ("10%", 30, 3), ("10%", 19, 1), ("10%", 5, 1), ("0%", 30, 1), ("100%", 30, 30), ("10%", 0, 1),
    ],
)  # fmt: skip
def test_max_unavailable_is_computed_like_the_mcos(given, machines, allowed):
    assert max_unavailable(pool(given), machines) == (allowed, "")


@pytest.mark.parametrize(
    "given", ["lots", "-1", -3, "101%", "10 %", True, [1], {"a": 1}, 1.5, "\N{ARABIC-INDIC DIGIT ONE}%"]
)
def test_invalid_max_unavailable_is_one_and_reported(given):
    allowed, message = max_unavailable(pool(given), 30)
    assert allowed == 1
    assert has_problem_and_hint(message)


def test_max_unavailable_is_one_without_a_pool():
    assert max_unavailable(None, 0) == (1, "")


def pod(dpu, image):
    return {
        "metadata": {"name": f"pod-{dpu}"},
        "spec": {"nodeName": dpu},
        "status": {
            "containerStatuses": [{"name": "nbdb", "image": "n"}, {"name": "ovnkube-controller", "image": image}]
        },
    }


def test_old_revision_with_another_image_is_behind():
    pods = [pod("dpu-0", "new"), pod("dpu-1", "old"), pod("dpu-2", "new"), pod("dpu-3", "")]
    assert behind(pods, current=frozenset({"pod-dpu-0"}), image="new") == ("dpu-1",)
    # A runtime may report the image under another name. The pods of the current revision show which.
    assert behind(pods, current=frozenset({"pod-dpu-0"}), image="the registry's name") == ("dpu-1",)
    everything = [*pods]
    assert behind(everything, current=frozenset(f"pod-dpu-{i}" for i in range(4)), image="x") == ()
