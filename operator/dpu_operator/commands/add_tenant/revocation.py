"""Revokes the tenant's tokens, and keeps a DPU from getting new tokens or certificates.

A token can't be revoked on its own, but it names its account's UID: recreating the account invalidates all of them.
"""

import asyncio
import datetime as dt
from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager

from dpu_operator.commands.add_tenant.choices import stored_credential
from dpu_operator.commands.tenant_rbac.rbac_objects import Purpose
from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.model.clusters import InfraCluster, Visibility
from dpu_operator.model.fields import list_at, map_at, name_of, text_at
from dpu_operator.model.kinds import NODE, POD, Obj
from dpu_operator.model.objects import Ref, ref_of
from dpu_operator.model.spec import ResourceSpec
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.nodes.bindings import read_bindings
from dpu_operator.plan.nodes.variables import current_assignments
from dpu_operator.plan.tenant import dpu_role
from dpu_operator.plan.tenant.token_renewal import ACCOUNTS
from dpu_shared import console
from dpu_shared.errors import UserError
from dpu_shared.node_certificate import LIFETIME

TOKEN_CACHE = 12.0
"""Seconds until no API server accepts a deleted account's token. Each caches a success for ten seconds (kubernetes
pkg/kubeapiserver/options/authentication.go, TokenSuccessCacheTTL)."""
_DENIED_FOR = LIFETIME + dt.timedelta(hours=1)
"""The extra hour allows for the time at the prompt, and for the difference between the clusters' clocks."""
_PROTECTED_LABELS = ("node-role.kubernetes.io/", "node-restriction.kubernetes.io/")
"""A kubelet can't set these on its Node (kubernetes plugin/pkg/admission/noderestriction, getForbiddenLabels)."""


def hosts_of(dpus: Collection[str], infra: InfraCluster) -> set[str]:
    """Return the hosts that these DPUs serve or are bound to. A stolen DPU's annotations could name any host.

    Raises:
        UserError: one of them is a node of infra outside of the resource's pool.

    """
    members = {name_of(node) for node in pool_state.members(infra.pool.object, infra.nodes)}
    for name in map(name_of, infra.nodes):
        if name in dpus and name not in members:
            raise UserError(f"{name} is not a DPU of {infra.owner}.", "Use a name from `dpu-operator status`.")
    return {host for dpu, host in _hosts(infra).items() if dpu in dpus}


def _hosts(infra: InfraCluster) -> dict[str, str]:
    current = current_assignments(infra)
    served = {dpu: each.tenant_node for dpu, each in current.items()}
    return {**served, **read_bindings(infra).hosts}


def deny_renewals(
    role: Obj | None, hosts: Collection[str], purpose: Purpose, now: dt.datetime
) -> tuple[str | None, list[str]]:
    """Return the hosts that may not renew their certificates, as `Purpose.shut_out`, and warnings about them.

    A host and its next DPU have the same user name as the stolen one, so the denial must end. A policy has no clock.
    """
    before = dpu_role.read_shut_out(role)
    if purpose.node_role is not None or not (before or hosts):
        return None, []
    if not purpose.has_policies:
        return None, ["This release has no admission policies, so the DPU can renew its certificates indefinitely."]
    denied = {host: until for host, until in before.items() if now < until} | dict.fromkeys(hosts, now + _DENIED_FOR)
    return dpu_role.format_shut_out(denied), [
        f"ovnkube can't renew the certificates of {host}, and restarts when they expire. To end that, run add-tenant "
        f"without --shut-out after {until.astimezone(dt.UTC):%F %H:%M} UTC, when the stolen one has expired."
        for host, until in sorted(denied.items())
    ]


def unrevoked(infra: InfraCluster, configs: Iterable[Obj | None]) -> Iterator[str]:
    """Yield a warning for each credential in these resources' Secrets that is not a token of the two accounts."""
    names = {name for each in configs for name in ResourceSpec.of(each).secrets}
    for name in sorted(names):
        stored = stored_credential(infra, name)
        if stored.seen is Visibility.PRESENT and stored.account not in ACCOUNTS:
            owner = f" of {stored.account}" if stored.account else ""
            end = f" until {stored.expires:%F}" if stored.expires else ""
            yield (
                f"This command can't revoke the {stored.what or 'credential'}{owner} in Secret {name}, which remains "
                f"valid{end}. Delete its account or remove its permissions in the tenant."
            )


def warnings(dpus: Collection[str], infra: InfraCluster) -> Iterator[str]:
    """Yield the reasons why a DPU might keep its access."""
    for name in sorted(set(dpus) - set(map(name_of, infra.nodes))):
        yield f"The infra cluster has no Node {name}. Check the name, unless the Node has been deleted already."
    for name in sorted(set(dpus) - _hosts(infra).keys()):
        yield f"{name} serves no host now. If it had one that is still admitted, name that with --remove-host."
    selector = map_at(infra.pool.object, "spec", "nodeSelector")
    required = [each for each in list_at(selector, "matchExpressions") if text_at(each, "operator") in ("In", "Exists")]
    labels = [*map_at(selector, "matchLabels"), *(text_at(each, "key") for each in required)]
    if dpus and not any(label.startswith(_PROTECTED_LABELS) for label in labels):
        yield (
            f"Pool {infra.spec.pool_name} selects its nodes by labels that a kubelet can set, so the DPU can join "
            "again and get the new token. Add a label under node-role.kubernetes.io/ to the DPUs and the selector."
        )


async def shut_out(infra: Cluster, namespace: str, dpu: str) -> None:
    """Delete a DPU's Node and its pods in the namespace. A kubelet may read the Secrets of all of its pods."""
    await _delete(infra, Ref(NODE, None, dpu))
    pods, _ = await infra.list(POD, namespace, on_node=dpu)
    for pod in pods:
        await _delete(infra, ref_of(pod))


async def _delete(infra: Cluster, ref: Ref) -> None:
    """Delete an object despite its finalizers. A kubelet can add one, but not once the deletion has begun."""
    with _unless_gone():
        await infra.delete(ref, at_once=True)
        await infra.merge_patch(ref, {"metadata": {"finalizers": None}})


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
