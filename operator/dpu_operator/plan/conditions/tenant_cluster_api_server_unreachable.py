"""The condition TenantClusterApiServerUnreachable: whether the tenant's API server answers. True is bad."""

import datetime as dt

from dpu_operator.model.clusters import LinkState, TenantCluster, TenantLink
from dpu_operator.model.planned import Condition, Truth
from dpu_operator.reasons import Reason

TYPE = "TenantClusterApiServerUnreachable"
_CA = (
    "put a kubeconfig with the CA that signed the server's certificate (certificate-authority-data) into the Secret of "
    "spec.kubeConfigFile"
)
_CERTIFICATE_ADVICE = {
    "issuer certificate": _CA,
    "self-signed certificate": _CA,
    "mismatch": "have the kubeconfig call it by a name that its certificate has, or give that name as tls-server-name",
    "certificate has expired": "renew that server's certificate",
    "certificate is not yet valid": "set the clocks of both clusters right",
}
"""By words of OpenSSL's."""


def condition(tenant: TenantCluster) -> Condition:
    """What the link to the tenant says. A refusal (HTTP 401) is an answer too."""
    link = tenant.link
    if tenant.credential.problem:
        message = (
            "The tenant's API server is not called, for there is no usable kubeconfig. See TenantCredentialsValid."
        )
        return Condition(TYPE, Truth.UNKNOWN, Reason.NO_CREDENTIAL, message)
    server = link.server or "of the tenant"
    match link.state:
        case LinkState.UP:
            # Since when is the condition's own lastTransitionTime; a time here would be news at each restart.
            message = f"The API server {server} answers."
            return Condition(TYPE, Truth.FALSE, Reason.REACHABLE, message)
        case LinkState.REFUSED:
            message = f"The API server {server} answers, but refuses the credential. See TenantCredentialsValid."
            return Condition(TYPE, Truth.FALSE, Reason.REACHABLE, message)
        case LinkState.SUSPENDED:
            message = "The tenant is not contacted, because it has exceeded its budget. See TenantObjectsSynced."
            return Condition(TYPE, Truth.UNKNOWN, Reason.OVER_BUDGET, message)
        case LinkState.DOWN:
            why = " ".join(link.message.split()).rstrip(".")
            message = (
                f"The API server {server} has not answered{_since(link)}{f' ({why})' if why else ''}. All copies stay as they are; "
                f"{_advice(why)}."
            )
            return Condition(TYPE, Truth.TRUE, Reason.UNREACHABLE, message)
    return Condition(TYPE, Truth.UNKNOWN, Reason.NOT_PROBED_YET, f"The API server {server} has not been called yet.")


def _since(link: TenantLink) -> str:
    return f" since {link.since.astimezone(dt.UTC):%Y-%m-%dT%H:%M:%SZ}" if link.since else ""


def _advice(why: str) -> str:
    """What to do about a server that does not answer, or shows a certificate that isn't believed."""
    for words, advice in _CERTIFICATE_ADVICE.items():
        if words in why:
            return advice
    return "check that server, and the network and the proxy between the two clusters"
