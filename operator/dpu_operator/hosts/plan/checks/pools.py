"""Checks that a MachineConfigPool can accept a host now, and changes nothing but its network."""

from collections.abc import Collection, Iterator

from dpu_operator.hosts.plan import layering, machine_config, pool_limit
from dpu_operator.hosts.plan.checks.result import Finding, failed, pending, warning
from dpu_operator.hosts.plan.host_state import HostState
from dpu_operator.hosts.plan.names import POOL
from dpu_operator.model.fields import dig, name_of, text_at
from dpu_operator.plan.health.hosts import failed_verification
from dpu_operator.plan.nodes.host_label import hosts_command, is_in_transition


def findings(host: HostState, name: str, selected: Collection[str]) -> Iterator[Finding]:
    """Check that the pool is rendered, is not paused, and allows one more unavailable node.

    A `selected` host that has failed its verification is verified again first, so it only makes this one wait.
    """
    pool = host.pool(name)
    if host.by_operator and layering.find(host.side, pool).config:
        # No policy can check whether an image is the administrator's, and choosing one is root on the host.
        command = hosts_command("hand-over" if name == POOL else "take-back", host.name)
        yield failed(
            f"MachineConfigPool {name} has a layered OS image, which the operator may not assign to a node. "
            f"Use {command} instead."
        )
    elif not pool:
        # For the operator, the check of the preparation has the remedy.
        remedy = "" if host.by_operator else " Run `dpu-operator hosts prepare` first."
        yield failed(f"The tenant has no MachineConfigPool {name}.{remedy}")
    elif dig(pool, "spec", "paused"):
        yield failed(f"MachineConfigPool {name} is paused. Resume it, or wait for the operator that paused it.")
    else:
        for wait in machine_config.wait_for_pool(host, name):
            if layering.find(host.side, pool).failure:
                yield failed(f"MachineConfigPool {name} has no OS image. {wait.detail} Correct that, and rebuild it.")
            else:
                yield pending(wait)
        if not (pool_limit.is_broken(host.node) or is_in_transition(host.node)):
            yield from _room(host, name, selected)


def _room(host: HostState, name: str, selected: Collection[str]) -> Iterator[Finding]:
    nodes = pool_limit.competitors(host, name)
    retried = {name_of(node) for node in nodes if failed_verification(node)}.intersection(selected)
    persistent = [node for node in nodes if not pool_limit.is_transient(node) and name_of(node) not in retried]
    # A command has to end. The operator can wait for as long as those nodes are unavailable.
    if not host.by_operator and (full := next(pool_limit.wait_for_room(host, name, persistent), None)):
        yield failed(
            f"MachineConfigPool {name} has no room for another reboot. {full.detail} "
            "Uncordon or repair these nodes, or raise maxUnavailable."
        )
        return
    for each in dict.fromkeys((machine_config.present_pool(host), name)):
        yield from map(pending, pool_limit.wait_for_update(host, each))
    yield from map(pending, pool_limit.wait_for_room(host, name, nodes))


def unread_config(host: HostState) -> Iterator[Finding]:
    """Warn if a check has to do without the rendered MachineConfig that the host runs."""
    if host.current_config is None:
        yield warning(f"The rendered MachineConfig of {host.name} can't be read, so what it sets was not checked.")


def operating_system(host: HostState) -> Iterator[Finding]:
    """Check that the host keeps its operating system in the hosts' pool."""
    yield from unread_config(host)
    if changes := list(machine_config.unwanted_changes(host, POOL)):
        yield from map(failed, changes)
        return
    present = machine_config.present_pool(host)
    old, new = (text_at(each, "spec", "osImageURL") for each in (host.current_config, host.hosts_config))
    if host.current_config and host.hosts_config and old != new:
        yield warning(f"{host.name} gets another osImageURL in MachineConfigPool {POOL}: {new}.")
    before, after = (layering.find(host.side, host.pool(each)).config for each in (present, POOL))
    if dig(before, "spec", "containerFile") != dig(after, "spec", "containerFile"):
        yield warning(
            f"The pools {present} and {POOL} have different Containerfiles, so {host.name} gets another OS image. "
            "Compare their MachineOSConfigs."
        )
