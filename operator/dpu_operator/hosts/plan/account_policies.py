"""Builds the ValidatingAdmissionPolicies that limit our accounts in a tenant.

RBAC can't restrict a patch to some fields, or a creation to some namespaces.
"""

import json
from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from dpu_operator.hosts.plan.refusals import CONTROL_PLANE
from dpu_operator.model.kinds import VALIDATING_POLICY, VALIDATING_POLICY_BINDING, Kind, Obj
from dpu_operator.model.objects import (
    ACCOUNTS_NAMESPACE,
    FIELD_MANAGER,
    HOST_LABEL,
    MANAGED_BY_LABEL,
    OPERATOR_ACCOUNT,
    UNSERVED_TAINT,
)

USER = f"system:serviceaccount:{ACCOUNTS_NAMESPACE}:{OPERATOR_ACCOUNT}"
MATCH_DEFAULTS = {"matchPolicy": "Equivalent", "namespaceSelector": {}, "objectSelector": {}}
"""A policy's `matchConstraints` are atomic, so a second manager that omits these defaults conflicts with the first."""
HOST_TAINT = f"(t.key == '{HOST_LABEL}' && t.effect == 'NoSchedule')"
UNSERVED = f"t.key == '{UNSERVED_TAINT}'"
"""These two are expressions about a taint `t`."""
NODE_IDENTITY = ("metadata.?ownerReferences", "metadata.?finalizers", "spec.?providerID", "spec.?podCIDRs")


class User(NamedTuple):
    """The users that a policy applies to: the subject of its messages, and its match condition."""

    title: str
    condition: str
    expression: str


_OPERATOR = User("The DPU operator", "is-the-operator", f"request.userInfo.username == '{USER}'")


def policy(
    name: str, covered: Sequence[Kind], operations: Sequence[str], rules: Mapping[str, str], user: User = _OPERATOR
) -> Obj:
    """Return a policy. `rules` maps each message to its expression."""
    resources = [
        {"apiGroups": [kind.group], "apiVersions": ["*"], "operations": list(operations), "resources": [kind.plural]}
        | {"scope": "*"}
        for kind in covered
    ]
    spec = {
        "failurePolicy": "Fail",
        "matchConstraints": {**MATCH_DEFAULTS, "resourceRules": resources},
        "matchConditions": [{"name": user.condition, "expression": user.expression}],
        "validations": [{"expression": rule, "message": f"{user.title} {text}."} for text, rule in rules.items()],
    }
    return _object(VALIDATING_POLICY, name, spec)


def bound(unbound: Obj) -> tuple[Obj, Obj]:
    return unbound, binding(unbound, unbound["metadata"]["name"])


def binding(unbound: Obj, name: str) -> Obj:
    spec = {"policyName": unbound["metadata"]["name"], "validationActions": ["Deny"]}
    return _object(VALIDATING_POLICY_BINDING, name, spec)


def _object(kind: Kind, name: str, spec: Obj) -> Obj:
    return {"apiVersion": kind.api_version, "kind": kind.kind, "metadata": metadata(name), "spec": spec}


def metadata(name: str, namespace: str | None = None) -> Obj:
    where = {"namespace": namespace} if namespace else {}
    return {"name": name, **where, "labels": {MANAGED_BY_LABEL: FIELD_MANAGER}}


def is_worker() -> str:
    return f"!{keys('oldObject', 'labels')}.exists(k, k in {cel(CONTROL_PLANE)})"


def changes_only(field: str, writable: str, removable: str = "false") -> str:
    """Return an expression that holds if each changed key `k` of a map is writable, or was removable."""
    new = keys("object", field)
    old = keys("oldObject", field)
    return (
        f"{new}.all(k, {writable} || oldObject.metadata.?{field}[?k] == object.metadata.?{field}[?k]) && "
        f"{old}.all(k, {writable} || {removable} || k in {new})"
    )


def changes_only_taints(writable: str) -> str:
    """Return an expression that holds if each changed taint `t` is writable."""
    others = f"spec.?taints.orValue([]).filter(t, !({writable}))"
    return f"object.{others} == oldObject.{others}"


def unchanged(*paths: str) -> str:
    return " && ".join(f"object.{path} == oldObject.{path}" for path in paths)


def keys(obj: str, field: str) -> str:
    return f"{obj}.metadata.?{field}.orValue({{}})"


def cel(value: Collection[str]) -> str:
    return json.dumps(value)
