"""Checks the tenant's network features, as they would be once the host is handed over."""

from collections.abc import Iterator

from dpu_operator.commands.hosts.model import Readiness
from dpu_operator.commands.hosts.plan.checks.result import Finding, failed, warning
from dpu_operator.commands.hosts.plan.state import HostState, ServingDpu
from dpu_operator.plan.features.evaluate import evaluate
from dpu_operator.plan.features.usage import Facts
from dpu_operator.plan.tenant.topology import detect


def findings(host: HostState, dpu: ServingDpu, readiness: Readiness) -> Iterator[Finding]:
    """Fail for each feature that breaks hosts, and warn about each that has a limit."""
    tenant = readiness.tenant or host.side.tenant
    facts = Facts(tenant, (dpu.node,), {dpu.name: host.name}, dpu.infra.env_overrides.object, host.management_functions)
    for used in evaluate(facts, detect(tenant).minor).used:
        if used.needs_attention:
            yield (failed if used.breaks else warning)(used.message)
