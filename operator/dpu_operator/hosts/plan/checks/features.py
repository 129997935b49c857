"""Checks the tenant's network features, as they would be once the host is handed over."""

from collections.abc import Iterator

from dpu_operator.hosts.model import Inventory, Readiness
from dpu_operator.hosts.plan.checks.result import Finding, failed, unread, warning
from dpu_operator.hosts.plan.host_state import HostState, ServingDpu
from dpu_operator.model.kinds import NAMESPACE, NETWORK_ATTACHMENT
from dpu_operator.plan.features.evaluate import evaluate
from dpu_operator.plan.features.usage import Facts
from dpu_operator.plan.tenant.topology import detect


def findings(host: HostState, dpu: ServingDpu, readiness: Readiness, inventory: Inventory) -> Iterator[Finding]:
    """Fail for each feature that breaks hosts, and warn about each that has a limit."""
    tenant = readiness.tenant or host.side.tenant
    facts = Facts(tenant, (dpu.node,), {dpu.name: host.name}, dpu.infra.env_overrides.object, host.management_functions)
    features = evaluate(facts, detect(tenant).minor)
    yield from unread(inventory, (NETWORK_ATTACHMENT, NAMESPACE))
    if names := ", ".join(each.name for each in features.unchecked):
        yield warning(f"These features could not be checked: {names}. See docs/features.md for their limits.")
    for used in features.used:
        if used.needs_attention:
            yield (failed if used.breaks else warning)(used.message)
