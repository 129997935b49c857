"""Chooses the address and the CA for the Secrets: the `cluster` entry of their kubeconfigs.

The operator and the DPUs have neither this machine's trust store nor its network. And ovnkube restarts on every DPU if
the address or the CA changes by a single byte, so a stored entry is kept for as long as it works.
"""

import dataclasses
import ipaddress
from collections.abc import Iterator
from contextlib import suppress

from yarl import URL

from dpu_operator.commands.add_tenant import kubeconfigs
from dpu_operator.kube.access import Access
from dpu_operator.kube.addresses import server_url
from dpu_operator.kube.client import ApiError, Cluster, Unreachable
from dpu_operator.kube.kubeconfig.vetting import vet
from dpu_operator.model.fields import text_at
from dpu_operator.model.kinds import Obj
from dpu_shared.errors import InternalError, UserError

CA = "certificate-authority-data"


@dataclasses.dataclass(frozen=True, slots=True)
class EndpointSources:
    """Where an address and a CA can come from, apart from the stored kubeconfig."""

    admin: Access
    server: str | None = None
    """The value of --server."""
    given_ca: str = ""
    """The content of --certificate-authority. No other CA is tried then."""
    cluster_ca: str = ""
    """The tenant's kube-root-ca.crt, with which its own pods verify the server."""
    node_identity: bool = True
    """With node identity, ovnkube needs a CA in the kubeconfig, and can't use a TLS server name."""


def candidates(sources: EndpointSources, stored: Obj | None) -> list[Obj]:
    """Return the entries to try, the best first.

    Raises:
        UserError: the server can't be verified, or the address would change without --server.

    """
    admin = sources.admin
    if admin.insecure or not admin.server.startswith("https://"):
        raise UserError(
            "The tenant administrator's kubeconfig does not verify the server's certificate, so it has no CA to copy.",
            "Use a kubeconfig with an https address and without insecure-skip-tls-verify.",
        )
    address = sources.server or admin.server
    kept = stored if stored and server_url(stored["server"]) == address else None
    if stored and not kept and not sources.server:
        raise UserError(
            f"The tenant's Secret points to {stored['server']}, but your kubeconfig points to {admin.server}.",
            "Choose the Secret's address with --server.",
        )
    name = admin.tls_server_name if address == admin.server and not sources.node_identity else ""
    base = kept or {"server": address} | ({"tls-server-name": name} if name else {})
    authorities = [sources.given_ca] if sources.given_ca else [admin.ca_pem, sources.cluster_ca]
    entries = [base | {CA: kubeconfigs.encode(each)} for each in authorities if each]
    if sources.given_ca:
        return entries
    if CA in base or (kept and not sources.node_identity):
        return [base, *entries]
    return entries if sources.node_identity else [*entries, base]


async def choose(sources: EndpointSources, stored: Obj | None) -> Obj:
    """Return the first entry with which the operator could verify the server. No credential is sent.

    Raises:
        UserError: there is none.

    """
    problem = "no CA is known"
    for entry in candidates(sources, stored):
        try:
            access = dataclasses.replace(access_from_here(entry, "unused", sources.admin), token="")
            async with Cluster(access) as cluster:
                with suppress(ApiError):  # any response proves the certificate
                    await cluster.version()
        except InternalError:
            raise
        except UserError as error:
            problem = error.message.rstrip(".")
        except Unreachable as error:
            problem = str(error)
        else:
            return entry
    raise UserError(
        f"The operator could not connect to {sources.server or sources.admin.server} with the CA of the Secret, of "
        f"your kubeconfig or of the tenant: {problem}. Nothing was changed.",
        "Check that this machine reaches that address. If only its trust store has the server's CA, pass that CA with "
        "--certificate-authority.",
    )


def access_from_here(entry: Obj, token: str, admin: Access) -> Access:
    """Return the access that the operator would have, but with this machine's proxy, which may be another or none."""
    access = vet(kubeconfigs.render(entry, "test", token))
    return dataclasses.replace(access, proxy_url=admin.proxy_url, trusted=True, retries=True)


def changed_parts(entry: Obj, stored: Obj | None) -> list[str]:
    """Return what a renewal changes apart from the token."""
    parts = {"server": "address", CA: "CA", "tls-server-name": "TLS server name", "proxy-url": "proxy"}
    return [part for key, part in parts.items() if stored and entry.get(key) != stored.get(key)]


def warnings(entry: Obj, stored: Obj | None, admin: Access) -> Iterator[str]:
    """Yield a warning if a new kubeconfig entry depends on this machine's loopback address, proxy or trust store."""
    if stored and not changed_parts(entry, stored):
        return
    server = text_at(entry, "server")
    if _is_loopback(URL(server).host or ""):
        yield f"{server} is on this machine. If the operator or the DPUs run elsewhere, pass their address as --server."
    if admin.proxy_url and "proxy-url" not in entry:
        yield f"This machine reaches {server} through a proxy. The operator and the DPUs will connect directly."
    if CA not in entry:
        yield f"Only this machine's trust store verifies {server}. Pass its CA with --certificate-authority to be safe."


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
