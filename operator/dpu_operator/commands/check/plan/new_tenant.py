"""The lines of `check` for a tenant that has not been added yet."""

from collections.abc import Iterable
from dataclasses import replace

from dpu_operator.commands.check.plan.prerequisites import tenant_line
from dpu_operator.hosts.model import HostSide
from dpu_operator.hosts.plan import refusals, tenant_objects
from dpu_operator.hosts.plan.changes import unserved
from dpu_operator.model.checks import CheckLine, CheckResult
from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.fields import name_of, uid_of
from dpu_operator.model.prose import listed
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.pool_mapping import map_pool

FIXED_BY_ADD_TENANT = ("namespace", "rights")
SUPPORT = "hand-over"
"""The name of the line about `spec.hosts`."""
_BY_ADD_TENANT = "`dpu-operator add-tenant` sets this up."
_AWAITED = {Reason.TENANT_NODE_UNKNOWN, Reason.TENANT_NODE_NOT_LABELLED}


def is_new(infra: InfraCluster) -> bool:
    """Return whether the resource exists only in its file."""
    return not uid_of(infra.config)


def support_line(side: HostSide) -> CheckLine:
    """Check that the tenant can have the hosts of `spec.hosts`, whichever nodes they are."""
    needed = (tenant_objects.pool(), tenant_objects.sriov_config(None), tenant_objects.attachment())
    if obstacles := (*refusals.tenant_obstacles(side), *unserved(needed, side)):
        return tenant_line(SUPPORT, CheckResult.MISSING, " ".join(each.message for each in obstacles))
    return tenant_line(SUPPORT, CheckResult.OK, "The tenant supports hosts with DPUs.")


def before_add_tenant(lines: Iterable[CheckLine], infra: InfraCluster, tenant: TenantCluster) -> list[CheckLine]:
    """Return the lines without the failures that are expected at this point."""
    absent = _absent_hosts(infra, tenant)
    result = []
    for line in lines:
        if line.name in FIXED_BY_ADD_TENANT and line.result is CheckResult.MISSING:
            result.append(replace(line, result=CheckResult.OK, message=_BY_ADD_TENANT))
        elif line.name == "hosts" and absent:
            message = (
                f"The tenant has no node {listed(absent, 10)}. That is expected if hosts join it after their DPUs are "
                "configured. Otherwise correct the names."
            )
            result.append(replace(line, result=CheckResult.UNKNOWN, message=message))
        else:
            result.append(line)
    return result


def naming_add_tenant(line: CheckLine) -> CheckLine:
    """Put `add-tenant` before a remedy that creates one of its objects by hand."""
    if line.result is not CheckResult.MISSING or line.name not in (*FIXED_BY_ADD_TENANT, "kubeconfig"):
        return line
    first = _BY_ADD_TENANT
    if line.name == "kubeconfig":
        first += " To check the tenant before that, add --tenant-kubeconfig with its administrator's kubeconfig."
    return replace(line, message=f"{first} Without that command: {line.message}")


def _absent_hosts(infra: InfraCluster, tenant: TenantCluster) -> list[str]:
    """Return the mapped hosts that have not joined the tenant, if nothing else is wrong with the mapping."""
    mapping = map_pool(infra, tenant)
    if any(problem.reason not in _AWAITED or dpu not in mapping.rejected for dpu, problem in mapping.problems.items()):
        return []
    return sorted(set(mapping.rejected.values()) - set(map(name_of, tenant.nodes)))
