"""`dpu-operator hosts prepare`: applies or prints the objects that a tenant needs for the hosts of its DPUs."""

import asyncio
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from functools import partial

from dpu_operator.commands.common import resource
from dpu_operator.commands.common.access import infra_access, tenant_access
from dpu_operator.commands.common.prompt import require_confirmation
from dpu_operator.commands.files.yaml_text import as_yaml
from dpu_operator.commands.hosts.options import PrepareOptions
from dpu_operator.hosts import preparation, tenant_reader
from dpu_operator.hosts.model import HostSide
from dpu_operator.hosts.plan.changes import NeededChange, changes, rebooting, unserved
from dpu_operator.hosts.plan.compose import HostsPlan, plan
from dpu_operator.hosts.plan.names import HOSTS_REF, MANAGER
from dpu_operator.hosts.plan.ownership import is_ours
from dpu_operator.kube.access import Access
from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.kube.user_errors import user_errors
from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.fields import map_at, name_of
from dpu_operator.model.kinds import NODE, Obj, kind_of
from dpu_operator.model.objects import ref_of
from dpu_operator.model.planned import Problem
from dpu_operator.model.spec import ResourceSpec
from dpu_operator.observe import snapshot
from dpu_shared import console
from dpu_shared.errors import UserError

_NEVER_PRUNE = {
    "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
    "kustomize.toolkit.fluxcd.io/prune": "disabled",
}
"""Keeps Argo CD (its docs/user-guide/sync-options.md) and Flux from deleting an object that has left the output."""
_KEEP_OTHER_FIELDS = {"kustomize.toolkit.fluxcd.io/ssa": "Merge"}
"""Otherwise Flux takes over what kubectl has set, such as a Node's labels, and removes it."""
_ATTEMPTS = 3
"""How often an object is written before the command gives up."""


@dataclass(frozen=True, slots=True)
class _Snapshot:
    """Both clusters at one time, and what preparing the hosts takes then."""

    infra: InfraCluster
    side: HostSide
    found: HostsPlan
    obstacles: tuple[Problem, ...]
    served: Sequence[Obj]
    """The objects whose kinds the tenant knows."""
    changed: tuple[NeededChange, ...]
    reboots: str


def main(options: PrepareOptions) -> int:
    """Print or apply the objects. Return 3 if a host cannot be prepared."""
    tenant = tenant_access(options)
    config = resource.find(options, tenant)
    observe = partial(_observe, options, infra_access(options), tenant, config)
    seen = observe()
    if options.print_as == "json":
        console.show_json(_as_json(seen.found, seen.obstacles))
    else:
        console.warn(*(obstacle.message for obstacle in seen.obstacles), *seen.found.notes)
        if not seen.served:
            return 3
        if options.print_as:
            console.show(*_comments(seen.infra, tenant, seen.found, seen.reboots))
            _print_objects(seen.found, seen.side, seen.changed)
        elif seen.changed and options.dry_run:
            _show(tenant, seen.changed, seen.reboots)
        elif seen.changed:
            _show(tenant, seen.changed, seen.reboots)
            require_confirmation("Apply?", yes=options.yes)
            if options.prompts:
                seen = _require_confirmed(observe(), confirmed=seen)
            _write_and_verify(tenant, seen.changed, observe)
            console.show(f"Applied {len(seen.changed)} of {len(seen.served)} objects. The others were up to date.")
        else:
            console.show(f"The tenant {tenant.host} has all {len(seen.served)} objects up to date.")
    return 3 if seen.obstacles else 0


def _observe(options: PrepareOptions, infra: Access, tenant: Access, config: Obj) -> _Snapshot:
    cluster, side = asyncio.run(read_clusters(infra, tenant, config))
    found = plan(cluster, side, ip_forwarding=options.ip_forwarding, networks=options.primary_networks)
    obstacles = (*found.obstacles, *unserved(found.objects, side))
    served = [obj for obj in found.objects if kind_of(obj) not in side.unserved]
    changed = changes(served, side.live)
    reboots = ", ".join(rebooting(changed, side.tenant.nodes))
    return _Snapshot(cluster, side, found, obstacles, served, changed, reboots)


def _require_confirmed(current: _Snapshot, *, confirmed: _Snapshot) -> _Snapshot:
    """Return `current`, unless it goes beyond what was confirmed. The operator may move hosts during the prompt."""
    shown = set(map(str, confirmed.changed))
    news = [each.what for each in current.obstacles if each not in confirmed.obstacles]
    # The list of hosts only follows the Nodes, so it needs no confirmation.
    news += [f"This now {each}." for each in current.changed if each.ref != HOSTS_REF and str(each) not in shown]
    if current.reboots not in ("", confirmed.reboots):
        news.append(f"This now reboots {current.reboots}.")
    if news:
        raise UserError(
            f"Nothing was applied, because the clusters changed during the prompt. {news[0]}", "Run this again."
        )
    return current


def _write_and_verify(tenant: Access, changed: Sequence[NeededChange], observe: Callable[[], _Snapshot]) -> None:
    """Write until these objects are up to date. The operator writes some of them too, from its own observation."""
    refs = {change.ref for change in changed}
    for _ in range(_ATTEMPTS):
        asyncio.run(_write(tenant, changed))
        changed = [change for change in observe().changed if change.ref in refs]
        if not changed:
            return
    raise UserError(
        f"{changed[0].ref} was applied, but another controller keeps changing it back.",
        "If Argo CD or Flux syncs it, change it in Git. `dpu-operator hosts prepare --dry-run` shows the difference.",
    )


async def read_clusters(infra: Access, tenant: Access, config: Obj) -> tuple[InfraCluster, HostSide]:
    """Read both clusters.

    Raises:
        UserError: a cluster is unreachable or rejects a request, or the tenant is not the resource's.

    """
    with user_errors(infra, "list nodes and ovnkubeconfigs"):
        async with Cluster(infra) as cluster:
            found = await snapshot.infra_cluster(cluster, config)
    with user_errors(tenant, "read the whole cluster", which="tenant"):
        async with Cluster(tenant) as cluster:
            side = await tenant_reader.read_tenant(cluster, namespace=ResourceSpec.of(config).tenant_namespace)
    snapshot.require_tenant(side.tenant, found)
    return found, side


def protected(obj: Obj) -> Obj:
    """Return an object as it is printed. An obstacle can make any of them drop out of a later output."""
    annotations = map_at(obj, "metadata", "annotations") | _NEVER_PRUNE
    return {**obj, "metadata": {**obj["metadata"], "annotations": annotations}}


def _print_objects(found: HostsPlan, side: HostSide, changed: Sequence[NeededChange]) -> None:
    """Print the objects, except those of other owners: applying a part of one would remove its other fields."""
    foreign = {ref for ref, obj in side.live.items() if ref.kind != NODE and not is_ours(obj)}
    if commands := [change.command for change in changed if change.ref in foreign]:
        lines = ("These objects are the tenant's own, and are left out. Change them first:", *commands)
        console.show(*(f"# {line}" for line in lines))
        console.warn(*lines)
    for obj in (protected(obj) for obj in found.objects if ref_of(obj) not in foreign):
        if kind_of(obj) == NODE:
            obj["metadata"]["annotations"] |= _KEEP_OTHER_FIELDS
        console.show_document(as_yaml(obj))


def _comments(infra: InfraCluster, tenant: Access, found: HostsPlan, reboots: str) -> Iterable[str]:
    yield f"# What the hosts of {infra.owner} need in the tenant {tenant.host}."
    yield "# Apply it, and never `kubectl delete` it or apply it with --prune: it contains the tenant's Nodes."
    for host, port in found.ports:
        yield f"# {host}: {port.functions} virtual functions of {port.name}"
    if reboots:
        yield f"# Applying it reboots {reboots}."


def _as_json(found: HostsPlan, obstacles: Sequence[Problem]) -> Obj:
    ports = dict(found.ports)
    return {
        "objects": list(map(protected, found.objects)),
        "hosts": [
            {
                "name": host.name,
                "dpu": name_of(host.dpu),
                "port": ports[host.name].name if host.name in ports else None,
                "virtualFunctions": ports[host.name].functions if host.name in ports else None,
            }
            for host in found.hosts
        ],
        "obstacles": [{"host": each.node or None, "what": each.what, "remedy": each.hint} for each in obstacles],
        "notes": list(found.notes),
    }


def _show(tenant: Access, changed: Sequence[NeededChange], reboots: str) -> None:
    console.show(f"In the tenant {tenant.host} this")
    for change in changed:
        console.show(f"  {change}")
    if reboots:
        console.show(f"  reboots {reboots}")


async def _write(tenant: Access, found: Sequence[NeededChange]) -> None:
    with user_errors(tenant, "write to the whole cluster", which="tenant"):
        async with Cluster(tenant, manager=MANAGER) as cluster:
            for change in found:
                try:
                    await preparation.write(cluster, change)
                except ApiError as error:
                    if error.status == 401:
                        raise
                    raise UserError(
                        f"The tenant rejected {change.ref}: {error.message.rstrip('.')}.",
                        "The objects listed before it were applied. Fix the cause, and run this again.",
                    ) from None
