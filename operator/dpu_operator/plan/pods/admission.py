"""Whether a tenant's namespace admits the pods of ovnkube-node, which are privileged (Pod Security Admission)."""

from dpu_operator.model.clusters import Seen
from dpu_operator.model.fields import map_at
from dpu_operator.model.shell import quoted

ENFORCE = "pod-security.kubernetes.io/enforce"
SYNC = "security.openshift.io/scc.podSecurityLabelSync"
"""With `true`, OpenShift labels a namespace itself, by what its ServiceAccounts may use: ours may use what is privileged."""


def refusal(space: Seen, name: str) -> str:
    """Why the namespace refuses them, and the command that changes it; '' where it does not, as far as its labels tell.

    Without a label the cluster's own default decides: see `undecided`.
    """
    labels = map_at(space.object, "metadata", "labels")
    level = labels.get(ENFORCE, "privileged")
    if level == "privileged" or labels.get(SYNC) == "true":
        return ""
    return (
        f"Namespace {name} admits {level} pods only, and those of ovnkube-node are privileged. "
        f"Run `kubectl label namespace {quoted(name)} --overwrite {ENFORCE}=privileged`."
    )


def undecided(space: Seen, name: str) -> str:
    """What to do about a namespace whose labels leave it to the cluster's default; '' where they don't.

    Kubernetes admits everything then, and newer releases of OpenShift only what is restricted.
    """
    labels = map_at(space.object, "metadata", "labels")
    if ENFORCE in labels or labels.get(SYNC) == "true":
        return ""
    return (
        f"Namespace {name} has no label that says which pods it admits, and the cluster's default may refuse privileged ones. "
        f"Run `kubectl label namespace {quoted(name)} {ENFORCE}=privileged`."
    )
