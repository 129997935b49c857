"""Validates a tenant's kubeconfig, which is untrusted input, before any connection is made.

Anyone who can write the Secret controls where the operator connects from inside the infra cluster's network. So the
file must not start a program, read a local file, or point to link-local or cloud metadata addresses. A server on
loopback is allowed, because it must authenticate itself with TLS. A proxy on loopback is not.
"""

import hashlib
import ssl
from collections import deque
from dataclasses import replace

from dpu_operator.kube import addresses
from dpu_operator.kube.access import Access
from dpu_operator.kube.kubeconfig import certificates
from dpu_shared import kubeconfig
from dpu_shared.errors import InternalError, UserError, with_origin

__all__ = ["Access", "access_of", "check_tls", "reject_redacted", "temporary_file_error", "vet"]

_PLACEHOLDERS = ("DATA+OMITTED", "REDACTED")
"""What `kubectl config view` writes in place of certificates, keys and tokens."""
_FLATTEN = "Embed the content, for example with `kubectl config view --raw --flatten`."
_OWN_ACCOUNT = "Use a token or a client certificate of an account that was created for this operator."
_ACCEPTED_CAS: deque[str] = deque(maxlen=8)
"""CA bundles that OpenSSL recently accepted. Checking one is half the cost of vetting, and most are used twice."""


def vet(text: bytes | str) -> Access:
    """Validate a tenant's kubeconfig. An expired credential is accepted; see `Access.expires`.

    Raises:
        UserError: the kubeconfig is invalid, or uses a feature that is not allowed for tenants. Neither the exception
            nor its cause or context contains any of the file's content.
        InternalError: a bug. It is a UserError too, so that one tenant's file can't stop the operator.

    """
    outcome = _try_access(text)
    del text  # a traceback that shows local variables must not show this one
    if isinstance(outcome, Access):
        return outcome
    raise outcome


def _try_access(text: bytes | str) -> Access | UserError:
    """Return the access, or a new error without frames or context. Those refer to the input, so none may escape."""
    try:
        raw = text.encode("utf-8", "surrogatepass") if isinstance(text, str) else bytes(text)
        return access_of(raw)
    except UserError as error:
        return with_origin(UserError(error.message, error.hint), error)
    except Exception as error:  # noqa: BLE001 - its message may quote secrets
        return with_origin(InternalError.replacing(error, "checking the kubeconfig"), error)


def access_of(raw: bytes) -> Access:
    """Parse and validate a tenant's kubeconfig. Unlike those of `vet`, its exceptions may quote the file."""
    context = kubeconfig.current_context(kubeconfig.read_document(raw))
    cluster = context.cluster
    user = context.user
    reject_redacted(cluster, user)
    _check_cluster(cluster)
    _check_user(user)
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
    for mark in _PLACEHOLDERS:
        if any(mark in mapping.values() for mapping in mappings):
            raise UserError(
                f"The kubeconfig was written without its secrets ({mark}).",
                "Write it with `kubectl config view --raw --flatten`.",
            )


def _check_cluster(cluster: kubeconfig.Mapping) -> None:
    insecure = cluster.get("insecure-skip-tls-verify")
    if insecure not in (None, False, True):
        raise UserError(
            "The kubeconfig's insecure-skip-tls-verify is neither true nor false.",
            "Remove that line: the server's certificate is always checked.",
        )
    if insecure:
        raise UserError(
            "The kubeconfig disables verification of the server's certificate (insecure-skip-tls-verify).",
            "Remove that line and give the CA in certificate-authority-data.",
        )


def _check_user(user: kubeconfig.Mapping) -> None:
    if user.get("exec") is not None:
        raise UserError(
            "The kubeconfig starts a program to get its credential (exec), which is not allowed for a tenant.",
            _OWN_ACCOUNT,
        )
    if user.get("auth-provider") is not None:
        raise UserError("The kubeconfig uses an auth-provider, which is not supported.", _OWN_ACCOUNT)
    if any(user.get(field) not in (None, "", [], {}) for field in ("as", "as-uid", "as-groups", "as-user-extra")):
        raise UserError(
            "The kubeconfig uses impersonation, which is not allowed for a tenant.",
            "Use the credential of the account itself.",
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
        raise UserError(f"The kubeconfig names a file ({field}), which is not allowed for a tenant.", _FLATTEN)
    return certificates.decoded(data, field=f"{field}-data")


def _ca(cluster: kubeconfig.Mapping) -> str:
    """Return the CA bundle, or "" if there is none. `oc login` omits it for a publicly signed certificate."""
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
        raise UserError("The kubeconfig names a file (tokenFile), which is not allowed for a tenant.", _FLATTEN)
    if bool(certificate) != bool(key):
        missing = "client-key-data" if certificate else "client-certificate-data"
        raise UserError(
            f"The kubeconfig has an incomplete client certificate: {missing} is missing.",
            "Give both the certificate and its key.",
        )
    if certificate and token:
        raise UserError(
            "The kubeconfig carries more than one credential, so the identity is ambiguous.", "Keep one of them."
        )
    if certificate:
        chain, key_pem, life = certificates.client_pair(certificate, key)
        return replace(access, client_cert_pem=chain, client_key_pem=key_pem, issued=life.issued, expires=life.expires)
    if not token:
        raise UserError("The kubeconfig carries no credential: neither a token nor a client certificate.", _OWN_ACCOUNT)
    life = certificates.token_validity(token)
    return replace(access, token=certificates.checked_token(token), issued=life.issued, expires=life.expires)


def check_tls(access: Access) -> Access:
    """Check that OpenSSL accepts the certificates and key, which it may reject although they parse."""
    if not access.pair_pem and access.ca_pem in _ACCEPTED_CAS:
        return access
    try:
        access.tls_context()
    except ssl.SSLError:
        raise UserError(
            "The TLS library rejects the kubeconfig's certificates or key.",
            "Use certificates with a key that is long enough (RSA 2048 bit or P-256) "
            "and a current signature algorithm.",
        ) from None
    except OSError as error:
        raise temporary_file_error(error) from None
    _ACCEPTED_CAS.append(access.ca_pem)
    return access


def temporary_file_error(error: OSError) -> UserError:
    return UserError(
        f"A temporary file for the certificates can't be written: {error.strerror}.",
        "Free some space in /dev/shm if it exists, or set TMPDIR to a writable folder.",
    )
