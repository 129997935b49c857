"""Evaluates label selectors, node selector terms and tolerations as Kubernetes does."""

import re
from collections.abc import Mapping

from dpu_operator.model.fields import labels_of, list_at, map_at, name_of, text_at
from dpu_operator.model.kinds import Obj

CPU_LABELS = re.compile(r"feature\.node\.kubernetes\.io/(cpu|kernel)-|[a-z-]+\.node\.kubevirt\.io/")
"""The labels that the operator does not keep. Node Feature Discovery and KubeVirt put hundreds on each Node."""
_INTEGER = re.compile(r"[+-]?[0-9]{1,18}")
_NAME = r"[A-Za-z0-9]([A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?"
_DNS_LABEL = "[a-z0-9]([a-z0-9-]*[a-z0-9])?"
_LABEL = re.compile(rf"((?=[^/]{{1,253}}/){_DNS_LABEL}(\.{_DNS_LABEL})*/)?{_NAME}=({_NAME})?")


def is_label(text: str) -> bool:
    """Return whether `key=value` is a valid label (`IsQualifiedName` in k8s.io/apimachinery, pkg/util/validation)."""
    return _LABEL.fullmatch(text) is not None


def matches(selector: Obj | None, labels: Mapping[str, str]) -> bool:
    """Return whether a LabelSelector matches. An empty one matches everything, and a missing one nothing."""
    if selector is None or not map_at(selector, "matchLabels").items() <= labels.items():
        return False
    return all(_satisfies(each, labels) for each in list_at(selector, "matchExpressions"))


def matches_node(selector: Obj | None, node: Obj) -> bool:
    """Return whether a NodeSelector matches. A missing one matches every node, and an empty term none."""
    labels = labels_of(node)
    return selector is None or any(
        any(term.values())
        and all(_satisfies(each, labels) or _compares(each, labels) for each in list_at(term, "matchExpressions"))
        and all(_satisfies(each, {"metadata.name": name_of(node)}) for each in list_at(term, "matchFields"))
        for term in list_at(selector, "nodeSelectorTerms")
    )


def is_tolerated(taint: Obj, pod: Obj) -> bool:
    """Return whether a pod tolerates a taint (`ToleratesTaint` in k8s.io/api, core/v1/toleration.go)."""
    return any(
        text_at(each, "effect") in ("", taint.get("effect"))
        and (text_at(each, "key") == taint.get("key") or (not text_at(each, "key") and _is_wildcard(each)))
        and (_is_wildcard(each) or text_at(each, "value") == text_at(taint, "value"))
        for each in list_at(pod, "spec", "tolerations")
    )


def _is_wildcard(toleration: Obj) -> bool:
    return text_at(toleration, "operator") == "Exists"


def _satisfies(expression: Obj, labels: Mapping[str, str]) -> bool:
    key = expression.get("key", "")
    values = expression.get("values") or []
    match expression.get("operator"):
        case "In":
            return key in labels and labels[key] in values
        case "NotIn":
            return key not in labels or labels[key] not in values
        case "Exists":
            return key in labels
        case "DoesNotExist":
            return key not in labels
    return False


def _compares(expression: Obj, labels: Mapping[str, str]) -> bool:
    """Evaluate `Gt` and `Lt`, which only node selectors have."""
    numbers = [labels.get(expression.get("key", ""), ""), *list_at(expression, "values")]
    if len(numbers) != 2 or not all(map(_INTEGER.fullmatch, numbers)):
        return False
    value, bound = map(int, numbers)
    return {"Gt": value > bound, "Lt": value < bound}.get(text_at(expression, "operator"), False)
