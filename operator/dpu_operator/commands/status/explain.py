"""`dpu-operator explain NODE`: one DPU from its card to its host, the first link that is broken, and what mends it."""

import argparse
import asyncio
from collections.abc import Sequence

from dpu_operator.commands.status.plan.chain import Chain, ChainLink, ChainState, Tenant
from dpu_operator.commands.status.status import as_data, look
from dpu_operator.explained import RESOLVES, USUALLY_RESOLVES
from dpu_operator.kube.access import Access
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.kubeconfig.admin_access import admin_access
from dpu_operator.model.shell import quoted
from dpu_shared import console
from dpu_shared.errors import UserError

_MARKS = {ChainState.OK: "ok", ChainState.BROKEN: "broken", ChainState.UNKNOWN: "?"}


def main(arguments: argparse.Namespace) -> int:
    """Explain it. Returns 3 where a link is broken."""
    chain = asyncio.run(_find(admin_access(arguments.kubeconfig, arguments.context or ""), arguments.node))
    if arguments.output == "json":
        console.show_json(with_cause(chain))
    else:
        console.show(*text(chain))
    return 3 if chain.cause else 0


def with_cause(chain: Chain) -> dict[str, object]:
    """One DPU and its first cause for programs."""
    return {**as_data(chain), "cause": _cause(chain)}


def _cause(chain: Chain) -> dict[str, object] | None:
    """The first cause for programs; null where nothing is broken."""
    if (cause := chain.cause) is None:
        return None
    return {"reason": str(cause.reason), "message": cause.what, "remedy": cause.remedy, "moves": cause.moves}


async def _find(access: Access, name: str) -> Chain:
    """The DPU of that name, or that of the host of that name.

    Raises:
        UserError: there is none, or the infra cluster does not answer.

    """
    async with Cluster(access) as cluster:
        # When its containers started tells whether a pod has missed a reboot of its host.
        tenants = await look(cluster, in_full=True)
    found = [chain for tenant in tenants for chain in tenant.dpus]
    for chain in (*(c for c in found if c.dpu == name), *(c for c in found if c.host == name)):
        return chain
    raise _not_found(name, tenants)


def _not_found(name: str, tenants: Sequence[Tenant]) -> UserError:
    """Why a name leads to no DPU: its host has none, or what would have it is not well itself."""
    for tenant in tenants:
        if name in tenant.hosts:
            lost = next(
                (link for chain in tenant.dpus if (link := chain.link("mapping")).state is ChainState.BROKEN), None
            )
            return UserError(
                f"No DPU is mapped to {name}, a node of {tenant.name}.{f' {lost.what}' if lost else ''}",
                lost.remedy
                if lost
                else f"Run `kubectl annotate node <DPU> dpu.openshift.io/tenant-node={quoted(name)}`.",
            )
    empty = next((tenant for tenant in tenants if not tenant.dpus and tenant.troubles), None)
    why = f" {empty.name} has no DPU: {empty.troubles[0].message}" if empty else ""
    return UserError(
        f"{name[:60]!r} is neither a DPU of an OVNKubeConfig nor the host of one.{why}",
        "`dpu-operator status` lists both names."
        if any(tenant.dpus for tenant in tenants)
        else "`kubectl get okc -A` lists the OVNKubeConfigs.",
    )


def text(chain: Chain) -> list[str]:
    """The lines for people: the links in their order, and the first cause at the end."""
    lines = [f"{chain.dpu}, of {chain.tenant}, in {chain.host or 'no host'}", ""]
    lines += [f"{_mark(link):<8}{link.name:<15}{link.what}" for link in chain.links]
    if cause := chain.cause:
        return [*lines, "", f"First cause: {cause.what}", *_advice(cause)]
    if chain.troubles:
        return [*lines, "", f"Nothing is broken here. Of {chain.tenant}: {chain.troubles[0].message}"]
    return [*lines, "", "Nothing is broken."]


def _advice(cause: ChainLink) -> list[str]:
    if not cause.remedy:
        return [RESOLVES] if cause.moves else []
    if not cause.moves:
        return [cause.remedy]
    late = cause.remedy if cause.remedy.startswith("If ") else f"If it lasts: {cause.remedy}"
    return [f"{USUALLY_RESOLVES} {late}"]


def _mark(link: ChainLink) -> str:
    return "moves" if link.moves else _MARKS[link.state]
