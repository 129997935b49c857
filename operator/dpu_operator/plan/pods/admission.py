"""Checks that Pod Security Admission allows the privileged ovnkube-node pods in a namespace."""

from dpu_operator.model.clusters import Seen
from dpu_operator.model.fields import map_at
from dpu_operator.model.shell import quoted

ENFORCE = "pod-security.kubernetes.io/enforce"
SYNC = "security.openshift.io/scc.podSecurityLabelSync"
"""If `true`, OpenShift labels the namespace from its ServiceAccounts' permissions. Ours may run privileged pods."""


def refusal(space: Seen, name: str) -> str:
    """Return a message if the labels of the Namespace `space` reject privileged pods, or ''."""
    labels = map_at(space.object, "metadata", "labels")
    level = labels.get(ENFORCE, "privileged")
    if level == "privileged" or labels.get(SYNC) == "true":
        return ""
    return (
        f"Namespace {name} admits {level} pods only, but the ovnkube-node pods are privileged. "
        f"Run `kubectl label namespace {quoted(name)} --overwrite {ENFORCE}=privileged`."
    )


def undecided(space: Seen, name: str) -> str:
    """Return a warning if the namespace has no label, so that the cluster's default applies, or ''.

    By default Kubernetes admits all pods, but recent OpenShift releases admit only restricted ones.
    """
    labels = map_at(space.object, "metadata", "labels")
    if ENFORCE in labels or labels.get(SYNC) == "true":
        return ""
    return (
        f"Namespace {name} has no Pod Security label, and the cluster's default may reject privileged pods. "
        f"Run `kubectl label namespace {quoted(name)} {ENFORCE}=privileged`."
    )
