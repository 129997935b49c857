"""Reboots a host into another MachineConfigPool, following the rules of OpenShift's machine-config-operator.

Its node controller skips nodes that are cordoned or not Ready (`getAllCandidateMachines` in
pkg/controller/node/node_controller.go), and a host in a transition is both. So the command sets the annotation that
the node controller would set, and the machine-config-daemon on the host does the rest. `checks.pools` makes sure
beforehand that this respects the pool's `maxUnavailable`.
"""

from collections.abc import Iterable, Iterator

from dpu_operator.commands.hosts.plan.names import MACHINE_CONFIG_REF, POOL
from dpu_operator.commands.hosts.plan.state import HostState
from dpu_operator.commands.hosts.plan.steps import Action, Step, Wait, node_patch, node_status, quoted
from dpu_operator.kinds import Obj
from dpu_operator.model.fields import dig, labels_of, list_at, map_at, name_of, text_at
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.nodes.host_label import POOL_LABEL, PROGRESS, Progress

WORKER_POOL = "worker"


def pool_for(labels: Obj, pools: Iterable[Obj]) -> str:
    """Return the pool of a node with these labels (`GetPoolsForNode` in pkg/helpers/helpers.go)."""
    names = [name_of(pool) for pool in pools if pool_state.selects(map_at(pool, "spec", "nodeSelector"), labels)]
    if "master" in names:
        return "master"
    return next((name for name in names if name != WORKER_POOL), WORKER_POOL)


def own_pool(host: HostState) -> str:
    """Return the pool that the host returns to in a take-back."""
    return pool_for(_without_pool_label(host.labels), host.side.pools)


def members(host: HostState, pool: str) -> list[Obj]:
    """Return the Nodes other than the host that are in a pool, or are being drained in order to move into it."""
    return [
        node
        for node in host.other_nodes
        if any(pool_for(labels, host.side.pools) == pool for labels in (labels_of(node), _final_labels(node)))
    ]


def _final_labels(node: Obj) -> Obj:
    """Return the labels that decide a node's pool once its transition has finished."""
    labels, progress = labels_of(node), text_at(node, "metadata", "annotations", PROGRESS)
    if progress == Progress.HANDING_OVER:
        return {**labels, POOL_LABEL: ""}
    return _without_pool_label(labels) if progress == Progress.TAKING_BACK else labels


def _without_pool_label(labels: Obj) -> Obj:
    return {key: value for key, value in labels.items() if key != POOL_LABEL}


def masks_switch(config: Obj | None) -> bool:
    """Return whether a MachineConfig masks Open vSwitch, as ours did in earlier releases."""
    units = list_at(config, "spec", "config", "systemd", "units")
    return any(dig(unit, "name") == "openvswitch.service" and dig(unit, "mask") for unit in units)


def wait_for_pool(host: HostState, name: str) -> Iterator[Wait]:
    """Wait until a pool has a configuration that the host can be sent to."""
    pool = host.pool(name)
    if dig(pool, "spec", "paused"):
        yield Wait(f"MachineConfigPool {name} to be resumed", "It is paused.")
    outdated = name == POOL and (
        MACHINE_CONFIG_REF.name not in pool_state.sources(pool, "spec") or masks_switch(host.hosts_config)
    )
    if outdated or not pool_state.target(pool):
        error = text_at(pool_state.condition(pool, "RenderDegraded"), "message")
        yield Wait(
            f"the machine-config-operator to render MachineConfigPool {name}",
            f"It is RenderDegraded{quoted(error)}." if error else "",
        )


def reboot_into(host: HostState, pool: str, purpose: str) -> Iterator[Step]:
    """Move the host into a pool and wait for its reboot. The caller decides when the host has arrived."""
    _, desired, state = pool_state.machine_state(host.node)
    target = pool_state.target(host.pool(pool))
    if state == "Working" or (desired == target and host.in_pool == (pool == POOL)):
        yield wait_for_daemon(host)
    yield from wait_for_pool(host, pool)
    yield from wait_for_kubelet(host)
    annotations = {pool_state.DESIRED_CONFIG: target, pool_state.DESIRED_IMAGE: _layered_image(host, pool, target)}
    patch = node_patch(host, labels={POOL_LABEL: "" if pool == POOL else None}, annotations=annotations)
    yield Action(f"Move {host.name} into MachineConfigPool {pool}, which reboots it {purpose}.", patch)


def _layered_image(host: HostState, pool: str, target: str) -> str | None:
    """Return the OS image that the other nodes of a layered pool run with the same configuration."""
    peers = (node for node in members(host, pool) if pool_state.machine_state(node)[1] == target)
    return next(filter(None, (text_at(n, "metadata", "annotations", pool_state.DESIRED_IMAGE) for n in peers)), None)


def wait_for_daemon(host: HostState) -> Wait:
    """Return the wait for an update that has been requested from the host's machine-config-daemon."""
    _, desired, state = pool_state.machine_state(host.node)
    subject = f"the machine-config-daemon to update and reboot {host.name} ({desired})"
    if error := pool_state.trouble(host.node):
        return Wait(subject, f"{error} Read that daemon's log in the namespace openshift-machine-config-operator.")
    if host.kubelet_is_silent:
        return Wait(subject, f"{node_status(host)} If this lasts longer than a reboot, check the host's console.")
    return Wait(subject, "It is working." if state == "Working" else "It has not started yet.")


def wait_for_kubelet(host: HostState) -> Iterator[Wait]:
    """Wait until the host reaches the API server, without which its daemon would never see a change."""
    if host.kubelet_is_silent:
        yield Wait(f"the kubelet of {host.name} to report", f"{node_status(host)} Check the host's console.")
