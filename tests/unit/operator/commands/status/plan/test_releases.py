"""During a rollout, each DPU is shown with the release that it actually runs."""

import copy

import pytest

from dpu_operator.commands.status.plan.releases import has_earlier_pods, releases
from dpu_operator.model.clusters import Visibility
from dpu_operator.plan.ovnkube.image_search import ovnkube_image
from dpu_operator.plan.tenant.topology import VERSION_ANNOTATION
from tests.unit.operator.example_world import NAMESPACE, OPERAND, healthy
from tests.unit.operator.plan.pods.rollout_simulation import GENERATION

DPUS = ["dpu-0", "dpu-1", "dpu-2"]
OLD, NEW = "4.21.3", "4.21.4"
OLD_IMAGE = "registry.example/ovnkube@sha256:" + 64 * "0"


def pod(name, revision, image):
    labels = {"controller-revision-hash": revision, "pod-template-generation": {"old": "1", "new": "2"}[revision]}
    return {
        "metadata": {"name": f"ovnkube-node-{name}", "namespace": NAMESPACE, "labels": labels},
        "spec": {"nodeName": name},
        "status": {"containerStatuses": [{"name": "ovnkube-controller", "image": image}]},
    }


@pytest.fixture
def stopped():
    """A rollout that has stopped at the first of three DPUs."""
    made = healthy()

    def move(daemon_set):
        daemon_set["metadata"]["annotations"] |= {VERSION_ANNOTATION: NEW, GENERATION: "2"}
        daemon_set["status"] = {"desiredNumberScheduled": 3, "updatedNumberScheduled": 1}

    made.edit(OPERAND, move)
    image = ovnkube_image(made.live(OPERAND))
    pods = (pod("dpu-0", "new", image), pod("dpu-1", "old", OLD_IMAGE), pod("dpu-2", "old", OLD_IMAGE))
    made.infra_changes |= {"pods": pods, "pods_visibility": Visibility.PRESENT, "revisions": (revision(made),)}
    return made


def revision(world, image=OLD_IMAGE, release=OLD):
    """Return a ControllerRevision as the DaemonSet controller creates it, with the annotations of its time."""
    template = copy.deepcopy(world.live(OPERAND)["spec"]["template"])
    for container in template["spec"]["containers"]:
        container["image"] = image
    return {
        "metadata": {"labels": {"controller-revision-hash": "old"}, "annotations": {VERSION_ANNOTATION: release}},
        "data": {"spec": {"template": template}},
    }


def reported_releases(world):
    return [releases(world.infra()).get(ref.name, "") for ref in world.nodes()]


def test_stopped_rollout_shows_each_dpus_own_release(stopped):
    assert reported_releases(stopped) == [NEW, OLD, OLD]


def test_unknown_old_release_is_shown_as_not_yet_new(stopped):
    stopped.infra_changes["revisions"] = ()
    assert reported_releases(stopped) == [NEW, f"not yet {NEW}", f"not yet {NEW}"]


def test_old_revision_with_same_image_is_same_release(stopped):
    image = ovnkube_image(stopped.live(OPERAND))
    stopped.infra_changes["pods"] = tuple(pod(name, "old" if name != "dpu-0" else "new", image) for name in DPUS)
    stopped.infra_changes["revisions"] = (revision(stopped, image),)
    assert reported_releases(stopped) == [NEW] * 3
    stopped.infra_changes["revisions"] = ()
    assert reported_releases(stopped) == [NEW] * 3


def test_a_dpu_without_a_pod_runs_no_release(stopped):
    stopped.infra_changes["pods"] = stopped.infra_changes["pods"][:2]
    assert reported_releases(stopped) == [NEW, OLD, ""]


def test_without_pods_release_needs_a_finished_rollout(stopped):
    stopped.infra_changes |= {"pods": (), "pods_visibility": Visibility.FORBIDDEN}
    assert reported_releases(stopped) == ["", "", ""]
    stopped.edit(OPERAND, lambda daemon_set: daemon_set["status"].update(updatedNumberScheduled=3))
    assert reported_releases(stopped) == [NEW] * 3


def test_revisions_are_needed_only_for_outdated_pods(stopped):
    live, pods = stopped.live(OPERAND), stopped.infra_changes["pods"]
    assert has_earlier_pods(live, pods)
    assert not has_earlier_pods(live, pods[:1])
    assert not has_earlier_pods(None, pods)
