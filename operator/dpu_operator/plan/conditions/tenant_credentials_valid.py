"""The condition TenantCredentialsValid: whether both kubeconfigs are valid and have the required permissions."""

import datetime as dt

from dpu_operator.model.clusters import (
    Credential,
    DpuPermissions,
    InfraCluster,
    LinkState,
    RequiredPermissions,
    TenantCluster,
    TenantKey,
    Visibility,
)
from dpu_operator.model.fields import labels_of, name_of
from dpu_operator.model.objects import HOST_LABEL
from dpu_operator.model.planned import Condition, Truth
from dpu_operator.model.prose import listed
from dpu_operator.model.reasons import Reason
from dpu_operator.model.shell import ADD_TENANT
from dpu_operator.plan.nodes.mapping import NodeMapping
from dpu_operator.plan.ovnkube.bootstrap_kubeconfig import node_user, uses_certificates
from dpu_operator.plan.ovnkube.namespace_objects import Desired
from dpu_operator.plan.tenant import dpu_role, token_renewal
from dpu_operator.plan.tenant.node_identity import IdentityMethod

TYPE = "TenantCredentialsValid"
"""True if the tenant accepts the kubeconfigs, their renewal does not fail, and they do not expire soon. Soon means
within 30 days. For a credential that lasts less than 300 days, it means within the last tenth of its lifetime. For the
tokens of the accounts that `add-tenant` and `tenant-rbac` create, that rule applies below 60 days. It is also False
if the last step of shutting a DPU out is overdue."""
TENANT_RBAC = "`dpu-operator tenant-rbac`"
_REPLACE = f"Run {ADD_TENANT}, or put a new kubeconfig of the same account into the Secret"
"""A user of `add-tenant` has never made a kubeconfig, and might put the administrator's own there."""
_LONGEST_NAME = 253
WARN = dt.timedelta(days=30)
"""How long before a credential expires the warning starts."""
SHORT_LIVED_SHARE = 10
"""For a short-lived credential, the warning starts in the last tenth of its lifetime instead.

A bound ServiceAccount token may be valid for only an hour, and its issuer renews it. A token of our own two
accounts has no such issuer, so it gets the full warning if it lasts twice as long.
"""


def warning_time(credential: Credential) -> dt.datetime | None:
    """Return when to start warning about the expiry, or None if the credential does not expire."""
    if credential.expires is None:
        return None
    if credential.issued is None:
        return credential.expires - WARN
    lifetime = credential.lifetime or dt.timedelta(0)
    if credential.account in token_renewal.ACCOUNTS and lifetime >= 2 * WARN:
        return credential.expires - WARN
    return credential.expires - min(WARN, lifetime / SHORT_LIVED_SHARE)


def wake_at(credential: Credential, now: dt.datetime) -> dt.datetime | None:
    """Return when the credential is next due for renewal, enters its warning period or expires, or None."""
    moments = (token_renewal.due_at(credential), warning_time(credential), credential.expires)
    return min((moment for moment in moments if moment is not None and moment > now), default=None)


def next_overdue_denial(tenant: TenantCluster, now: dt.datetime) -> dt.datetime | None:
    """Return when the next denial of a host's certificate renewals has served its purpose, or None."""
    denials = dpu_role.read_shut_out(tenant.object(TenantKey.DPU_ROLE))
    return min((until for until in denials.values() if until > now), default=None)


def expiry_times(infra: InfraCluster, tenant: TenantCluster) -> dict[str, dt.datetime]:
    """Return the expiry time of each kubeconfig that has one, by the name of its Secret."""
    known = (
        (infra.spec.kube_config_file, tenant.credential),
        (infra.spec.node_kube_config_file, infra.node_credential),
    )
    return {secret: credential.expires for secret, credential in known if secret and credential.expires}


def required_permissions(
    method: IdentityMethod, mapping: NodeMapping, tenant: TenantCluster
) -> RequiredPermissions | None:
    """Return the permissions that the DPUs need to authenticate by `method`, or None if the method is unknown."""
    match method:
        case IdentityMethod.BOOTSTRAP:
            # A host that is prepared for its hand-over counts too, so that a missing permission shows before it
            # reboots. Any other node may have been named by mistake, and the DPUs must not be allowed to act for it.
            prepared = {name_of(node) for node in tenant.nodes if HOST_LABEL in labels_of(node)}
            nodes = sorted({*mapping.tenant_nodes.values(), *prepared.intersection(mapping.rejected.values())})
            return RequiredPermissions(impersonate=True, nodes=tuple(nodes))
        case IdentityMethod.KUBECONFIG:
            return RequiredPermissions()
    return None


def condition(infra: InfraCluster, tenant: TenantCluster, wanted: Desired | None = None) -> Condition:
    """Report the first problem with either kubeconfig, or else whether the tenant accepts the operator's.

    Only the DPUs use `spec.nodeKubeConfigFile`, so the operator knows it only from its permission checks. `wanted`
    shows how ovnkube on the DPUs must authenticate, and whether their kubeconfig supports that.
    """
    wanted = wanted or Desired()
    method = wanted.identity.method
    # What fails now comes before what will fail, and a kubeconfig's own faults before the tenant's responses to it.
    return (
        _check_all_usable(infra, tenant)
        or _check_accepted(infra, tenant)
        or _check_suited(wanted)
        or _check_withdrawn(infra, tenant)
        or _check_permissions(infra, method)
        or _check_all_expiries(infra, tenant)
        or _check_denials(tenant, method, infra.now)
        or _without_problem(infra, tenant)
    )


def _credentials_by_secret(infra: InfraCluster, tenant: TenantCluster) -> dict[str, Credential]:
    """Return the operator's credential, and then the DPUs' if it is in another Secret."""
    credentials = {infra.spec.kube_config_file: tenant.credential}
    credentials.setdefault(infra.spec.dpus_secret, infra.node_credential)
    return credentials


def _check_all_usable(infra: InfraCluster, tenant: TenantCluster) -> Condition | None:
    for name, credential in _credentials_by_secret(infra, tenant).items():
        if problem := _check_usable(f"Secret {infra.namespace}/{name}", credential, infra.now):
            return problem
    return None


def _check_all_expiries(infra: InfraCluster, tenant: TenantCluster) -> Condition | None:
    for name, credential in _credentials_by_secret(infra, tenant).items():
        if warning := _check_expiry(infra, name, credential):
            return warning
    return None


def _check_accepted(infra: InfraCluster, tenant: TenantCluster) -> Condition | None:
    if tenant.link.state is LinkState.REFUSED:
        what = _describe_own(infra, tenant)
        return _invalid(Reason.UNAUTHORIZED, f"{what} is rejected by the tenant's API server. {_REPLACE}.")
    of_dpus = infra.dpu_permissions
    # If the operator's own kubeconfig fails too, TenantClusterApiServerUnreachable has the cause.
    has_wrong_ca = of_dpus.untrusted and tenant.link.state is LinkState.UP
    if of_dpus.accepted is False or has_wrong_ca:
        return _rejected(f"Secret {infra.namespace}/{infra.spec.dpus_secret}", of_dpus)
    return None


def _check_suited(wanted: Desired) -> Condition | None:
    for problem in wanted.problems:
        if problem.reason is Reason.KUBECONFIG_UNSUITED:
            return _invalid(problem.reason, problem.message)
    return None


def _without_problem(infra: InfraCluster, tenant: TenantCluster) -> Condition:
    """Return the condition if no check has found anything. It is True only if the tenant has responded."""
    what = _describe_own(infra, tenant)
    expires = tenant.credential.expires
    end = f"expires on {_date(expires)}" if expires else "has no known expiry date"
    if tenant.link.state is not LinkState.UP:
        message = f"{what} {end}. It is not known whether the tenant accepts it. See TenantClusterApiServerUnreachable."
        return Condition(TYPE, Truth.UNKNOWN, Reason.NOT_VERIFIED, message)

    message = f"{what} is accepted by the tenant's API server, and {end}.{_renewal_date(tenant.credential)}"
    if uses_certificates(infra):
        message += " Each DPU gets a certificate for its own host, and no token."
    if not infra.dpu_permissions.everything:
        return Condition(TYPE, Truth.TRUE, Reason.VALID, message)
    message += (
        f" The DPUs' kubeconfig in Secret {infra.namespace}/{infra.spec.dpus_secret} is a cluster "
        f"administrator's. Prefer one for the account from {TENANT_RBAC}."
    )
    return Condition(TYPE, Truth.TRUE, Reason.CLUSTER_ADMINISTRATOR, message)


def _describe_own(infra: InfraCluster, tenant: TenantCluster) -> str:
    return f"The {tenant.credential.what or 'credential'} in Secret {infra.namespace}/{infra.spec.kube_config_file}"


def dpu_credential_problem(infra: InfraCluster, method: IdentityMethod) -> Condition | None:
    """Return why ovnkube could not work with the DPUs' kubeconfig, or None if no reason is known."""
    name = infra.spec.dpus_secret
    secret = f"Secret {infra.namespace}/{name}"
    if infra.dpu_permissions.accepted is False or infra.dpu_permissions.untrusted:
        return _rejected(secret, infra.dpu_permissions)
    return _check_usable(secret, infra.node_credential, infra.now) or _check_permissions(infra, method)


def _rejected(secret: str, allowed: DpuPermissions) -> Condition:
    if allowed.untrusted:
        return _invalid(
            Reason.SERVER_NOT_TRUSTED,
            f"The DPUs' kubeconfig in {secret} does not trust the tenant's API server ({allowed.untrusted}). "
            f"{_REPLACE}, with the tenant's current CA.",
        )
    return _invalid(
        Reason.UNAUTHORIZED,
        f"The DPUs' credential in {secret} is rejected by the tenant's API server. {_REPLACE}.",
    )


def _check_withdrawn(infra: InfraCluster, tenant: TenantCluster) -> Condition | None:
    """Return a condition if a DPU may not act for its host because an administrator has decided so."""
    refused = set(infra.dpu_permissions.refused)
    withdrawn = dpu_role.withdrawn_hosts(tenant.object(TenantKey.DPU_ROLE))
    hosts = sorted(host for host in withdrawn if node_user(host) in refused)
    return _invalid(Reason.MAY_NOT_IMPERSONATE, dpu_role.describe_withdrawal(hosts)) if hosts else None


def _check_permissions(infra: InfraCluster, method: IdentityMethod) -> Condition | None:
    """Return a condition if the DPUs' kubeconfig is known to lack a permission that it needs."""
    allowed = infra.dpu_permissions
    own = infra.spec.node_kube_config_file
    secret = f"Secret {infra.namespace}/{infra.spec.dpus_secret}"

    def remedy(command: str) -> str:
        also = "" if own else ", and set spec.nodeKubeConfigFile to a Secret with the kubeconfig of the DPUs' account"
        return f"Ask the tenant's administrator to apply the output of {command}{also}"

    if method is IdentityMethod.KUBECONFIG and allowed.serve_nodes is False:
        what = (
            f"The kubeconfig in {secret} may not write to the status of the tenant's nodes, as ovnkube on the DPUs does"
        )
        command = "`dpu-operator tenant-rbac --node-identity off`"
        return _invalid(Reason.MAY_NOT_SERVE_NODES, f"{what}. {remedy(command)}.")
    if method is not IdentityMethod.BOOTSTRAP:
        return None
    if allowed.impersonate_nodes is False:
        names = listed(allowed.refused)
        what = f"The kubeconfig in {secret} may not impersonate {names}, which the tenant's node identity requires"
        # With `--node` for the new host alone, the printed role would lock out all other hosts.
        command = "`dpu-operator tenant-rbac -f FILE --infra-kubeconfig FILE`, with --node for each new host"
        return _invalid(Reason.MAY_NOT_IMPERSONATE, f"{what}. {remedy(command)}.")
    if allowed.request_certificates is False:
        return _invalid(
            Reason.MAY_NOT_REQUEST_CERTIFICATES,
            "The tenant's nodes may not create CertificateSigningRequests, so the DPUs cannot get node certificates. "
            "Ask the tenant's administrator to check that its API server has the authorization mode Node, "
            f"which {TENANT_RBAC} relies on.",
        )
    return None


def _check_usable(secret: str, credential: Credential, now: dt.datetime) -> Condition | None:
    if credential.problem:
        reason = Reason.SECRET_NOT_FOUND if credential.seen is Visibility.ABSENT else Reason.KUBECONFIG_REFUSED
        reason = Reason.WRONG_TENANT if credential.other_tenant else reason
        return _invalid(reason, f"{_capitalized(credential.problem)} {_capitalized(credential.hint)}".strip())
    match credential.seen:
        case Visibility.ABSENT:
            return _invalid(
                Reason.SECRET_NOT_FOUND, f"{secret} does not exist. Put the kubeconfig there, under the key `config`."
            )
        case Visibility.FORBIDDEN:
            return _invalid(
                Reason.SECRET_FORBIDDEN,
                f"The operator may not read {secret}. Bind ClusterRole dpu-network-operator-tenant to the "
                "operator's ServiceAccount in the Secret's namespace.",
            )
        case Visibility.UNSEEN | Visibility.UNSERVED:
            return Condition(
                TYPE, Truth.UNKNOWN, Reason.NOT_OBSERVED_YET, f"{secret} has not been read yet. Wait a moment."
            )
    if credential.expires is not None and credential.expires <= now:
        what = f"The {credential.what or 'credential'} in {secret}"
        return _invalid(Reason.EXPIRED, f"{what} expired on {_date(credential.expires)}. {_REPLACE}.")
    return None


def _check_expiry(infra: InfraCluster, secret: str, credential: Credential) -> Condition | None:
    what = f"The {credential.what or 'credential'} in Secret {infra.namespace}/{secret}"
    expires = f"{what} expires on {_date(credential.expires)}"
    if (problem := infra.renewal_problems.get(secret)) and token_renewal.due_at(credential):
        return _invalid(Reason.RENEWAL_FAILED, f"{expires}, and could not be renewed. {problem}")
    warn = warning_time(credential)
    if warn is None or warn > infra.now:
        return None
    return _invalid(Reason.EXPIRES_SOON, f"{expires}. {_REPLACE} before then.")


def _check_denials(tenant: TenantCluster, method: IdentityMethod, now: dt.datetime) -> Condition | None:
    """Return a warning if the tenant denies a host's renewals although the stolen certificate has expired."""
    denials = dpu_role.read_shut_out(tenant.object(TenantKey.DPU_ROLE))
    overdue = sorted(host[:_LONGEST_NAME] for host, until in denials.items() if until <= now)
    if not overdue or method is not IdentityMethod.BOOTSTRAP:
        return None
    return _invalid(
        Reason.SHUT_OUT_OVERDUE,
        f"The tenant still denies certificate renewals for {listed(overdue)}, so ovnkube restarts there once a day. "
        "The certificate of the DPU that was shut out has expired. Run `dpu-operator add-tenant` to end the denial.",
    )


def _renewal_date(credential: Credential) -> str:
    due = token_renewal.due_at(credential) if credential.renewal == token_renewal.ENABLED else None
    return f" The operator renews it on {_date(due)}." if due else ""


def _invalid(reason: Reason, message: str) -> Condition:
    return Condition(TYPE, Truth.FALSE, reason, message)


def _date(moment: dt.datetime | None) -> str:
    return moment.astimezone(dt.UTC).strftime("%Y-%m-%d at %H:%M UTC") if moment else "an unknown date"


def _capitalized(text: str) -> str:
    phrase = " ".join(text.split()).rstrip(".")
    return f"{phrase[0].upper()}{phrase[1:]}." if phrase else ""
