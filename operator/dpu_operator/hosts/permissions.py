"""The permissions that the operator's account needs in a tenant to move hosts, beyond those of `tenant-rbac`."""

from collections.abc import Iterator

from dpu_operator.hosts import inventory
from dpu_operator.hosts.plan.impersonation import ROLE_REF
from dpu_operator.hosts.plan.names import HOSTS_REF
from dpu_operator.hosts.tenant_reader import HOST_OBJECTS, OPTIONAL
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.concurrency import map_concurrently
from dpu_operator.model import kinds
from dpu_operator.model.objects import SRIOV_NAMESPACE
from dpu_operator.model.permission import WATCH, Permission, every
from dpu_operator.plan.tenant_permissions import EVICT_PODS, PATCH_NODES


def needed(*, verify: bool) -> Iterator[Permission]:
    yield from (Permission(ref, WATCH) for ref in (*HOST_OBJECTS, *OPTIONAL) if ref.kind not in inventory.KINDS)
    yield from (_on_all(kind, *WATCH) for kind in inventory.KINDS)
    yield from (_on_all(kind, "list") for kind in (kinds.MACHINE_CONFIG, kinds.NETWORK_STATE))
    yield PATCH_NODES
    yield EVICT_PODS
    yield Permission(every(kinds.SRIOV_POLICY, SRIOV_NAMESPACE), ("create", "patch"))
    yield Permission(HOSTS_REF, ("create", "patch"))
    # Without `escalate`, the account would need to be allowed to impersonate every node itself.
    yield Permission(ROLE_REF, ("patch", "escalate"))
    if verify:
        yield _on_all(kinds.NAMESPACE, "get", "create", "delete")
        yield from (_on_all(kind, "create") for kind in (kinds.POD, kinds.SERVICE_ACCOUNT))
        yield from (_on_all(kind, "list", "create") for kind in (kinds.SERVICE, kinds.NETWORK_POLICY))
        diagnosed = (kinds.LIMIT_RANGE, kinds.EVENT, kinds.ADMIN_POLICY, kinds.BASELINE_POLICY, kinds.EGRESS_FIREWALL)
        yield from (_on_all(kind, "list") for kind in diagnosed)


async def missing(tenant: Cluster, *, verify: bool) -> list[str]:
    """Return the writes that the account may not make. They must be known before a host is drained."""
    writes = [(verb, each) for each in needed(verify=verify) for verb in each.verbs if verb not in WATCH]
    allowed = await map_concurrently(
        lambda write: tenant.review_access(write[0], write[1].ref, subresource=write[1].subresource), writes
    )
    return [f"{verb} {each.resource}" for (verb, each), yes in zip(writes, allowed, strict=True) if not yes]


def _on_all(kind: kinds.Kind, *verbs: str) -> Permission:
    return Permission(every(kind), verbs)
