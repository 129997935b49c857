"""Detects settings that have no effect because of a mistake, in ConfigMap env-overrides and in Node labels."""

from collections.abc import Collection, Iterator

from dpu_operator.model.clusters import InfraCluster, Visibility
from dpu_operator.model.fields import labels_of, map_at, name_of
from dpu_operator.model.kinds import CONFIG_MAP
from dpu_operator.model.objects import DPU_LABEL, TENANT_NODE_ANNOTATION
from dpu_operator.model.planned import Problem
from dpu_operator.model.reasons import Reason
from dpu_operator.model.shell import quoted
from dpu_operator.plan.node_index import indexed
from dpu_operator.plan.nodes.overrides import ENV_OVERRIDES, contradictions, unreadable


def problems(infra: InfraCluster) -> list[Problem]:
    """Report the DPUs' keys in env-overrides that cannot be parsed."""
    overrides = infra.env_overrides.object
    keys = {*map_at(overrides, "data"), *map_at(overrides, "binaryData")}
    names = sorted(filter(indexed(infra.nodes).named, keys))
    return [
        Problem(
            Reason.NODE_VARIABLE_REFUSED,
            f"ConfigMap {ENV_OVERRIDES} {wrong[0]}.",
            f"{wrong[1]}; until then the DPU runs without it.",
            node=name,
        )
        for name in names
        if (wrong := unreadable(overrides, name))
    ]


def remarks(infra: InfraCluster, dpus: Collection[str]) -> list[str]:
    """Return warnings about settings that are ignored but harmless. `dpus` are the pool's nodes."""
    if infra.nodes_visibility is not Visibility.PRESENT:
        return []
    return [*_keys(infra, dpus), *_misnamed_config_map(infra), *_values(infra), *outsiders(infra, dpus)]


def _keys(infra: InfraCluster, dpus: Collection[str]) -> Iterator[str]:
    overrides = infra.env_overrides.object
    pool = infra.pool.object
    keys = sorted({*map_at(overrides, "data"), *map_at(overrides, "binaryData")})
    nodes = indexed(infra.nodes)
    for key in keys:
        if key.startswith("_"):  # `_master` is OVN-Kubernetes' own
            continue
        if nodes.named(key) is None:
            yield f"ConfigMap {ENV_OVERRIDES} has the key {key[:60]}, but there is no such node."
        elif dpus and key not in dpus:
            yield f"ConfigMap {ENV_OVERRIDES} has the key {key}, but that node is not in pool {name_of(pool or {})}."
        for name in contradictions(overrides, key) if key in dpus else ():
            yield f"ConfigMap {ENV_OVERRIDES} sets {name[:40]} more than once for {key}: the last one counts."


def _misnamed_config_map(infra: InfraCluster) -> Iterator[str]:
    """Report a ConfigMap whose name looks like a misspelling of env-overrides."""
    if infra.env_overrides.visibility is not Visibility.ABSENT:
        return
    meant = ENV_OVERRIDES.replace("-", "")
    for ref in sorted(infra.live, key=str):
        if ref.kind == CONFIG_MAP and _bare(ref.name) in (meant, meant.removesuffix("s")):
            yield f"ConfigMap {ref.name} is ignored: the one with variables for DPUs must be named {ENV_OVERRIDES}."


def _bare(name: str) -> str:
    return name.replace("-", "").replace(".", "")


def _values(infra: InfraCluster) -> Iterator[str]:
    for label, value in map_at(infra.pool.object, "spec", "nodeSelector", "matchLabels").items():
        for node in () if value else indexed(infra.nodes).with_a_value([label]):
            if given := labels_of(node)[label]:
                name = name_of(node)
                yield (
                    f"{name} has the label {label} with the value {str(given)[:20]!r}, but the pool selects an empty "
                    "one: "
                    f"`kubectl label node {quoted(name)} {quoted(label)}= --overwrite`."
                )
                return


def outsiders(infra: InfraCluster, dpus: Collection[str]) -> Iterator[str]:
    """Report the first node that looks like a DPU, but that the pool does not select."""
    pool = infra.pool.object
    wanted = map_at(pool, "spec", "nodeSelector", "matchLabels")
    if pool is None or not wanted:
        return
    nodes = indexed(infra.nodes)
    names = {_last(label) for label in wanted}
    # Labels that differ from the pool's only in prefix or case.
    alike = {key for key in nodes.label_keys if _last(key) in names} - {DPU_LABEL, *wanted}
    # Which nodes the pools of other OVNKubeConfigs select is not known here.
    for node in nodes.with_any(nodes.labels(alike)) if infra.others else nodes:
        labels = labels_of(node)
        if not wanted.keys().isdisjoint(labels) or name_of(node) in dpus:
            continue
        if DPU_LABEL not in labels and TENANT_NODE_ANNOTATION not in map_at(node, "metadata", "annotations"):
            continue
        label = next(iter(wanted))
        misspelt = min(alike.intersection(labels), default="")
        has = f"has the label {misspelt}" if misspelt else "is marked as a DPU"
        pair = f"{label}={wanted[label]}"
        yield (
            f"{name_of(node)} {has}, but pool {name_of(pool)} selects {label}: "
            f"`kubectl label node {quoted(name_of(node))} {quoted(pair)}`."
        )
        return


def _last(label: str) -> str:
    return label.rpartition("/")[2].lower()
