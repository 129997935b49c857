"""The address, TLS settings and credential for one cluster, as loaded from a kubeconfig."""

import datetime as dt
import ssl
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Self

from dpu_operator.kube.login import Login
from dpu_shared.tls import client_context, load_pair, system_context

TOKEN = "token"  # noqa: S105 - the name of a kind of credential
CLIENT_CERTIFICATE = "client certificate"


@dataclass(frozen=True, repr=False)
class Access:
    """One server and one identity, ready to use. Its repr shows the server's host and nothing secret."""

    server: str
    """`https://host:port` with an optional path and no trailing slash. An administrator's may be `http://`."""
    ca_pem: str
    """The CAs that may sign the server's certificate. If empty, the system's CAs are used."""
    client_cert_pem: str = ""
    client_key_pem: str = ""
    token: str = ""
    auth_scheme: str = "Bearer"
    """`Basic` if `token` is an encoded user name and password."""
    token_file: str = ""
    """A file that is re-read for the token, because the kubelet rotates it. Never set for a tenant."""
    tls_server_name: str = ""
    """The name to expect in the server's certificate, if it differs from the host."""
    insecure: bool = False
    """Skip the verification of the server's certificate. Never set for a tenant."""
    proxy_url: str = ""
    issued: dt.datetime | None = field(default=None, compare=False)
    """The certificate's notBefore or the token's `iat`, in UTC. None if unknown."""
    expires: dt.datetime | None = field(default=None, compare=False)
    """The certificate's notAfter or the token's `exp`, in UTC. None if unknown."""
    fingerprint: str = ""
    """SHA-256 of the kubeconfig, in hex. It detects changes without keeping the file."""
    as_user: str = ""
    """The user that every request acts as (impersonation). A tenant's kubeconfig may not set it."""
    as_groups: tuple[str, ...] = ()
    as_extra: tuple[tuple[str, str], ...] = ()
    """Further impersonation headers, as (name, value)."""
    trusted: bool = False
    """Allow link-local addresses and a proxy on loopback. Never set for a tenant."""
    login: Login | None = field(default=None, compare=False)
    """If set, requests use its credential, which starts as the one above and is renewed. Never set for a tenant."""
    retries: bool = field(default=False, compare=False)
    """Repeat requests as Retry-After specifies. For commands only: the operator's loops have their own back-off."""

    def with_retries(self) -> Self:
        return replace(self, retries=True)

    @property
    def what(self) -> str:
        """The type of credential: `token` or `client certificate`."""
        return CLIENT_CERTIFICATE if self.client_cert_pem else TOKEN

    @property
    def pair_pem(self) -> str:
        """The client key and certificate, or "" if there are none."""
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
        """Return the TLS context. It is cached and shared by all clients, because creating one takes milliseconds.

        Raises:
            ssl.SSLError: OpenSSL rejects the CA, the certificate or the key.

        """
        return self.login.credential.tls if self.login else self._tls

    @cached_property
    def _tls(self) -> ssl.SSLContext:
        if self.ca_pem:
            return client_context(self.ca_pem, self.pair_pem)
        context = system_context()
        if self.insecure:
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
        if self.pair_pem:
            load_pair(context, self.pair_pem)
        return context

    def __repr__(self) -> str:
        return f"Access(host={self.host!r}, what={self.what!r}, expires={self.expires!s})"
