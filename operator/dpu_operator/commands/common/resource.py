"""Finds the OVNKubeConfig that a command is about: in a file, or in the infra cluster."""

import asyncio
from collections.abc import Sequence
from pathlib import Path

from dpu_operator.commands.common.access import infra_access
from dpu_operator.commands.common.options import ResourceOptions
from dpu_operator.commands.files.resource_file import load_config
from dpu_operator.kube.access import Access
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.user_errors import user_errors
from dpu_operator.model.clusters import TenantKey
from dpu_operator.model.fields import full_name, text_at
from dpu_operator.model.kinds import OVN_KUBE_CONFIG, Obj
from dpu_operator.model.prose import listed
from dpu_operator.observe.once import seen
from dpu_operator.plan import cluster_identity
from dpu_shared.errors import UserError

_USE_FILE = "name the OVNKubeConfig's file with -f"


def find(options: ResourceOptions, tenant: Access) -> Obj:
    """Return the resource in the file, or else the only one in infra that is selected and belongs to this tenant.

    Raises:
        UserError: the file is not valid, a cluster can't be read, or there is not exactly one such resource.

    """
    if options.filename:
        return load_config(Path(options.filename))
    try:
        configs = asyncio.run(_configs(infra_access(options)))
    except UserError as error:
        raise UserError(error.message, f"{error.hint} If the infra cluster is gone, {_USE_FILE}.") from None
    selected = [
        each for each in configs if options.tenant in (None, text_at(each, "metadata", "namespace"), full_name(each))
    ]
    if not selected:
        what = f"There is no OVNKubeConfig {options.tenant or 'in the infra cluster'}."
        raise UserError(what, f"`kubectl get okc -A` lists them. If it was deleted, {_USE_FILE}.")
    config = _of_tenant(selected, asyncio.run(_cluster_id(tenant)), tenant)
    metadata = {key: config["metadata"][key] for key in ("name", "namespace")}
    return {"apiVersion": config["apiVersion"], "kind": config["kind"], "metadata": metadata, "spec": config["spec"]}


def find_all(options: ResourceOptions, config: Obj, cluster_id: str) -> list[Obj]:
    """Return the live version of `config`, and every other resource in infra that has recorded this tenant.

    Raises:
        UserError: the infra cluster can't be read.

    """
    configs = asyncio.run(_configs(infra_access(options)))
    possible = (each for each in configs if cluster_identity.is_expected(each, cluster_id))
    return [each for each in possible if cluster_identity.recorded_id(each) or full_name(each) == full_name(config)]


async def _configs(infra: Access) -> list[Obj]:
    with user_errors(infra, "list ovnkubeconfigs"):
        async with Cluster(infra) as cluster:
            return (await cluster.list(OVN_KUBE_CONFIG))[0]


async def _cluster_id(tenant: Access) -> str:
    with user_errors(tenant, "read the whole cluster", which="tenant"):
        async with Cluster(tenant) as cluster:
            return cluster_identity.cluster_id((await seen(cluster, TenantKey.CLUSTER_VERSION.ref(""))).object)


def _of_tenant(configs: Sequence[Obj], cluster_id: str, tenant: Access) -> Obj:
    """Prefer a resource that has recorded this tenant to one that has recorded none yet."""
    possible = [each for each in configs if cluster_identity.is_expected(each, cluster_id)]
    found = [each for each in possible if cluster_identity.recorded_id(each)] or possible
    if not found:
        raise UserError(
            f"The cluster at {tenant.host} is not the tenant of {listed(sorted(map(full_name, configs)))}.",
            "Name that tenant with --tenant-kubeconfig or --tenant-context.",
        )
    if len(found) > 1:
        names = listed(sorted(map(full_name, found)))
        raise UserError(
            f"Several OVNKubeConfigs may belong to the tenant at {tenant.host}: {names}.",
            "Select one with --tenant.",
        )
    return found[0]
