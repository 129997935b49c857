"""Builds the kubeconfigs of the tenant's two accounts, and the Secrets that store them."""

import base64

import yaml

from dpu_operator.kinds import Obj
from dpu_operator.kube.access import Access
from dpu_operator.observe.credentials import KEY
from dpu_shared.errors import UserError


def endpoint(admin: Access, server: str | None, stored: Access | None) -> Obj:
    """Return the `cluster` entry of a new kubeconfig.

    Args:
        admin: the tenant administrator's access, which provides the CA and the default address.
        server: the value of --server.
        stored: the kubeconfig that will be replaced. Its proxy and TLS server name are kept for the same address.

    Raises:
        UserError: the server can't be verified, or the address would change without --server.

    """
    if admin.insecure or not admin.server.startswith("https://"):
        raise UserError(
            "The tenant administrator's kubeconfig does not verify the server's certificate, so it has no CA to copy.",
            "Use a kubeconfig with an https address and without insecure-skip-tls-verify.",
        )
    if stored and not server and stored.server != admin.server:
        raise UserError(
            f"The tenant's Secret points to {stored.host}, but --kubeconfig points to {admin.host}.",
            "Check that it is the right tenant's kubeconfig. If it is, choose the Secret's address with --server.",
        )
    address = server or admin.server
    kept = stored if stored and stored.server == address else None
    name = kept.tls_server_name if kept else admin.tls_server_name if address == admin.server else ""
    entry = {
        "server": address,
        "certificate-authority-data": _encode(admin.ca_pem),
        "tls-server-name": name,
        "proxy-url": kept.proxy_url if kept else "",
    }
    return {key: value for key, value in entry.items() if value}


def render(cluster: Obj, account: str, token: str) -> str:
    """Return the text of a kubeconfig for an account."""
    document = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "tenant", "cluster": cluster}],
        "users": [{"name": account, "user": {"token": token}}],
        "contexts": [{"name": "tenant", "context": {"cluster": "tenant", "user": account}}],
        "current-context": "tenant",
    }
    return yaml.safe_dump(document, sort_keys=False)


def secret(namespace: str, name: str, content: str = "") -> Obj:
    """Return the Secret for a kubeconfig. Without content it has no data, and can be shown."""
    data = {"data": {KEY: _encode(content)}} if content else {}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name, "namespace": namespace}, **data}


def _encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()
