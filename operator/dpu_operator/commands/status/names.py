"""Prints the names of tenants, hosts or DPUs for shell completion."""

import argparse
import asyncio
import os
import re
from collections.abc import Sequence

from dpu_operator.commands.common.access import infra_access
from dpu_operator.commands.common.options import InfraOptions
from dpu_operator.commands.status.status import read_tenants
from dpu_operator.kube.access import Access
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.user_errors import user_errors
from dpu_operator.model.fields import text_at
from dpu_operator.model.kinds import OVN_KUBE_CONFIG
from dpu_operator.model.prose import natural
from dpu_shared import console

_NAME = re.compile(r"[a-z0-9][a-z0-9.-]*")
"""A tenant chooses its nodes' names, and bash expands the words that it completes."""
_KUBECONFIG_IS_INFRAS = {"status", "explain", "gather"}


def main(kind: str, words: Sequence[str]) -> int:
    """Print the names of this kind, from the infra cluster that the words typed so far select."""
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
    alias = "--kubeconfig" if _KUBECONFIG_IS_INFRAS.intersection(words[:3]) else "--infra"
    for names in (("--infra-kubeconfig", alias), ("--infra-context", "--context"), ("--tenant", "--namespace", "-n")):
        parser.add_argument(*names, nargs="?")
    # bash splits --option=value into three words, and has not expanded them yet.
    typed, _ = parser.parse_known_args([os.path.expanduser(word) for word in words if word != "="])  # noqa: PTH111
    access = infra_access(InfraOptions(infra_kubeconfig=typed.infra_kubeconfig, infra_context=typed.infra_context))
    found = asyncio.run(_tenants(access) if kind == "tenants" else _nodes(access, kind, typed.tenant or ""))
    console.show(*sorted(filter(_NAME.fullmatch, found), key=natural))
    return 0


async def _tenants(access: Access) -> set[str]:
    with user_errors(access, "list ovnkubeconfigs"):
        async with Cluster(access) as cluster:
            return {text_at(each, "metadata", "namespace") for each in (await cluster.list(OVN_KUBE_CONFIG))[0]}


async def _nodes(access: Access, kind: str, tenant: str) -> set[str]:
    async with Cluster(access) as cluster:
        records = [record for each in await read_tenants(cluster, tenant) for record in each.records]
    hosts = {record.host for record in records}
    dpus = {record.dpu for record in records}
    return {"hosts": hosts, "dpus": dpus}.get(kind, hosts | dpus)
