"""Chooses the writes to its own hosts that a resource tests before it depends on them."""

from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.dry_runs import DryRuns, HostWrite
from dpu_operator.model.fields import full_name
from dpu_operator.model.spec import ResourceSpec
from dpu_operator.plan.cluster_identity import recorded_id


def plan_dry_runs(infra: InfraCluster, hosts: tuple[str, ...] | None) -> DryRuns | None:
    """Return the dry runs for the hosts that depend on the resource, or None if these are not known."""
    if hosts is None:
        return None
    settings = infra.spec.maintenance
    by_write = {
        HostWrite.TAINT: hosts if settings.taint_hosts else (),
        HostWrite.CORDON: hosts if settings.drain_hosts else (),
        HostWrite.EMPTY: _in_spec(infra, hosts),
    }
    tenant = recorded_id(infra.config)
    siblings = {
        full_name(other): ResourceSpec.of(other) for other in infra.others if tenant and recorded_id(other) == tenant
    }
    return DryRuns(
        hosts={write: names for write, names in by_write.items() if names},
        siblings={name: spec.hosts for name, spec in siblings.items() if spec.has_hosts},
    )


def _in_spec(infra: InfraCluster, hosts: tuple[str, ...]) -> tuple[str, ...]:
    """Return the hosts that the consent must cover. With a selector, it can't be limited to some."""
    if infra.spec.hosts.selector:
        return hosts
    named = infra.spec.hosts.named
    return tuple(sorted(named.intersection(hosts))) if named else ()
