"""Builds the URL paths and selectors of the Kubernetes API."""

from functools import lru_cache
from urllib.parse import quote

from dpu_operator.model.kinds import Kind


def selection(name: str | None, label_selector: str | None, on_node: str | None) -> str:
    """Return the selectors as query parameters, each followed by `&`."""
    fields = f"fieldSelector=metadata.name%3D{_segment(name)}&" if name is not None else ""
    fields = f"fieldSelector=spec.nodeName%3D{_segment(on_node)}&" if on_node is not None else fields
    labels = f"labelSelector={quote(label_selector, safe='')}&" if label_selector else ""
    return fields + labels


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
