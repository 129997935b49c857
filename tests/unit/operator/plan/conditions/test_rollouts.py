"""Tests for the conditions about the DPUs' DaemonSet: its rollout, the DPUs that wait, and its release."""

import dataclasses

import pytest

from dpu_operator.model.objects import FIELD_MANAGER, MANAGED_BY_LABEL, OWNER_ANNOTATION
from dpu_operator.model.planned import Problem, Truth
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.conditions import version_aligned
from dpu_operator.plan.conditions.ovnkube_ready import of_daemon_set
from dpu_operator.plan.ovnkube.image import ImageChoice, daemon_set_ref
from dpu_operator.plan.ovnkube.namespace_objects import Desired
from dpu_operator.plan.pods.pace import unless_held
from dpu_operator.plan.pods.rollout import max_unavailable_pods
from dpu_operator.plan.pods.waiting import UnreadyDpu
from dpu_operator.plan.tenant.topology import detect
from tests.unit.operator.plan.conditions.healthy_situation import situation
from tests.unit.operator.plan.delivery.healthy_infra import healthy_infra
from tests.unit.operator.plan.plan_inputs import has_problem_and_hint, planned
from tests.unit.operator.plan.pods.upgrading_tenant import NEW, OLD, following, tenant

OWNER = "tenant-1/cluster"


def daemon_set(wanted=5, updated=5, ready=5, max_unavailable=1):
    return {
        "kind": "DaemonSet",
        "metadata": {
            "name": "ovnkube-node",
            "generation": 2,
            "labels": {MANAGED_BY_LABEL: FIELD_MANAGER},
            "annotations": {OWNER_ANNOTATION: OWNER},
        },
        "spec": {"updateStrategy": {"rollingUpdate": {"maxUnavailable": max_unavailable}}},
        "status": {
            "observedGeneration": 2,
            "desiredNumberScheduled": wanted,
            "updatedNumberScheduled": updated,
            "numberReady": ready,
        },
    }


def wait(dpu, reason="OvnKubeFailing", *, current=True, late=False):
    return UnreadyDpu(dpu, reason, "its ovnkube says so", "Fix it", current=current, late=late)


def ready(live, *waits, note=""):
    ref = daemon_set_ref("tenant-1")
    infra = dataclasses.replace(healthy_infra(), live={ref: live})
    condition = of_daemon_set(infra, ref, None, waits=waits, note=note)
    assert condition.type == "OvnKubeReady"
    assert has_problem_and_hint(condition.message) or condition.status is Truth.TRUE
    return condition


def test_stopped_rollout_names_the_broken_dpu():
    condition = ready(daemon_set(updated=2, ready=4), wait("dpu-1"))
    assert condition.reason == "RolloutStopped"
    assert condition.message == (
        "The rollout has stopped at 2 of 5 DPUs, since dpu-1 does not come back. "
        "dpu-1: its ovnkube says so. Fix it. The rollout then resumes automatically."
    )


@pytest.mark.parametrize(
    ("waits", "reason"),
    [
        ((wait("dpu-1", "WaitingForHost"),), "RollingOut"),
        ((wait("dpu-1", "WaitingForHost", late=True),), "RolloutStopped"),
        ((wait("dpu-1", "SomePodsNotReady"),), "RollingOut"),
        ((wait("dpu-1", "SomePodsNotReady", late=True),), "RolloutStopped"),
        ((wait("dpu-1", "DpuAway", current=False),), "RollingOut"),
        ((wait("dpu-1", "DpuAway", current=False, late=True),), "RolloutStopped"),
        # The DaemonSet controller is about to replace this pod in any case.
        ((wait("dpu-1", current=False),), "OvnKubeFailing"),
        ((wait("dpu-1", "SomePodsNotReady", current=False, late=True),), "RollingOut"),
        ((), "RollingOut"),
    ],
)
def test_rollout_is_stopped_only_by_a_stuck_dpu(waits, reason):
    condition = ready(daemon_set(updated=2, ready=4), *waits)
    assert condition.reason == reason
    assert not waits or "dpu-1: its ovnkube says so. Fix it." in condition.message


@pytest.mark.parametrize(
    ("max_unavailable", "reason"), [(2, "OvnKubeFailing"), (1, "RolloutStopped"), ("21%", "OvnKubeFailing")]
)
def test_rollout_continues_within_max_unavailable(max_unavailable, reason):
    assert ready(daemon_set(updated=2, ready=4, max_unavailable=max_unavailable), wait("dpu-1")).reason == reason
    both = ready(daemon_set(updated=2, ready=3, max_unavailable=max_unavailable), wait("dpu-1"), wait("dpu-3"))
    assert both.reason == "RolloutStopped"
    assert "since dpu-1 and dpu-3 do not come back" in both.message


def test_worst_wait_is_shown_and_the_rest_counted():
    waits = [wait(f"dpu-{i}") for i in range(6)] + [wait("dpu-7", "WaitingForHost"), wait("dpu-8", "DpuAway")]
    condition = ready(daemon_set(12, 12, 4), *waits)
    assert condition.reason == "OvnKubeFailing"
    assert condition.message == (
        "4 of 12 pods of ovnkube-node are ready. dpu-0: its ovnkube says so. Fix it. "
        "Also affected: dpu-1, dpu-2, dpu-3 and 2 more. 2 others wait for something else."
    )


@pytest.mark.parametrize(
    "reason", ["DpuAway", "WaitingForHost", "WaitingForClusterManager", "WaitingForAgent", "WaitingForMapping"]
)
def test_waiting_dpu_sets_the_reason(reason):
    for serving in (4, 0):
        assert ready(daemon_set(ready=serving), wait("dpu-1", reason)).reason == reason


def test_fallback_reason_is_the_ready_count():
    assert ready(daemon_set(ready=4), wait("dpu-1", "SomePodsNotReady")).reason == "SomePodsNotReady"
    none = ready(daemon_set(ready=0), wait("dpu-1", "SomePodsNotReady"))
    assert (none.reason, none.message.split(".")[0]) == ("NoPodReady", "None of 5 pods of ovnkube-node is ready")
    assert "oc describe pod" in ready(daemon_set(ready=4)).message


def test_rollout_note_is_always_appended():
    for live in (daemon_set(), daemon_set(ready=3)):
        assert ready(live, note="It can't be read. Write it.").message.endswith(" It can't be read. Write it.")


@pytest.mark.parametrize(("given", "max_unavailable"), [(2, 2), ("50%", 3), ("1%", 1), (None, 1), (True, 1), (0, 1)])
def test_max_unavailable_matches_the_controller(given, max_unavailable):
    assert max_unavailable_pods(daemon_set(max_unavailable=given)) == max_unavailable


def aligned(world, image, running=OLD, *, message="", behind=(), **more):
    """Return VersionAligned for an image of the given release. The DPUs in `behind` run another image."""
    pods = [pod(dpu, "other") for dpu in behind]
    ref = daemon_set_ref("tenant-1")
    infra = dataclasses.replace(healthy_infra(), live={ref: daemon_set(updated=4)}, pods=tuple(pods))
    choice = ImageChoice("image", image, "infra", message, matched=not message, **more)
    phase = following(world, running)
    condition = version_aligned.condition(
        situation(infra=infra, detection=detect(world), following=phase, image=choice)
    )
    assert has_problem_and_hint(condition.message) or condition.status is Truth.TRUE
    return condition


def pod(dpu, image):
    return {
        "metadata": {"name": f"ovnkube-node-{dpu}", "labels": {"pod-template-generation": "1"}},
        "spec": {"nodeName": dpu},
        "status": {"containerStatuses": [{"name": "ovnkube-controller", "image": image}]},
    }


def test_aligned_mentions_a_pending_upgrade():
    condition = aligned(tenant(goal=NEW), OLD)
    assert (condition.status, condition.reason) == (Truth.TRUE, "Aligned")
    assert condition.message.endswith("its nodes have not begun.")
    assert aligned(tenant(), OLD, note="A note.").message.endswith("(image: infra). A note.")


def test_old_image_is_overdue_after_the_control_plane():
    kept = "No image of 4.21.0. Set spec.ovnKubeImage."
    early = aligned(tenant(NEW, NEW, OLD, NEW), OLD, message=kept)
    assert early.reason == "VersionDiffers"
    assert early.message.startswith(kept)
    assert "its control plane is next" in early.message
    late = aligned(tenant(NEW, NEW, NEW, NEW), OLD, message=kept)
    assert late.reason == "Overdue"
    assert "control plane has release 4.21.0 already" in late.message
    # A node that is newer than the control plane is the tested upgrade order.
    assert aligned(tenant(OLD, OLD, OLD, OLD), NEW, running=NEW, message=kept).reason == "VersionDiffers"


def test_dpus_that_have_yet_to_follow_are_named():
    condition = aligned(tenant(NEW, NEW, OLD, NEW), NEW, behind=("dpu-1", "dpu-2", "dpu-3", "dpu-4"))
    assert (condition.status, condition.reason) == (Truth.FALSE, "Following")
    assert "Not yet updated: dpu-1, dpu-2, dpu-3 and 1 more." in condition.message
    assert "already" not in condition.message
    assert "already" in aligned(tenant(NEW, NEW, NEW, NEW), NEW, behind=("dpu-1",)).message


def test_held_downgrade_is_reported_for_any_image():
    condition = aligned(tenant(OLD, NEW, NEW, OLD), NEW, running=NEW)
    assert (condition.status, condition.reason) == (Truth.FALSE, "WaitingForControlPlane")


def test_other_image_problem_keeps_its_reason():
    condition = aligned(tenant(), OLD, reason=Reason.ASKING_REGISTRIES, message="It is being looked up. Wait.")
    assert (condition.status, condition.reason, condition.message) == (
        Truth.FALSE,
        "AskingRegistries",
        "It is being looked up. Wait.",
    )


def test_held_release_keeps_the_pods_and_their_inputs():
    wanted = planned().desired
    kept = unless_held(wanted, Problem("WaitingForControlPlane", "It waits. Wait."), "tenant-1")
    gone = {(obj["kind"], obj["metadata"]["name"]) for obj in wanted.objects if obj not in kept.objects}
    assert gone == {
        ("DaemonSet", "ovnkube-node"),
        ("ConfigMap", "ovnkube-config-dpu"),
    }
    assert {(ref.kind.kind, ref.name) for ref in kept.keep - wanted.keep} == gone
    assert unless_held(wanted, None, "tenant-1") is wanted
    assert unless_held(Desired(), None, "x") == Desired()
