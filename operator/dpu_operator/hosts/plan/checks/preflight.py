"""The checks of a hand-over and of a take-back."""

from collections.abc import Iterator
from dataclasses import replace

from dpu_operator.hosts.model import Readiness
from dpu_operator.hosts.plan import drift, machine_config, refusals, steps, take_back, virtual_functions, workloads
from dpu_operator.hosts.plan.changes import unserved
from dpu_operator.hosts.plan.checks import card, dpus, features, health_checks, inheritance, pools, underlay
from dpu_operator.hosts.plan.checks.placement import Placement, is_part_of_openshift
from dpu_operator.hosts.plan.checks.result import POOL_CHECK, Finding, check, failed, pending, warning
from dpu_operator.hosts.plan.compose import HostsPlan
from dpu_operator.hosts.plan.host_state import HostState, ServingDpu
from dpu_operator.hosts.plan.names import HOSTS_REF, MACHINE_CONFIG_REF, POOL
from dpu_operator.model.checks import CheckLine, CheckResult
from dpu_operator.model.fields import full_name
from dpu_operator.model.kinds import SRIOV_NODE_STATE, Obj
from dpu_operator.model.objects import DPU_LABEL, TENANT_NODE_ANNOTATION
from dpu_operator.model.prose import listed
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.nodes.host_label import hosts_command, is_in_transition
from dpu_operator.plan.reports import report_on
from dpu_operator.plan.tenant.topology import detect

_NOT_NEEDED_ON_HOSTS = ("openshift-dns/", "openshift-ingress-canary/")
"""The namespaces of DaemonSets that every tenant has, and that serve a host's pods from the other nodes."""


def before_hand_over(
    host: HostState, dpu: ServingDpu | None, plan: HostsPlan, readiness: Readiness, placement: Placement
) -> list[CheckLine]:
    """Check everything that can be known while the host still has its own network."""
    name = host.name
    port = dict(plan.ports).get(host.name)
    inventory = placement.inventory
    tenant = (failed(obstacle.message) for obstacle in refusals.tenant_obstacles(host.side))
    basics = check("tenant", tenant, "The tenant supports hosts with DPUs.")
    if basics[0].result is CheckResult.OK:
        basics += check("preparation", preparation(host, dpu, plan), f"The tenant is prepared for {name}.")
    if not host.by_operator:  # the operator reports these as drift, which ends with the update
        updates = drift.recommended(host.side, by_operator=False)
        basics += [CheckLine("preparation", CheckResult.WARNING, message) for message in updates]
    if host.has_left_own_network and is_in_transition(host.node):
        basics = _as_warnings(basics)
    if dpu and name in dpu.infra.spec.hosts.take_back:
        listed = f"spec.hosts.takeBack of {dpu.infra.owner} lists {name}, so the operator would take it back."
        basics += check("selection", [failed(f"{listed} Remove it there first.")], "")
    if dpu is None or port is None:
        return basics + dpus.firmware_settings(dpu)  # they may be why the host has no usable port
    found = [
        *check("operator", dpus.operator(dpu, readiness), f"The operator runs and serves {dpu.infra.owner}."),
        *check("DPU", dpus.dpu_itself(host, dpu), f"{dpu.name} is ready for its host."),
        *underlay.checks(host, dpu),
        *dpus.firmware_settings(dpu),
        *check(
            "features",
            features.findings(host, dpu, readiness, inventory),
            "No network feature is known to break hosts.",
        ),
        *check("mapping", dpus.mapping(host, dpu), f"No MAC address contradicts that {dpu.name} sits in {name}."),
        *check("permissions", dpus.access(host, dpu, readiness), f"The DPUs' kubeconfig may act for {name}."),
        *check("host", _machine(host), f"{name} reaches the API server and can be updated."),
        *check(POOL_CHECK, pools.findings(host, POOL, placement.hosts), f"MachineConfigPool {POOL} has room."),
        *check("OS", pools.operating_system(host), f"{name} keeps its OS image."),
        *check(
            "kubelet",
            inheritance.kubelet_configs(host.side, machine_config.present_pool(host)),
            f"{name} keeps its KubeletConfigs.",
        ),
        *check("remediation", health_checks.findings(host, inventory), "No MachineHealthCheck would replace it."),
        *check("link", card.link(host, port), f"{SRIOV_NODE_STATE.kind} {name} reports no fault of {port.name}."),
        *check("address", card.address(host, port, readiness), f"{port.name} has one; no bond or VLAN is reported."),
        *check("NMState", card.nmstate(host, inventory), "NMState does not define br-ex."),
        *check("functions", card.functions(host, port), f"{port.name} has {port.functions} virtual functions."),
        *check("pods", _unmanaged_pods(host), "Every pod has a controller that recreates it."),
        *check("DaemonSets", _daemon_sets(host), "The taint keeps no DaemonSet off the host."),
        *check("workers", placement.other_nodes(host), "The tenant keeps enough nodes for its own pods."),
        *placement.checks(host),
    ]
    return basics + (_as_warnings(found) if host.has_left_own_network else found)


def _as_warnings(lines: list[CheckLine]) -> list[CheckLine]:
    """Return the findings for a host that has no Open vSwitch. Stopping would only leave it without any network."""
    return [replace(each, result=CheckResult.WARNING) for each in lines if each.result is not CheckResult.OK]


def before_take_back(host: HostState, placement: Placement) -> list[CheckLine]:
    """Check everything that can be known before the host's labels change."""
    if problems := list(_is_dpu(host)):
        return check("node", problems, "")
    if host.has_own_network:
        return []
    found = check("host", _connection(host), f"{host.name} reaches the API server.")
    if take_back.needs_reboot(host):
        pool = machine_config.own_pool(host)
        found += check("Open vSwitch", _mask(host), "It will start after the reboot.")
        found += check(POOL_CHECK, pools.findings(host, pool, placement.hosts), f"MachineConfigPool {pool} has room.")
        # Only warnings: a take-back may be the one way to give the host a network again.
        side_effects = map(warning, machine_config.unwanted_changes(host, pool))
        found += check("OS", side_effects, "It loses no layered image, and no paused pool holds back an update.")
        remediation = (warning(each.message) for each in health_checks.findings(host, placement.inventory))
        found += check("remediation", remediation, "No MachineHealthCheck would replace it.")
    is_drained = host.network_label[0] not in host.labels
    return [
        *found,
        *check("chassis ID", _chassis_id(host), "It stays as it is."),
        *check("pods", () if is_drained else _unmanaged_pods(host), "Every pod has a controller that recreates it."),
        *([] if is_drained else placement.checks(host)),
    ]


def preparation(host: HostState, dpu: ServingDpu | None, plan: HostsPlan) -> Iterator[Finding]:
    """Check that the node is eligible as a host, and that `hosts prepare` has nothing left to do for it."""
    # A host that is mapped but not among the plan's hosts has an obstacle of its own, or the whole tenant has one.
    obstacles = [each for each in plan.obstacles if each.node == host.name or not (each.node or plan.objects)]
    obstacles += unserved(plan.objects, host.side)
    if obstacles:
        yield from (failed(obstacle.message) for obstacle in obstacles)
    elif dpu is None:
        others = listed([each.name for each in plan.hosts], 10) or "none"
        yield failed(f"No DPU is mapped to {host.name}. Hosts that can be handed over: {others}.")
    else:
        # Each transition updates the list of hosts itself, a moment after it has changed its host's label.
        needed = [each for each in drift.missing(plan, [host.name], host.side) if each.ref != HOSTS_REF]
        if host.by_operator:
            yield from (failed(drift.describe(e, host.side)) for e in needed if not drift.is_writable(e.ref))
            yield from (
                pending(steps.Wait(f"the operator to write {e.ref}")) for e in needed if drift.is_writable(e.ref)
            )
        elif change := next(iter(needed), None):
            state = "is out of date" if change.fields else "is missing"
            yield failed(f"{change.ref} {state}. Run `dpu-operator hosts prepare` first, which shows what it changes.")


def _machine(host: HostState) -> Iterator[Finding]:
    if error := pool_state.trouble(host.node):
        yield failed(f"{error} Read the log of its machine-config-daemon, and correct the cause first.")
    elif pool_state.is_updating(host.node):
        yield pending(machine_config.wait_for_daemon(host))
    elif host.kubelet_is_silent:
        remedy = "Check its console, and reboot it if it has no port on the card."
        yield failed(f"The kubelet of {host.name} does not report. {steps.node_status(host)} {remedy}")


def _unmanaged_pods(host: HostState) -> Iterator[Finding]:
    if pods := workloads.unmanaged_pods(host):
        yield failed(f"No controller would recreate {workloads.list_pods(pods)}. Delete or move each of them first.")


def _daemon_sets(host: HostState) -> Iterator[Finding]:
    pods = workloads.daemon_set_pods(host)
    has_policies = virtual_functions.has_policies(detect(host.side.tenant).minor)
    intolerant = [pod for pod in pods if not workloads.tolerates_taint(pod)]
    missed = [pod for pod in intolerant if not full_name(pod).startswith(_NOT_NEEDED_ON_HOSTS)]
    yield from _daemon_sets_kept_off(host, missed, has_policies=has_policies)
    if has_policies:
        return  # they give each of the remaining pods a virtual function
    staying = [pod for pod in pods if workloads.tolerates_taint(pod) and workloads.has_pod_network(pod)]
    without_function = [pod for pod in staying if not workloads.requests_function(pod)]
    if names := workloads.list_daemon_sets(without_function):
        yield warning(
            f"The pods of {names} tolerate the taint and will get no network on {host.name}. Keep them off hosts with "
            "a node affinity."
        )


def _daemon_sets_kept_off(host: HostState, pods: list[Obj], *, has_policies: bool) -> Iterator[Finding]:
    """Yield one warning for each remedy that these pods need."""
    of_openshift = []
    with_pod_network = []
    with_host_network = []
    for pod in pods:
        if is_part_of_openshift(full_name(pod)):
            of_openshift.append(pod)
        elif workloads.has_pod_network(pod):
            with_pod_network.append(pod)
        else:
            with_host_network.append(pod)

    if names := workloads.list_daemon_sets(of_openshift):
        yield warning(
            f"The taint will keep {names} off {host.name}. Only the settings of their operators can add a toleration."
        )
    allow = f"{hosts_command('workload NAMESPACE/daemonset/NAME')} adds the toleration."
    if names := workloads.list_daemon_sets(with_host_network):
        yield warning(f"The taint will keep {names} off {host.name} once their running pods are replaced. {allow}")
    if names := workloads.list_daemon_sets(with_pod_network):
        remedy = allow if has_policies else "Before 4.23 and 5.0, a DaemonSet with a pod network can't run on hosts."
        yield warning(f"The pods of {names} are evicted, and the taint will keep them off {host.name}. {remedy}")


def _is_dpu(host: HostState) -> Iterator[Finding]:
    if DPU_LABEL in host.labels or TENANT_NODE_ANNOTATION in host.annotations or report_on(host.node):
        yield failed(f"{host.name} is a DPU, not a host. Give the tenant's kubeconfig and the name of a host.")


def _connection(host: HostState) -> Iterator[Finding]:
    if not host.kubelet_is_silent:
        return
    if pool_state.machine_state(host.node)[2] == "Working":
        yield pending(machine_config.wait_for_daemon(host))
        return
    yield failed(
        f"{host.name} does not reach the API server, so it must be fixed at its console. {steps.node_status(host)} "
        "If its DPU is down, start the DPU, or connect the host through another port. Unless the host is restricted, "
        "you can also set the card to NIC mode: boot the host into a system that has mstconfig, set "
        "INTERNAL_CPU_OFFLOAD_ENGINE=1 (on a BlueField-2, add INTERNAL_CPU_PAGE_SUPPLIER=1 "
        "INTERNAL_CPU_ESWITCH_MANAGER=1 INTERNAL_CPU_IB_VPORT0=1), and power-cycle the host."
    )


def _mask(host: HostState) -> Iterator[Finding]:
    yield from pools.unread_config(host)
    if not machine_config.masks_switch(host.current_config):
        return
    masked = f"An earlier release masked openvswitch.service on {host.name}"
    ours = host.side.live.get(MACHINE_CONFIG_REF)
    if ours is None or machine_config.masks_switch(ours):
        yield failed(
            f"{masked}, and a worker's configuration does not remove the mask. Run `dpu-operator hosts prepare` first. "
            f"That updates {MACHINE_CONFIG_REF} and reboots the hosts of MachineConfigPool {POOL}, one at a time."
        )
    else:
        yield warning(f"{masked}, so it reboots twice.")
        yield from map(pending, machine_config.wait_for_pool(host, POOL))


def _chassis_id(host: HostState) -> Iterator[Finding]:
    if take_back.has_foreign_chassis_id(host):
        yield warning(
            f"The ID on Node {host.name} may be its DPU's, and is replaced by the host's own. If it changes and other "
            "nodes need a correction, the last step reports the command."
        )
