"""The phases that move a host from its DPU's network back to its own.

They need nothing from the infra cluster, which may be gone. The network label is removed before the reboot, so the
DPU stops its ovnkube and resets its bridge while the host is down.
"""

from collections.abc import Iterator
from dataclasses import replace

from dpu_operator.hosts.plan import machine_config, pool_limit, steps, workloads
from dpu_operator.hosts.plan.host_state import FULL_OVNKUBE, OWN_CHASSIS_ID, REMOVED_CHASSIS_ID, HostState
from dpu_operator.hosts.plan.names import POOL
from dpu_operator.hosts.plan.steps import Action, Phase, Step, Wait, phase
from dpu_operator.model.fields import text_at
from dpu_operator.model.shell import quoted
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.nodes.host_label import BGP_LABEL, HostProgress
from dpu_operator.plan.nodes.mac_addresses import GATEWAY_ANNOTATION
from dpu_operator.plan.pods.symptoms import CHASSIS_ID, DPU_HOST_ADDR, MGMT_PORT
from dpu_operator.plan.tenant.topology import detect

_DPU_HOST_ANNOTATIONS = (MGMT_PORT, DPU_HOST_ADDR)
"""Written by ovnkube on a host with a DPU. Without them the DPU's ovnkube exits before it writes to the Node."""
_FOLLOWS_CHASSIS_ID = (4, 23)
"""From this release on, ordinary nodes are sure to follow a changed chassis ID (ovn-kubernetes d447e8539). Updates of
earlier ones may have that commit too."""


def needs_reboot(host: HostState) -> bool:
    """Return whether the host runs without Open vSwitch, or is about to."""
    return host.in_pool or host.has_left_own_network


def phases(host: HostState) -> list[Phase]:
    """Return all phases of the take-back, or none for a host that has its own network."""
    if host.has_own_network:
        return []
    key = host.network_label[0]
    pool = machine_config.own_pool(host)
    found = [
        phase(
            f"Cordon and taint {host.name}",
            steps.begin(host, HostProgress.TAKING_BACK, workloads.eviction_record(host)),
        ),
        phase("Evict its pods, and those of DaemonSets last", workloads.drain(host) if key in host.labels else ()),
        phase(f"Remove the label {key} and the annotations for its DPU", _remove_label(host)),
    ]
    if machine_config.masks_switch(host.current_config):
        # The workers' configuration would leave the mask in place (see `tenant_objects.no_open_vswitch`).
        unmask = machine_config.reboot_into(host, POOL, "to unmask Open vSwitch")
        found.append(phase(f"Reboot it in MachineConfigPool {POOL}, to unmask Open vSwitch", unmask))
    if needs_reboot(host):
        reboot = machine_config.reboot_into(host, pool, "with Open vSwitch")
        found.append(phase(f"Reboot it with Open vSwitch, in MachineConfigPool {pool}", reboot))
    return [
        *found,
        phase(f"Wait until its own {FULL_OVNKUBE} is ready", _wait_until_ready(host)),
        Phase("Remove the taint and uncordon it, unless it was cordoned before", _finish(host)),
    ]


def has_foreign_chassis_id(host: HostState) -> bool:
    """Return whether the Node's chassis ID may be a DPU's, which the host's own ovnkube is not allowed to change."""
    chassis_id = host.annotations.get(CHASSIS_ID)
    dpu_could_start = any(name in host.annotations for name in _DPU_HOST_ANNOTATIONS)
    return bool(chassis_id) and chassis_id != host.annotations.get(OWN_CHASSIS_ID) and dpu_could_start


def _stale_chassis_advice(host: HostState, chassis_id: str) -> str:
    """Return what to do on ordinary nodes if the host's chassis ID changes, or an empty string if they follow it."""
    if (detect(host.side.tenant).minor or _FOLLOWS_CHASSIS_ID) >= _FOLLOWS_CHASSIS_ID:
        return ""
    return (
        f"Only if other nodes do not reach the pods of {host.name}, as with an ovnkube from before July 2026, run "
        f"`ovn-sbctl --if-exists chassis-del {quoted(chassis_id)}` in the container sbdb of each {FULL_OVNKUBE} "
        "pod in the tenant. If a node still does not reach them, delete its pod."
    )


def _remove_label(host: HostState) -> Iterator[Step]:
    key = host.network_label[0]
    annotations: dict[str, str | None] = {name: None for name in _DPU_HOST_ANNOTATIONS if name in host.annotations}
    if has_foreign_chassis_id(host):
        # With the old gateway left on the Node, ovnkube would set up no load balancers for existing NodePorts.
        annotations |= {CHASSIS_ID: None, GATEWAY_ANNOTATION: None, REMOVED_CHASSIS_ID: host.annotations[CHASSIS_ID]}
    if key in host.labels or BGP_LABEL in host.labels or annotations:
        yield from machine_config.wait_for_kubelet(host)
        if host.in_pool:  # from here until its reboot, the host has no pod network
            yield from pool_limit.wait_to_join(host, machine_config.own_pool(host))
        patch = steps.node_patch(host, labels={key: None, BGP_LABEL: None}, annotations=annotations)
        yield Action(f"Remove the label {key} and the annotations for its DPU from {host.name}.", patch)
    yield from steps.update_host_list(host)


def _wait_until_ready(host: HostState) -> Iterator[Wait]:
    if pool_state.is_updating(host.node):
        yield machine_config.wait_for_daemon(host)
    yield from steps.wait_for_host_pod(host, FULL_OVNKUBE)
    yield from steps.wait_for_node(host)


def _finish(host: HostState) -> Action:
    records = dict.fromkeys((OWN_CHASSIS_ID, REMOVED_CHASSIS_ID))
    last = steps.finish(host, HostProgress.TAKEN_BACK, keep_taint=False, annotations=records)
    removed = text_at(host.annotations, REMOVED_CHASSIS_ID)
    advice = _stale_chassis_advice(host, removed) if removed not in ("", host.annotations.get(CHASSIS_ID)) else ""
    warnings = (f"The chassis ID of {host.name} has changed. {advice}",) if advice else ()
    return replace(last, warnings=warnings, evict=workloads.outdated_daemon_set_pods(host))
