"""`dpu-operator check -f`: the prerequisites of both clusters, one line each."""

import asyncio
import dataclasses
import sys
from collections.abc import Mapping
from pathlib import Path

from dpu_operator.commands.check import check, registries
from dpu_operator.commands.check.options import CheckOptions
from dpu_operator.commands.check.plan import new_tenant, prerequisites
from dpu_operator.commands.check.plan.features import change_line, feature_lines
from dpu_operator.commands.check.plan.prerequisites import infra_line, tenant_line
from dpu_operator.commands.check.plan.upgrade import lookups_needed, upgrade_lines
from dpu_operator.commands.common.access import infra_access, tenant_access
from dpu_operator.commands.files.resource_file import load_config
from dpu_operator.commands.status.plan.trouble import troubles
from dpu_operator.hosts import tenant_reader
from dpu_operator.kube.client import Cluster, ClusterError
from dpu_operator.kube.kubeconfig.vetting import Access
from dpu_operator.kube.user_errors import user_errors
from dpu_operator.model.checks import CheckLine, CheckResult
from dpu_operator.model.clusters import (
    UNSEEN_TENANT,
    DrainPermissions,
    InfraCluster,
    TaintPermission,
    TenantCluster,
    Visibility,
)
from dpu_operator.model.dry_runs import HostWrite, Rejections
from dpu_operator.model.health import State
from dpu_operator.model.image_references import Lookup
from dpu_operator.model.kinds import SECRET, Obj
from dpu_operator.model.objects import Ref
from dpu_operator.model.outlook import outlook
from dpu_operator.model.spec import ResourceSpec
from dpu_operator.observe import credentials, networks, once, snapshot
from dpu_operator.observe.credentials import Reading
from dpu_operator.observe.registries import registry_sources
from dpu_operator.observe.watches import dpu_permissions, drain_permissions, dry_runs
from dpu_operator.plan.cluster_identity import verified
from dpu_operator.plan.dry_runs import plan_dry_runs
from dpu_operator.plan.nodes import mac_addresses
from dpu_operator.registry.access.sources import RegistrySettings
from dpu_shared import console
from dpu_shared.errors import UserError


def main(filename: str, options: CheckOptions) -> int:
    """Run the command. Return 3 if a prerequisite is missing."""
    config = load_config(Path(filename))
    lines = asyncio.run(_check(infra_access(options), config, options))
    complete = prerequisites.is_complete(lines)
    if options.output == "json":
        console.show_json({"ok": complete, "checks": [prerequisites.as_json(line) for line in lines]})
    else:
        for line in lines:
            console.show(f"{line.result:<8} {line.cluster:<7} {line.name:<11} {line.message}")
    return 0 if complete else 3


@dataclasses.dataclass(frozen=True, slots=True)
class _Upgrade:
    """The tenant's target release, and the registry settings for looking it up."""

    release: str
    sources: RegistrySettings


async def _check(access: Access, config: Obj, options: CheckOptions) -> list[CheckLine]:
    """Check the infra cluster, and then the tenant with the kubeconfigs that are stored in infra.

    Until the operator's is stored, the administrator's kubeconfig takes its place, if the options name one.

    Raises:
        UserError: the infra cluster does not respond, or the administrator's kubeconfig does not work.
    """
    with user_errors(access, "list nodes and ovnkubeconfigs"):
        async with Cluster(access) as cluster:
            infra = await snapshot.infra_for_checks(cluster, config)
            installed = await snapshot.installed(cluster, config)
            infra = dataclasses.replace(infra, images=installed.images)
            lines = prerequisites.infra_lines(infra, installed)
            into, of_dpus = await _kubeconfigs(cluster, config)
            upgrade = None
            if options.upgrade_to:
                sources = await registry_sources(
                    cluster, infra.delivery, namespace=installed.namespace, reader="this account"
                )
                upgrade = _Upgrade(options.upgrade_to, sources)
            secret = await once.seen(cluster, Ref(SECRET, infra.namespace, infra.spec.kube_config_file))
    is_new = new_tenant.is_new(infra) and secret.visibility is Visibility.ABSENT
    if is_new and options.names_tenant:
        return await _before_add_tenant(infra, lines, tenant_access(options), upgrade)
    lines = [*_operator_status(infra), *lines, *await _tenant(infra, into, of_dpus, upgrade)]
    return list(map(new_tenant.naming_add_tenant, lines)) if is_new else lines


async def _before_add_tenant(
    infra: InfraCluster, infra_lines: list[CheckLine], admin: Access, upgrade: _Upgrade | None
) -> list[CheckLine]:
    """Run the checks of `add-tenant`, and that of the network features. The accounts do not exist yet."""
    namespace = infra.spec.tenant_namespace
    with user_errors(admin, "read the whole cluster", which="tenant"):
        async with Cluster(admin) as cluster:
            tenant = await snapshot.tenant_cluster(cluster, namespace=namespace, card_macs=True)
            snapshot.require_tenant(tenant, infra)
            tenant = await networks.with_networks(cluster, tenant)
            side = await tenant_reader.read_tenant(cluster, namespace=namespace) if infra.spec.has_hosts else None
    lines = [
        *infra_lines,
        tenant_line("kubeconfig", CheckResult.OK, f"{admin.host} accepts the administrator's kubeconfig."),
        *prerequisites.tenant_lines(infra, tenant),
        *([new_tenant.support_line(side)] if side else []),
        *feature_lines(infra, tenant),
    ]
    if upgrade:
        lines += [change_line(infra, tenant, upgrade.release), *await _upgraded(infra, tenant, upgrade)]
    return new_tenant.before_add_tenant(lines, infra, tenant)


def _operator_status(infra: InfraCluster) -> list[CheckLine]:
    """Return the status of an existing resource. It comes first, because the operator sees more than a command."""
    if "status" not in infra.config:
        return []
    first = next(iter(troubles(infra)), None)
    if first is None:
        return [infra_line("status", CheckResult.OK, f"OVNKubeConfig {infra.owner} is Ready.")]
    if first.state is State.WAITING:
        return [infra_line("status", CheckResult.OK, first.message)]
    if first.moves:
        return [infra_line("status", CheckResult.UNKNOWN, f"{first.message} {outlook(first.reason)}")]
    return [infra_line("status", CheckResult.MISSING, first.message)]


async def _kubeconfigs(cluster: Cluster, config: Obj) -> tuple[Access | CheckLine, Reading | None]:
    """Return the operator's access to the tenant or a kubeconfig's problem, and the DPUs' separate kubeconfig."""
    space = config["metadata"]["namespace"]
    spec = ResourceSpec.of(config)
    own = await _kubeconfig(cluster, space, spec.kube_config_file)
    name = spec.node_kube_config_file
    if not name or name == spec.kube_config_file:
        return _usable(own, spec.kube_config_file), None
    of_dpus = await _kubeconfig(cluster, space, name)
    problem = _usable(of_dpus, name)
    return problem if isinstance(problem, CheckLine) else _usable(own, spec.kube_config_file), of_dpus


async def _kubeconfig(cluster: Cluster, space: str, name: str) -> Reading:
    return credentials.read(await once.seen(cluster, Ref(SECRET, space, name)), name=name, namespace=space)


def _usable(reading: Reading, name: str) -> Access | CheckLine:
    if reading.access is not None:
        return reading.access
    if reading.credential.seen in (Visibility.PRESENT, Visibility.ABSENT):
        why = f"{reading.credential.problem} {reading.credential.hint}"
        return tenant_line("kubeconfig", CheckResult.MISSING, why)
    hidden = f"Your kubeconfig may not read Secret {name}. Use an administrator's kubeconfig."
    return tenant_line("kubeconfig", CheckResult.UNKNOWN, hidden)


async def _tenant(
    infra: InfraCluster,
    access: Access | CheckLine,
    of_dpus: Reading | None,
    upgrade: _Upgrade | None,
) -> list[CheckLine]:
    rest = unchecked_lines(infra, upgrade.release if upgrade else None)[1:]
    if isinstance(access, CheckLine):
        return [access, *rest]
    namespace = infra.spec.tenant_namespace
    access = access.with_retries()
    try:
        tried = await check.check_credential(access, namespace)
        by_mac = any(map(mac_addresses.reported, infra.nodes))
        async with Cluster(access) as cluster:
            seen = await snapshot.tenant_cluster(cluster, namespace=namespace, card_macs=by_mac)
            seen = await networks.with_networks(cluster, seen)
            tenant = verified(seen, infra)
            infra = await _with_permissions(infra, tenant, of_dpus or Reading(tenant.credential, access))
            drains = await _host_write_lines(cluster, infra, tenant)
    except UserError as error:
        return [tenant_line("kubeconfig", CheckResult.MISSING, f"{error.message} {error.hint}"), *rest]
    except ClusterError as error:
        return [
            tenant_line("kubeconfig", CheckResult.UNKNOWN, f"The tenant stopped responding: {error}."),
            *rest,
        ]
    if problem := tenant.credential.problem:
        return [tenant_line("kubeconfig", CheckResult.MISSING, f"{problem} {tenant.credential.hint}"), *rest]
    now = tried.now
    expired = access.expires is not None and access.expires <= now
    accepted = f"{access.host} responds ({tried.version}), and the {access.what} {check.describe_expiry(access, now)}."
    lacking = " ".join(check.problems(tried.lines, "spec.tenantNamespace"))
    return [
        tenant_line("kubeconfig", CheckResult.MISSING if expired else CheckResult.OK, accepted),
        tenant_line(
            "objects",
            CheckResult.MISSING if lacking else CheckResult.OK,
            lacking or "All required objects exist and are readable.",
        ),
        prerequisites.dpu_access(infra, tenant),
        *prerequisites.tenant_lines(infra, tenant),
        *feature_lines(infra, tenant),
        *([change_line(infra, tenant, upgrade.release)] if upgrade else []),
        *(await _upgraded(infra, tenant, upgrade) if upgrade else []),
        *drains,
    ]


async def _host_write_lines(cluster: Cluster, infra: InfraCluster, tenant: TenantCluster) -> list[CheckLine]:
    """Check that the operator may drain, taint and maintain each of the resource's hosts."""
    wanted = plan_dry_runs(infra, prerequisites.own_hosts(infra, tenant))
    rejections = await dry_runs.try_all(cluster, tenant.nodes, wanted) if wanted else Rejections()
    drains = DrainPermissions()
    if prerequisites.drain_lines(infra, drains):
        drains = dataclasses.replace(await drain_permissions.read(cluster), refusal=rejections.of(HostWrite.CORDON))
    return [
        *prerequisites.drain_lines(infra, drains),
        *prerequisites.taint_lines(infra, TaintPermission(rejections.of(HostWrite.TAINT))),
        *prerequisites.consent_lines(rejections.of(HostWrite.EMPTY)),
    ]


async def _upgraded(infra: InfraCluster, tenant: TenantCluster, upgrade: _Upgrade) -> list[CheckLine]:
    """Check the upgrade, after looking up the image that the operator would select."""

    def with_lookups(results: Mapping[str, Lookup]) -> InfraCluster:
        return dataclasses.replace(infra, lookups=results, queries_registries=True)

    def show_progress(reference: str) -> None:
        if sys.stderr.isatty():
            console.warn(f"Looking up {reference} …")

    results = await registries.look_up_all(
        lambda known: lookups_needed(with_lookups(known), tenant, upgrade.release),
        upgrade.sources,
        on_lookup=show_progress,
    )
    return upgrade_lines(with_lookups(results), tenant, upgrade.release, unread=upgrade.sources.remarks)


async def _with_permissions(infra: InfraCluster, tenant: TenantCluster, of_dpus: Reading) -> InfraCluster:
    """Return `infra` with the permissions of the DPUs' kubeconfig (`of_dpus`), if the required ones are known."""
    needed = prerequisites.required_permissions(infra, tenant)
    if needed is None or of_dpus.access is None:
        return infra
    return dataclasses.replace(
        infra,
        node_credential=of_dpus.credential,
        dpu_permissions=await dpu_permissions.read(of_dpus.access.with_retries(), needed),
    )


def unchecked_lines(infra: InfraCluster, upgrade_to: str | None = None) -> list[CheckLine]:
    """Return every check of the tenant with the result "unknown", for when its kubeconfig does not work."""
    lines = [*prerequisites.tenant_lines(infra, UNSEEN_TENANT), *feature_lines(infra, UNSEEN_TENANT)]
    if upgrade_to:
        lines += [change_line(infra, UNSEEN_TENANT, upgrade_to), *upgrade_lines(infra, UNSEEN_TENANT, upgrade_to)]
    lines += [
        *prerequisites.drain_lines(infra, DrainPermissions()),
        *prerequisites.taint_lines(infra, TaintPermission()),
    ]
    names = ["kubeconfig", "objects", "DPU access", *(line.name for line in lines)]
    return [tenant_line(name, CheckResult.UNKNOWN, "This is checked once the kubeconfig works.") for name in names]
