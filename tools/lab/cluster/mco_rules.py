"""The machine-config-operator's rules as pure functions: pool selection, rendering and status.

They are based on OpenShift's documentation and observed behaviour, and cover enough that a program watching pools and
nodes sees what it would see on OpenShift.
"""

import datetime as dt
import functools
import hashlib
import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any
from urllib.parse import quote

from tools.lab.cluster.client import Object, annotations_of, name_of

PREFIX = "machineconfiguration.openshift.io"
CURRENT, DESIRED, STATE, REASON = (f"{PREFIX}/{name}" for name in ("currentConfig", "desiredConfig", "state", "reason"))
DRAIN = f"{PREFIX}/desiredDrain"
DRAINED = f"{PREFIX}/lastAppliedDrain"
CURRENT_IMAGE = f"{PREFIX}/currentImage"
DESIRED_IMAGE = f"{PREFIX}/desiredImage"
ROLE = f"{PREFIX}/role"
REAL = "dpu-lab.invalid/real-machine"
"""Node annotation: a real machine backs this node, so its updates are not simulated."""
IGNITION = "3.5.0"
KUBELET_CONF = "/etc/kubernetes/kubelet.conf"
KUBELET_DEFAULTS = {"maxPods": 250}
ACCEPTED = ("2.2.", "3.0.", "3.1.", "3.2.", "3.3.", "3.4.", "3.5.")
UNITS = (
    ".service", ".socket", ".device", ".mount", ".automount", ".swap", ".target", ".path", ".timer", ".snapshot",
    ".slice", ".scope",
)  # fmt: skip
Failing = ("Degraded", "Unreconcilable")


def selects(selector: Mapping[str, Any] | None, labels: Mapping[str, str]) -> bool:
    """Return whether a LabelSelector matches. For the machine-config-operator, an empty one matches nothing."""
    if not selector or not (selector.get("matchLabels") or selector.get("matchExpressions")):
        return False
    plain = all(labels.get(key) == value for key, value in (selector.get("matchLabels") or {}).items())
    return plain and all(_expression(each, labels) for each in selector.get("matchExpressions") or [])


def _expression(rule: Mapping[str, Any], labels: Mapping[str, str]) -> bool:
    key = rule["key"]
    values = rule.get("values") or []
    match rule["operator"]:
        case "In":
            return labels.get(key) in values
        case "NotIn":
            return labels.get(key) not in values
        case "Exists":
            return key in labels
        case _:
            return key not in labels


def members(pools: Mapping[str, Object], nodes: Mapping[str, Object]) -> dict[str, list[Object]]:
    """Return each pool's nodes. A custom pool takes precedence over `worker`; a node in two custom pools is in none."""
    found: dict[str, list[Object]] = {name: [] for name in pools}
    selectors = {name: pool["spec"].get("nodeSelector") or {} for name, pool in pools.items()}
    keys = {key for each in selectors.values() for key in each.get("matchLabels") or ()}
    keys |= {part["key"] for each in selectors.values() for part in each.get("matchExpressions") or ()}

    @functools.cache  # most nodes have the same values for the labels that pools select on
    def matching_pools(labels: tuple[tuple[str, str], ...]) -> list[str]:
        return [name for name, pool in pools.items() if selects(pool["spec"].get("nodeSelector"), dict(labels))]

    for _, item in sorted(nodes.items()):
        matching = matching_pools(
            tuple(label for label in (item["metadata"].get("labels") or {}).items() if label[0] in keys)
        )
        custom = [name for name in matching if name not in {"master", "worker"}]
        if "master" in matching:
            found["master"].append(item)
        elif len(custom) == 1:
            found[custom[0]].append(item)
        elif not custom and "worker" in matching:
            found["worker"].append(item)
    return found


def sources(pool: Object, configs: Mapping[str, Object]) -> list[Object]:
    """Return the MachineConfigs that a pool merges, in order: those of `worker` by name, then the others by name.

    This is `MergeMachineConfigs` in pkg/controller/common/helpers.go.
    """
    wanted = [
        item
        for item in configs.values()
        if not any(each["kind"] == "MachineConfigPool" for each in item["metadata"].get("ownerReferences") or [])
        and selects(pool["spec"].get("machineConfigSelector"), item["metadata"].get("labels") or {})
    ]
    return sorted(wanted, key=lambda item: (item["metadata"]["labels"].get(ROLE) != "worker", name_of(item)))


def generated_at_start(pools: Sequence[Object], kubelet_configs: Sequence[Object]) -> Iterator[Object]:
    """Yield the MachineConfigs with a kubelet.conf that the controller generates when it starts, as in each upgrade.

    Every pool gets the defaults (`syncFeatureHandler` in pkg/controller/kubelet-config/kubelet_config_features.go), and
    one more for each KubeletConfig that selects its labels (`getPoolsForKubeletConfig` in that folder). The controller
    does not watch pools, so until then a new custom pool has only the workers' files.
    """
    for pool in pools:
        name = name_of(pool)
        labels = pool["metadata"].get("labels") or {}
        selecting = [each for each in kubelet_configs if selects(each["spec"].get("machineConfigPoolSelector"), labels)]
        files = {f"98-{name}-generated-kubelet": KUBELET_DEFAULTS}
        for number, each in enumerate(selecting):
            suffix = f"-{number}" if number else ""
            files[f"99-{name}-generated-kubelet{suffix}"] = KUBELET_DEFAULTS | each["spec"]["kubeletConfig"]
        for config, settings in files.items():
            file = {"path": KUBELET_CONF, "mode": 0o644, "contents": {"source": f"data:,{quote(json.dumps(settings))}"}}
            yield {
                "apiVersion": f"{PREFIX}/v1",
                "kind": "MachineConfig",
                "metadata": {"name": config, "labels": {ROLE: name}},
                "spec": {"config": {"ignition": {"version": IGNITION}, "storage": {"files": [file]}}},
            }


def problem(config: Object) -> str | None:
    """Return the reason why the renderer would reject a MachineConfig, or None."""
    ignition = config["spec"].get("config") or {}
    version = str((ignition.get("ignition") or {}).get("version", ""))
    files = (ignition.get("storage") or {}).get("files") or []
    units = (ignition.get("systemd") or {}).get("units") or []
    if ignition and not version.startswith(ACCEPTED):
        return f"unknown version {version!r}. Supported spec versions: 2.2,3.0,3.1,3.2,3.3,3.4,3.5"
    for name in ("directories", "links", "disks", "filesystems", "raid"):
        if (ignition.get("storage") or {}).get(name):
            return f"ignition {name} section contains changes, which cannot be reconciled"
    for what, keys in (("path", [each["path"] for each in files]), ("unit", [each["name"] for each in units])):
        if twice := {key for key in keys if keys.count(key) > 1}:
            return f"duplicate {what} {min(twice)}"
    for each in files:
        if not str(each["path"]).startswith("/"):
            return f"path not absolute: {each['path']}"
        if int(each.get("mode") or 0) > 0o777:
            return f"mode of {each['path']} cannot exceed 0777"
        if each.get("append"):
            return f"{each['path']}: appending is not supported"
    for each in units:
        if not str(each["name"]).endswith(UNITS):
            return f"invalid systemd unit extension: {each['name']}"
    return None


def rendered(pool: Object, configs: Sequence[Object]) -> Object:
    """Return the rendered MachineConfig. Later files and units win, and the name contains a hash of the content."""
    files: dict[str, Object] = {}
    units: dict[str, Object] = {}
    arguments: list[str] = []
    spec: Object = {"extensions": [], "fips": False, "kernelType": "default", "osImageURL": ""}
    for config in configs:
        part = config["spec"]
        ignition = part.get("config") or {}
        files |= {each["path"]: each for each in (ignition.get("storage") or {}).get("files") or []}
        for each in (ignition.get("systemd") or {}).get("units") or []:
            units[each["name"]] = _merged_unit(units.get(each["name"], {}), each)
        arguments += part.get("kernelArguments") or []
        spec |= {key: part[key] for key in ("fips", "kernelType", "osImageURL", "extensions") if part.get(key)}
    spec["kernelArguments"] = arguments
    spec["config"] = {
        "ignition": {"version": IGNITION},
        "storage": {"files": [files[path] for path in sorted(files)]},
        "systemd": {"units": [units[name] for name in sorted(units)]},
    }
    digest = hashlib.sha256(json.dumps(spec, sort_keys=True).encode()).hexdigest()[:32]
    owner = {
        "apiVersion": f"{PREFIX}/v1", "kind": "MachineConfigPool", "name": name_of(pool),
        "uid": pool["metadata"]["uid"], "controller": True, "blockOwnerDeletion": True,
    }  # fmt: skip
    return {
        "apiVersion": f"{PREFIX}/v1",
        "kind": "MachineConfig",
        "metadata": {
            "name": f"rendered-{name_of(pool)}-{digest}",
            "annotations": {f"{PREFIX}/generated-by-controller-version": "dpu-lab"},
            "ownerReferences": [owner],
        },
        "spec": spec,
    }


def _merged_unit(earlier: Object, later: Object) -> Object:
    """Merge two entries of a unit as Ignition does: later fields win, and drop-ins are merged by name."""
    dropins = {each["name"]: each for unit in (earlier, later) for each in unit.get("dropins") or []}
    return earlier | later | ({"dropins": list(dropins.values())} if dropins else {})


def configuration(target: Object, configs: Sequence[Object]) -> Object:
    """Return a pool's `spec.configuration`: the rendered MachineConfig and its sources."""
    kind = {"apiVersion": f"{PREFIX}/v1", "kind": "MachineConfig"}
    return kind | {"name": name_of(target), "source": [kind | {"name": name_of(each)} for each in configs]}


def target_config(pool: Object) -> str | None:
    """Return the name of the rendered MachineConfig that a pool's nodes should run."""
    name: str | None = (pool["spec"].get("configuration") or {}).get("name")
    return name


def node_ready(item: Object) -> bool:
    """Return whether a node counts towards readyMachineCount: it is Ready and not cordoned."""
    conditions = {each["type"]: each["status"] for each in item.get("status", {}).get("conditions") or []}
    pressed = any(conditions.get(name) == "True" for name in ("DiskPressure", "NetworkUnavailable"))
    return conditions.get("Ready") == "True" and not pressed and not item.get("spec", {}).get("unschedulable")


def relevant_fields(item: Object) -> object:
    """Return the fields of a node that these rules use, so that agent heartbeats do not trigger a reconcile."""
    notes = {name: text for name, text in annotations_of(item).items() if name.startswith((PREFIX, REAL))}
    return item["metadata"].get("labels"), notes, node_ready(item)


def node_done(item: Object, target: str | None = None) -> bool:
    """Return whether a node reports that it runs its desired configuration, which must be `target` if given."""
    notes = annotations_of(item)
    same = notes.get(CURRENT) == notes.get(DESIRED) and notes.get(STATE) == "Done"
    same = same and notes.get(CURRENT_IMAGE) == notes.get(DESIRED_IMAGE)
    return same and notes.get(CURRENT) is not None and target in {None, notes.get(DESIRED)}


def node_unavailable(item: Object) -> bool:
    """Return whether a node counts against maxUnavailable.

    This is `IsUnavailableForUpdate` of pkg/controller/common/layered_node_state.go. A Degraded node counts, too: either
    there, or as `failingThisConfig` in `getAllCandidateMachines` of pkg/controller/node/node_controller.go.
    """
    return not node_ready(item) or not node_done(item)


def desired_state(pool: Object, os_configs: Sequence[Object], builds: Sequence[Object]) -> Object | None:
    """Return the annotations that the node controller gives a pool's nodes, or None while it waits for an image.

    These are `canLayeredContinue` and `updateCandidateNode` in pkg/controller/node/node_controller.go.
    """
    target = target_config(pool)
    config = next((each for each in os_configs if each["spec"]["machineConfigPool"]["name"] == name_of(pool)), None)
    if config is None:
        return {DESIRED: target, DESIRED_IMAGE: None}
    image = config.get("status", {}).get("currentImagePullSpec")
    for build in builds:
        result = build.get("status", {})
        succeeded = ("Succeeded", "True") in [(each["type"], each["status"]) for each in result.get("conditions", ())]
        if succeeded and (build["spec"]["machineConfig"]["name"], result["digestedImagePushSpec"]) == (target, image):
            return {DESIRED: target, DESIRED_IMAGE: image}
    return None


def room(pool: Object, nodes: Sequence[Object]) -> int:
    """Return how many more nodes may become unavailable."""
    allowed = pool["spec"].get("maxUnavailable", 1)
    if isinstance(allowed, str) and allowed.endswith("%"):
        allowed = max(1, len(nodes) * int(allowed[:-1]) // 100)
    return int(allowed) - sum(node_unavailable(item) for item in nodes)


def status(pool: Object, nodes: Sequence[Object], render_error: str | None) -> Object:
    """Return a pool's status. `configuration` changes only when every node runs the new one."""
    target = target_config(pool)
    known = pool.get("status") or {}
    updated = [item for item in nodes if node_done(item, target)]
    ready = [item for item in updated if node_ready(item)]
    unavailable = [item for item in nodes if node_unavailable(item)]
    degraded = [item for item in nodes if annotations_of(item).get(STATE) in Failing]
    everywhere = target is not None and len(ready) == len(updated) == len(nodes) and not unavailable
    fresh: Object = {
        "observedGeneration": pool["metadata"]["generation"],
        "machineCount": len(nodes),
        "updatedMachineCount": len(updated),
        "readyMachineCount": len(ready),
        "unavailableMachineCount": len(unavailable),
        "degradedMachineCount": len(degraded),
    }
    if everywhere:
        fresh["configuration"] = pool["spec"]["configuration"]
    elif "configuration" in known:
        fresh["configuration"] = known["configuration"]
    fresh["conditions"] = _conditions(pool, degraded, render_error, everywhere=everywhere)
    return fresh


def _conditions(
    pool: Object, degraded: Sequence[Object], render_error: str | None, *, everywhere: bool
) -> list[Object]:
    target = target_config(pool)
    paused = bool(pool["spec"].get("paused"))
    updating = f"All nodes are updating to {target}"
    if paused:
        updating = f"Pool is paused; will not update to {target}"
    degraded_nodes = ", ".join(
        f'Node {name_of(item)} is reporting: "{annotations_of(item).get(REASON, "")}"' for item in degraded
    )
    count = f"{len(degraded)} nodes are reporting degraded status on sync" if degraded else ""
    render = f"Failed to render configuration for pool {name_of(pool)}: {render_error}" if render_error else ""
    conditions = [
        ("Updated", everywhere, "", f"All nodes are updated with {target}" if everywhere else ""),
        ("Updating", not everywhere and not paused, "", "" if everywhere else updating),
        ("NodeDegraded", bool(degraded), count, degraded_nodes),
        ("RenderDegraded", bool(render_error), "", render),
        ("Degraded", bool(degraded or render_error), "", ""),
    ]
    known = {each["type"]: each for each in (pool.get("status") or {}).get("conditions") or []}
    return [
        _condition(known.get(kind), kind, "True" if value else "False", why, text)
        for kind, value, why, text in conditions
    ]


def _condition(known: Object | None, kind: str, value: str, reason: str, message: str) -> Object:
    since = dt.datetime.now(dt.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    if known and known["status"] == value:
        since = known["lastTransitionTime"]
    return {"type": kind, "status": value, "reason": reason, "message": message, "lastTransitionTime": since}
