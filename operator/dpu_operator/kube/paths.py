"""Builds the URL paths and selectors of the Kubernetes API."""

from functools import lru_cache
from urllib.parse import quote

from dpu_operator.model.kinds import Kind


def selection(name: str | None, label_selector: str | None, on_node: str | None, fields: str | None) -> str:
    """Return the selectors as query parameters, each followed by `&`."""
    required = {"metadata.name": name, "spec.nodeName": on_node}
    terms = [f"{field}%3D{_segment(value)}" for field, value in required.items() if value is not None]
    if fields:
        terms.append(quote(fields, safe=""))
    by_field = f"fieldSelector={'%2C'.join(terms)}&" if terms else ""
    labels = f"labelSelector={quote(label_selector, safe='')}&" if label_selector else ""
    return by_field + labels


def path(kind: Kind, namespace: str | None, name: str | None, subresource: str | None = None) -> str:
    """Return the path of an object, or of its collection if there is no name."""
    place = kind.path(namespace and _segment(namespace), None if name is None else _segment(name))
    return f"{place}/{_segment(subresource)}" if subresource else place


@lru_cache(maxsize=4096)
def _segment(text: str) -> str:
    """Quote one path segment. Reject values that would change which resource the path refers to."""
    if text in ("", ".", ".."):
        raise ValueError(f"not a name of an object: {text!r}")
    return quote(text, safe=":")
