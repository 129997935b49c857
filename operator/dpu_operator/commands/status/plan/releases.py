"""Determines the release that each DPU runs. During a rollout, some run an older one than their DaemonSet."""

from collections.abc import Iterable, Mapping

from dpu_operator.model.clusters import InfraCluster, Visibility
from dpu_operator.model.fields import name_of, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.plan.ovnkube.image import daemon_set_ref
from dpu_operator.plan.ovnkube.image_search import ovnkube_image
from dpu_operator.plan.pods import rollout
from dpu_operator.plan.pods.waiting import current_pods
from dpu_operator.plan.tenant.topology import VERSION_ANNOTATION

_HASH_LABEL = "controller-revision-hash"
"""The label that links a pod to the ControllerRevision that it was created from."""


def has_earlier_pods(daemon_set: Obj | None, pods: Iterable[Obj]) -> bool:
    """Return whether some pods are outdated, so that their releases must be read from ControllerRevisions."""
    pods = tuple(pods)
    return daemon_set is not None and len(current_pods(daemon_set, pods)) < len(pods)


def releases(infra: InfraCluster) -> Mapping[str, str]:
    """Return the release of each DPU that has a pod. An unknown earlier release is shown as `not yet 4.21.4`."""
    live = infra.live.get(daemon_set_ref(infra.namespace))
    newest = rollout.running_release(live)
    if live is None or not newest:
        return {}
    if infra.pods_visibility is not Visibility.PRESENT:
        same = "" if rollout.is_rolling(live) else newest
        return {name_of(node): same for node in infra.nodes}
    image = ovnkube_image(live)
    current = current_pods(live, infra.pods)
    earlier = {_hash(each): _release_of(each, image, newest) for each in infra.revisions}
    behind = rollout.behind(infra.pods, current=current, image=image)
    found = {}
    for pod in infra.pods:
        dpu = text_at(pod, "spec", "nodeName")
        found[dpu] = newest if name_of(pod) in current else earlier.get(_hash(pod), "")
        found[dpu] = found[dpu] or (f"not yet {newest}" if dpu in behind else newest)
    return found


def _hash(obj: Obj) -> str:
    return text_at(obj, "metadata", "labels", _HASH_LABEL)


def _release_of(revision: Obj, image: str, newest: str) -> str:
    """Return the release of a ControllerRevision, which copies the DaemonSet's annotations when it is created.

    If a newer release has the same image, neither template nor revision changes, so the newer release applies.
    """
    same = ovnkube_image(revision.get("data")) == image
    return newest if same else text_at(revision, "metadata", "annotations", VERSION_ANNOTATION)
