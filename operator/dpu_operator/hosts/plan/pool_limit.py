"""Keeps transitions within the `maxUnavailable` of MachineConfigPools.

The machine-config-operator does not count a host until it has joined the pool, and would give its place to another
node. So no host starts or joins during a pool's update, and the room is counted again after the drain.
"""

from collections.abc import Iterator, Sequence

from dpu_operator.hosts.plan import layering, machine_config
from dpu_operator.hosts.plan.host_state import HostState
from dpu_operator.hosts.plan.names import POOL
from dpu_operator.hosts.plan.steps import Wait
from dpu_operator.model.fields import annotations_of, dig, is_cordoned, labels_of, name_of, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.prose import listed
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.health.hosts import failed_verification
from dpu_operator.plan.maintenance.cases import is_held
from dpu_operator.plan.nodes.host_label import FAILURE, PROGRESS, HostProgress, is_in_transition
from dpu_operator.plan.pods import rollout


def unavailability(node: Obj) -> str:
    """Return why a node counts against maxUnavailable (MCO's pkg/controller/common/layered_node_state.go)."""
    if pool_state.trouble(node):
        return pool_state.machine_state(node)[2]
    if failed_verification(node):
        return "cordoned after a failed verification"
    if is_in_transition(node):
        progress = text_at(node, "metadata", "annotations", PROGRESS)
        return "being handed over" if progress == HostProgress.HANDING_OVER else "being taken back"
    if pool_state.is_updating(node):
        return "being updated"
    if failing := pool_state.failing_condition(node):
        return pool_state.describe_condition(failing)
    return "cordoned" if is_cordoned(node) else ""


def is_transient(node: Obj) -> bool:
    """Return whether a node is unavailable, and is expected back without an administrator's help."""
    is_stuck = pool_state.trouble(node) or failed_verification(node)
    return (is_held(node) or is_in_transition(node) or pool_state.is_updating(node)) and not is_stuck


def _is_ours(node: Obj) -> bool:
    """Return whether a transition or a drain for its DPU makes a node unavailable, and not its pool's update."""
    return is_in_transition(node) or not pool_state.is_updating(node)


def _has_lost_network(node: Obj, host: HostState) -> bool:
    """Return whether a take-back has removed a node's network label, after which it must reboot."""
    is_taken_back = annotations_of(node).get(PROGRESS) == HostProgress.TAKING_BACK
    return is_taken_back and host.network_label[0] not in labels_of(node)


def _place_in_queue(node: Obj) -> tuple[bool, str]:
    """Order the hosts that are joining a pool, so that two neither take one place nor wait for each other."""
    return FAILURE in annotations_of(node), name_of(node)


def _yields_to(host: HostState, node: Obj) -> bool:
    is_behind = FAILURE in annotations_of(node) and _place_in_queue(node) > _place_in_queue(host.node)
    return is_behind and not _has_lost_network(node, host)


def is_broken(node: Obj) -> bool:
    """Return whether a node is down for another reason than an update.

    Such a host costs a pool nothing more, and may need its transition in order to recover.
    """
    return bool(pool_state.trouble(node) or (pool_state.failing_condition(node) and not pool_state.is_updating(node)))


def wait_for_update(host: HostState, name: str) -> Iterator[Wait]:
    """Wait while the machine-config-operator has further nodes of the pool to update, or uses all of its room."""
    pool = host.pool(name)
    everything = (host.node, *host.other_nodes)
    nodes = [node for node in everything if machine_config.pool_for(labels_of(node), host.side.pools) == name]
    available = [node for node in nodes if not unavailability(node)]
    updating = [node for node in nodes if is_transient(node) and not _is_ours(node)]
    room = rollout.max_unavailable(pool, len(nodes))[0] - (len(nodes) - len(available))
    stalled = room + len(updating) <= 0 or dig(pool, "spec", "paused") or layering.find(host.side, pool).awaits_build
    queued = [] if stalled else [node for node in available if machine_config.is_behind(node, pool, host.side)]
    if queued or (updating and room <= 0) or host.node in updating:
        names = listed(sorted(map(name_of, updating + queued)), 10)
        advice = "If one does not come back, repair it or raise maxUnavailable."
        yield Wait(
            f"MachineConfigPool {name} to finish its update", f"Not updated yet: {names}. {advice}", for_slot=True
        )


def wait_for_room(host: HostState, name: str, counted: Sequence[Obj]) -> Iterator[Wait]:
    """Wait while the unavailable ones among the `counted` nodes fill the pool's limit."""
    limit, _ = rollout.max_unavailable(host.pool(name), len(machine_config.members(host, name)) + 1)
    causes = [f"{name_of(node)} is {why}" for node in counted if (why := unavailability(node))]
    if len(causes) >= limit:
        detail = f"Its maxUnavailable is {limit}, and {listed(causes, 10)}."
        yield Wait(f"room in MachineConfigPool {name}", detail, for_slot=True)


def competitors(host: HostState, name: str) -> list[Obj]:
    """Return the pool's nodes that can keep the host waiting.

    An administrator who has cordoned the host may have cordoned others too, and those would block it indefinitely.
    A host that has failed before its reboot goes to the end of the queue, because it may never continue.
    """
    nodes = machine_config.members(host, name)
    if name != POOL:
        nodes = [node for node in nodes if not _yields_to(host, node)]
    return list(filter(is_transient, nodes)) if host.cordoned_by_administrator else nodes


def wait_to_join(host: HostState, name: str) -> Iterator[Wait]:
    """Wait until a drained host may reboot into the pool."""
    if is_broken(host.node):
        return

    def is_ahead(node: Obj) -> bool:
        has_joined = machine_config.pool_for(labels_of(node), host.side.pools) == name
        stays = machine_config.pool_for(machine_config.final_labels(node), host.side.pools) == name
        is_committed = has_joined or _has_lost_network(node, host)
        return stays and (is_committed or _place_in_queue(node) < _place_in_queue(host.node))

    yield from machine_config.wait_for_pool(host, name)
    yield from wait_for_update(host, name)
    yield from wait_for_room(host, name, list(filter(is_ahead, competitors(host, name))))
