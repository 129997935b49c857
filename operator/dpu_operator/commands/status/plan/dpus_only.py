"""Reduces a tenant to what `status --wait --for dpus` waits for: the DPUs' own configuration.

A host has no port before its DPU is configured, so until then it may be missing from the tenant, or not Ready.
"""

from dataclasses import replace

from dpu_operator.commands.status.plan.tenant import TenantStatus
from dpu_operator.commands.status.plan.trouble import Trouble
from dpu_operator.model.health import Health, State, Subject
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.conditions import (
    host_drain_proceeds,
    hosts_configured,
    machine_config_applied,
    tenant_cluster_api_server_unreachable,
    tenant_credentials_valid,
)

_SUBJECTS = (Subject.NODE, Subject.CONFIGURATION, Subject.AGENT)
_CONDITIONS = (
    machine_config_applied.TYPE,
    hosts_configured.TYPE,
    tenant_cluster_api_server_unreachable.TYPE,
    tenant_credentials_valid.TYPE,
)


def relevant_part(tenant: TenantStatus) -> TenantStatus:
    """Return the tenant without the facts about its hosts and ovnkube, if the command ignores them."""
    if not tenant.ignores_hosts:
        return tenant
    troubles = tuple(filter(_concerns_dpus, tenant.troubles))
    records = tuple(map(_without_host, tenant.dpus))
    return replace(tenant, troubles=troubles, records=records, pending={})


def _concerns_dpus(trouble: Trouble) -> bool:
    if trouble.condition == host_drain_proceeds.TYPE:
        # A blocked drain holds a DPU's reboot back. One that only waits for its host to return does not.
        return trouble.state is State.UNHEALTHY
    is_about_operator = not trouble.condition or trouble.reason == Reason.WRITE_FAILED
    return is_about_operator or trouble.condition in _CONDITIONS


def _without_host(record: Health) -> Health:
    facts = []
    for fact in record.facts:
        if fact.subject is Subject.AGENT and (fact.state, fact.reason) == (State.WAITING, Reason.REBOOT_REQUIRED):
            # The host has its port, and its hand-over applies the rest.
            facts.append(fact._replace(optional=True))
        elif fact.subject in _SUBJECTS:
            facts.append(fact)
    return record._replace(facts=tuple(facts))
