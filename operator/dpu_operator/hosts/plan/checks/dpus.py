"""Checks that the operator and the DPU can serve a host."""

from collections.abc import Iterator

from dpu_operator.hosts.model import Readiness
from dpu_operator.hosts.plan import hand_over, steps
from dpu_operator.hosts.plan.checks.result import Finding, check, failed, pending, warning
from dpu_operator.hosts.plan.host_state import HostState, ServingDpu
from dpu_operator.model.checks import CheckLine
from dpu_operator.model.clusters import TenantKey, Visibility
from dpu_operator.model.fields import condition, list_at, map_at, text_at
from dpu_operator.model.kinds import CONFIG_MAP
from dpu_operator.model.objects import Ref
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.conditions import tenant_credentials_valid
from dpu_operator.plan.nodes import mac_addresses
from dpu_operator.plan.ovnkube.script_map import SCRIPTS
from dpu_operator.plan.pods import underlay
from dpu_operator.plan.pods.symptoms import DPU_HOST_ADDR
from dpu_operator.plan.tenant import dpu_role, node_identity
from dpu_operator.plan.tenant.topology import detect
from dpu_shared import firmware


def operator(dpu: ServingDpu, readiness: Readiness) -> Iterator[Finding]:
    """Check that an operator runs and serves the OVNKubeConfig. Only then does the DPU learn of its host."""
    config = dpu.infra.config
    owner = dpu.infra.owner
    if readiness.operator_running is None:
        yield warning("This account may not read the operator's Lease, so it is not known whether the operator runs.")
    elif not readiness.operator_running:
        yield failed("No operator runs in the infra cluster. Start it; `dpu-operator check -f FILE` shows details.")
    if not text_at(config, "metadata", "uid"):
        yield failed(f"OVNKubeConfig {owner} is not in the infra cluster. Apply it, and wait for HostsConfigured.")
        return
    if text_at(condition(config, "MachineConfigApplied"), "reason") == Reason.REMOVING:
        yield failed(f"OVNKubeConfig {owner} is being deleted. Apply it again when it is gone.")
    scripts = dpu.infra.live.get(Ref(CONFIG_MAP, dpu.infra.namespace, SCRIPTS))
    if dpu.infra.env_overrides.visibility is Visibility.FORBIDDEN:
        yield warning(f"This account may not read the ConfigMaps of {owner}, so the operator's release is not known.")
    if scripts is not None and "chassis.sh" not in map_at(scripts, "data"):
        yield failed(
            "The operator is older than this command, so the tenant would reject the DPU's chassis ID. "
            "Upgrade the operator first, and wait until it has updated the DPUs."
        )
    synced = condition(config, "TenantObjectsSynced")
    if text_at(synced, "status") == "False":
        yield failed(f"TenantObjectsSynced of OVNKubeConfig {owner} is False. {text_at(synced, 'message')}")


def dpu_itself(host: HostState, dpu: ServingDpu) -> Iterator[Finding]:
    """Check the DPU's Node, its agent's report, and that its pod is there to start ovnkube."""
    if problem := hand_over.dpu_problem(dpu):
        yield failed(problem.message)
    elif hand_over.pending_change(dpu) and not host.by_operator:
        # The operator would keep the warning in its status after the change is applied.
        yield warning(
            f"The DPU of {host.name} has a change that maxDisruption holds back. Its agent applies it when the host is "
            "empty, which interrupts the host's network for a moment."
        )
    if report := underlay.report_of(dpu.node):
        problems = (
            underlay.mtu_problem(report, underlay.tenant_mtu(host.side.tenant)),
            underlay.api_access_problem(report),
        )
        for what, remedy in filter(None, problems):
            yield failed(f"The DPU {dpu.name} can't serve a host: {what}. {remedy}.")
    statuses = list_at(dpu.pod, "status", "initContainerStatuses")
    if dpu.pod is None or any(text_at(each, "state", "waiting", "message") for each in statuses):
        yield from map(pending, steps.wait_for_dpu_pod(dpu))


def firmware_settings(dpu: ServingDpu | None) -> list[CheckLine]:
    """Check the card's firmware settings, if its agent reports them.

    They only warn, because the reading may be older than a correction. Other checks fail if the card does not work now.
    """
    report = underlay.report_of(dpu.node) if dpu else None
    if not (report and report.card and (settings := report.card.settings)):
        return []
    passed = f"No setting is wrong or pending: {firmware.summary(settings)}."
    return check("firmware", map(warning, firmware.warnings(settings)), passed)


def mapping(host: HostState, dpu: ServingDpu) -> Iterator[Finding]:
    """Check that the MAC addresses which both clusters report do not contradict the mapping."""
    findings = mac_addresses.find(dpu.infra.nodes, host.side.tenant)
    remedy = "Correct the annotation dpu.openshift.io/tenant-node of the DPUs, or ConfigMap env-overrides."
    for name, found in findings.items():
        if found.tenant_node and (name == dpu.name) != (found.tenant_node == host.name):
            yield failed(
                f"{dpu.name} is mapped to {host.name}, but the MAC address {found.mac} shows that {name} sits in "
                f"{found.tenant_node}. {remedy}"
            )


def access(host: HostState, dpu: ServingDpu, readiness: Readiness) -> Iterator[Finding]:
    """Check that the DPU's kubeconfig may act as the host, and that the tenant's webhook accepts a host's address."""
    tenant = host.side.tenant
    identity = node_identity.find(tenant, detect(tenant))
    if readiness.access_error:
        yield warning(f"The permissions of the DPUs' kubeconfig could not be checked. {readiness.access_error}")
    elif problem := tenant_credentials_valid.dpu_credential_problem(dpu.infra, identity.method):
        # The operator admits the host itself, and the API server takes a moment to notice that.
        admits = host.by_operator and problem.reason is Reason.MAY_NOT_IMPERSONATE
        wait = steps.Wait(f"{host.name} to be admitted", "If this lasts, see TenantCredentialsValid.")
        if admits and host.name in dpu_role.withdrawn_hosts(tenant.object(TenantKey.DPU_ROLE)):
            yield failed(dpu_role.describe_withdrawal([host.name]))
        else:
            yield pending(wait) if admits else failed(problem.message)
    can_preset = bool(hand_over.preset_address(host, dpu))
    if readiness.webhook_denial:
        denied = f"The tenant's node identity webhook does not let ovnkube on {host.name} write {DPU_HOST_ADDR}"
        if can_preset:
            yield warning(
                f"{denied}, so the hand-over writes it. Until release 4.21, the host's address must not change."
            )
        else:
            yield failed(f"{denied}{steps.quoted(readiness.webhook_denial)}. Upgrade the tenant to 4.21 or later.")
    elif readiness.webhook_denial is None and identity.note and not can_preset:
        yield warning(identity.note)
