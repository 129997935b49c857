"""The updates that a tenant's ClusterVersion offers."""

from collections.abc import Mapping

from dpu_operator.model.clusters import TenantCluster, TenantKey
from dpu_operator.model.fields import dig, list_at, text_at


def offered(tenant: TenantCluster) -> Mapping[str, str]:
    """Return the release image of each available update, by version."""
    version = tenant.object(TenantKey.CLUSTER_VERSION)
    plain = list_at(version, "status", "availableUpdates")
    conditional = [dig(entry, "release") for entry in list_at(version, "status", "conditionalUpdates")]
    entries = (entry for entry in (*plain, *conditional) if isinstance(entry, dict))
    return {text_at(entry, "version"): text_at(entry, "image") for entry in entries if text_at(entry, "version")}
