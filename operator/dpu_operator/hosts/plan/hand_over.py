"""The phases that move a host from its own network to that of its DPU.

The Node keeps its OVN chassis ID, because the DPU adopts it. The tenant's identity webhook would reject another ID,
and ordinary nodes of older releases do not follow a change.
"""

import json
from collections.abc import Iterable, Iterator
from dataclasses import replace

from dpu_operator.hosts.model import host_problem
from dpu_operator.hosts.plan import cards, machine_config, pool_limit, steps, workloads
from dpu_operator.hosts.plan.host_state import FULL_OVNKUBE, KEEP_CORDON, OWN_CHASSIS_ID, HostState, ServingDpu
from dpu_operator.hosts.plan.names import DEVICE_PLUGIN_REF, POOL
from dpu_operator.hosts.plan.steps import Action, Phase, Step, Verify, Wait, phase
from dpu_operator.model.fields import is_cordoned, is_ready, list_at, text_at
from dpu_operator.model.kinds import SRIOV_NODE_STATE, Obj
from dpu_operator.model.planned import Problem
from dpu_operator.model.reasons import Reason
from dpu_operator.model.service import HostService
from dpu_operator.model.shell import quoted
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.maintenance.cases import EMPTIED_FOR, HELD_FOR, drain_signal, is_held
from dpu_operator.plan.maintenance.reboots import HOST_OVNKUBE
from dpu_operator.plan.nodes.host_label import BGP_LABEL, FAILED_CHECKS, PROGRESS, HostProgress
from dpu_operator.plan.pods.symptoms import CHASSIS_ID, DPU_HOST_ADDR
from dpu_operator.plan.reports import HOST_REMEDIES, host_state, report_on, waits_for_empty_host
from dpu_operator.plan.tenant.node_identity import HOST_ADDRESS_SINCE
from dpu_operator.plan.tenant.topology import detect


def phases(
    host: HostState, dpu: ServingDpu, record: HostService | None, *, verify: bool, unprepared: Iterable[Wait] = ()
) -> list[Phase]:
    """Return all phases of the hand-over. For a host that is handed over, they only wait until it is served.

    The host keeps its own network for as long as `unprepared` yields something.
    """
    serving = phase(
        f"Wait until ovnkube is ready on {host.name} and on {dpu.name}", _wait_until_served(host, dpu, record)
    )
    verification = [Phase("Verify it with real traffic", Verify() if host.is_unverified else None)] if verify else []
    if host.is_handed_over:
        return [phase(f"Taint {host.name} again", steps.restore_taint(host)), serving, *verification]
    # A host that uses its DPU already is not drained here, and may have workloads.
    configure = pending_change(dpu) and not (
        host.uses_dpu and host.has_left_own_network and workloads.workload_pods(host)
    )
    return [
        phase(f"Cordon and taint {host.name}", _begin(host)),
        phase(
            "Evict its pods, and those of DaemonSets last", () if host.has_left_own_network else workloads.drain(host)
        ),
        *([phase(f"Let the agent on {dpu.name} apply its pending change", _configure(host, dpu))] if configure else []),
        phase(f"Reboot it without Open vSwitch, in MachineConfigPool {POOL}", _reboot(host, dpu, unprepared)),
        phase(f"Label it {'='.join(host.network_label)}, which leaves its network to {dpu.name}", _label(host, dpu)),
        serving,
        *verification,
        Phase("Uncordon it, unless it was cordoned before", _finish(host)),
    ]


def failure_record(host: HostState, checks: str) -> Obj:
    """Return the patch that keeps a host cordoned after a failed verification, and reopens a finished hand-over."""
    keep_cordon = "true" if host.cordoned_by_administrator else None
    annotations = {FAILED_CHECKS: checks, PROGRESS: str(HostProgress.HANDING_OVER), KEEP_CORDON: keep_cordon}
    return steps.node_patch(host, annotations=annotations, spec={"unschedulable": True})


def _agent_state(dpu: ServingDpu) -> tuple[Reason, str]:
    config_hash = dpu.infra.spec.host_config.config_hash()
    return host_state(dpu.node, config_hash, dpu.infra.now)


def pending_change(dpu: ServingDpu) -> str:
    """Return the agent's message if it only waits for a drained host, as before a restart of Open vSwitch."""
    state, message = _agent_state(dpu)
    return message if state in (Reason.REBOOT_REQUIRED, Reason.BLOCKED) and waits_for_empty_host(dpu.node) else ""


def dpu_problem(dpu: ServingDpu) -> Problem | None:
    """Return why the DPU can't serve a host, apart from a pending change, according to its Node and its agent."""
    (state, message) = _agent_state(dpu)
    report = report_on(dpu.node)
    can_serve = state is Reason.READY or (state is Reason.DEGRADED and report and report.can_serve)
    if not (can_serve or pending_change(dpu)):
        return host_problem(f"The DPU {dpu.name} is not ready for its host: {message}.", HOST_REMEDIES[state])
    if not is_ready(dpu.node) or is_cordoned(dpu.node):
        return host_problem(f"The DPU {dpu.name} is cordoned or not Ready.", "Wait until it is Ready, and uncordon it.")
    return None


def preset_address(host: HostState, dpu: ServingDpu) -> str:
    """Return the address annotation to write for the host, or an empty string if it is not needed or not known.

    ovnkube 1.1 writes it on a host, but only the webhook of 1.2 allows that (ovn-kubernetes 1aa673495). The older
    webhook accepts a write that changes nothing.
    """
    if (detect(host.side.tenant).minor or HOST_ADDRESS_SINCE) >= HOST_ADDRESS_SINCE:
        return ""
    port = cards.find_port(host.node, dpu.node, host.cards)
    addresses = list_at(cards.gateway(host.node), "ip-addresses")
    if isinstance(port, Problem) or cards.address_is_elsewhere(host.node, port) or not addresses:
        return ""
    return json.dumps({"ipv4": addresses[0]}, separators=(",", ":"))


def wait_for_functions(host: HostState) -> Iterator[Wait]:
    """Wait until the host offers its management functions, and quote the SR-IOV components that provide them."""
    resource = host.management_resource
    count = host.management_functions
    if host.offers(resource, count):
        return
    status = text_at(host.cards, "status", "syncStatus") or "empty"
    error = steps.quoted(text_at(host.cards, "status", "lastSyncError"))
    detail = f"The syncStatus of its {SRIOV_NODE_STATE.kind} is {status}{error}."
    plugin = host.pod_of(DEVICE_PLUGIN_REF.name)
    if plugin is not None and not is_ready(plugin):
        detail += f" Pod {steps.pod_name(plugin)} is not ready. {steps.pod_status(plugin)}"
    yield Wait(f"Node {host.name} to offer {resource}" + (f" {count} times" if count > 1 else ""), detail)


def _begin(host: HostState) -> Iterator[Step]:
    if is_held(host.node):
        yield Wait(
            f"the operator to release Node {host.name}",
            f"It is drained for a reboot of its DPU ({HELD_FOR}{steps.quoted(host.annotations[HELD_FOR])}).",
        )
    # Only a working ovnkube proves that the ID on the Node belongs to the host's own Open vSwitch.
    own_id = host.annotations.get(CHASSIS_ID) if is_ready(host.pod_of(FULL_OVNKUBE) or {}) else None
    record = workloads.eviction_record(host) | ({OWN_CHASSIS_ID: own_id} if own_id else {})
    yield from steps.begin(host, HostProgress.HANDING_OVER, record)


def _configure(host: HostState, dpu: ServingDpu) -> Iterator[Step]:
    """Record that the host is empty. The operator passes that on to the agent, which then needs no reboot."""
    if host.annotations.get(EMPTIED_FOR) != dpu.name:
        patch = steps.node_patch(host, annotations={EMPTIED_FOR: dpu.name})
        yield Action(f"Let the agent on {dpu.name} apply its pending change, now that {host.name} is empty.", patch)
    if drain_signal(dpu.node) != text_at(dpu.node, "status", "nodeInfo", "bootID"):
        yield Wait(
            f"the operator to permit the change on {dpu.name}",
            "If this lasts, check that the operator runs and is up to date, or reboot the DPU.",
        )
    yield Wait(
        f"the agent on {dpu.name} to apply the change",
        f"It learns of the permission within a minute. It reports{steps.quoted(pending_change(dpu))}.",
    )


def _reboot(host: HostState, dpu: ServingDpu, unprepared: Iterable[Wait]) -> Iterator[Step]:
    if host.in_pool and host.switch_is_off:
        if pool_state.is_updating(host.node):
            yield machine_config.wait_for_daemon(host)
        return
    if not host.has_left_own_network:
        # The drain may have taken hours since the checks.
        yield from _wait_for_dpu(dpu)
        for change in machine_config.unwanted_changes(host, POOL):
            yield Wait("you to correct a pool", change, needs_administrator=True)
        yield from pool_limit.wait_to_join(host, POOL)
        yield from unprepared
    yield from machine_config.reboot_into(host, POOL, "without Open vSwitch")


def _label(host: HostState, dpu: ServingDpu) -> Iterator[Step]:
    key, value = host.network_label
    if not host.uses_dpu:
        yield from _wait_for_dpu(dpu)
        address = preset_address(host, dpu)
        labels = {BGP_LABEL: "", key: value}  # always, because the tenant may enable BGP later
        patch = steps.node_patch(host, labels=labels, annotations={DPU_HOST_ADDR: address} if address else None)
        yield Action(f"Label {host.name} {key}={value}, which leaves its network to {dpu.name}.", patch)
    yield from steps.update_host_list(host)


def _wait_for_dpu(dpu: ServingDpu) -> Iterator[Wait]:
    if problem := dpu_problem(dpu):
        yield Wait(f"Node {dpu.name} in the infra cluster", problem.message)


def _wait_until_served(host: HostState, dpu: ServingDpu, record: HostService | None) -> Iterator[Wait]:
    """Wait until the host has its own virtual function, and ovnkube is ready on the host and on its DPU."""
    yield from wait_for_functions(host)
    yield from steps.wait_for_host_pod(host, HOST_OVNKUBE)
    yield from steps.wait_for_dpu_pod(dpu)
    yield from steps.wait_for_node(host)
    if record and not record.has_network:
        detail = f"It gets no pods, because {record.evidence_clause}. Run `dpu-operator explain {quoted(dpu.name)}`."
        yield Wait(f"{host.name} to have a network", detail)


def _finish(host: HostState) -> Action:
    last = steps.finish(host, HostProgress.HANDED_OVER, keep_taint=True)
    return replace(last, evict=workloads.outdated_daemon_set_pods(host))
