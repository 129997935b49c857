"""In a rollout, each DPU is told with the release that it runs itself."""

import copy

import pytest

from dpu_operator.commands.status.plan.releases import has_earlier_pods, releases
from dpu_operator.model.clusters import Visibility
from dpu_operator.plan.ovnkube.image_search import ovnkube_image
from dpu_operator.plan.tenant.topology import VERSION_ANNOTATION
from tests.unit.operator.plan.pods.fleet import GENERATION
from tests.unit.operator.worlds import NAMESPACE, OPERAND, healthy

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
    """A ControllerRevision as the DaemonSet's controller makes it: with the annotations of that time."""
    template = copy.deepcopy(world.live(OPERAND)["spec"]["template"])
    for container in template["spec"]["containers"]:
        container["image"] = image
    return {
        "metadata": {"labels": {"controller-revision-hash": "old"}, "annotations": {VERSION_ANNOTATION: release}},
        "data": {"spec": {"template": template}},
    }


def told(world):
    return [releases(world.infra()).get(ref.name, "") for ref in world.nodes()]


def test_a_dpu_that_a_stopped_rollout_has_not_reached_is_told_with_the_release_that_it_still_runs(stopped):
    assert told(stopped) == [NEW, OLD, OLD]


def test_where_nobody_tells_the_earlier_release_that_is_said_instead_of_the_new_one(stopped):
    stopped.infra_changes["revisions"] = ()
    assert told(stopped) == [NEW, f"not yet {NEW}", f"not yet {NEW}"]


def test_earlier_settings_with_the_same_image_are_no_earlier_release(stopped):
    image = ovnkube_image(stopped.live(OPERAND))
    stopped.infra_changes["pods"] = tuple(pod(name, "old" if name != "dpu-0" else "new", image) for name in DPUS)
    stopped.infra_changes["revisions"] = (revision(stopped, image),)
    assert told(stopped) == [NEW] * 3
    stopped.infra_changes["revisions"] = ()
    assert told(stopped) == [NEW] * 3


def test_a_dpu_without_a_pod_runs_no_release(stopped):
    stopped.infra_changes["pods"] = stopped.infra_changes["pods"][:2]
    assert told(stopped) == [NEW, OLD, ""]


def test_without_a_look_at_the_pods_a_release_is_told_only_where_all_must_have_it(stopped):
    stopped.infra_changes |= {"pods": (), "pods_visibility": Visibility.FORBIDDEN}
    assert told(stopped) == ["", "", ""]
    stopped.edit(OPERAND, lambda daemon_set: daemon_set["status"].update(updatedNumberScheduled=3))
    assert told(stopped) == [NEW] * 3


def test_revisions_are_needed_only_while_some_pod_has_an_earlier_one(stopped):
    live, pods = stopped.live(OPERAND), stopped.infra_changes["pods"]
    assert has_earlier_pods(live, pods)
    assert not has_earlier_pods(live, pods[:1])
    assert not has_earlier_pods(None, pods)
