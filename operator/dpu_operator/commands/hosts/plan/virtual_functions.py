"""How pods get their virtual function: by an admission policy of the tenant, or by a patch of their workload.

A host offers virtual functions as a resource, and a pod must ask for one before it is scheduled. So it is decided when the pod is
made, by what its namespace says. A DaemonSet makes its pods for certain nodes: those for hosts get one without being asked.
"""

from collections.abc import Iterable

from dpu_operator.commands.hosts.plan.names import ADMISSION, ATTACHMENT_REF, HOSTS_REF, PODS, PREFIX
from dpu_operator.kinds import DAEMON_SET, Obj
from dpu_operator.model.fields import dig, list_at, map_at, name_of
from dpu_operator.model.objects import FIELD_MANAGER, HOST_LABEL
from dpu_operator.plan.objects import PART_OF_LABEL, manifest

NAMESPACE_LABEL = "dpu.openshift.io/virtual-functions"
"""On a namespace: its pods get one. On a pod with the value `false`: it does not."""
NETWORK = "v1.multus-cni.io/default-network"
_FIRST = (4, 23)
"""The first release whose API server has such policies for good (Kubernetes 1.36)."""


def has_policies(minor: tuple[int, int] | None) -> bool:
    """Whether a tenant of that release can do it by itself."""
    return minor is not None and minor >= _FIRST


def named(hosts: Iterable[str]) -> Obj:
    """The names of the hosts that their DPUs serve, for the policy that is about DaemonSets."""
    place = {"name": HOSTS_REF.name, "namespace": HOSTS_REF.namespace}
    meta = {**place, "labels": _LABELS}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": meta, "data": dict.fromkeys(sorted(hosts), "")}


def policies() -> tuple[Obj, ...]:
    """The policies: for the pods of namespaces that ask for it, and for those that a DaemonSet makes for a host."""
    asked, made_for = map(_policy, ADMISSION)
    asked["spec"]["matchConstraints"]["namespaceSelector"] = {
        "matchExpressions": [{"key": NAMESPACE_LABEL, "operator": "Exists"}]
    }
    # A DaemonSet also has pods on workers without a DPU, which a request for a virtual function would leave Pending.
    asked["spec"]["matchConditions"].append({"name": "is-not-from-a-daemonset", "expression": _NOT_FROM_DAEMON_SET})
    made_for["spec"]["paramKind"] = {"apiVersion": "v1", "kind": "ConfigMap"}
    made_for["spec"]["matchConditions"].append({"name": "is-made-for-a-host", "expression": _MADE_FOR_HOST})
    # Without the names, all pods stay as they are.
    names = {"name": HOSTS_REF.name, "namespace": HOSTS_REF.namespace, "parameterNotFoundAction": "Allow"}
    return asked, _binding(asked), made_for, _binding(made_for, paramRef=names)


_LABELS = {PART_OF_LABEL: FIELD_MANAGER}
_NOT_FROM_DAEMON_SET = '!object.metadata.?ownerReferences.orValue([]).exists(owner, owner.kind == "DaemonSet")'
_MADE_FOR_HOST = """\
object.spec.?affinity.?nodeAffinity.?requiredDuringSchedulingIgnoredDuringExecution.?nodeSelectorTerms.orValue([]).exists(term,
  term.?matchFields.orValue([]).exists(field, field.key == "metadata.name" &&
    field.?values.orValue([]).exists(name, name in params.?data.orValue({}))))
"""
"""The DaemonSet controller names the node in the pod's affinity."""


def _policy(name: str) -> Obj:
    return {**manifest("virtual-functions"), "metadata": {"name": name, "labels": _LABELS}}


def _binding(policy: Obj, **spec: Obj) -> Obj:
    return {
        "apiVersion": policy["apiVersion"],
        "kind": "MutatingAdmissionPolicyBinding",
        "metadata": policy["metadata"],
        "spec": {"policyName": name_of(policy), **spec},
    }


def patch_of(workload: Obj) -> Obj:
    """Return a strategic merge patch that lets a workload's pods run on hosts.

    A DaemonSet gets only the toleration: with a request for a virtual function, its pods on all other nodes would stay
    Pending. The admission policy adds the request on hosts. Pods in the host's network need no function at all.
    """
    path = _template_path(workload)
    spec = map_at(workload, *path, "spec")
    tolerations = [each for each in list_at(spec, "tolerations") if dig(each, "key") != HOST_LABEL]
    # A patch replaces the whole list of tolerations.
    patch: Obj = {
        "spec": {"tolerations": [*tolerations, {"key": HOST_LABEL, "operator": "Exists", "effect": "NoSchedule"}]}
    }
    if workload["kind"] != DAEMON_SET.kind and not spec.get("hostNetwork"):
        device = {PREFIX + PODS: "1"}
        resources = {"requests": device, "limits": device}
        patch["spec"]["containers"] = [{"name": spec["containers"][0]["name"], "resources": resources}]
        patch["metadata"] = {"annotations": {NETWORK: f"{ATTACHMENT_REF.namespace}/{ATTACHMENT_REF.name}"}}
    for key in reversed(path):
        patch = {key: patch}
    return patch


def needs_policy(workload: Obj) -> bool:
    """Return whether a workload's pods can get a virtual function only from the admission policy for DaemonSets."""
    return workload["kind"] == DAEMON_SET.kind and not dig(workload, "spec", "template", "spec", "hostNetwork")


def _template_path(workload: Obj) -> tuple[str, ...]:
    return ("spec", "jobTemplate", "spec", "template") if "jobTemplate" in workload["spec"] else ("spec", "template")
