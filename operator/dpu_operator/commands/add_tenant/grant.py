"""Reads and writes the tenant for `add-tenant --grant-consent`. `host_consent` makes the decisions."""

from collections.abc import Iterable

from dpu_operator.commands.add_tenant import host_consent, observe
from dpu_operator.commands.add_tenant.host_consent import Grant
from dpu_operator.commands.hosts.operator_rbac import NODE_POLICY_REF
from dpu_operator.hosts import preparation
from dpu_operator.hosts.model import HostSide
from dpu_operator.hosts.plan.changes import NeededChange
from dpu_operator.hosts.plan.names import SHARED
from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import ref_of
from dpu_operator.observe.once import find
from dpu_shared.errors import UserError


async def prepare(tenant: Cluster, side: HostSide, config: Obj, siblings: Iterable[Obj], *, named_hosts: bool) -> Grant:
    """Plan one consent for this resource and the tenant's others. One that left them out would lock them out."""
    node_policy = await find(tenant, NODE_POLICY_REF)
    wanted = host_consent.wanted([config, *siblings], side, named_hosts=named_hosts, node_policy=node_policy)
    live = await observe.existing(tenant, [ref_of(obj) for obj in wanted.objects])
    return host_consent.plan(wanted, config, side, live)


async def write(tenant: Cluster, grant: Grant) -> None:
    for change in grant.changes:
        if change.ref in SHARED:
            await _write_fields(tenant, change, grant.versions.get(change.ref, ""))
        else:
            await preparation.write(tenant, change)


async def _write_fields(tenant: Cluster, change: NeededChange, version: str) -> None:
    """Change one of the tenant's own objects, unless that would undo what another writer did during the prompt."""
    try:
        if change.patch is None:
            await tenant.create(change.ref.kind, change.ref.namespace, change.object)
        else:
            await tenant.merge_patch(change.ref, change.patch | {"metadata": {"resourceVersion": version}})
    except ApiError as error:
        if error.status != 409:
            raise
        raise UserError(
            f"Another administrator or tool has just changed {change.ref}.", "Run this command again."
        ) from None
