"""The condition HostTaintsApplied: whether each host that is not served has its taint, and no other one."""

from dpu_operator.model import consent
from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.fields import condition as condition_of
from dpu_operator.model.fields import name_of, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.planned import Condition, Truth
from dpu_operator.model.prose import listed
from dpu_operator.model.reasons import Reason, known_reason
from dpu_operator.model.spec import ResourceSpec
from dpu_operator.plan.maintenance import taints as host_taints
from dpu_operator.plan.maintenance.taints import NO_EXECUTE, TaintedHost, Taints

TYPE = "HostTaintsApplied"
"""True if the operator is able to taint the hosts that their DPUs do not serve. The message names those that it has
tainted. Present only with `spec.maintenance.taintHosts`."""
_DESCRIBED = 3


def condition(infra: InfraCluster, tenant: TenantCluster, taints: Taints) -> Condition:
    """Report a rejected write, or else the tainted hosts. The records and Degraded have the causes."""
    if not taints.known:
        last = text_at(condition_of(infra.config, TYPE), "reason") or Reason.NO_TAINT
        message = "The Nodes can't be read, so no taint is added or removed. The reason is the last known one."
        return Condition(TYPE, Truth.UNKNOWN, known_reason(last), message)
    hosts = [host for host in taints.hosts if host.wanted or host_taints.tainted_by(host.node)]
    if refusal := _find_refusal(infra, tenant, taints):
        reason = Reason.TAINT_REFUSED if hosts else Reason.TAINT_NOT_PERMITTED
        return Condition(TYPE, Truth.FALSE, reason, describe_refusal(refusal))
    withheld = [host for host in taints.hosts if host.spared and not host.wanted]
    remark = f" {_describe_withheld(withheld)}" if withheld else ""
    if hosts or taints.foreign:
        return Condition(TYPE, Truth.TRUE, Reason.HOST_TAINTED, _describe_tainted(taints) + remark)
    return Condition(TYPE, Truth.TRUE, Reason.NO_TAINT, f"No host is tainted.{remark}")


def _find_refusal(infra: InfraCluster, tenant: TenantCluster, taints: Taints) -> str:
    """Return why the tenant has rejected a write that is still needed, or else the dry run."""
    for step in host_taints.steps(infra, taints):
        if refusal := tenant.refusals.get(step.ref.name):
            return refusal
    return tenant.taint_permission.refusal


def _describe_tainted(taints: Taints) -> str:
    """Describe a few hosts, beginning with those whose pods are spared, and name the others."""
    tainted = sorted((host for host in taints.hosts if host.wanted), key=lambda host: not host.spared)
    parts = [_describe(host) for host in tainted[:_DESCRIBED]]
    others = [host.record.host for host in tainted[_DESCRIBED:]]
    if taints.foreign:
        parts.append(host_taints.describe_foreign_taint(taints.foreign[0]))
        others += map(name_of, taints.foreign[1:])
    if others:
        parts.append(f"Also tainted: {listed(others, 20)}.")
    return " ".join(parts) or "The last taints are being removed."


def _describe_withheld(hosts: list[TaintedHost]) -> str:
    return f"The taint is withheld from {listed([host.record.host for host in hosts])}, because {hosts[0].spared}."


def describe_refusal(why: str) -> str:
    response = consent.complete_remedy(why).rstrip(".")
    return (
        f"The tenant rejects the operator's taint ({response}). Run `dpu-operator add-tenant` again, or ask the "
        f"tenant's administrator to apply the output of `dpu-operator tenant-rbac`. {consent.RENEW}"
    )


def is_used(config: Obj) -> bool:
    """Return whether `taintHosts` is enabled, or was enabled and may have left a taint behind."""
    return ResourceSpec.of(config).maintenance.taint_hosts or condition_of(config, TYPE) is not None


def may_have_taints(config: Obj) -> bool:
    """Return whether a host had a taint of this resource when the operator last read the Nodes."""
    return text_at(condition_of(config, TYPE), "reason") in (Reason.HOST_TAINTED, Reason.TAINT_REFUSED)


def _describe(host: TaintedHost) -> str:
    effect = "has its pods evicted" if NO_EXECUTE in host.wanted else "gets no new pods"
    spared = f" Its pods stay, because {host.spared}." if host.spared else ""
    return f"{name_of(host.node)} {effect}, because {host_taints.describe_cause(host)}.{spared}"
