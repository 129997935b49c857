"""How to reach a cluster and as whom: the outcome of vetting a kubeconfig."""

import datetime as dt
import ssl
from dataclasses import dataclass, field
from functools import cached_property

from dpu_shared.tls import client_context, load_pair, system_context

TOKEN = "token"  # noqa: S105 - the name of a kind of credential
CLIENT_CERTIFICATE = "client certificate"


@dataclass(frozen=True, repr=False)
class Access:
    """One server and one identity, ready to use. Its repr shows the server's host and nothing secret."""

    server: str
    """`https://host:port` and perhaps a path, without a slash at the end."""
    ca_pem: str
    """The CA certificates that the server's certificate must come from; empty: the system's."""
    client_cert_pem: str = ""
    client_key_pem: str = ""
    token: str = ""
    auth_scheme: str = "Bearer"
    """`Basic` if `token` is an encoded user name and password."""
    token_file: str = ""
    """Only of our own in-cluster account or of a trusted kubeconfig: re-read, because kubelet renews it."""
    tls_server_name: str = ""
    """The name to expect in the server's certificate, where it is not the server's host."""
    insecure: bool = False
    """Skip the verification of the server's certificate. Never set for a tenant."""
    proxy_url: str = ""
    issued: dt.datetime | None = field(default=None, compare=False)
    """When the credential was issued, in UTC: the certificate's notBefore or the token's `iat`. None: it does not say."""
    expires: dt.datetime | None = field(default=None, compare=False)
    """When the credential ends, in UTC: the certificate's notAfter or the token's `exp`. None: it does not say."""
    fingerprint: str = ""
    """SHA-256 of the kubeconfig's bytes, in hex: tells that it changed without keeping it."""
    as_user: str = ""
    """The user that every request acts as (impersonation). A tenant's kubeconfig may not set it."""
    as_groups: tuple[str, ...] = ()
    as_extra: tuple[tuple[str, str], ...] = ()
    """Further impersonation headers, as (name, value)."""
    trusted: bool = False
    """Whether the connection may go to link-local addresses, and a proxy to loopback: only of our own kubeconfig."""

    @property
    def what(self) -> str:
        """What carries the identity: `token` or `client certificate`."""
        return CLIENT_CERTIFICATE if self.client_cert_pem else TOKEN

    @property
    def pair_pem(self) -> str:
        """The key and its certificate; empty where a token carries the identity."""
        return self.client_key_pem + self.client_cert_pem

    @property
    def host(self) -> str:
        """The server's host and port, which may be shown."""
        return self.server.partition("://")[2].partition("/")[0]

    @property
    def impersonation_headers(self) -> list[tuple[str, str]]:
        groups = [("Impersonate-Group", group) for group in self.as_groups]
        return [*([("Impersonate-User", self.as_user)] if self.as_user else []), *groups, *self.as_extra]

    def tls_context(self) -> ssl.SSLContext:
        """Trusts whom this access trusts, and shows its certificate. All its clients share it: to make one takes milliseconds.

        Raises:
            ssl.SSLError: OpenSSL does not take the CA, the certificate or the key.

        """
        return self._tls

    @cached_property
    def _tls(self) -> ssl.SSLContext:
        if self.ca_pem:
            return client_context(self.ca_pem, self.pair_pem)
        context = system_context()
        if self.insecure:
            context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        if self.pair_pem:
            load_pair(context, self.pair_pem)
        return context

    def __repr__(self) -> str:
        return f"Access(host={self.host!r}, what={self.what!r}, expires={self.expires!s})"
