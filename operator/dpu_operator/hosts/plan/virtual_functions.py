"""Gives pods their virtual function, through an admission policy or a patch of their workload.

A host offers virtual functions as a resource, which a pod must request before it is scheduled. So the request is added
when the pod is created, based on a label of its namespace. A DaemonSet creates pods for specific nodes, so its pods for
hosts get the request without any label.

A host offers the functions before its hand-over too, so pods also get a node selector for hosts that a DPU serves.
Those with `nodeName` get none: the kubelet would reject them, and their controller would recreate them in a loop.

A pod of a primary user-defined network has two interfaces, and needs a function for each. Multus passes the first one
for the default network, and ovnkube takes the last (ovn-kubernetes, pkg/cni/udn/resource.go).
"""

import json
from collections.abc import Iterable

from dpu_operator.hosts.plan.names import (
    ADMISSION,
    ATTACHMENT_REF,
    DEFAULT_NETWORK_REF,
    HOSTS_REF,
    PODS,
    PREFIX,
)
from dpu_operator.model.fields import dig, list_at, map_at, name_of
from dpu_operator.model.kinds import DAEMON_SET, Obj
from dpu_operator.model.objects import FIELD_MANAGER, HOST_LABEL
from dpu_operator.model.quantities import ONE, parse_quantity
from dpu_operator.plan.objects import PART_OF_LABEL, manifest

NAMESPACE_LABEL = "dpu.openshift.io/virtual-functions"
"""On a namespace, gives its pods a virtual function. A pod opts out with the value `false`."""
NETWORK = "v1.multus-cni.io/default-network"
TOLERATION = {"key": HOST_LABEL, "operator": "Exists", "effect": "NoSchedule"}
_ATTACHMENT = f"{ATTACHMENT_REF.namespace}/{ATTACHMENT_REF.name}"
_PRIMARY_ATTACHMENT = f"{DEFAULT_NETWORK_REF.namespace}/{DEFAULT_NETWORK_REF.name}"
PRIMARY_LABEL = "k8s.ovn.org/primary-user-defined-network"
"""A namespace must have this label from its creation on, to get a primary user-defined network."""
_FIRST = (4, 23)
"""The first release in which MutatingAdmissionPolicy is generally available (Kubernetes 1.36)."""

Label = tuple[str, str]
"""The key and value of the label on the hosts that a DPU serves."""


def has_policies(minor: tuple[int, int] | None) -> bool:
    """Return whether a tenant of this release supports the admission policies."""
    return minor is not None and minor >= _FIRST


def hosts_config_map(hosts: Iterable[str]) -> Obj:
    """Return the ConfigMap that lists the hosts served by DPUs, for the DaemonSet policy."""
    place = {"name": HOSTS_REF.name, "namespace": HOSTS_REF.namespace}
    meta = {**place, "labels": _LABELS}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": meta, "data": dict.fromkeys(sorted(hosts), "")}


def policies(served: Label) -> tuple[Obj, ...]:
    """Return the policies and bindings: one for labelled namespaces, and one for DaemonSet pods on hosts."""
    by_namespace, by_daemon_set = map(_policy, ADMISSION)
    by_namespace["spec"]["mutations"].append(_node_selector_mutation(served))
    by_namespace["spec"]["matchConstraints"]["namespaceSelector"] = {
        "matchExpressions": [{"key": NAMESPACE_LABEL, "operator": "Exists"}]
    }
    # A DaemonSet also has pods on workers without a DPU, which a request for a virtual function would leave Pending.
    by_namespace["spec"]["matchConditions"].append(
        {"name": "is-not-from-a-daemonset", "expression": _NOT_FROM_DAEMON_SET}
    )
    by_daemon_set["spec"]["paramKind"] = {"apiVersion": "v1", "kind": "ConfigMap"}
    by_daemon_set["spec"]["matchConditions"].append({"name": "is-made-for-a-host", "expression": _MADE_FOR_HOST})
    # If the ConfigMap is missing, pods are admitted unchanged.
    names = {"name": HOSTS_REF.name, "namespace": HOSTS_REF.namespace, "parameterNotFoundAction": "Allow"}
    return by_namespace, _binding(by_namespace), by_daemon_set, _binding(by_daemon_set, paramRef=names)


_LABELS = {PART_OF_LABEL: FIELD_MANAGER}
_NOT_FROM_DAEMON_SET = '!object.metadata.?ownerReferences.orValue([]).exists(owner, owner.kind == "DaemonSet")'
_MADE_FOR_HOST = """\
object.spec.?affinity.?nodeAffinity.?requiredDuringSchedulingIgnoredDuringExecution.?nodeSelectorTerms.orValue([]).exists(term,
  term.?matchFields.orValue([]).exists(field, field.key == "metadata.name" &&
    field.?values.orValue([]).exists(name, name in params.?data.orValue({}))))
"""
"""The DaemonSet controller names the node in the pod's affinity."""


def _node_selector_mutation(served: Label) -> Obj:
    """Return a JSON patch, because an ApplyConfiguration may not change an atomic map such as a node selector."""
    key, value = map(json.dumps, served)
    expression = (
        "has(object.spec.nodeName) ? [] : has(object.spec.nodeSelector)"
        f' ? [JSONPatch{{op: "add", path: "/spec/nodeSelector/" + jsonpatch.escapeKey({key}), value: {value}}}]'
        f' : [JSONPatch{{op: "add", path: "/spec/nodeSelector", value: {{{key}: {value}}}}}]'
    )
    return {"patchType": "JSONPatch", "jsonPatch": {"expression": expression}}


def _policy(name: str) -> Obj:
    return {**manifest("virtual-functions"), "metadata": {"name": name, "labels": _LABELS}}


def _binding(policy: Obj, **spec: Obj) -> Obj:
    return {
        "apiVersion": policy["apiVersion"],
        "kind": "MutatingAdmissionPolicyBinding",
        "metadata": policy["metadata"],
        "spec": {"policyName": name_of(policy), **spec},
    }


def build_patch(workload: Obj, served: Label, *, primary_network: bool = False) -> Obj:
    """Return a strategic merge patch that lets a workload's pods run on hosts.

    A DaemonSet gets only the toleration: with a request for a virtual function, its pods on all other nodes would stay
    Pending. The admission policy adds the request on hosts. Pods in the host's network need no function at all.
    """
    path = _template_path(workload)
    spec = map_at(workload, *path, "spec")
    tolerations = [each for each in list_at(spec, "tolerations") if dig(each, "key") != HOST_LABEL]
    # A patch replaces the whole list of tolerations.
    patch: Obj = {"spec": {"tolerations": [*tolerations, TOLERATION]}}
    if workload["kind"] != DAEMON_SET.kind and not spec.get("hostNetwork"):
        patch["spec"]["containers"] = [_with_functions(spec["containers"], 2 if primary_network else 1)]
        patch["metadata"] = {"annotations": {NETWORK: _PRIMARY_ATTACHMENT if primary_network else _ATTACHMENT}}
        if not spec.get("nodeName"):
            patch["spec"]["nodeSelector"] = dict([served])
    return _nested(path, patch)


def _with_functions(containers: list[Obj], needed: int) -> Obj:
    """Return the patch of one container, with which the pod has at least `needed` functions. It lowers no request."""
    container = max(containers, key=_functions_of)
    missing = max(0, needed - sum(map(_functions_of, containers)))
    device = {PREFIX + PODS: str(_functions_of(container) + missing)}
    return {"name": container["name"], "resources": {"requests": device, "limits": device}}


def _functions_of(container: Obj) -> int:
    """In a template, the request may be missing. It then defaults to the limit."""
    resources = map_at(container, "resources", "limits") | map_at(container, "resources", "requests")
    return parse_quantity(resources.get(PREFIX + PODS)) // ONE


def build_reverse_patch(workload: Obj, served: Label) -> Obj:
    """Return a strategic merge patch that removes what `build_patch` adds, and nothing else."""
    path = _template_path(workload)
    template = map_at(workload, *path)
    device = PREFIX + PODS
    tolerations = [each for each in list_at(template, "spec", "tolerations") if dig(each, "key") != HOST_LABEL]
    patch: Obj = {"spec": {"tolerations": tolerations or None}}
    if containers := [
        {"name": each["name"], "resources": {"requests": {device: None}, "limits": {device: None}}}
        for each in list_at(template, "spec", "containers")
        if device in map_at(each, "resources", "requests") | map_at(each, "resources", "limits")
    ]:
        patch["spec"]["containers"] = containers
        if served[0] in map_at(template, "spec", "nodeSelector"):
            patch["spec"]["nodeSelector"] = {served[0]: None}
    if dig(template, "metadata", "annotations", NETWORK) in (_ATTACHMENT, _PRIMARY_ATTACHMENT):
        patch["metadata"] = {"annotations": {NETWORK: None}}
    return _nested(path, patch)


def _nested(path: tuple[str, ...], patch: Obj) -> Obj:
    for key in reversed(path):
        patch = {key: patch}
    return patch


def needs_policy(workload: Obj) -> bool:
    """Return whether a workload's pods can get a virtual function only from the admission policy for DaemonSets."""
    return workload["kind"] == DAEMON_SET.kind and not dig(workload, "spec", "template", "spec", "hostNetwork")


def _template_path(workload: Obj) -> tuple[str, ...]:
    return ("spec", "jobTemplate", "spec", "template") if "jobTemplate" in workload["spec"] else ("spec", "template")
