"""The entry point of `dpu-operator add-tenant`: check, show the changes, and write them."""

import argparse
import asyncio
import dataclasses
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path

from dpu_operator.commands.add_tenant import kubeconfigs, observe, plan
from dpu_operator.commands.add_tenant.observe import INFRA_PERMISSIONS, TENANT_PERMISSIONS
from dpu_operator.commands.check.plan.prerequisites import CheckState, Prerequisite
from dpu_operator.commands.common.infra_cluster import user_errors
from dpu_operator.commands.common.prompt import require_confirmation
from dpu_operator.commands.files.resource_file import read_config
from dpu_operator.commands.files.yaml_text import as_yaml
from dpu_operator.commands.hosts.plan.changes import Change, changes
from dpu_operator.commands.tenant_rbac.plan import NAMESPACE, PODS
from dpu_operator.kinds import NODE, SERVICE_ACCOUNT, Obj
from dpu_operator.kube.access import Access
from dpu_operator.kube.addresses import server_url
from dpu_operator.kube.client import Cluster, ClusterError
from dpu_operator.kube.kubeconfig.admin_access import admin_access
from dpu_operator.kube.kubeconfig.vetting import vet
from dpu_operator.model.objects import Ref, ref_of
from dpu_operator.model.prose import counted, listed
from dpu_shared import console
from dpu_shared.errors import UserError

MANAGER = "dpu-operator-add-tenant"
"""The field manager. It differs from the operator's, because an administrator owns what this command applies."""


@dataclasses.dataclass(frozen=True, slots=True)
class _Credential:
    """A Secret that gets a kubeconfig with a new token."""

    secret: Obj
    """The Secret without its data."""
    account: str
    endpoint: Obj
    is_renewal: bool

    def __str__(self) -> str:
        action = "renews" if self.is_renewal else "writes"
        return f"{action} {ref_of(self.secret)}: a token of {self.account} for {self.endpoint['server']}"


@dataclasses.dataclass(frozen=True, slots=True)
class _Work:
    """Everything that the command would do. It is empty if a prerequisite is missing."""

    checks: list[Prerequisite]
    setup: plan.Setup | None = None
    in_tenant: tuple[Change, ...] = ()
    in_infra: tuple[Change, ...] = ()
    credentials: tuple[_Credential, ...] = ()
    resource: tuple[Change, ...] = ()


def main(arguments: argparse.Namespace) -> int:
    """Run the command. Return 3 if a prerequisite is missing."""
    stated, config = read_config(Path(arguments.filename))
    infra, tenant = admin_access(arguments.infra, arguments.context or ""), admin_access(arguments.kubeconfig)
    server = server_url(arguments.server) if arguments.server else None
    work = asyncio.run(_prepare(infra, tenant, stated, config, server=server))
    as_json = arguments.output == "json"
    # Standard output is kept for the JSON or the objects, if there are any.
    show = console.warn if as_json or arguments.dry_run else console.show
    problems = [line for line in work.checks if line.state is CheckState.MISSING]
    console.warn(*(f"{'warning' if work.setup else 'missing'}: {line.message}" for line in problems))
    expires = ""
    if work.setup is None:
        console.warn("Nothing was changed.")
    else:
        show(*_summary(work, work.setup, infra, tenant))
        if not arguments.dry_run:
            require_confirmation(arguments, "Apply?")
            expires = asyncio.run(_write(work, infra, tenant, seconds=arguments.days * 86400))
            show(f"Applied. The tokens expire at {expires}: run this command again before then.")
        elif not as_json:
            _print_objects(work)
    if as_json:
        console.show_json(_as_json(work, expires))
    return 0 if work.setup else 3


async def _prepare(infra: Access, tenant: Access, stated: Obj, config: Obj, *, server: str | None) -> _Work:
    accounts, namespace = plan.accounts(stated), config["metadata"]["namespace"]
    async with Cluster(infra, manager=MANAGER) as infra_client, Cluster(tenant) as tenant_client:
        clusters = await observe.read_clusters(infra_client, tenant_client, config)
        if plan.blockers(clusters):
            return _Work(plan.checks(clusters))
        setup = plan.setup(stated, clusters)
        with user_errors(tenant, TENANT_PERMISSIONS, which="tenant"):
            in_tenant = await _changes(tenant_client, setup.in_tenant)
        with user_errors(infra, INFRA_PERMISSIONS):
            stored = await observe.stored_kubeconfigs(infra_client, namespace, accounts)
            in_infra = await _changes(infra_client, setup.in_infra)
            resource = await _resource_changes(infra_client, setup.resource, clusters.resource)
    credentials = tuple(
        _Credential(
            kubeconfigs.secret(namespace, name),
            account,
            kubeconfigs.endpoint(tenant, server, stored.get(name)),
            is_renewal=name in stored,
        )
        for name, account in accounts.items()
    )
    return _Work(plan.checks(clusters), setup, in_tenant, in_infra, credentials, resource)


async def _changes(cluster: Cluster, objects: tuple[Obj, ...]) -> tuple[Change, ...]:
    return changes(objects, await observe.existing(cluster, [ref_of(obj) for obj in objects]))


async def _resource_changes(cluster: Cluster, resource: Obj, live: Obj | None) -> tuple[Change, ...]:
    if live is None:
        return changes([resource], {})
    return plan.resource_changes(resource, live, await cluster.apply(ref_of(resource), resource, dry_run=True))


def _summary(work: _Work, setup: plan.Setup, infra: Access, tenant: Access) -> Iterator[str]:
    yield f"In the tenant {tenant.host} this"
    yield from (f"  {change}" for change in work.in_tenant)
    if setup.new_hosts:
        yield f"  lets the DPUs act for {counted(len(setup.new_hosts), 'new host')}: {listed(setup.new_hosts, 20)}"
    yield "  creates two tokens"
    yield f"In the infra cluster {infra.host} this"
    yield from (f"  {each}" for each in (*work.in_infra, *work.credentials, *work.resource))
    if any(not change.fields for change in work.resource):
        yield "  configures the DPUs of the pool, which reboots them one after the other if they get a MachineConfig"
    if not setup.node_identity and any(each.is_renewal and each.account == PODS for each in work.credentials):
        yield "  restarts ovnkube on each DPU, because the tenant has no node identity"
    if setup.node_identity and not setup.hosts:
        yield "No DPU has a known host yet. Run this command again when `dpu-operator status` shows their hosts."


async def _write(work: _Work, infra: Access, tenant: Access, *, seconds: int) -> str:
    """Write everything, and return when the first token expires.

    The tokens are tested before infra is changed, so that a working Secret is never replaced by a broken one. The
    resource comes last, so that the operator finds everything that it needs.
    """
    with user_errors(tenant, TENANT_PERMISSIONS, which="tenant"):
        async with Cluster(tenant, manager=MANAGER) as client:
            await _apply(client, (change.object for change in work.in_tenant))
            tokens = [
                await client.create_token(Ref(SERVICE_ACCOUNT, NAMESPACE, each.account), seconds=seconds)
                for each in work.credentials
            ]
    secrets = []
    for each, (token, _) in zip(work.credentials, tokens, strict=True):
        content, ref = kubeconfigs.render(each.endpoint, each.account, token), ref_of(each.secret)
        await _test_kubeconfig(content, tenant)
        secrets.append(kubeconfigs.secret(ref.namespace or "", ref.name, content))
    with user_errors(infra, INFRA_PERMISSIONS):
        async with Cluster(infra, manager=MANAGER) as client:
            await _apply(client, (change.object for change in work.in_infra))
            await _apply(client, secrets)
            await _apply(client, (change.object for change in work.resource))
    return min(expires for _, expires in tokens)


async def _apply(cluster: Cluster, objects: Iterable[Obj]) -> None:
    for obj in objects:
        await cluster.apply(ref_of(obj), obj)


async def _test_kubeconfig(content: str, admin: Access) -> None:
    """Check that the operator would accept a kubeconfig, and that its server accepts the token."""
    # This machine may need another proxy than the operator, or none.
    access = dataclasses.replace(vet(content), proxy_url=admin.proxy_url, trusted=True, retries=True)
    try:
        async with Cluster(access) as cluster:
            await cluster.review_access("list", Ref(NODE, None, ""))
    except ClusterError as error:
        raise UserError(
            f"The new token does not work at {access.host}: {error}. Nothing was changed in the infra cluster.",
            "Check that --server is this tenant's API server, and that it is reachable from this machine.",
        ) from None


def _objects(work: _Work) -> Mapping[str, list[Obj]]:
    """Return all objects by cluster, with the Secrets' data left out."""
    if work.setup is None:
        return {"tenant": [], "infra": []}
    secrets = [each.secret for each in work.credentials]
    return {"tenant": list(work.setup.in_tenant), "infra": [*work.setup.in_infra, *secrets, work.setup.resource]}


def _print_objects(work: _Work) -> None:
    console.show("# For review: these objects belong to two clusters, and the Secrets' kubeconfigs are left out.")
    for cluster, objects in _objects(work).items():
        console.show(f"# In the {cluster} cluster:")
        console.show_document("".join(map(as_yaml, objects)))


def _as_json(work: _Work, expires: str) -> Obj:
    return {
        "applied": bool(expires),
        "checks": [dataclasses.asdict(line) for line in work.checks],
        "hosts": list(work.setup.hosts if work.setup else ()),
        "changes": {
            "tenant": [str(change) for change in work.in_tenant],
            "infra": [str(each) for each in (*work.in_infra, *work.credentials, *work.resource)],
        },
        "objects": _objects(work),
        "tokensExpire": expires or None,
    }
