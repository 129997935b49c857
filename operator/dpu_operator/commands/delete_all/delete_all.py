"""`dpu-operator delete-all`: deletes every OVNKubeConfig while the operator is still running and can clean up."""

import asyncio
from collections.abc import Sequence

from dpu_operator.commands.common.access import infra_access
from dpu_operator.commands.common.prompt import is_unattended, require_confirmation
from dpu_operator.commands.delete_all.options import DeleteOptions
from dpu_operator.kube.access import Access
from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.kube.leader import PLACE, Process
from dpu_operator.kube.user_errors import user_errors
from dpu_operator.model.fields import full_name
from dpu_operator.model.kinds import OVN_KUBE_CONFIG, Obj
from dpu_operator.model.objects import Ref
from dpu_operator.model.prose import listed
from dpu_operator.model.reasons import Reason
from dpu_operator.model.spec import ResourceSpec
from dpu_operator.observe import snapshot
from dpu_operator.plan import dependent_hosts
from dpu_operator.plan.conditions import removing
from dpu_shared import console

PAUSE = 2.0
"""Polling interval in seconds. A DPU takes minutes to reboot."""
_PERMISSIONS = "list and delete ovnkubeconfigs everywhere"
_NAMED = 20
"""Maximum number of resources to list before the confirmation prompt."""


class _ProtectedError(Exception):
    """Resources are protected from deletion. Each argument is a line of the message."""


def main(options: DeleteOptions) -> int:
    """Delete all resources, report the progress of each, and wait until they are gone. Return 3 if one is protected."""
    access = infra_access(options)
    if found := asyncio.run(_list_once(access)):
        console.show(_describe_deletion(access, found))
        console.show(removing.LEFT_ON_DPUS)
        console.warn(*_outage_warnings(found))
        require_confirmation("Delete?", yes=is_unattended(yes=options.yes))
    try:
        console.show(asyncio.run(_delete_all(access, options.operator)))
    except _ProtectedError as error:
        console.warn(*error.args)
        return 3
    return 0


def _outage_warnings(found: Sequence[Obj]) -> list[str]:
    return [
        f"Deleting {full_name(config)} takes the pod network from {hosts}. Take the hosts back, as docs/remove.md "
        "describes."
        for config in found
        if (hosts := dependent_hosts.recorded(config)) and not ResourceSpec.of(config).deletion_protection
    ]


def _require_unprotected(found: Sequence[Obj]) -> None:
    """Check all resources before the first is deleted. This also works in a cluster without the admission policies."""
    protected = [
        f"{full_name(config)} is protected from deletion, because it provides the network of {hosts}."
        for config in found
        if (hosts := dependent_hosts.recorded(config)) and ResourceSpec.of(config).deletion_protection
    ]
    if protected:
        hint = "Take the hosts back first, or set spec.deletionProtection to Disabled to accept their outage."
        raise _ProtectedError(*protected, hint)


def _describe_deletion(access: Access, found: Sequence[Obj]) -> str:
    names = listed([full_name(config) for config in found], _NAMED)
    return f"In the infra cluster {access.host} this deletes {names}. Each of their DPUs reboots."


async def _list_once(access: Access) -> list[Obj]:
    with user_errors(access, _PERMISSIONS):
        async with Cluster(access) as cluster:
            return await _list_configs(cluster)


async def _delete_all(access: Access, operator: str | None) -> str:
    """Delete resources until none is left, and return the final message.

    Args:
        access: the connection to the infra cluster.
        operator: the Deployment being uninstalled, as `namespace/name`. Nothing is deleted if another one leads.

    Raises:
        UserError: the cluster is unreachable or rejects a request.
        _ProtectedError: a resource with `spec.deletionProtection` has hosts.

    """
    shown: dict[str, str] = {}
    with user_errors(access, _PERMISSIONS):
        async with Cluster(access) as cluster:
            while found := await _list_configs(cluster):
                leader, sure = await _find_leader(cluster)
                if operator and leader is None:
                    waiting = {operator: "It is not running, so it cannot clean up. Nothing is deleted until it is."}
                elif operator and leader and not leader.is_of(operator):
                    return (
                        f"Another operator is running in this cluster: {leader}. It serves the tenants, so nothing is "
                        "deleted."
                    )
                else:
                    _require_unprotected(found)
                    await _delete(cluster, found)
                    idle = sure and leader is None
                    waiting = {full_name(config): _progress_message(config, idle=idle) for config in found}
                for title, message in waiting.items():
                    if shown.get(title) != message:
                        console.show(f"{title}: {message}")
                shown = waiting
                await asyncio.sleep(PAUSE)
    return "There is no OVNKubeConfig left."


async def _find_leader(cluster: Cluster) -> tuple[Process | None, bool]:
    """Return the current leader, and whether its Lease could be checked."""
    try:
        lease = await cluster.get(PLACE)  # not a list: the chart's uninstall hook may only `get` the Lease
    except ApiError as error:
        if error.status not in {403, 404}:
            raise
        return None, error.status == 404
    return snapshot.holder(lease, cluster.now()), True


async def _list_configs(cluster: Cluster) -> list[Obj]:
    try:
        return (await cluster.list(OVN_KUBE_CONFIG))[0]
    except ApiError as error:
        if error.status == 404:  # the CRD is not installed
            return []
        raise


async def _delete(cluster: Cluster, found: list[Obj]) -> None:
    """Delete each resource once. One that was removed or replaced meanwhile is left to the next iteration."""
    for meta in (config["metadata"] for config in found):
        if meta.get("deletionTimestamp"):
            continue
        try:
            await cluster.delete(Ref(OVN_KUBE_CONFIG, meta["namespace"], meta["name"]), uid=meta["uid"])
        except ApiError as error:
            if error.status not in {404, 409}:
                raise


def _progress_message(config: Obj, *, idle: bool) -> str:
    """Return what the deletion of a resource is waiting for. `idle` means that no operator is running."""
    if idle:
        return "No operator is running to clean up. Start it, and the deletion continues automatically."
    for condition in (config.get("status") or {}).get("conditions") or ():
        if condition["type"] == "MachineConfigApplied" and condition["reason"] == Reason.REMOVING:
            return str(condition["message"])
    return "Waiting for the operator to remove the objects that it created."
