"""The entry point of `dpu-operator add-tenant`: check, show the changes, and write them."""

import asyncio
import dataclasses
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path

from dpu_operator.commands.add_tenant import (
    choices,
    desired_state,
    endpoint,
    grant,
    host_consent,
    kubeconfigs,
    observe,
    resource,
    revocation,
    siblings,
)
from dpu_operator.commands.add_tenant.admission import Admission, Consent, rebase_role
from dpu_operator.commands.add_tenant.observe import INFRA_PERMISSIONS, TENANT_PERMISSIONS
from dpu_operator.commands.add_tenant.options import SetupOptions
from dpu_operator.commands.check.plan import prerequisites
from dpu_operator.commands.common.access import infra_access, tenant_access
from dpu_operator.commands.common.prompt import is_unattended, require_confirmation
from dpu_operator.commands.files.resource_file import read_config
from dpu_operator.commands.files.yaml_text import as_yaml
from dpu_operator.hosts.plan import names
from dpu_operator.hosts.plan.changes import NeededChange, changes
from dpu_operator.hosts.plan.impersonation import ROLE_REF, admitted_hosts
from dpu_operator.kube.access import Access
from dpu_operator.kube.addresses import server_url
from dpu_operator.kube.client import ApiError, Cluster, ClusterError
from dpu_operator.kube.kubeconfig.certificates import ca_bundle
from dpu_operator.kube.user_errors import user_errors
from dpu_operator.model.checks import CheckLine, CheckResult
from dpu_operator.model.clusters import TenantKey
from dpu_operator.model.fields import text_at
from dpu_operator.model.kinds import NODE, SERVICE_ACCOUNT, Obj
from dpu_operator.model.objects import ACCOUNTS_NAMESPACE, DPUS_ACCOUNT, Ref, ref_of
from dpu_operator.model.prose import counted, listed
from dpu_operator.plan import cluster_identity
from dpu_operator.plan.field_owners import MANAGER
from dpu_operator.plan.tenant import dpu_role, token_renewal
from dpu_shared import console
from dpu_shared.errors import UserError

_ROLE_TRIES = 5


@dataclasses.dataclass(frozen=True, slots=True)
class _Credential:
    """A Secret that gets a kubeconfig with a new token."""

    secret: Obj
    """The Secret without its data."""
    account: str
    endpoint: Obj
    stored: Obj | None
    """The endpoint that the Secret has now, if it has a usable kubeconfig."""
    token: choices.TokenChoice

    @property
    def changed_parts(self) -> list[str]:
        return endpoint.changed_parts(self.endpoint, self.stored)

    def __str__(self) -> str:
        action = "renews" if self.stored else "writes"
        also = f", with another {listed(self.changed_parts, 4)}" if self.changed_parts else ""
        return f"{action} {ref_of(self.secret)}: a token of {self.account} for {self.endpoint['server']}{also}"


@dataclasses.dataclass(frozen=True, slots=True)
class _Work:
    """Everything that the command would do. It is empty if a prerequisite is missing."""

    checks: list[CheckLine]
    setup: desired_state.Setup | None = None
    in_tenant: tuple[NeededChange, ...] = ()
    in_infra: tuple[NeededChange, ...] = ()
    credentials: tuple[_Credential, ...] = ()
    resource: tuple[NeededChange, ...] = ()
    warnings: tuple[str, ...] = ()
    replacement: str = ""
    """What it means that a rebuilt tenant replaces the recorded one, if it does."""
    revoke: bool = False
    shut_out: tuple[str, ...] = ()
    dpus: choices.DpuChoice = dataclasses.field(default_factory=choices.DpuChoice)
    role: Obj | None = None
    """The DPUs' ClusterRole as it was read."""
    locked_out: Mapping[str, str] = dataclasses.field(default_factory=dict)
    """Another resource whose tokens are revoked → the command that gives it new ones."""
    consent: host_consent.Grant | None = None

    @property
    def tenant_changes(self) -> tuple[NeededChange, ...]:
        return (*self.in_tenant, *(self.consent.changes if self.consent else ()))

    @property
    def token_renewal(self) -> bool:
        return all(each.token.renewed for each in self.credentials)


def main(options: SetupOptions) -> int:
    """Run the command. Return 3 if a prerequisite is missing."""
    stated, config = read_config(Path(options.filename))
    if options.grant_consent:
        host_consent.require_hosts(config)
    infra = infra_access(options)
    tenant = tenant_access(options)
    work = asyncio.run(_prepare(infra, tenant, stated, config, options))
    as_json = options.output == "json"
    # Standard output is kept for the JSON or the objects, if there are any.
    show = console.warn if as_json or options.dry_run else console.show
    problems = [line for line in work.checks if line.result is CheckResult.MISSING]
    console.warn(*(f"{'warning' if work.setup else 'missing'}: {line.message}" for line in problems))
    console.warn(*(f"warning: {each}" for each in work.warnings))
    expires = ""
    if work.setup is None:
        console.warn("Nothing was changed.")
    else:
        show(*_summary(work, work.setup, infra, tenant))
        if not options.dry_run:
            _confirm(options)
            expires = asyncio.run(_write(work, work.setup, infra, tenant))
            renewal = "the operator renews them" if work.token_renewal else "run this command again"
            show(f"Applied. The tokens expire at {expires}: {renewal} before then.")
            if work.revoke:
                show(
                    "Earlier tokens of the two accounts stop working within 10 seconds.",
                    "For what remains valid, see docs/dpu-credentials.md.",
                )
            for owner, command in work.locked_out.items():
                show(f"{owner} can't reach the tenant or protect its hosts until you run:", f"  {command}")
        elif not as_json:
            _print_objects(work)
    if as_json:
        console.show_json(_as_json(work, expires))
    return 0 if work.setup else 3


def _confirm(options: SetupOptions) -> None:
    if options.grant_consent:
        require_confirmation("Apply, and grant this consent?", yes=options.yes)
    else:
        require_confirmation("Apply?", yes=is_unattended(yes=options.yes))


async def _prepare(infra: Access, tenant: Access, stated: Obj, config: Obj, options: SetupOptions) -> _Work:
    accounts = desired_state.accounts(stated)
    namespace = config["metadata"]["namespace"]
    server = server_url(options.server) if options.server else None
    given_ca = _read_ca(Path(options.certificate_authority)) if options.certificate_authority else ""
    async with Cluster(infra, manager=MANAGER) as infra_client, Cluster(tenant) as tenant_client:
        clusters = await observe.read_clusters(infra_client, tenant_client, config, rebuilt=options.rebuilt)
        if options.grant_consent:
            clusters = await observe.with_host_side(tenant_client, clusters)
        if desired_state.blockers(clusters):
            return _Work(desired_state.checks(clusters))
        tokens = {name: choices.choose_token(options, clusters.infra, name) for name in accounts}
        dpus = choices.choose_for_dpus(options, clusters.infra, node_identity=clusters.uses_identity)
        renewed = any(each.renewed for each in tokens.values())
        setup = desired_state.setup(stated, clusters, _consent(options, clusters), token_renewal=renewed)
        with user_errors(tenant, TENANT_PERMISSIONS, which="tenant"):
            in_tenant = await _changes(tenant_client, setup.in_tenant)
            consent = await _prepare_consent(tenant_client, clusters, config, options)
        with user_errors(infra, INFRA_PERMISSIONS):
            in_infra = await _changes(infra_client, setup.in_infra)
            changed, unchanged = await resource.needed(infra_client, setup.resource, exists=bool(clusters.resource))
    cluster_ca = text_at(clusters.tenant.object(TenantKey.ROOT_CA), "data", "ca.crt")
    sources = endpoint.EndpointSources(tenant, server, given_ca, cluster_ca, node_identity=setup.node_identity)
    credentials = []
    warnings = [*setup.warnings, *unchanged, *revocation.warnings(options.shut_out, clusters.infra)]
    if revoke := _revokes(options) or dpus.withdraws_token:
        warnings += revocation.unrevoked(clusters.infra, (config, clusters.resource))
    warnings += choices.warnings(dpus, clusters.infra, node_identity=setup.node_identity)
    for name, account in accounts.items():
        stored = choices.stored_endpoint(clusters.infra, name)
        entry = await endpoint.choose(sources, stored)
        for_dpus = dpus.annotations if account == DPUS_ACCOUNT else choices.withhold_from_dpus(clusters.resource, name)
        secret = kubeconfigs.secret(namespace, name, tokens[name].annotations | for_dpus)
        credentials.append(_Credential(secret, account, entry, stored, tokens[name]))
        warnings += endpoint.warnings(entry, stored, tenant)
    return _Work(
        desired_state.checks(clusters), setup, in_tenant, in_infra, tuple(credentials), changed,
        warnings=tuple(dict.fromkeys(warnings)), replacement=_replacement(clusters),
        revoke=revoke, shut_out=tuple(options.shut_out), dpus=dpus, role=clusters.dpu_role, consent=consent,
        locked_out=siblings.renewal_commands(clusters.siblings, options, tenant.server) if revoke else {},
    )  # fmt: skip


async def _prepare_consent(
    tenant: Cluster, clusters: desired_state.Clusters, config: Obj, options: SetupOptions
) -> host_consent.Grant | None:
    if clusters.side is None:
        return None
    others = [each.config for each in clusters.siblings]
    return await grant.prepare(tenant, clusters.side, config, others, named_hosts=options.named_hosts)


def _read_ca(path: Path) -> str:
    try:
        return ca_bundle(path.read_bytes())
    except OSError as error:
        raise UserError(f"{path} can't be read: {error.strerror}.", "Check --certificate-authority.") from None
    except UserError:
        raise UserError(
            f"{path} has no CA certificate in PEM format.", "Name the CA that has signed the API server's certificate."
        ) from None


def _consent(options: SetupOptions, clusters: desired_state.Clusters) -> Consent:
    """Return the decisions about hosts. Neither an unattended renewal nor a revocation confirms new hosts.

    A script can still admit a tenant's first hosts: until then, nothing of the tenant has run on their DPUs.
    """
    has_had_hosts = any(admitted_hosts(clusters.dpu_role)) or any(dpu_role.withdrawn_hosts(clusters.dpu_role))
    is_setup = clusters.resource is None or not has_had_hosts
    is_prompted = not is_unattended(yes=options.yes)
    remove = {*options.remove_host, *revocation.hosts_of(options.shut_out, clusters.infra)}
    confirms_new = (is_setup or is_prompted) and not _revokes(options)
    return Consent(options.admit, remove, confirms_new, shut_out=remove if options.shut_out else ())


def _revokes(options: SetupOptions) -> bool:
    return bool(options.revoke or options.shut_out)


def _replacement(clusters: desired_state.Clusters) -> str:
    if not clusters.replaced_id:
        return ""
    hosts = cluster_identity.served_hosts(clusters.infra)
    loss = f", whose hosts lose their network: {listed(hosts, len(hosts))}" if hosts else ""
    return f"accepts cluster {cluster_identity.tenant_id(clusters.tenant)} in place of {clusters.replaced_id}{loss}"


async def _changes(cluster: Cluster, objects: tuple[Obj, ...]) -> tuple[NeededChange, ...]:
    return changes(objects, await observe.existing(cluster, [ref_of(obj) for obj in objects]))


def _summary(work: _Work, setup: desired_state.Setup, infra: Access, tenant: Access) -> Iterator[str]:
    yield f"In the tenant {tenant.host} this"
    yield from (f"  {change}" for change in work.tenant_changes)
    if new := setup.admission.new:
        yield f"  lets the DPUs act for {counted(len(new), 'new host')}: {listed(new, len(new))}"
    if removed := setup.admission.removed:
        yield f"  no longer lets the DPUs act for {listed(removed, len(removed))}"
    if work.revoke:
        yield "  recreates both accounts, which revokes all of their tokens, also those of other OVNKubeConfigs"
    yield from (f"  locks out {owner}, until you run add-tenant for it too" for owner in work.locked_out)
    is_renewed = any(each.token.renewed for each in work.credentials)
    yield "  creates two tokens" + (", and lets the operator renew them" if is_renewed else "")
    yield f"In the infra cluster {infra.host} this"
    yield from (f"  deletes Node {dpu} and its ovnkube-node, so that it serves no host" for dpu in work.shut_out)
    yield from (f"  {each}" for each in (*work.in_infra, *work.credentials, *work.resource, work.replacement) if each)
    if any(not change.fields for change in work.resource):
        yield "  configures the DPUs of the pool, which reboots them one after the other if they get a MachineConfig"
    if work.dpus.certificates:
        yield "  gives each DPU a certificate for its own host, and no token"
    else:
        yield f"  gives all DPUs the token of {DPUS_ACCOUNT}"
    if work.dpus.replaces_pods:
        yield "  replaces their ovnkube-node pods in a rollout, because the token moves to a Secret with a new name"
    of_dpus = next(each for each in work.credentials if each.account == DPUS_ACCOUNT)
    if of_dpus.changed_parts:
        yield f"  replaces the DPUs' pods in a rollout, because their {listed(of_dpus.changed_parts, 4)} will change"
    if work.consent:
        yield from work.consent.effects
    elif setup.node_identity and not (setup.admission.hosts or setup.warnings):
        yield "No DPU has a known host yet. Run this command again when `dpu-operator status` shows their hosts."


async def _write(work: _Work, setup: desired_state.Setup, infra: Access, tenant: Access) -> str:
    """Write everything, and return when the first token expires.

    The tokens are tested before they are stored, so that a working Secret is never replaced by a broken one. A DPU is
    shut out before they exist. The resource comes last, so that the operator finds everything that it needs.

    The operator may react between any two writes, and may not have seen the earlier ones. So whatever it must respect
    is part of the object that it concerns: withdrawn hosts are in the role, and who gets a token is in its Secret.
    """
    with user_errors(tenant, TENANT_PERMISSIONS, which="tenant"):
        async with Cluster(tenant, manager=MANAGER) as client:
            for change in work.in_tenant:
                if change.ref == ROLE_REF and work.role:
                    await _update_role(client, change.object, setup.admission, work.role)
                else:
                    await client.apply(change.ref, change.object)
            await _shut_out(infra, setup.resource["metadata"]["namespace"], work.shut_out)
            if work.revoke:
                await revocation.delete_accounts(client)
                await _apply(client, (obj for obj in setup.in_tenant if ref_of(obj) in token_renewal.ACCOUNTS))
            tokens = [
                await client.create_token(
                    Ref(SERVICE_ACCOUNT, ACCOUNTS_NAMESPACE, each.account), seconds=each.token.days * 86400
                )
                for each in work.credentials
            ]
    secrets = []
    for each, (token, _) in zip(work.credentials, tokens, strict=True):
        await _test_token(endpoint.access_from_here(each.endpoint, token, tenant))
        secrets.append(kubeconfigs.with_content(each.secret, kubeconfigs.render(each.endpoint, each.account, token)))
    with user_errors(infra, INFRA_PERMISSIONS):
        async with Cluster(infra, manager=MANAGER) as client:
            await _apply(client, (change.object for change in work.in_infra))
            await _apply(client, reversed(secrets))  # the DPUs' first: it records the choices for a second run
            if work.consent:
                await _grant(tenant, work.consent)
            await resource.write(client, setup.resource, exists=all(change.fields for change in work.resource))
    return min(expires for _, expires in tokens)


async def _grant(tenant: Access, consent: host_consent.Grant) -> None:
    """Write the consent. It follows the Secrets, so that a rejected write does not leave them with revoked tokens."""
    with user_errors(tenant, "write to the whole cluster", which="tenant"):
        async with Cluster(tenant, manager=names.MANAGER) as client:
            await grant.write(client, consent)


async def _update_role(tenant: Cluster, wanted: Obj, admission: Admission, read: Obj) -> None:
    """Write the confirmed changes to the DPUs' role, and keep those that the operator has made meanwhile."""
    for tries_left in reversed(range(_ROLE_TRIES)):
        live = await tenant.get(ROLE_REF)
        try:
            await tenant.apply(ROLE_REF, rebase_role(wanted, admission, read=read, live=live))
        except ApiError as error:
            if not (error.conflict and tries_left):
                raise
        else:
            return


async def _shut_out(infra: Access, namespace: str, dpus: Iterable[str]) -> None:
    with user_errors(infra, "delete and patch nodes and pods"):
        async with Cluster(infra) as client:
            for dpu in dpus:
                await revocation.shut_out(client, namespace, dpu)


async def _apply(cluster: Cluster, objects: Iterable[Obj]) -> None:
    for obj in objects:
        await cluster.apply(ref_of(obj), obj)


async def _test_token(access: Access) -> None:
    try:
        async with Cluster(access) as cluster:
            await cluster.review_access("list", Ref(NODE, None, ""))
    except ClusterError as error:
        raise UserError(
            f"The new token does not work at {access.host}: {error}. The Secrets were not changed.",
            "Check that --server is this tenant's API server, and that it is reachable from this machine.",
        ) from None


def _objects(work: _Work) -> Mapping[str, list[Obj]]:
    """Return all objects by cluster, with the Secrets' data left out."""
    if work.setup is None:
        return {"tenant": [], "infra": []}
    secrets = [each.secret for each in work.credentials]
    in_tenant = [*work.setup.in_tenant, *(work.consent.objects if work.consent else ())]
    return {"tenant": in_tenant, "infra": [*work.setup.in_infra, *secrets, work.setup.resource]}


def _print_objects(work: _Work) -> None:
    console.show("# For review: these objects belong to two clusters, and the Secrets' kubeconfigs are left out.")
    if work.consent and work.consent.commands:
        console.show("# First add these fields to the tenant's own objects:")
        console.show(*(f"#   {command}" for command in work.consent.commands))
    for cluster, objects in _objects(work).items():
        console.show(f"# In the {cluster} cluster:")
        console.show_document("".join(map(as_yaml, objects)))


def _as_json(work: _Work, expires: str) -> Obj:
    consent = work.consent
    of_consent = {"consent": {"effects": list(consent.effects), "commands": consent.commands}} if consent else {}
    return {
        "applied": bool(expires),
        "checks": [prerequisites.as_json(line) for line in work.checks],
        "warnings": list(work.warnings),
        "hosts": list(work.setup.admission.hosts if work.setup else ()),
        "changes": {
            "tenant": [str(change) for change in work.tenant_changes],
            "infra": [str(each) for each in (*work.in_infra, *work.credentials, *work.resource)],
        },
        "objects": _objects(work),
        "dpuCredential": work.dpus.credential if work.setup else None,
        "lockedOut": [{"resource": owner, "command": command} for owner, command in work.locked_out.items()],
        "tokensExpire": expires or None,
        **of_consent,
    }
