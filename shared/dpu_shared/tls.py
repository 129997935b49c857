"""TLS client contexts: trusted CAs and client certificates."""

import os
import ssl


def client_context(ca_pem: str, pair_pem: str = "") -> ssl.SSLContext:
    """Return a context that trusts only the given CAs.

    Args:
        ca_pem: one or more CA certificates.
        pair_pem: the client's key and certificate, if it presents one.

    Raises:
        ssl.SSLError: OpenSSL rejects the CA, certificate or key, for example as too weak. The error contains no
            secrets, but is not suitable for users.
        ValueError: there is no CA.

    """
    if not ca_pem.strip():  # Python would trust the system's CAs instead
        raise ValueError("no CA")
    context = _verify_like_go(ssl.create_default_context(cadata=ca_pem))
    if pair_pem:
        load_pair(context, pair_pem)
    return context


def system_context(more_ca_pem: str = "") -> ssl.SSLContext:
    """Return a context that trusts the system's CAs (or SSL_CERT_FILE) and the given ones.

    An unreadable CA is ignored. Verification of the server then fails, and the request reports that error.
    """
    context = _verify_like_go(ssl.create_default_context())
    if more_ca_pem:
        try:
            context.load_verify_locations(cadata=more_ca_pem)
        except (ssl.SSLError, ValueError):
            return _verify_like_go(ssl.create_default_context())
    return context


def _verify_like_go(context: ssl.SSLContext) -> ssl.SSLContext:
    """Verify certificates the way Go does, so that we trust the same servers as the other programs on a node.

    A certificate in the bundle is trusted even if its issuer is not, and old CAs may lack extensions that Python 3.13
    requires. TLS 1.2 is the minimum, even if Python would leave that to the system.
    """
    context.minimum_version = max(context.minimum_version, ssl.TLSVersion.TLSv1_2)
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


def load_pair(context: ssl.SSLContext, pem: str | bytes) -> None:
    """Load a private key and its certificate from one PEM string.

    Python can only load them from a path. An anonymous in-memory file keeps the key off the disk.

    Raises:
        ssl.SSLError: the key or certificate is invalid, or they do not match.

    """
    descriptor = os.memfd_create("pair", os.MFD_CLOEXEC)
    try:
        with os.fdopen(descriptor, "wb", closefd=False) as file:
            file.write(pem.encode() if isinstance(pem, str) else pem)
        # Without a password, OpenSSL would prompt for one on the terminal.
        context.load_cert_chain(f"/proc/self/fd/{descriptor}", password="")
    finally:
        os.close(descriptor)
