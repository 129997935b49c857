"""Assigns each object a file in the layout of `oc adm inspect` and must-gather, which existing tools can read."""

from collections.abc import Callable, Iterable, Mapping
from urllib.parse import quote, unquote

from dpu_operator.model.fields import map_at, name_of, text_at
from dpu_operator.model.kinds import NAMESPACE, NODE, Obj, kind_of
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.delivery.machineconfig import machine_config_name

_LISTED = ("", "apps", "policy")
"""Groups with one file per namespace and kind, like those that end in `k8s.io`. Others have one file per object."""


def join(*parts: str) -> str:
    """Join names into a relative path with exactly one component for each name.

    A tenant's API server can return any string as a name, so all but the characters of ordinary names are
    percent-encoded.
    """
    return "/".join(map(_escape, parts))


def _escape(part: str) -> str:
    if part in ("", ".", ".."):
        return part.replace(".", "%2E") or "%"
    return quote(part, safe=":@+=,", errors="surrogatepass")


def redact(path: str, change: Callable[[str], str]) -> str:
    """Apply `change` to each original name in a path from `join`, and escape the results."""
    return join(*(change(unquote(part, errors="surrogatepass")) for part in path.split("/")))


def files(objects: Iterable[Obj]) -> Mapping[str, Obj]:
    """Return the content of each file, an object or a list, by its path within the cluster's folder."""
    found: dict[str, Obj] = {}
    for obj in sorted(objects, key=lambda each: (text_at(each, "metadata", "namespace"), name_of(each))):
        kind = kind_of(obj)
        name = name_of(obj)
        space = text_at(obj, "metadata", "namespace")
        group = kind.group or "core"
        if kind == NAMESPACE:
            found[join("namespaces", name, f"{name}.yaml")] = obj
        elif not space:
            found[join("cluster-scoped-resources", group, kind.plural, f"{name}.yaml")] = obj
        elif kind.group in _LISTED or kind.group.endswith(".k8s.io"):
            path = join("namespaces", space, group, f"{kind.plural}.yaml")
            listed = found.setdefault(path, {"apiVersion": kind.api_version, "kind": f"{kind.kind}List", "items": []})
            listed["items"].append(obj)
        else:
            found[join("namespaces", space, group, kind.plural, f"{name}.yaml")] = obj
    return found


def log_path(namespace: str, pod: str, container: str, name: str) -> str:
    """Return the path of a container's log. `name` is `current` or `previous`."""
    return join("namespaces", namespace, "pods", pod, container, container, "logs", f"{name}.log")


def slim(obj: Obj) -> Obj:
    """Remove a Node's list of images, which is long and not useful for support."""
    if obj.get("kind") != NODE.kind:
        return obj
    return {**obj, "status": {key: value for key, value in map_at(obj, "status").items() if key != "images"}}


def machine_configs(pool: Obj, nodes: Iterable[Obj]) -> set[str]:
    """Return the MachineConfigs that show what a pool's DPUs run: the operator's, the pool's, and the nodes'."""
    rendered = (text_at(pool, part, "configuration", "name") for part in ("spec", "status"))
    return {machine_config_name(name_of(pool)), *rendered, *pool_state.running(pool, nodes)} - {""}
