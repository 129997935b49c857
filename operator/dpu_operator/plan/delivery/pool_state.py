"""Interprets the state of a MachineConfigPool and its nodes as the machine-config-operator does.

A pool's `Updated=True` is not reliable: it stays true for five seconds after a MachineConfig is created, is true for an
empty pool, and is false while any node is cordoned or not ready. The fields are defined in
openshift/machine-config-operator, pkg/controller/node/status.go.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass

from dpu_operator.model.clusters import Evaluated, InfraCluster, Visibility
from dpu_operator.model.fields import labels_of, list_at, map_at, name_of, text_at
from dpu_operator.model.kinds import MACHINE_CONFIG_POOL, Obj
from dpu_operator.model.selectors import matches
from dpu_operator.model.shell import quoted
from dpu_operator.plan.delivery.ignition import ROLE_LABEL
from dpu_operator.plan.node_index import Nodes, indexed

_MCO = "machineconfiguration.openshift.io/"
CURRENT_CONFIG = _MCO + "currentConfig"
_NODE_CONDITIONS = (("Ready", "True"), ("DiskPressure", "False"), ("NetworkUnavailable", "False"))
DESIRED_CONFIG = f"{_MCO}desiredConfig"
"""Node annotation: the rendered MachineConfig that the machine-config-daemon should apply."""
DESIRED_IMAGE = f"{_MCO}desiredImage"
"""On a Node of a layered pool: the OS image that goes with `DESIRED_CONFIG`."""
_SRIOV_STATE = "sriovnetwork.openshift.io/state"
"""The Node annotation that sriov-network-operator sets before it pauses a pool to drain the node itself."""

BUILT_IN_POOLS = ("master", "worker", "arbiter")


def of_role(name: str) -> Obj:
    """Return the conventional pool for a node role.

    Clusters without MachineConfigPools use it too, so that the same code selects the DPUs everywhere.
    """
    roles = [{"key": ROLE_LABEL, "operator": "In", "values": ["worker", name]}]
    return {
        "apiVersion": MACHINE_CONFIG_POOL.api_version,
        "kind": MACHINE_CONFIG_POOL.kind,
        "metadata": {"name": name},
        "spec": {
            "machineConfigSelector": {"matchExpressions": roles},
            "nodeSelector": {"matchLabels": {role_label(name): ""}},
        },
    }


def role_label(name: str) -> str:
    return f"node-role.kubernetes.io/{name}"


def selects_something(selector: Obj | None) -> bool:
    """Return whether a LabelSelector is not empty."""
    return bool((selector or {}).get("matchLabels") or (selector or {}).get("matchExpressions"))


def selects(selector: Obj | None, labels: Mapping[str, str]) -> bool:
    """Return whether a LabelSelector matches.

    As in the machine-config-operator, and unlike elsewhere in Kubernetes, an empty selector matches nothing.
    """
    return selects_something(selector) and matches(selector, labels)


def members(pool: Obj | None, nodes: Iterable[Obj]) -> Evaluated[Obj]:
    """Return the pool's nodes, sorted by name. In a partial plan, `nodes` lacks those at rest."""
    return _members(pool, nodes)


def size(infra: InfraCluster) -> int:
    """Return the number of the pool's DPUs, including those that a partial plan does not evaluate."""
    return len(_members(infra.pool.object, infra.nodes)) + infra.at_rest.total


def _members(pool: Obj | None, nodes: Iterable[Obj]) -> tuple[Obj, ...]:
    if isinstance(nodes, tuple) and _newest.pool is pool and _newest.nodes is nodes:
        return _newest.members
    selector = map_at(pool, "spec", "nodeSelector")
    chosen = (node for node in _candidates(selector, indexed(nodes)) if selects(selector, labels_of(node)))
    found = tuple(sorted(chosen, key=name_of))
    if isinstance(nodes, tuple):
        _newest.pool = pool
        _newest.nodes = nodes
        _newest.members = found
    return found


def _candidates(selector: Obj, nodes: Nodes) -> Iterable[Obj]:
    """Return the nodes that meet the selector's most selective requirement, or all if it only excludes."""
    demands = [[label] for label in map_at(selector, "matchLabels").items()]
    for expression in list_at(selector, "matchExpressions"):
        key = text_at(expression, "key")
        match text_at(expression, "operator"):
            case "In":
                demands.append([(key, value) for value in list_at(expression, "values")])
            case "Exists":
                demands.append(nodes.labels([key]))
    return nodes.with_any(min(demands, key=nodes.count_with)) if demands else nodes


@dataclass(slots=True)
class _MembersCache:
    """The last result of `members`, which one plan calls about ten times with the same arguments."""

    pool: Obj | None = None
    nodes: tuple[Obj, ...] = ()
    members: tuple[Obj, ...] = ()


_newest = _MembersCache()


@dataclass(frozen=True, slots=True)
class PoolProgress:
    """How many of a pool's machines are updated. `late` names some of the others, for a message."""

    total: int
    done: int
    late: str = ""


def progress(infra: InfraCluster, pool: Obj) -> PoolProgress:
    """Count the machines that run the pool's rendered configuration.

    This uses the nodes' annotations, because the pool's counters omit machines that are cordoned or not ready. The
    counters are the fallback if the nodes cannot be read.
    """
    if infra.nodes_visibility is Visibility.PRESENT:
        late = [node for node in members(pool, infra.nodes) if not runs(node, target(pool))]
        return _progress(size(infra), late, late_at_rest=infra.at_rest.total - infra.at_rest.updated)
    status = map_at(pool, "status")
    total = int(status.get("machineCount") or 0)
    done = int(status.get("updatedMachineCount") or 0)
    if not _counted(pool):
        done = min(done, total - 1) if total else 0
    return PoolProgress(total, done)


def running(pool: Obj | None, nodes: Iterable[Obj]) -> tuple[str, ...]:
    """The names of the rendered MachineConfigs that the pool's machines run."""
    return tuple(sorted({machine_state(node)[0] for node in members(pool, nodes)} - {""}))


def cleared(infra: InfraCluster, pool: Obj, machine_config: str) -> PoolProgress:
    """Count the machines whose current and desired configurations do not include this MachineConfig.

    The pool's `spec.configuration` must no longer list it. Machines on `status.configuration` also count if that does
    not list it, so that a paused or slow pool is not waited for unnecessarily.
    """
    if infra.nodes_visibility is not Visibility.PRESENT:
        return progress(infra, pool)
    nodes = members(pool, infra.nodes)
    clean = cleared_names(infra, pool, machine_config)
    return _progress(size(infra), [node for node in nodes if name_of(node) not in clean])


def cleared_names(infra: InfraCluster, pool: Obj, machine_config: str) -> frozenset[str]:
    """Return the names of the pool's machines that neither run nor are about to get the named MachineConfig."""
    clean = {target(pool)}
    if machine_config not in sources(pool, "status"):
        clean.add(text_at(pool, "status", "configuration", "name"))
    return frozenset(name_of(node) for node in members(pool, infra.nodes) if set(machine_state(node)[:2]) <= clean)


def _progress(total: int, late: list[Obj], *, late_at_rest: int = 0) -> PoolProgress:
    # Not `listed`, whose count of the others would be that of a partial plan's examples.
    names = ", ".join(name_of(node) for node in late[:3]) + (" and others" if len(late) > 3 else "")
    return PoolProgress(total, total - len(late) - late_at_rest, names)


def _counted(pool: Obj) -> bool:
    """Return whether the pool's counters refer to its current configuration."""
    status = map_at(pool, "status")
    return (
        int(status.get("observedGeneration") or 0) >= int(pool["metadata"].get("generation") or 0)
        and text_at(status, "configuration", "name") == target(pool)
        and not status.get("degradedMachineCount")
    )


def machine_state(node: Obj) -> tuple[str, str, str]:
    """Return a machine's current configuration, its desired one, and the state of its machine-config-daemon."""
    marks = map_at(node, "metadata", "annotations")
    current, desired, state = (str(marks.get(_MCO + key) or "") for key in ("currentConfig", "desiredConfig", "state"))
    return current, desired, state


def runs(node: Obj, configuration: str) -> bool:
    """Return whether a machine has finished applying a rendered configuration."""
    return machine_state(node) == (configuration, configuration, "Done")


def is_updating(node: Obj) -> bool:
    """Whether the machine-config-operator has begun to change a machine."""
    current, desired, state = machine_state(node)
    desired_image = text_at(node, "metadata", "annotations", DESIRED_IMAGE)
    return current != desired or state == "Working" or current_image(node) != desired_image


def current_image(node: Obj) -> str:
    """Return the layered OS image that a machine runs, or an empty string."""
    return text_at(node, "metadata", "annotations", f"{_MCO}currentImage")


def failing_condition(node: Obj) -> Obj | None:
    """Return the Node's condition that makes it count against the pool's maxUnavailable, if there is one.

    The rule is `CheckNodeReady` in the machine-config-operator's pkg/controller/common/layered_node_state.go.
    """
    found = {each.get("type"): each for each in list_at(node, "status", "conditions")}
    failing = (found[kind] for kind, good in _NODE_CONDITIONS if kind in found and found[kind].get("status") != good)
    return next(failing, None)


def describe_condition(failing: Obj) -> str:
    """Describe a Node's failing condition as "not Ready" or, for example, "reporting DiskPressure"."""
    return "not Ready" if failing["type"] == "Ready" else f"reporting {failing['type']}"


def is_draining(node: Obj) -> bool:
    """Return whether the machine-config-daemon has requested a drain, and not yet the uncordon that follows it."""
    return text_at(node, "metadata", "annotations", f"{_MCO}desiredDrain").startswith("drain-")


def awaits_drain(node: Obj) -> bool:
    """Return whether a requested drain is unfinished (`syncNode` in pkg/controller/drain/drain_controller.go)."""
    marks = map_at(node, "metadata", "annotations")
    return is_draining(node) and marks[f"{_MCO}desiredDrain"] != marks.get(f"{_MCO}lastAppliedDrain")


SEE_DAEMON = "Check the node with `oc describe node`, and read the log of its machine-config-daemon."


def trouble(node: Obj) -> str:
    """Return a message if the machine cannot be updated, or an empty string."""
    state = machine_state(node)[2]
    if state not in ("Degraded", "Unreconcilable"):
        return ""
    return f"Node {name_of(node)} is {state}: {quotable(map_at(node, 'metadata', 'annotations').get(f'{_MCO}reason'))}."


def stuck_machine(infra: InfraCluster, pool: Obj) -> str:
    """Return a message about the first machine that cannot be updated, or an empty string."""
    for node in members(pool, infra.nodes):
        if message := trouble(node):
            return message
    degraded = condition(pool, "NodeDegraded")
    if degraded or map_at(pool, "status").get("degradedMachineCount"):
        return f"Pool {name_of(pool)} has degraded machines: {quotable((degraded or {}).get('message'))}."
    return ""


def left_out(infra: InfraCluster, pool: Obj) -> str:
    """Return a message if a second role makes the machine-config-operator ignore a node of the pool.

    It ignores a node that two custom pools select, assigns control plane nodes to pool `master`, and reports both only
    in its log (`GetPoolsForNode` in its pkg/helpers).
    """
    if not (which := _uncounted(infra, pool)):
        return ""
    for node in members(pool, infra.nodes):
        for label in map_at(node, "metadata", "labels"):
            if label.startswith(role_label("")) and not _belongs(label, pool):
                return f"The machine-config-operator ignores {which}. Remove label {label} from node {name_of(node)}."
    return ""


def uncounted(infra: InfraCluster, pool: Obj) -> str:
    """Return a message if the pool counts fewer machines than its selector matches, or an empty string."""
    if not (which := _uncounted(infra, pool)):
        return ""
    return (
        f"The machine-config-operator ignores {which}. Its log shows which other pool selects them: "
        "`oc logs -n openshift-machine-config-operator deploy/machine-config-controller`."
    )


def _uncounted(infra: InfraCluster, pool: Obj) -> str:
    """Return a phrase with the number of ignored nodes, or an empty string if there are none or it is unknown."""
    status = map_at(pool, "status")
    selected = size(infra)
    counted = int(status.get("machineCount") or 0)
    current = int(status.get("observedGeneration") or 0) >= int(pool["metadata"].get("generation") or 0)
    if not current or "machineCount" not in status or counted >= selected:
        return ""
    return f"{selected - counted} of the {selected} nodes of pool {name_of(pool)}"


def _belongs(label: str, pool: Obj) -> bool:
    """Return whether a role label is expected on the pool's machines."""
    selector = map_at(pool, "spec", "nodeSelector")
    named = {*map_at(selector, "matchLabels"), *(each.get("key") for each in list_at(selector, "matchExpressions"))}
    return label in named or label in (role_label("worker"), role_label(name_of(pool)))


def paused(pool: Obj, *, reboots: bool = True) -> str:
    """Return the end of a message about a paused pool, with the remedy, or an empty string if it is not paused.

    `reboots` is whether resuming the pool would reboot its machines.
    """
    if not map_at(pool, "spec").get("paused"):
        return ""
    state = map_at(pool, "metadata", "annotations").get(_SRIOV_STATE)
    if state and state != "Idle":
        return "the pool is paused by sriov-network-operator. Wait until it has drained its node and resumes the pool."
    when = "When its DPUs and their hosts may reboot, resume it" if reboots else "Resume it"
    return (
        f"the pool is paused. {when}: "
        f"`oc patch machineconfigpool {quoted(name_of(pool))} --type merge "
        '-p \'{"spec":{"paused":false}}\'`.'
    )


def target(pool: Obj) -> str:
    """The name of the rendered MachineConfig that the pool's machines are to run; '' before the first."""
    return text_at(pool, "spec", "configuration", "name")


def sources(pool: Obj, part: str) -> set[str]:
    """The names of the MachineConfigs that went into `spec` or `status` of the pool."""
    source = list_at(pool, part, "configuration", "source")
    return {str(reference.get("name")) for reference in source}


def condition(pool: Obj, kind: str) -> Obj | None:
    """Return the pool's condition of this type if its status is True."""
    found: Iterator[Obj] = (
        c for c in list_at(pool, "status", "conditions") if c.get("type") == kind and c.get("status") == "True"
    )
    return next(found, None)


def quotable(text: object) -> str:
    """Shorten another program's message to one line without a final period, for quoting."""
    return " ".join(str(text or "no reason given").split()).rstrip(".")[:500]
