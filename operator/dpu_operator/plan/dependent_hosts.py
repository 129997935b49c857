"""`status.dependentHosts`: the hosts that would lose their pod network if the resource were deleted.

The chart's policies/deletion.yaml and `delete-all` decide by this field alone. So it keeps its last value for as long
as the hosts can't be determined.
"""

from collections.abc import Collection, Sequence

from dpu_operator.model.clusters import InfraCluster, TenantCluster, Visibility
from dpu_operator.model.fields import labels_of, map_at, name_of, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.prose import listed
from dpu_operator.plan.cluster_identity import served_hosts
from dpu_operator.plan.nodes.host_label import POOL_LABEL, dpu_host_label, is_in_transition
from dpu_operator.plan.nodes.mapping import NodeMapping
from dpu_shared.safe_text import bounded

_NAMED = 5
_SUMMARY_LIMIT = 2048
"""The CRD's limit. The names come from the tenant, which must not be able to make the status invalid."""


def find(
    infra: InfraCluster, tenant: TenantCluster, mapping: NodeMapping, without_dpu: Collection[str]
) -> tuple[str, ...] | None:
    """Return the hosts from the start of their hand-over to the end of their take-back, or None if they are unknown."""
    dpus_are_known = infra.pool.object is not None and infra.nodes_visibility is Visibility.PRESENT
    if mapping.unknown or not dpus_are_known or not infra.live_complete:
        return None
    # A host whose DPU is missing for the moment needs the resource to get its network back.
    candidates = {*mapping.claimed, *without_dpu}
    host_labels = {text_at(dpu_host_label(tenant), "key"), POOL_LABEL}
    moved = (node for node in tenant.nodes if host_labels & labels_of(node).keys() or is_in_transition(node))
    return tuple(sorted(candidates.intersection(map(name_of, moved))))


def build_status(infra: InfraCluster, hosts: Sequence[str] | None) -> Obj | None:
    """Return the field's value for the result of `find`, or None to leave it unchanged."""
    if hosts is None:
        if map_at(infra.config, "status", "dependentHosts") or not infra.live_complete:
            return None
        hosts = served_hosts(infra)  # after an upgrade or a restore, only the DPUs' variables have them
    return {"count": len(hosts), "summary": bounded(listed(list(hosts), _NAMED), _SUMMARY_LIMIT)}


def recorded(config: Obj) -> str:
    """Return the hosts that deleting this resource would affect, for a message, or ''."""
    if text_at(config, "metadata", "deletionTimestamp"):
        return ""  # the field is no longer updated
    return text_at(config, "status", "dependentHosts", "summary")
