"""The condition TenantClusterApiServerUnreachable. Unlike most conditions, it is True if there is a problem."""

import datetime as dt

from dpu_operator.model.clusters import LinkState, TenantCluster, TenantLink
from dpu_operator.model.planned import Condition, Truth
from dpu_operator.model.reasons import Reason
from dpu_operator.model.shell import ADD_TENANT

TYPE = "TenantClusterApiServerUnreachable"
"""True if the tenant's API server does not respond. Unlike most conditions, it is False when all is healthy."""
_CA = (
    f"run {ADD_TENANT}, or put a kubeconfig with the CA that signed the server's certificate "
    "(certificate-authority-data) into the Secret of spec.kubeConfigFile"
)
_CERTIFICATE_ADVICE = {
    "issuer certificate": _CA,
    "self-signed certificate": _CA,
    "mismatch": "use a server name in the kubeconfig that its certificate has, or set that name as tls-server-name",
    "certificate has expired": "renew that server's certificate",
    "certificate is not yet valid": "correct the clocks of both clusters",
}
"""Remedies by a fragment of OpenSSL's error message."""


def condition(tenant: TenantCluster) -> Condition:
    """Report the state of the connection to the tenant. A server that returns HTTP 401 is reachable."""
    link = tenant.link
    if tenant.credential.problem:
        message = (
            "The tenant's API server is not contacted, because there is no usable kubeconfig. See "
            "TenantCredentialsValid."
        )
        return Condition(TYPE, Truth.UNKNOWN, Reason.NO_CREDENTIAL, message)
    server = link.server or "of the tenant"
    match link.state:
        case LinkState.UP:
            # No time in the message: it would change at each restart, and lastTransitionTime already has it.
            message = f"The API server {server} is reachable."
            return Condition(TYPE, Truth.FALSE, Reason.REACHABLE, message)
        case LinkState.REFUSED:
            message = f"The API server {server} is reachable, but rejects the credential. See TenantCredentialsValid."
            return Condition(TYPE, Truth.FALSE, Reason.REACHABLE, message)
        case LinkState.SUSPENDED:
            message = "The tenant is not contacted, because it has exceeded its budget. See TenantObjectsSynced."
            return Condition(TYPE, Truth.UNKNOWN, Reason.OVER_BUDGET, message)
        case LinkState.DOWN:
            why = " ".join(link.message.split()).rstrip(".")
            message = (
                f"The API server {server} has not responded{_since(link)}{f' ({why})' if why else ''}. The copies of "
                "its objects are kept; "
                f"{_advice(why)}."
            )
            return Condition(TYPE, Truth.TRUE, Reason.UNREACHABLE, message)
    return Condition(TYPE, Truth.UNKNOWN, Reason.NOT_PROBED_YET, f"The API server {server} has not been contacted yet.")


def _since(link: TenantLink) -> str:
    return f" since {link.since.astimezone(dt.UTC):%Y-%m-%dT%H:%M:%SZ}" if link.since else ""


def _advice(why: str) -> str:
    general = "check that server, and the network and the proxy between the two clusters"
    return next((advice for fragment, advice in _CERTIFICATE_ADVICE.items() if fragment in why), general)
