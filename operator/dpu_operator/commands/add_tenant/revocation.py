"""Revokes the tenant's tokens, and keeps a DPU from getting the new ones.

A token can't be revoked on its own, but it names its account's UID: recreating the account invalidates all of them.
"""

import asyncio
from collections.abc import Collection, Iterator
from contextlib import contextmanager

from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.fields import list_at, map_at, name_of, text_at
from dpu_operator.model.kinds import NODE, POD
from dpu_operator.model.objects import Ref, ref_of
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.nodes.variables import assignments, node_env_ref
from dpu_operator.plan.tenant.token_renewal import ACCOUNTS
from dpu_shared import console
from dpu_shared.errors import UserError

TOKEN_CACHE = 12.0
"""Seconds until no API server accepts a deleted account's token. Each caches a success for ten seconds (kubernetes
pkg/kubeapiserver/options/authentication.go, TokenSuccessCacheTTL)."""
_PROTECTED_LABELS = ("node-role.kubernetes.io/", "node-restriction.kubernetes.io/")
"""A kubelet can't set these on its Node (kubernetes plugin/pkg/admission/noderestriction, getForbiddenLabels)."""


def hosts_of(dpus: Collection[str], infra: InfraCluster) -> set[str]:
    """Return the hosts that these DPUs serve. Their annotations don't count: a stolen DPU could name any host.

    Raises:
        UserError: one of them is a node of infra outside of the resource's pool.

    """
    members = {name_of(node) for node in pool_state.members(infra.pool.object, infra.nodes)}
    for name in map(name_of, infra.nodes):
        if name in dpus and name not in members:
            raise UserError(f"{name} is not a DPU of {infra.owner}.", "Use a name from `dpu-operator status`.")
    current = assignments(infra.live.get(node_env_ref(infra.namespace)))
    return {current[dpu].tenant_node for dpu in dpus if dpu in current}


def warnings(dpus: Collection[str], infra: InfraCluster) -> Iterator[str]:
    """Yield the reasons why a DPU might get the new token."""
    for name in sorted(set(dpus) - set(map(name_of, infra.nodes))):
        yield f"The infra cluster has no Node {name}. Check the name, unless the Node has been deleted already."
    selector = map_at(infra.pool.object, "spec", "nodeSelector")
    required = [each for each in list_at(selector, "matchExpressions") if text_at(each, "operator") in ("In", "Exists")]
    labels = [*map_at(selector, "matchLabels"), *(text_at(each, "key") for each in required)]
    if dpus and not any(label.startswith(_PROTECTED_LABELS) for label in labels):
        yield (
            f"Pool {infra.spec['poolName']} selects its nodes by labels that a kubelet can set, so the DPU can join "
            "again and get the new token. Add a label under node-role.kubernetes.io/ to the DPUs and the selector."
        )


async def shut_out(infra: Cluster, namespace: str, dpu: str) -> None:
    """Delete a DPU's Node and its pods in the namespace. A kubelet may read the Secrets of all of its pods."""
    with _unless_gone():
        await infra.delete(Ref(NODE, None, dpu))
    pods, _ = await infra.list(POD, namespace, on_node=dpu)
    for pod in pods:
        with _unless_gone():
            await infra.delete(ref_of(pod), at_once=True)


async def delete_accounts(tenant: Cluster) -> None:
    """Delete both accounts. Until the operator's token is rejected, it could request tokens of their successors."""
    of_dpus, of_operator = ACCOUNTS
    with _unless_gone():
        await tenant.delete(of_operator)
    console.warn(f"Waiting {TOKEN_CACHE:.0f} seconds, until the tenant rejects the operator's token.")
    await asyncio.sleep(TOKEN_CACHE)
    with _unless_gone():
        await tenant.delete(of_dpus)


@contextmanager
def _unless_gone() -> Iterator[None]:
    try:
        yield
    except ApiError as error:
        if not error.not_found:
            raise
