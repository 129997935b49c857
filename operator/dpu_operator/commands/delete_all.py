"""`dpu-operator delete-all`: every OVNKubeConfig goes, while the operator still runs and takes back what it made."""

import argparse
import asyncio
import datetime as dt
import sys
from collections.abc import Sequence

from dpu_operator.commands.common import snapshot
from dpu_operator.commands.common.infra_cluster import asked
from dpu_operator.kinds import OVN_KUBE_CONFIG, Obj
from dpu_operator.kube.access import Access
from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.kube.kubeconfig.admin_access import admin_access
from dpu_operator.kube.leader import PLACE, Process
from dpu_operator.model.objects import Ref
from dpu_operator.reasons import Reason
from dpu_shared import console
from dpu_shared.errors import UserError

PAUSE = 2.0
"""Seconds between two looks: a DPU reboots for minutes."""
_RIGHTS = "list and delete ovnkubeconfigs everywhere"
_NAMED = 20
"""Resources that are named before anybody is asked."""


def main(arguments: argparse.Namespace) -> int:
    """Delete them, say what each removal waits for whenever that changes, and return when the last one is gone."""
    access = admin_access(arguments.kubeconfig, arguments.context or "")
    if found := asyncio.run(_first_look(access)):
        console.show(_intention(access, found))
        if sys.stdin.isatty() and not arguments.yes:
            _ask()
    console.show(asyncio.run(_delete_all(access, arguments.operator)))
    return 0


def _intention(access: Access, found: Sequence[Obj]) -> str:
    names = ", ".join(map(_title, found[:_NAMED]))
    more = f", and {len(found) - _NAMED} more" if len(found) > _NAMED else ""
    return f"In the infra cluster {access.host} this deletes {names}{more}. Each DPU of a deleted one reboots."


def _ask() -> None:
    if not console.confirm("Delete?"):
        raise UserError("Nothing was deleted, since nobody said yes.", "Use --yes where nobody can be asked.")


async def _first_look(access: Access) -> list[Obj]:
    with asked(access, _RIGHTS):
        async with Cluster(access) as cluster:
            return await _listed(cluster)


async def _delete_all(access: Access, operator: str | None) -> str:
    """Look and delete until nothing is left, and return what has come of it.

    Args:
        access: to the infra cluster.
        operator: the Deployment that is about to go, `namespace/name`: what another operator serves is not touched.

    Raises:
        UserError: the cluster does not answer, or refuses.

    """
    said: dict[str, str] = {}
    with asked(access, _RIGHTS):
        async with Cluster(access) as cluster:
            while found := await _listed(cluster):
                acting, sure = await _acting(cluster)
                if operator and acting is None:
                    waiting = {
                        operator: "It is not running, and could take nothing back. Nothing is deleted until it is."
                    }
                elif operator and acting and not acting.is_of(operator):
                    return f"Another operator is running in this cluster: {acting}. It serves the tenants, so nothing is deleted."
                else:
                    await _delete(cluster, found)
                    idle = sure and acting is None
                    waiting = {_title(config): _waits_for(config, idle=idle) for config in found}
                for title, sentence in waiting.items():
                    if said.get(title) != sentence:
                        console.show(f"{title}: {sentence}")
                said = waiting
                await asyncio.sleep(PAUSE)
    return "There is no OVNKubeConfig left."


async def _acting(cluster: Cluster) -> tuple[Process | None, bool]:
    """The operator that is running, and whether that is sure."""
    try:
        lease = await cluster.get(PLACE)  # not by a list: the account of the chart's removal may only `get` it
    except ApiError as error:
        if error.status not in {403, 404}:
            raise
        return None, error.status == 404
    return snapshot.holder(lease, dt.datetime.now(dt.UTC)), True


async def _listed(cluster: Cluster) -> list[Obj]:
    try:
        return (await cluster.list(OVN_KUBE_CONFIG))[0]
    except ApiError as error:
        if error.status == 404:  # not even the CRD is there
            return []
        raise


async def _delete(cluster: Cluster, found: list[Obj]) -> None:
    """Each once. What is gone or has been replaced since is left to the next look."""
    for meta in (config["metadata"] for config in found):
        if meta.get("deletionTimestamp"):
            continue
        try:
            await cluster.delete(Ref(OVN_KUBE_CONFIG, meta["namespace"], meta["name"]), uid=meta["uid"])
        except ApiError as error:
            if error.status not in {404, 409}:
                raise


def _title(config: Obj) -> str:
    return f"{config['metadata']['namespace']}/{config['metadata']['name']}"


def _waits_for(config: Obj, *, idle: bool) -> str:
    """The operator's own sentence about the removal, once there is one."""
    if idle:
        return "No operator is running that could take back what it made. Start it: this goes on by itself."
    for condition in (config.get("status") or {}).get("conditions") or ():
        if condition["type"] == "MachineConfigApplied" and condition["reason"] == Reason.REMOVING:
            return str(condition["message"])
    return "Waiting for the operator, which takes back what it made."
