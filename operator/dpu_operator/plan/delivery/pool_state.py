"""What a MachineConfigPool and its nodes say, in the machine-config-operator's own terms.

`Updated=True` of a pool proves nothing by itself: it stays true for five seconds after a MachineConfig was created, is
true with no machine at all, and is false while any node is cordoned or not ready. Source of the fields' meaning:
openshift/machine-config-operator, pkg/controller/node/status.go.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass

from dpu_operator.kinds import MACHINE_CONFIG_POOL, Obj
from dpu_operator.model.clusters import InfraCluster, Visibility
from dpu_operator.model.fields import labels_of, list_at, map_at, name_of, text_at
from dpu_operator.model.shell import quoted
from dpu_operator.plan.delivery.ignition import ROLE_LABEL
from dpu_operator.plan.node_index import Nodes, indexed

_MCO = "machineconfiguration.openshift.io/"
DESIRED_CONFIG = f"{_MCO}desiredConfig"
"""On a Node: the rendered MachineConfig that its machine-config-daemon is to bring it to."""
DESIRED_IMAGE = f"{_MCO}desiredImage"
"""On a Node of a layered pool: the OS image that goes with `DESIRED_CONFIG`."""
_SRIOV_STATE = "sriovnetwork.openshift.io/state"
"""sriov-network-operator pauses a pool while it drains a node itself, and first notes that here."""

BUILT_IN_POOLS = ("master", "worker", "arbiter")


def of_role(name: str) -> Obj:
    """A pool as it is by convention: the nodes of the role that it is named for.

    It also stands for the DPUs of a cluster that has no pools, since there is one answer to who they are.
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
    """The label of the nodes of a role."""
    return f"node-role.kubernetes.io/{name}"


def selects_something(selector: Obj | None) -> bool:
    """Whether a LabelSelector says anything."""
    return bool((selector or {}).get("matchLabels") or (selector or {}).get("matchExpressions"))


def selects(selector: Obj | None, labels: Mapping[str, str]) -> bool:
    """Whether a LabelSelector matches. One that is missing or empty matches nothing, as in the machine-config-operator.

    (Elsewhere in Kubernetes an empty one matches everything; here that would be every node of the cluster.)
    """
    wanted, further = (selector or {}).get("matchLabels") or {}, (selector or {}).get("matchExpressions") or []
    if not (wanted or further) or not wanted.items() <= labels.items():
        return False
    return all(_expression(expression, labels) for expression in further)


def _expression(expression: Obj, labels: Mapping[str, str]) -> bool:
    key, values = expression.get("key", ""), expression.get("values") or []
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


def members(pool: Obj | None, nodes: Iterable[Obj]) -> tuple[Obj, ...]:
    """The pool's nodes, sorted by name."""
    if isinstance(nodes, tuple) and _newest.pool is pool and _newest.nodes is nodes:
        return _newest.members
    selector = map_at(pool, "spec", "nodeSelector")
    chosen = (node for node in _candidates(selector, indexed(nodes)) if selects(selector, labels_of(node)))
    found = tuple(sorted(chosen, key=name_of))
    if isinstance(nodes, tuple):
        _newest.pool, _newest.nodes, _newest.members = pool, nodes, found
    return found


def _candidates(selector: Obj, nodes: Nodes) -> Iterable[Obj]:
    """The nodes that meet the rarest of a selector's demands; all, where it only excludes."""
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
class _Answer:
    """The newest one of `members`: a plan asks ten times for the same, of a thousand nodes."""

    pool: Obj | None = None
    nodes: tuple[Obj, ...] = ()
    members: tuple[Obj, ...] = ()


_newest = _Answer()


@dataclass(frozen=True, slots=True)
class Progress:
    """How many machines a pool has, how many are done, and whom to wait for ("node a, node b and others")."""

    total: int
    done: int
    late: str = ""


def progress(infra: InfraCluster, pool: Obj) -> Progress:
    """How many machines run the pool's rendered configuration.

    The nodes' own annotations decide, for the pool's counters leave out a machine that is cordoned or not ready,
    whatever it runs. The counters serve where the nodes cannot be seen.
    """
    if infra.nodes_visibility is Visibility.PRESENT:
        nodes = members(pool, infra.nodes)
        seen = _progress(nodes, [node for node in nodes if not runs(node, target(pool))])
        return Progress(seen.total + infra.at_rest.total, seen.done + infra.at_rest.updated, seen.late)
    status = map_at(pool, "status")
    total = int(status.get("machineCount") or 0)
    done = int(status.get("updatedMachineCount") or 0)
    if not _counted(pool):
        done = min(done, total - 1) if total else 0
    return Progress(total, done)


def running(pool: Obj | None, nodes: Iterable[Obj]) -> tuple[str, ...]:
    """The names of the rendered MachineConfigs that the pool's machines run."""
    return tuple(sorted({machine_state(node)[0] for node in members(pool, nodes)} - {""}))


def cleared(infra: InfraCluster, pool: Obj, machine_config: str) -> Progress:
    """How many machines neither run nor are going to run a configuration that was rendered from that MachineConfig.

    The pool must have stopped naming it. Machines on `status.configuration` are clean too where that does not name it:
    a pool that is paused, or slow for other reasons, is then not waited for.
    """
    if infra.nodes_visibility is not Visibility.PRESENT:
        return progress(infra, pool)
    nodes, clean = members(pool, infra.nodes), rid(infra, pool, machine_config)
    return _progress(nodes, [node for node in nodes if name_of(node) not in clean])


def rid(infra: InfraCluster, pool: Obj, machine_config: str) -> frozenset[str]:
    """The names of these machines."""
    clean = {target(pool)}
    if machine_config not in sources(pool, "status"):
        clean.add(text_at(pool, "status", "configuration", "name"))
    return frozenset(name_of(node) for node in members(pool, infra.nodes) if set(machine_state(node)[:2]) <= clean)


def _progress(nodes: tuple[Obj, ...], late: list[Obj]) -> Progress:
    names = ", ".join(name_of(node) for node in late[:3]) + (" and others" if len(late) > 3 else "")
    return Progress(len(nodes), len(nodes) - len(late), names)


def _counted(pool: Obj) -> bool:
    """Whether the pool's counters are about its present configuration."""
    status = map_at(pool, "status")
    return (
        int(status.get("observedGeneration") or 0) >= int(pool["metadata"].get("generation") or 0)
        and text_at(status, "configuration", "name") == target(pool)
        and not status.get("degradedMachineCount")
    )


def machine_state(node: Obj) -> tuple[str, str, str]:
    """The configuration that a machine runs, the one that it is to run, and the state of its machine-config-daemon."""
    marks = map_at(node, "metadata", "annotations")
    current, desired, state = (str(marks.get(_MCO + key) or "") for key in ("currentConfig", "desiredConfig", "state"))
    return current, desired, state


def runs(node: Obj, configuration: str) -> bool:
    """Whether a machine runs a rendered configuration, and is done with it."""
    return machine_state(node) == (configuration, configuration, "Done")


def is_updating(node: Obj) -> bool:
    """Whether the machine-config-operator has begun to change a machine."""
    current, desired, state = machine_state(node)
    return current != desired or state == "Working"


def is_draining(node: Obj) -> bool:
    """Return whether the machine-config-daemon has requested a drain, and not yet the uncordon that follows it."""
    return text_at(node, "metadata", "annotations", f"{_MCO}desiredDrain").startswith("drain-")


SEE_DAEMON = "See what the machine-config-daemon says on it: `oc describe node`, and its log there."
"""What to do about a machine that can't be updated."""


def trouble(node: Obj) -> str:
    """A sentence about a machine that cannot be updated; '' where it can."""
    state = machine_state(node)[2]
    if state not in ("Degraded", "Unreconcilable"):
        return ""
    return f"Node {name_of(node)} is {state}: {phrase(map_at(node, 'metadata', 'annotations').get(f'{_MCO}reason'))}."


def stuck_machine(infra: InfraCluster, pool: Obj) -> str:
    """A sentence about the first machine that cannot be updated; '' when there is none."""
    for node in members(pool, infra.nodes):
        if said := trouble(node):
            return said
    degraded = condition(pool, "NodeDegraded")
    if degraded or map_at(pool, "status").get("degradedMachineCount"):
        return f"Pool {name_of(pool)} has degraded machines: {phrase((degraded or {}).get('message'))}."
    return ""


def left_out(infra: InfraCluster, pool: Obj) -> str:
    """Two sentences about nodes that the pool selects and the machine-config-operator does not count; '' without such.

    It gives up a node that two custom pools select, and leaves one of the control plane to pool `master`; only its log says
    so. (`GetPoolsForNode` in its pkg/helpers.)
    """
    if not (which := _uncounted(infra, pool)):
        return ""
    for node in members(pool, infra.nodes):
        for label in map_at(node, "metadata", "labels"):
            if label.startswith(role_label("")) and not _belongs(label, pool):
                return f"The machine-config-operator leaves out {which}. Take label {label} off node {name_of(node)}."
    return ""


def uncounted(infra: InfraCluster, pool: Obj) -> str:
    """The same where no role explains it: another pool may select by any label. A node that has just come is counted in a moment."""
    if not (which := _uncounted(infra, pool)):
        return ""
    return (
        f"The machine-config-operator leaves out {which}. Look in its log which other pool selects them: "
        "`oc logs -n openshift-machine-config-operator deploy/machine-config-controller`."
    )


def _uncounted(infra: InfraCluster, pool: Obj) -> str:
    """How many of the pool's nodes are left out, in words; '' where none is, or where that is not known."""
    status, selected = map_at(pool, "status"), len(members(pool, infra.nodes)) + infra.at_rest.total
    counted = int(status.get("machineCount") or 0)
    current = int(status.get("observedGeneration") or 0) >= int(pool["metadata"].get("generation") or 0)
    if not current or "machineCount" not in status or counted >= selected:
        return ""
    return f"{selected - counted} of the {selected} nodes of pool {name_of(pool)}"


def _belongs(label: str, pool: Obj) -> bool:
    """Whether a role's label is one that the pool's machines have anyway."""
    selector = map_at(pool, "spec", "nodeSelector")
    named = {*map_at(selector, "matchLabels"), *(each.get("key") for each in list_at(selector, "matchExpressions"))}
    return label in named or label in (role_label("worker"), role_label(name_of(pool)))


def paused(pool: Obj, *, reboots: bool = True) -> str:
    """That the pool is paused, by whom, and what to do: the rest of a sentence, and its full stop. '' when it is not.

    Args:
        pool: the pool.
        reboots: whether what waits reboots its machines.

    """
    if not map_at(pool, "spec").get("paused"):
        return ""
    state = map_at(pool, "metadata", "annotations").get(_SRIOV_STATE)
    if state and state != "Idle":
        return (
            "the pool is paused by sriov-network-operator. Wait until that has drained its node and resumes the pool."
        )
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
    """The pool's condition of that type where it is True."""
    found: Iterator[Obj] = (
        c for c in list_at(pool, "status", "conditions") if c.get("type") == kind and c.get("status") == "True"
    )
    return next(found, None)


def phrase(text: object) -> str:
    """Somebody else's message, made fit for the middle of a sentence of ours."""
    return " ".join(str(text or "no reason given").split()).rstrip(".")[:500]
