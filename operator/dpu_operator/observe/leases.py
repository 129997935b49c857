"""Reads the hosts' Leases, for the operator and for the commands."""

from collections.abc import Callable, Iterable

from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.kube.concurrency import map_concurrently
from dpu_operator.model.fields import list_at, name_of, text_at
from dpu_operator.model.kinds import LEASE, Obj
from dpu_operator.model.leases import PREFIX, HostLeases
from dpu_operator.model.objects import Ref

PAGE = 1250
"""Leases in one response, which then has about 1 MiB."""


async def list_leases(tenant: Cluster, namespace: str, keep: Callable[[Obj], Obj]) -> HostLeases | None:
    """Return all Leases, or None if the account may not list them, like those of release 0.2.0 and earlier."""
    try:
        found, _ = await tenant.list(LEASE, namespace, page=PAGE, keep=keep)
    except ApiError as error:
        if error.status not in (403, 404):
            raise
        return None
    return _by_host(found, tenant)


async def get_leases(tenant: Cluster, namespace: str, keep: Callable[[Obj], Obj], hosts: Iterable[str]) -> HostLeases:
    """Return the Leases of these hosts, with one request for each."""

    async def get(host: str) -> Obj | None:
        try:
            return keep(await tenant.get(Ref(LEASE, namespace, PREFIX + host)))
        except ApiError as error:
            if error.status not in (403, 404):
                raise
            return None

    return _by_host(filter(None, await map_concurrently(get, hosts)), tenant)


def unless_disabled(leases: HostLeases, hosts_daemon_set: Obj | None) -> HostLeases:
    """Return no Leases if the tenant has switched them off. ovnkube then leaves the expired ones behind."""
    containers = list_at(hosts_daemon_set, "spec", "template", "spec", "containers")
    variables = ((text_at(each, "name"), text_at(each, "value")) for one in containers for each in list_at(one, "env"))
    return HostLeases({}, leases.read_at) if ("OVNKUBE_NODE_LEASE_RENEW_INTERVAL", "0") in variables else leases


def _by_host(leases: Iterable[Obj], tenant: Cluster) -> HostLeases:
    named = {name_of(each).removeprefix(PREFIX): each for each in leases if name_of(each).startswith(PREFIX)}
    return HostLeases(named, tenant.now())
