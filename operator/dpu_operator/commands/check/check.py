"""`dpu-operator check`: tests the connection and the permissions of a tenant's kubeconfig."""

import asyncio
import dataclasses
import datetime as dt
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

from dpu_operator.commands.check.options import CheckOptions
from dpu_operator.kube.client import ApiError, Cluster, ClusterError
from dpu_operator.kube.concurrency import map_concurrently
from dpu_operator.kube.kubeconfig.vetting import Access, vet
from dpu_operator.kube.permissions import denied_verbs, is_granted
from dpu_operator.model.clusters import TenantKey
from dpu_operator.model.objects import SRIOV_NAMESPACE
from dpu_operator.model.permission import WATCH, Need, Permission
from dpu_operator.observe.credentials import account_of
from dpu_operator.observe.scope import OPTIONAL, REQUIRED
from dpu_operator.observe.watches.dpu_permissions import is_for_dpus
from dpu_operator.plan import tenant_permissions
from dpu_operator.plan.tenant.token_renewal import ACCOUNTS
from dpu_shared import console
from dpu_shared.errors import UserError
from dpu_shared.kubeconfig import SIZE_LIMIT

_CENTRAL = (TenantKey.OVN_CA, TenantKey.OVN_CERT, TenantKey.MASTER_DAEMON_SET, TenantKey.DB_SERVICE)


@dataclasses.dataclass(frozen=True, slots=True)
class ReadPermission:
    """The result for one permission: which verbs are forbidden, and whether its object exists."""

    permission: Permission
    missing: tuple[str, ...]
    exists: bool | None
    """Whether the object exists, or None if that could not be determined."""

    @property
    def bad(self) -> bool:
        return self.permission.need is Need.ALWAYS and bool(self.missing or self.exists is False)


def main(kubeconfig: str, options: CheckOptions) -> int:
    """Run the command. Return 3 if the credential has expired, or a required object or permission is missing."""
    access = vet(_read(kubeconfig))
    tried = asyncio.run(check_credential(access, options.tenant_namespace))
    lines = tried.lines
    everything = tried.everything
    now = tried.now
    bad = [] if tried.for_dpus else [line for line in lines if line.bad]
    expired = access.expires is not None and access.expires <= now
    if options.output == "json":
        ok = not bad and not expired
        console.show_json(_as_json(access, tried, ok=ok))
    elif tried.for_dpus:
        _print_credential(access, tried.version, now)
        console.show(_FOR_DPUS)
    else:
        _print_credential(access, tried.version, now)
        _print_table(lines)
        if everything:
            console.warn("", _UNLIMITED)
    return 3 if bad or expired else 0


def _read(name: str) -> bytes:
    """Read at most one byte more than a kubeconfig may have, so that `vet` rejects a longer or endless file."""
    if name == "-":
        return sys.stdin.buffer.read(SIZE_LIMIT + 1)
    try:
        with Path(name).open("rb") as file:
            return file.read(SIZE_LIMIT + 1)
    except OSError as error:
        raise UserError(f"{name} cannot be read ({error.strerror}).", "Check the path and its permissions.") from None


_UNLIMITED = (
    "This is a cluster administrator's credential, but the operator only needs to read a few objects. "
    "Use one of the accounts that `dpu-operator tenant-rbac` prints instead."
)


_FOR_DPUS = (
    "This is a kubeconfig for the DPUs, for spec.nodeKubeConfigFile: it has the permissions of ovnkube, not those of "
    "the operator. Run `dpu-operator check -f FILE` to check its permissions for all hosts."
)


@dataclasses.dataclass(frozen=True, slots=True)
class CredentialCheck:
    """The result of testing a kubeconfig."""

    version: str
    """The API server's version."""
    lines: list[ReadPermission]
    everything: bool
    """Whether it has cluster-admin permissions."""
    for_dpus: bool
    """Whether it is meant for the DPUs, and has none of the permissions that the operator needs."""
    now: dt.datetime
    """The time on the API server, which decides whether the credential has expired."""


async def check_credential(access: Access, namespace: str) -> CredentialCheck:
    """Test the permissions of a kubeconfig, or raise UserError if the tenant rejects it or does not respond."""
    cluster = Cluster(access.with_retries())
    try:
        version = str((await cluster.version()).get("gitVersion", "unknown"))
        everything = await is_granted(cluster, tenant_permissions.EVERYTHING)
        lines = await map_concurrently(lambda each: _line(cluster, each), _permissions(access, namespace))
        useless = all(line.missing for line in lines if line.permission.need is Need.ALWAYS)
        for_dpus = useless and await is_for_dpus(cluster)
        return CredentialCheck(version, lines, everything, for_dpus=for_dpus, now=cluster.now())
    except ApiError as error:
        if error.status == 401:
            over = access.expires is not None and access.expires <= cluster.now()
            why = f": the {access.what} {describe_expiry(access, cluster.now())}" if over else ""
            raise UserError(
                f"The tenant's API server rejects this credential (HTTP 401){why}.", "Create a new kubeconfig."
            ) from None
        raise UserError(f"The tenant's API server returned HTTP {error.status}.", "Check its health.") from None
    except ClusterError as error:
        raise UserError(
            f"The tenant's API server does not respond: {error}.",
            "Check the server's address, name resolution and firewalls from here, and the CA in the kubeconfig.",
        ) from None
    finally:
        await cluster.close()


def _permissions(access: Access, namespace: str) -> list[Permission]:
    """Return what the operator may need in a tenant of any release, the most important first."""
    keys_by_need = {Need.ALWAYS: REQUIRED, Need.CENTRAL_OVN: _CENTRAL, Need.OPTIONAL: OPTIONAL}
    permissions: list[Permission] = []
    for need, keys in keys_by_need.items():
        permissions += [Permission(key.ref(namespace), WATCH, need=need) for key in keys]
    account = account_of(access)
    permissions += tenant_permissions.of_operator(
        namespace, account=account, renews_tokens=account in ACCOUNTS, sriov_namespace=SRIOV_NAMESPACE
    )
    return sorted(permissions, key=lambda each: list(Need).index(each.need))


async def _line(cluster: Cluster, permission: Permission) -> ReadPermission:
    ref = permission.ref
    missing = await denied_verbs(cluster, permission)
    exists: bool | None = None
    if "list" in permission.verbs and "list" not in missing:
        try:
            items, _ = await cluster.list(ref.kind, ref.namespace, name=ref.name or None, limit=1)
            exists = bool(items)
        except ApiError as error:
            exists = False if error.status == 404 else None
    return ReadPermission(permission, missing, exists)


def _print_credential(access: Access, version: str, now: dt.datetime) -> None:
    console.show(f"server       {access.host} responds, {version}")
    console.show(f"credential   {access.what}, {describe_expiry(access, now)}", "")


def _print_table(lines: list[ReadPermission]) -> None:
    width = max(len(_name(line)) for line in lines)
    console.show(f"{'OBJECT':<{width}}  {'EXISTS':<6} {'PERMISSIONS':<24} NEEDED")
    for line in lines:
        permissions = "missing " + ",".join(line.missing) if line.missing else "ok"
        exists = {True: "yes", False: "no", None: "?"}[line.exists]
        console.show(f"{_name(line):<{width}}  {exists:<6} {permissions:<24} {line.permission.need}")
    for problem in problems(lines):
        console.warn("", problem)


def problems(lines: Sequence[ReadPermission], place: str = "--tenant-namespace") -> Iterator[str]:
    """Yield messages about missing permissions and objects. `place` is the option that sets the namespace."""
    lacking = [f"{_name(line)} ({', '.join(line.missing)})" for line in lines if line.bad and line.missing]
    absent = [_name(line) for line in lines if line.bad and not line.missing]
    if lacking:
        yield (
            f"Required permissions are missing: {'; '.join(lacking)}. Have the tenant's administrator"
            " apply the output of `dpu-operator tenant-rbac`, or grant list and watch on each."
        )
    if absent:
        yield (
            f"The tenant has no {', no '.join(absent)}. Check that its network operator is running, or set the"
            f" namespace of its OVN-Kubernetes with {place}."
        )


def describe_expiry(access: Access, now: dt.datetime) -> str:
    """Return a clause about the credential's expiry, such as `expires on …`."""
    if access.expires is None:
        return "has no known expiry date"
    when = access.expires.strftime("%Y-%m-%d %H:%M UTC")
    days = (access.expires - now).total_seconds() / 86400
    return f"expired on {when}" if days <= 0 else f"expires on {when} (in {days:.1f} days)"


def _name(line: ReadPermission) -> str:
    return f"{line.permission.resource} {line.permission.ref.name or '(all)'}"


def _as_json(access: Access, tried: CredentialCheck, *, ok: bool) -> dict[str, object]:
    return {
        "ok": ok,
        "server": access.host,
        "version": tried.version,
        "credential": {
            "what": access.what,
            "expires": access.expires.isoformat() if access.expires else None,
            "clusterAdministrator": tried.everything,
            "forDpus": tried.for_dpus,
        },
        "objects": [
            {
                "group": line.permission.ref.kind.group,
                "resource": line.permission.resource,
                "namespace": line.permission.ref.namespace,
                "name": line.permission.ref.name or None,
                "needed": line.permission.need,
                "there": line.exists,
                "missing": list(line.missing),
            }
            for line in tried.lines
        ],
    }
