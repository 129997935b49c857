"""Reboots a host into another MachineConfigPool, following the rules of OpenShift's machine-config-operator.

Its node controller skips nodes that are cordoned or not Ready (`getAllCandidateMachines` in
pkg/controller/node/node_controller.go), and a host in a transition is both. So the command sets the annotation that
the node controller would set, and the machine-config-daemon on the host does the rest. `pool_limit` makes sure
beforehand that this respects the pool's `maxUnavailable`.
"""

from collections.abc import Iterable, Iterator

from dpu_operator.hosts.model import HostSide
from dpu_operator.hosts.plan import layering
from dpu_operator.hosts.plan.host_state import HostState
from dpu_operator.hosts.plan.names import MACHINE_CONFIG_REF, POOL
from dpu_operator.hosts.plan.steps import Action, Step, Wait, node_patch, node_status, quoted
from dpu_operator.model.fields import dig, labels_of, list_at, map_at, name_of, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.nodes.host_label import POOL_LABEL, PROGRESS, HostProgress

WORKER_POOL = "worker"


def pool_for(labels: Obj, pools: Iterable[Obj]) -> str:
    """Return the pool of a node with these labels, if it has one (`GetPoolsForNode` in pkg/helpers/helpers.go)."""
    names = [name_of(pool) for pool in pools if pool_state.selects(map_at(pool, "spec", "nodeSelector"), labels)]
    if not names or labels.get("kubernetes.io/os") == "windows":
        return ""
    if "master" in names:
        return "master"
    return next((name for name in names if name != WORKER_POOL), WORKER_POOL)


def own_pool(host: HostState) -> str:
    """Return the pool that the host returns to in a take-back."""
    return pool_for(_without_pool_label(host.labels), host.side.pools) or WORKER_POOL


def present_pool(host: HostState) -> str:
    return pool_for(host.labels, host.side.pools) or WORKER_POOL


def is_behind(node: Obj, pool: Obj, side: HostSide) -> bool:
    """Return whether a pool has a configuration or an OS image that one of its nodes does not run yet."""
    layers = layering.find(side, pool)
    other_image = not layers.awaits_build and layers.image != pool_state.current_image(node)
    return other_image or pool_state.machine_state(node)[0] not in ("", pool_state.target(pool))


def unwanted_changes(host: HostState, name: str) -> Iterator[str]:
    """Yield what a move into the named pool would change besides the host's network, each with its remedy."""
    present = host.pool(present_pool(host))
    if pool_state.current_image(host.node) and not layering.find(host.side, host.pool(name)).config:
        yield (
            f"{host.name} would lose its layered OS image, because MachineConfigPool {name} has no MachineOSConfig. "
            f"Create one like that of {name_of(present)}, and wait for its build."
        )
    if dig(present, "spec", "paused") and is_behind(host.node, present, host.side):
        yield (
            f"The paused MachineConfigPool {name_of(present)} holds back an update, which {host.name} may get in "
            f"{name}. Resume {name_of(present)}, and let it finish first."
        )


def members(host: HostState, pool: str) -> list[Obj]:
    """Return the Nodes other than the host that are in a pool, or are being drained in order to move into it."""
    return [
        node
        for node in host.other_nodes
        if any(pool_for(labels, host.side.pools) == pool for labels in (labels_of(node), final_labels(node)))
    ]


def final_labels(node: Obj) -> Obj:
    """Return the labels that decide a node's pool once its transition has finished."""
    labels = labels_of(node)
    progress = text_at(node, "metadata", "annotations", PROGRESS)
    if progress == HostProgress.HANDING_OVER:
        return {**labels, POOL_LABEL: ""}
    return _without_pool_label(labels) if progress == HostProgress.TAKING_BACK else labels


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
            needs_administrator=bool(error),
        )
    elif (layers := layering.find(host.side, pool)).awaits_build:
        error = quoted(text_at(layers.failure, "message"))
        yield Wait(
            f"the OS image of MachineConfigPool {name} to be built",
            f"MachineOSBuild {name_of(layers.build)} has failed{error}." if layers.failure else "",
            needs_administrator=bool(layers.failure),
        )


def reboot_into(host: HostState, pool: str, purpose: str) -> Iterator[Step]:
    """Move the host into a pool and wait for its reboot. The caller decides when the host has arrived."""
    current, desired, state = pool_state.machine_state(host.node)
    target = pool_state.target(host.pool(pool))
    if state == "Working" or (desired == target and host.in_pool == (pool == POOL)):
        yield wait_for_daemon(host)
    yield from wait_for_pool(host, pool)
    yield from wait_for_kubelet(host)
    image = layering.find(host.side, host.pool(pool)).image
    annotations = {pool_state.DESIRED_CONFIG: target, pool_state.DESIRED_IMAGE: image or None}
    patch = node_patch(host, labels={POOL_LABEL: "" if pool == POOL else None}, annotations=annotations)
    effect = "whose configuration it runs already" if current == target else f"which reboots it {purpose}"
    yield Action(f"Move {host.name} into MachineConfigPool {pool}, {effect}.", patch)


def wait_for_daemon(host: HostState) -> Wait:
    """Return the wait for an update that has been requested from the host's machine-config-daemon."""
    _, desired, state = pool_state.machine_state(host.node)
    subject = f"the machine-config-daemon to update and reboot {host.name} ({desired})"
    if error := pool_state.trouble(host.node):
        detail = f"{error} Read that daemon's log in the namespace openshift-machine-config-operator."
        return Wait(subject, detail, needs_administrator=True)
    if host.kubelet_is_silent:
        return Wait(subject, f"{node_status(host)} If this lasts longer than a reboot, check the host's console.")
    return Wait(subject, "It is working." if state == "Working" else "It has not started yet.")


def wait_for_kubelet(host: HostState) -> Iterator[Wait]:
    """Wait until the host reaches the API server, without which its daemon would never see a change."""
    if host.kubelet_is_silent:
        yield Wait(f"the kubelet of {host.name} to report", f"{node_status(host)} Check the host's console.")
