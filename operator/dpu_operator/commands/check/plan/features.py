"""The lines of `check -f` about the network features that the tenant uses."""

from dpu_operator.commands.check.plan.prerequisites import tenant_line
from dpu_operator.model.checks import CheckLine, CheckResult
from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.prose import counted
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.features.evaluate import Features, evaluate
from dpu_operator.plan.features.usage import Facts
from dpu_operator.plan.pool_mapping import map_pool
from dpu_operator.plan.tenant.topology import Minor, detect, minor_of

_NO_RELEASE = "This is checked once the tenant's release is known."


def feature_lines(infra: InfraCluster, tenant: TenantCluster) -> list[CheckLine]:
    """Return a summary, and a line for each feature in use. Only a feature that breaks hosts fails the check."""
    minor = detect(tenant).minor
    if minor is None:
        return [tenant_line("features", CheckResult.UNKNOWN, _NO_RELEASE)]
    found = _features(infra, tenant, minor)
    summary = f"The tenant uses {counted(len(found.used), 'network feature')} that DPUs affect."
    state = CheckResult.UNKNOWN if found.unchecked else CheckResult.OK
    return [
        tenant_line("features", state, found.unchecked_message or summary),
        *(
            tenant_line(each.feature.name, CheckResult.MISSING if each.breaks else CheckResult.OK, each.message)
            for each in found.used
        ),
    ]


def change_line(infra: InfraCluster, tenant: TenantCluster, release: str) -> CheckLine:
    """Report the features in use whose support differs in the target release."""
    minor = detect(tenant).minor
    target = minor_of(release)
    if minor is None or target is None:
        return tenant_line("changes", CheckResult.UNKNOWN, _NO_RELEASE)
    after = _features(infra, tenant, target)
    changed = [each for each in after.used if each.support != each.feature.at(minor)]
    parts = [f"With {release}: {each.message}" for each in changed]
    if after.unchecked:
        parts.append(after.unchecked_message)
    state = CheckResult.UNKNOWN if after.unchecked else CheckResult.OK
    return tenant_line(
        "changes",
        CheckResult.MISSING if any(each.breaks for each in changed) else state,
        " ".join(parts) or f"Nothing changes with {release} for the network features in use.",
    )


def _features(infra: InfraCluster, tenant: TenantCluster, minor: Minor) -> Features:
    members = pool_state.members(infra.pool.object, infra.nodes)
    mapped = map_pool(infra, tenant).tenant_nodes
    return evaluate(Facts(tenant, members, mapped, infra.env_overrides.object), minor)
