"""`dpu-operator hosts --workload`: prints the command that gives a workload's pods a virtual function, or undoes it."""

import argparse
import asyncio
import json
import shlex

from dpu_operator.commands.common.infra_cluster import user_errors
from dpu_operator.commands.common.tenant_admin import tenant_admin_access
from dpu_operator.commands.hosts.plan.names import ADMISSION
from dpu_operator.commands.hosts.plan.state import FULL_OVNKUBE
from dpu_operator.commands.hosts.plan.virtual_functions import (
    PRIMARY_LABEL,
    Label,
    build_patch,
    build_reverse_patch,
    needs_policy,
)
from dpu_operator.kinds import CRON_JOB, DAEMON_SET, DEPLOYMENT, MUTATING_POLICY, NAMESPACE, STATEFUL_SET
from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.model.fields import labels_of
from dpu_operator.model.objects import Ref
from dpu_operator.observe import once
from dpu_operator.plan.maintenance.reboots import HOST_OVNKUBE
from dpu_operator.plan.nodes.host_label import as_label, find_host_label
from dpu_shared import console
from dpu_shared.errors import UserError

KINDS = {kind.kind.lower(): kind for kind in (DEPLOYMENT, STATEFUL_SET, DAEMON_SET, CRON_JOB)}
_DAEMON_SET_POLICY = Ref(MUTATING_POLICY, None, ADMISSION[1])


def workload(text: str) -> Ref:
    """Parse `<namespace>/<kind>/<name>`.

    Raises:
        ValueError: the value has another format.

    """
    namespace, kind, name = text.split("/")
    if not (namespace and name):
        raise ValueError(text)
    return Ref(KINDS[kind.lower().removesuffix("s")], namespace, name)


def main(arguments: argparse.Namespace) -> int:
    ref: Ref = arguments.workload
    patch = json.dumps(asyncio.run(_patch(arguments.kubeconfig, ref, undo=arguments.undo)), separators=(",", ":"))
    command = ["kubectl", "--kubeconfig", arguments.kubeconfig, "patch", ref.kind.kind.lower(), ref.name]
    console.show(shlex.join([*command, "-n", str(ref.namespace), "-p", patch]))
    return 0


async def _patch(kubeconfig: str, ref: Ref, *, undo: bool) -> object:
    access = tenant_admin_access(kubeconfig)
    with user_errors(access, f"get {ref.kind.plural}", which="tenant"):
        async with Cluster(access) as cluster:
            try:
                found = await cluster.get(ref)
            except ApiError as error:
                if error.status != 404:
                    raise
                raise UserError(
                    f"The tenant {access.host} has no {ref}.",
                    "Write it as <namespace>/<kind>/<name>, such as shop/deployment/web.",
                ) from None
            served = await _served_label(cluster)
            if undo:
                return build_reverse_patch(found, served)
            if needs_policy(found) and not (await once.listed(cluster, _DAEMON_SET_POLICY)).objects:
                raise UserError(
                    f"{ref} has a pod network, and the tenant has no {_DAEMON_SET_POLICY} to give its pods a virtual "
                    "function on hosts only.",
                    "From release 4.23 on, run this command with --apply. Before that, it can't run on hosts.",
                )
            namespace = await once.seen(cluster, Ref(NAMESPACE, None, str(ref.namespace)))
            return build_patch(found, served, primary_network=PRIMARY_LABEL in labels_of(namespace.object or {}))


async def _served_label(cluster: Cluster) -> Label:
    """Read the hosts' label from ovnkube's DaemonSets. This command has no OVNKubeConfig to name their namespace."""
    for_hosts, for_workers = [
        (await once.seen(cluster, Ref(DAEMON_SET, None, name))).object for name in (HOST_OVNKUBE, FULL_OVNKUBE)
    ]
    label = as_label(find_host_label(for_hosts, for_workers))
    if for_workers is None:
        console.warn(f"DaemonSet {FULL_OVNKUBE} can't be read, so the hosts' label is assumed to be {label[0]}.")
    return label
