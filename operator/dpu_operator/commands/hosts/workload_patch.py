"""`dpu-operator hosts workload`: gives a workload's pods a virtual function, or undoes that."""

import asyncio
import json
import shlex

from dpu_operator.commands.common.access import tenant_access
from dpu_operator.commands.common.options import TenantOptions
from dpu_operator.commands.common.prompt import require_confirmation
from dpu_operator.commands.files.yaml_text import as_yaml
from dpu_operator.commands.hosts.options import WorkloadOptions
from dpu_operator.hosts.plan.host_state import FULL_OVNKUBE
from dpu_operator.hosts.plan.names import ADMISSION, MANAGER, OFFLOAD_REF
from dpu_operator.hosts.plan.virtual_functions import (
    PRIMARY_LABEL,
    Label,
    build_patch,
    build_reverse_patch,
    needs_policy,
)
from dpu_operator.kube.access import Access
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.user_errors import user_errors
from dpu_operator.model.fields import labels_of
from dpu_operator.model.kinds import CRON_JOB, DAEMON_SET, DEPLOYMENT, MUTATING_POLICY, NAMESPACE, STATEFUL_SET, Obj
from dpu_operator.model.objects import Ref
from dpu_operator.observe import once
from dpu_operator.plan.maintenance.reboots import HOST_OVNKUBE
from dpu_operator.plan.nodes.host_label import as_label, find_host_label
from dpu_shared import console
from dpu_shared.errors import UserError

KINDS = {kind.kind.lower(): kind for kind in (DEPLOYMENT, STATEFUL_SET, DAEMON_SET, CRON_JOB)}
_DAEMON_SET_POLICY = Ref(MUTATING_POLICY, None, ADMISSION[1])


def parse(text: str) -> Ref:
    """Parse `<namespace>/<kind>/<name>`.

    Raises:
        ValueError: the value has another format.

    """
    namespace, kind, name = text.split("/")
    if not (namespace and name):
        raise ValueError(text)
    return Ref(KINDS[kind.lower().removesuffix("s")], namespace, name)


def main(options: WorkloadOptions) -> int:
    """Show the patch, prompt, and apply it."""
    access = tenant_access(options)
    ref = options.workload
    workload, patch = asyncio.run(_read(access, ref, undo=options.undo))
    if not asyncio.run(_apply(access, ref, workload, patch, dry_run=True)):
        console.show(f"{ref} in the tenant {access.host} needs no change.")
        return 0
    console.show(f"In the tenant {access.host} this patches {ref}, which then replaces its pods:")
    console.show_document(as_yaml(patch))
    if not options.dry_run:
        require_confirmation("Patch?", yes=options.yes)
        asyncio.run(_apply(access, ref, workload, patch, dry_run=False))
        console.show("Patched.")
    return 0


def print_command(tenant: TenantOptions, ref: Ref, *, undo: bool) -> int:
    """Print the kubectl command that applies the patch."""
    _, patch = asyncio.run(_read(tenant_access(tenant), ref, undo=undo))
    given = {"--kubeconfig": tenant.tenant_kubeconfig, "--context": tenant.tenant_context}
    command = ["kubectl", *(word for option, value in given.items() if value for word in (option, value))]
    command += ["patch", ref.kind.kind.lower(), ref.name, "-n", str(ref.namespace)]
    console.show(shlex.join([*command, "-p", json.dumps(patch, separators=(",", ":"))]))
    return 0


async def _read(access: Access, ref: Ref, *, undo: bool) -> tuple[Obj, Obj]:
    """Return the workload and its patch."""
    with user_errors(access, f"get {ref.kind.plural}", which="tenant"):
        async with Cluster(access) as cluster:
            found = await once.find(cluster, ref)
            if found is None:
                raise UserError(
                    f"The tenant {access.host} has no {ref}.",
                    "Write it as <namespace>/<kind>/<name>, such as shop/deployment/web.",
                )
            served = await _served_label(cluster)
            if undo:
                return found, build_reverse_patch(found, served)
            if needs_policy(found) and not (await once.listed(cluster, _DAEMON_SET_POLICY)).objects:
                raise UserError(
                    f"{ref} has a pod network, and the tenant has no {_DAEMON_SET_POLICY} to give its pods a virtual "
                    "function on hosts only.",
                    "From 4.23 and 5.0 on, run `dpu-operator hosts prepare`. Before that, it can't run on hosts.",
                )
            namespace = await once.seen(cluster, Ref(NAMESPACE, None, str(ref.namespace)))
            primary = PRIMARY_LABEL in labels_of(namespace.object or {})
            return found, build_patch(found, served, primary_network=primary)


async def _apply(access: Access, ref: Ref, shown: Obj, patch: Obj, *, dry_run: bool) -> bool:
    """Apply the patch, and return whether it changes the spec. `shown` is the workload that it was built from."""
    with user_errors(access, f"patch {ref.kind.plural}", which="tenant"):
        async with Cluster(access, manager=MANAGER) as cluster:
            # The patch replaces all tolerations, so it must not undo a change that was made during the prompt.
            if (await cluster.get(ref))["spec"] != shown["spec"]:
                raise UserError(f"{ref} has just been changed, so it was not patched.", "Run the command again.")
            patched = await cluster.merge_patch(ref, patch, strategic=True, dry_run=dry_run)
    return bool(patched["spec"] != shown["spec"])


async def _served_label(cluster: Cluster) -> Label:
    """Read the hosts' label from ovnkube's DaemonSets. This command has no OVNKubeConfig to name their namespace."""
    for_hosts, for_workers = [
        (await once.seen(cluster, Ref(DAEMON_SET, None, name))).object for name in (HOST_OVNKUBE, FULL_OVNKUBE)
    ]
    offload_config = await once.seen(cluster, OFFLOAD_REF)
    label = as_label(find_host_label(for_hosts, for_workers, offload_config.object))
    if for_workers is None:
        console.warn(f"DaemonSet {FULL_OVNKUBE} can't be read, so the hosts' label is assumed to be {label[0]}.")
    return label
