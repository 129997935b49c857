"""Judging a tenant's kubeconfig before any connection: it is untrusted input.

Whoever may write the Secret decides what the operator, with its place in the infra cluster's network, connects to.
So nothing in the file may start a program, read a file of ours, or lead to what only we can reach: link-local and
metadata addresses. A *server* on loopback is allowed, since it must prove itself by TLS; a proxy on loopback is not.
"""

import hashlib
import ssl
from collections import deque
from dataclasses import replace

from dpu_operator.kube import addresses
from dpu_operator.kube.access import Access
from dpu_operator.kube.kubeconfig import certificates
from dpu_shared import kubeconfig
from dpu_shared.errors import UserError

__all__ = ["Access", "access_of", "check_tls", "reject_redacted", "vet"]

_OMITTED = ("DATA+OMITTED", "REDACTED")
"""What `kubectl config view` writes in place of certificates, keys and tokens."""
_FLATTEN = "Embed the content, for example with `kubectl config view --raw --flatten`."
_OWN_ACCOUNT = "Use a token or a client certificate of an account that was made for this operator."
_UNREADABLE = UserError(
    "The kubeconfig cannot be read.", "Write the file anew, for example with `kubectl config view --raw --flatten`."
)
_TAKEN: deque[str] = deque(maxlen=8)
"""The CAs that the TLS library took last. To ask it is half of a vetting, and the pods' kubeconfig mostly has the operator's CA."""


def vet(text: bytes | str) -> Access:
    """What a tenant's kubeconfig gives access to. An expired credential is accepted; `Access.expires` tells.

    Raises:
        UserError: it is broken or it asks for something that we do not do for a tenant. Nothing of its content is in
            the exception, nor in a cause or context of it.

    """
    outcome = _outcome(text)
    del text  # a traceback that shows local variables must not show this one
    if isinstance(outcome, Access):
        return outcome
    raise UserError(*outcome)


def _outcome(text: bytes | str) -> Access | tuple[str, str]:
    """The access or the two sentences of its refusal. The exceptions of parsers quote the input; they end here."""
    try:
        raw = text.encode("utf-8") if isinstance(text, str) else bytes(text)
        return access_of(raw)
    except UserError as refusal:
        return refusal.message, refusal.hint
    except Exception:  # noqa: BLE001 - a parser's surprise is a refusal, and its text is not ours to show
        return _UNREADABLE.message, _UNREADABLE.hint


def access_of(raw: bytes) -> Access:
    """Like `vet`, but an exception may contain parts of the kubeconfig."""
    context = kubeconfig.current_context(kubeconfig.read_document(raw))
    cluster, user = context.cluster, context.user
    reject_redacted(cluster, user)
    _refuse_cluster(cluster)
    _refuse_user(user)
    access = Access(
        server=addresses.server_url(kubeconfig.text_of(cluster, "server")),
        ca_pem=_ca(cluster),
        tls_server_name=_tls_server_name(cluster),
        proxy_url=addresses.proxy_url(kubeconfig.text_of(cluster, "proxy-url")),
        fingerprint=hashlib.sha256(raw).hexdigest(),
    )
    return check_tls(_with_identity(access, user))


def reject_redacted(*mappings: kubeconfig.Mapping) -> None:
    """Raise a UserError if `kubectl config view` has replaced the secrets with placeholders."""
    for mark in _OMITTED:
        if any(mark in mapping.values() for mapping in mappings):
            raise UserError(
                f"The kubeconfig was written without its secrets ({mark}).",
                "Write it with `kubectl config view --raw --flatten`.",
            )


def _refuse_cluster(cluster: kubeconfig.Mapping) -> None:
    unchecked = cluster.get("insecure-skip-tls-verify")
    if unchecked not in (None, False, True):
        raise UserError(
            "The kubeconfig's insecure-skip-tls-verify is neither true nor false.",
            "Remove that line: the server's certificate is always checked.",
        )
    if unchecked:
        raise UserError(
            "The kubeconfig turns the check of the server's certificate off (insecure-skip-tls-verify).",
            "Remove that line and give the CA in certificate-authority-data.",
        )


def _refuse_user(user: kubeconfig.Mapping) -> None:
    if user.get("exec") is not None:
        raise UserError(
            "The kubeconfig starts a program to get its credential (exec), and nothing from a tenant is run here.",
            _OWN_ACCOUNT,
        )
    if user.get("auth-provider") is not None:
        raise UserError("The kubeconfig uses an auth-provider, which is not supported.", _OWN_ACCOUNT)
    if any(user.get(field) not in (None, "", [], {}) for field in ("as", "as-uid", "as-groups", "as-user-extra")):
        raise UserError(
            "The kubeconfig acts as somebody else (impersonation).", "Use the credential of the account itself."
        )
    if any(user.get(field) not in (None, "") for field in ("username", "password")):
        raise UserError(
            "The kubeconfig uses a user name and a password, which Kubernetes no longer supports.", _OWN_ACCOUNT
        )


def _embedded(mapping: kubeconfig.Mapping, field: str) -> bytes:
    """Return the decoded `<field>-data`. The variant that names a file is rejected."""
    path = kubeconfig.text_of(mapping, field)
    data = kubeconfig.text_of(mapping, f"{field}-data")
    if path:
        raise UserError(f"The kubeconfig names a file ({field}), and no file is read for a tenant.", _FLATTEN)
    return certificates.decoded(data, field=f"{field}-data")


def _ca(cluster: kubeconfig.Mapping) -> str:
    """Empty where the file names none, as `oc login` writes it for a server whose certificate a public CA has signed."""
    raw = _embedded(cluster, "certificate-authority")
    return certificates.ca_bundle(raw) if raw else ""


def _tls_server_name(cluster: kubeconfig.Mapping) -> str:
    name = kubeconfig.text_of(cluster, "tls-server-name")
    if name and addresses.as_ip(name) is None and not addresses.is_host_name(name):
        raise UserError(
            "The kubeconfig's tls-server-name is not a DNS name.", "Write the name that the server's certificate has."
        )
    return name


def _with_identity(access: Access, user: kubeconfig.Mapping) -> Access:
    certificate = _embedded(user, "client-certificate")
    key = _embedded(user, "client-key")
    token = kubeconfig.text_of(user, "token")
    if kubeconfig.text_of(user, "tokenFile"):
        raise UserError("The kubeconfig names a file (tokenFile), and no file is read for a tenant.", _FLATTEN)
    if bool(certificate) != bool(key):
        missing = "client-key-data" if certificate else "client-certificate-data"
        raise UserError(
            f"The kubeconfig has half of a client certificate: {missing} is missing.",
            "Give both the certificate and its key.",
        )
    if certificate and token:
        raise UserError(
            "The kubeconfig carries more than one credential, so it is not clear who acts.", "Keep one of them."
        )
    if certificate:
        chain, key_pem, life = certificates.client_pair(certificate, key)
        return replace(access, client_cert_pem=chain, client_key_pem=key_pem, issued=life.issued, expires=life.expires)
    if not token:
        raise UserError("The kubeconfig carries no credential: neither a token nor a client certificate.", _OWN_ACCOUNT)
    life = certificates.token_life(token)
    return replace(access, token=certificates.checked_token(token), issued=life.issued, expires=life.expires)


def check_tls(access: Access) -> Access:
    """What the library of certificates reads, the one of TLS may still refuse; better now than at the connection."""
    if not access.pair_pem and access.ca_pem in _TAKEN:
        return access
    try:
        access.tls_context()
    except (ssl.SSLError, ValueError):
        pass
    else:
        _TAKEN.append(access.ca_pem)
        return access
    raise UserError(
        "The TLS library does not take the kubeconfig's certificates or key.",
        "Use certificates with a key that is long enough (RSA 2048 bit or P-256) and a current signature algorithm.",
    )
