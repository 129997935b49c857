"""The prerequisites of both clusters, one line each. They reuse the checks of the operator's conditions."""

import functools
from collections.abc import Sequence

from dpu_operator.model.checks import CheckLine, CheckResult
from dpu_operator.model.clusters import (
    DrainPermissions,
    Evaluated,
    InfraCluster,
    RequiredPermissions,
    TaintPermission,
    TenantCluster,
    Visibility,
)
from dpu_operator.model.consent import describe_lockout
from dpu_operator.model.fields import labels_of, name_of, text_at
from dpu_operator.model.kinds import MACHINE_CONFIG, Obj
from dpu_operator.model.planned import Condition, Truth
from dpu_operator.model.reasons import Reason
from dpu_operator.model.shell import quoted
from dpu_operator.observe.snapshot import OPERATOR, Installed
from dpu_operator.plan.conditions import (
    drain_gate_ready,
    host_drain_proceeds,
    host_taints_applied,
    nodes_mapped,
    system_pods_placed,
    tenant_credentials_valid,
)
from dpu_operator.plan.conditions.machine_config_applied import not_built, not_rendered, pool_problem
from dpu_operator.plan.delivery import agent_daemonset, pool_state
from dpu_operator.plan.delivery.conflict import conflict_problem
from dpu_operator.plan.delivery.infra_ovnkube import shared_dpus
from dpu_operator.plan.health.mapping import as_fact
from dpu_operator.plan.nodes import spare_nodes
from dpu_operator.plan.nodes.host_label import dpu_host_label
from dpu_operator.plan.nodes.labels import mislabelled, unlabelled
from dpu_operator.plan.nodes.mapping import NodeMapping
from dpu_operator.plan.nodes.unread import outsiders
from dpu_operator.plan.ovnkube.image import choose, daemon_set_ref
from dpu_operator.plan.ovnkube.namespace_objects import Desired
from dpu_operator.plan.pods import admission, rollout, underlay
from dpu_operator.plan.pool_mapping import map_pool
from dpu_operator.plan.tenant import node_identity
from dpu_operator.plan.tenant.topology import Detection, detect

infra_line = functools.partial(CheckLine, cluster="infra")
tenant_line = functools.partial(CheckLine, cluster="tenant")


def as_json(line: CheckLine) -> dict[str, str]:
    return {"cluster": line.cluster, "name": line.name, "state": line.result, "message": line.message}


def infra_lines(infra: InfraCluster, installed: Installed) -> list[CheckLine]:
    """Check the prerequisites in the infra cluster."""
    results = [("pool", *_pool(infra)), ("DPUs", *_dpus(infra))]
    results += [(name, _state(part), part.message) for name, part in system_pods_placed.infra_parts(infra).items()]
    results += [
        ("namespace", *_namespace(infra)),
        ("operator", *_operator(installed)),
        ("rights", *_permissions(infra, installed)),
        ("pull secret", *_pull_secret(infra, installed)),
        ("resource", *_resource(installed)),
    ]
    return [infra_line(*each) for each in results]


def tenant_lines(infra: InfraCluster, tenant: TenantCluster) -> list[CheckLine]:
    """Check the tenant's release, the DPUs' hosts, its other nodes, the image for the DPUs, and the MTU."""
    detection = detect(tenant)
    members = pool_state.members(infra.pool.object, infra.nodes)
    release = (
        CheckResult.OK if detection.supported else CheckResult.MISSING if detection.settled else CheckResult.UNKNOWN
    )
    mapping = map_pool(infra, tenant)
    spare = spare_nodes.in_tenant(tenant, mapping.tenant_nodes.values())
    other_nodes = system_pods_placed.tenant_nodes(tenant, spare)
    return [
        tenant_line("release", release, detection.message),
        tenant_line("hosts", *_hosts(infra, mapping)),
        tenant_line("workers", _state(other_nodes), other_nodes.message),
        tenant_line("image", *_image(infra, tenant, detection, members)),
        *_mtu(members, tenant),
    ]


def _image(
    infra: InfraCluster, tenant: TenantCluster, detection: Detection, members: Evaluated[Obj]
) -> tuple[CheckResult, str]:
    """Check that the DPUs run an image of the tenant's release, or that one is known."""
    running = infra.live.get(daemon_set_ref(infra.namespace))
    following = rollout.follow(tenant, detection, rollout.running_release(running))
    if following.hold is not None:
        return CheckResult.OK, following.hold.message
    image = choose(infra, tenant, detection, members)
    if image.image and image.matched:
        return CheckResult.OK, f"{image.image} has the tenant's release."
    return CheckResult.UNKNOWN, f"{image.message} The operator also searches registries."


def _hosts(infra: InfraCluster, mapping: NodeMapping) -> tuple[CheckResult, str]:
    """Check that each DPU has a host. The hosts' label is not required, because the hand-over adds it later."""
    if {problem.reason for problem in mapping.problems.values()} == {Reason.TENANT_NODE_NOT_LABELLED}:
        every = "The DPU has" if pool_state.size(infra) == 1 else f"All {pool_state.size(infra)} DPUs have"
        return CheckResult.OK, f"{every} a host. Hand each host over once its DPU is configured."
    facts = {dpu: as_fact(problem) for dpu, problem in (*mapping.changing.items(), *mapping.problems.items())}
    found = nodes_mapped.condition(infra, facts, mapping, Desired())
    return _state(found), found.message


def required_permissions(infra: InfraCluster, tenant: TenantCluster) -> RequiredPermissions | None:
    """Return the permissions that the DPUs' kubeconfig needs in the tenant, or None if they are not known yet."""
    mapping = map_pool(infra, tenant)
    return tenant_credentials_valid.required_permissions(
        node_identity.find(tenant, detect(tenant)).method, mapping, tenant
    )


def dpu_access(infra: InfraCluster, tenant: TenantCluster) -> CheckLine:
    """Check the DPUs' kubeconfig with the same rules as the condition TenantCredentialsValid."""
    identity = node_identity.find(tenant, detect(tenant))
    valid = tenant_credentials_valid.condition(infra, tenant, Desired(identity=identity))
    if valid.status is Truth.FALSE:
        return tenant_line("DPU access", CheckResult.MISSING, valid.message)
    if infra.dpu_permissions.accepted is None:
        return tenant_line("DPU access", CheckResult.UNKNOWN, "The permissions that the DPUs need are not known yet.")
    warning = f" {valid.message}" if valid.reason is Reason.CLUSTER_ADMINISTRATOR else ""
    return tenant_line("DPU access", CheckResult.OK, f"The DPUs' kubeconfig may do what ovnkube needs.{warning}")


def drain_lines(infra: InfraCluster, permissions: DrainPermissions) -> list[CheckLine]:
    """Check the permissions to drain hosts and to recreate pods, if the resource enables either."""
    settings = infra.spec.maintenance
    if not (settings.drain_hosts or settings.recreate_pods):
        return []
    if permissions.missing is None:
        return [tenant_line("drains", CheckResult.UNKNOWN, "The operator's permissions can't be checked.")]
    if permissions.missing:
        message = (
            f"The kubeconfig may not {' or '.join(permissions.missing)}, so no host would be drained and no pod "
            "recreated. Apply the output of `dpu-operator tenant-rbac --maintenance`."
        )
        return [tenant_line("drains", CheckResult.MISSING, message)]
    if permissions.refusal:
        return [tenant_line("drains", CheckResult.MISSING, host_drain_proceeds.describe_refusal(permissions.refusal))]
    if not settings.drain_hosts:
        return [
            tenant_line("drains", CheckResult.OK, "The operator may recreate pods after a reboot of their host's DPU.")
        ]
    members = pool_state.members(infra.pool.object, infra.nodes)
    if why := drain_gate_ready.never_drained(members):
        return [tenant_line("drains", CheckResult.MISSING, why)]
    note = drain_gate_ready.queue_note(infra, pool_state.size(infra), settings.max_unavailable)
    message = f"The operator may drain hosts before their DPUs go down. {note}".strip()
    return [tenant_line("drains", CheckResult.OK, message)]


def taint_lines(infra: InfraCluster, permission: TaintPermission) -> list[CheckLine]:
    """Check the permission to taint hosts, if the resource enables that."""
    if not infra.spec.maintenance.taint_hosts:
        return []
    if permission.refusal:
        return [tenant_line("taints", CheckResult.MISSING, host_taints_applied.describe_refusal(permission.refusal))]
    return [
        tenant_line("taints", CheckResult.OK, "Nothing keeps the operator from tainting a host that is not served.")
    ]


def consent_lines(rejection: str) -> list[CheckLine]:
    """Report a host of `spec.hosts` that the tenant's consent excludes."""
    return [tenant_line("consent", CheckResult.MISSING, describe_lockout(rejection))] if rejection else []


def own_hosts(infra: InfraCluster, tenant: TenantCluster) -> tuple[str, ...]:
    """Return the nodes that have left their network to a DPU of this resource."""
    mapping = map_pool(infra, tenant)
    label = text_at(dpu_host_label(tenant), "key")
    hosts = {name_of(node) for node in tenant.nodes if label in labels_of(node)}
    return tuple(sorted(hosts & mapping.claimed))


def _mtu(members: Evaluated[Obj], tenant: TenantCluster) -> list[CheckLine]:
    """Check that the tenant's packets fit the MTU of each DPU whose agent has reported it."""
    mtu = underlay.tenant_mtu(tenant)
    reports = {name_of(node): report for node in members if (report := underlay.report_of(node)) and report.bridge_mtu}
    if mtu is None or not reports:
        return []
    for name, report in reports.items():
        if problem := underlay.mtu_problem(report, mtu):
            return [tenant_line("MTU", CheckResult.MISSING, f"{name}: {problem[0]}. {problem[1]}.")]
    return [
        tenant_line("MTU", CheckResult.OK, f"The tenant's packets need {mtu.needed}, and fit on {len(reports)} DPUs.")
    ]


def _state(condition: Condition) -> CheckResult:
    return {Truth.TRUE: CheckResult.OK, Truth.FALSE: CheckResult.MISSING, Truth.UNKNOWN: CheckResult.UNKNOWN}[
        condition.status
    ]


def _pool(infra: InfraCluster) -> tuple[CheckResult, str]:
    if rival := conflict_problem(infra):
        return CheckResult.MISSING, rival
    if infra.delivery != MACHINE_CONFIG:
        none = "This cluster has no MachineConfigPools. Install the operator with hostConfiguration=DaemonSet."
        wrong = agent_daemonset.role_problem(infra)
        return (CheckResult.MISSING, wrong) if wrong else (CheckResult.OK, none)
    problem = pool_problem(infra)
    pool = infra.pool.object
    if problem is not None or pool is None:
        return (_state(problem), problem.message) if problem else (CheckResult.UNKNOWN, "The pool was not read.")
    name = f"MachineConfigPool {infra.spec.pool_name}"
    if stuck := not_rendered(pool) or not_built(pool):
        return CheckResult.MISSING, stuck.message
    if left_out := pool_state.left_out(infra, pool):
        return CheckResult.MISSING, left_out
    if pause := pool_state.paused(pool):
        return CheckResult.MISSING, f"{name} can be used, but {pause}"
    if uncounted := pool_state.uncounted(infra, pool):  # its nodes may have just been added
        return CheckResult.UNKNOWN, uncounted
    return CheckResult.OK, f"{name} selects the MachineConfigs of its own role and of role worker."


_LABEL = "Label the DPUs' nodes to match its nodeSelector."


def _dpus(infra: InfraCluster) -> tuple[CheckResult, str]:
    if infra.nodes_visibility is not Visibility.PRESENT or infra.pool.object is None:
        return CheckResult.UNKNOWN, "The DPUs can't be identified without the pool and permission to list nodes."
    members = pool_state.members(infra.pool.object, infra.nodes)
    for problem in mislabelled(infra.pool.object, infra.nodes):
        return CheckResult.MISSING, problem.message
    outsider = next(outsiders(infra, {name_of(node) for node in members}), "")
    if not members:
        unselected = f"The pool has no machine. {outsider or _LABEL}"
        return CheckResult.MISSING, unselected if infra.delivery == MACHINE_CONFIG else agent_daemonset.no_machines(
            infra
        )
    for problem in (*unlabelled(members), *shared_dpus(infra, members)):
        return CheckResult.MISSING, problem.message
    if machine := pool_state.stuck_machine(infra, infra.pool.object):
        return CheckResult.MISSING, f"{machine} {pool_state.SEE_DAEMON}"
    are = "1 node is a DPU" if pool_state.size(infra) == 1 else f"{pool_state.size(infra)} nodes are DPUs"
    known = infra.infra_ovnkube.visibility in (Visibility.PRESENT, Visibility.ABSENT)
    alone = ", and infra's own ovnkube-node does not run there" if known else ""
    return CheckResult.OK, f"{are}{alone}. {outsider}".rstrip()


def _namespace(infra: InfraCluster) -> tuple[CheckResult, str]:
    name = infra.namespace
    match infra.namespace_object.visibility:
        case Visibility.PRESENT:
            if refusal := admission.refusal(infra.namespace_object, name):
                return CheckResult.MISSING, refusal
            if undecided := admission.undecided(infra.namespace_object, name):
                return CheckResult.UNKNOWN, undecided
            return CheckResult.OK, f"Namespace {name} admits privileged pods."
        case Visibility.ABSENT:
            return (
                CheckResult.MISSING,
                f"Namespace {name} does not exist. Run `kubectl create namespace {quoted(name)}`.",
            )
    return CheckResult.UNKNOWN, f"Namespace {name} may not be read with this kubeconfig. Use an administrator's."


def _operator(installed: Installed) -> tuple[CheckResult, str]:
    if installed.holder:
        return CheckResult.OK, f"It is running: {installed.holder}."
    if installed.lease in (Visibility.PRESENT, Visibility.ABSENT):
        return CheckResult.MISSING, "No operator is running in this cluster. Install it, by OLM or by Helm."
    return (
        CheckResult.UNKNOWN,
        "The Leases of kube-system may not be read with this kubeconfig. Use an administrator's.",
    )


def _permissions(infra: InfraCluster, installed: Installed) -> tuple[CheckResult, str]:
    refused = installed.may_not_read
    space = infra.namespace
    if refused is None:
        return CheckResult.UNKNOWN, "Checking the operator's permissions needs an administrator's kubeconfig."
    if not refused:
        return CheckResult.OK, f"The operator has its permissions in namespace {space}."
    return CheckResult.MISSING, (
        f"The operator may not read {', '.join(refused)} in namespace {space}. Run "
        f"`kubectl create rolebinding {OPERATOR}-tenant "
        f"-n {quoted(space)} --clusterrole={OPERATOR}-tenant "
        f"--serviceaccount={quoted(installed.namespace)}:{OPERATOR}`."
    )


def _pull_secret(infra: InfraCluster, installed: Installed) -> tuple[CheckResult, str]:
    if infra.delivery != MACHINE_CONFIG:
        return CheckResult.OK, f"The operator logs in with Secret {installed.namespace}/pull-secret, if that exists."
    if installed.may_pull is None:
        return CheckResult.UNKNOWN, "Checking the operator's permissions needs an administrator's kubeconfig."
    if installed.may_pull:
        return CheckResult.OK, "The operator may use the pull secret to look up images."
    return CheckResult.MISSING, (
        f"The operator may not read the pull secret to look up images. Run `kubectl create rolebinding {OPERATOR} "
        f"-n openshift-config --clusterrole={OPERATOR}-infra-config "
        f"--serviceaccount={quoted(installed.namespace)}:{OPERATOR}`."
    )


def _resource(installed: Installed) -> tuple[CheckResult, str]:
    if installed.refusal is None:
        return (
            CheckResult.UNKNOWN,
            "Validating the resource needs its namespace, and permission to create an OVNKubeConfig.",
        )
    if installed.refusal:
        return CheckResult.MISSING, (
            f"The API server rejects the OVNKubeConfig: {installed.refusal}. Correct it, or install the "
            "operator with its CRD."
        )
    return CheckResult.OK, "The API server accepts the OVNKubeConfig, and its CRD has every field of this version."


def is_complete(lines: Sequence[CheckLine]) -> bool:
    """Return whether no prerequisite is known to be missing."""
    return all(line.result is not CheckResult.MISSING for line in lines)
