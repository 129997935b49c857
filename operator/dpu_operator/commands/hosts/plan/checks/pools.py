"""Checks that a MachineConfigPool can accept a host now."""

from collections.abc import Iterator

from dpu_operator.commands.hosts.plan import machine_config
from dpu_operator.commands.hosts.plan.checks.result import Finding, failed, pending
from dpu_operator.commands.hosts.plan.state import HostState
from dpu_operator.commands.hosts.plan.steps import Wait
from dpu_operator.commands.hosts.plan.workloads import list_names
from dpu_operator.kinds import Obj
from dpu_operator.model.fields import dig, name_of, text_at
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.nodes.host_label import PROGRESS, Progress
from dpu_operator.plan.pods import rollout


def findings(host: HostState, name: str) -> Iterator[Finding]:
    """Check that the pool is rendered, is not paused, and allows one more unavailable node."""
    pool = host.pool(name)
    if not pool:
        yield failed(f"The tenant has no MachineConfigPool {name}. Run this command with --apply first.")
    elif dig(pool, "spec", "paused"):
        yield failed(f"MachineConfigPool {name} is paused. Resume it, or wait for the operator that paused it.")
    else:
        yield from map(pending, machine_config.wait_for_pool(host, name))
        # A host that is unavailable already costs the pool nothing more, and may need this command to recover.
        if not _unavailability(host.node):
            yield from _room(pool, machine_config.members(host, name))


def _room(pool: Obj, nodes: list[Obj]) -> Iterator[Finding]:
    limit, _ = rollout.max_unavailable(pool, len(nodes) + 1)
    unavailable = [node for node in nodes if _unavailability(node)]
    if len(unavailable) < limit:
        return
    causes = list_names([f"{name_of(node)} is {_unavailability(node)}" for node in unavailable])
    status = f"Its maxUnavailable is {limit}, and {causes}."
    if sum(not _is_transient(node) for node in unavailable) < limit:
        yield pending(Wait(f"room in MachineConfigPool {name_of(pool)}", status))
    else:
        yield failed(
            f"MachineConfigPool {name_of(pool)} has no room for another reboot. {status} "
            "Uncordon or repair these nodes, or raise maxUnavailable."
        )


def _unavailability(node: Obj) -> str:
    """Return why a node counts against maxUnavailable (MCO's pkg/controller/common/layered_node_state.go)."""
    progress = text_at(node, "metadata", "annotations", PROGRESS)
    if pool_state.trouble(node):
        return pool_state.machine_state(node)[2]
    if progress in (Progress.HANDING_OVER, Progress.TAKING_BACK):
        return "being handed over" if progress == Progress.HANDING_OVER else "being taken back"
    if pool_state.is_updating(node):
        return "being updated"
    if failing := pool_state.failing_condition(node):
        return pool_state.describe_condition(failing)
    return "cordoned" if dig(node, "spec", "unschedulable") else ""


def _is_transient(node: Obj) -> bool:
    in_transition = text_at(node, "metadata", "annotations", PROGRESS) in (Progress.HANDING_OVER, Progress.TAKING_BACK)
    return (in_transition or pool_state.is_updating(node)) and not pool_state.trouble(node)
