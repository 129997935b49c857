"""TLS client contexts: trusted CAs and client certificates."""

import os
import ssl
from contextlib import AbstractContextManager, ExitStack, suppress
from pathlib import Path

_OPEN_FILES = "/proc/self/fd"
_TMPFS = "/dev/shm"  # noqa: S108 - only the parent of a private folder
_CA_BUNDLES = (
    "/etc/ssl/certs/ca-certificates.crt",  # Debian, Ubuntu
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  # Fedora, RHEL
    "/etc/ssl/ca-bundle.pem",  # SUSE
    "/etc/ssl/cert.pem",  # macOS, Alpine
)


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
    context = _default_context()
    if more_ca_pem:
        try:
            context.load_verify_locations(cadata=more_ca_pem)
        except (ssl.SSLError, ValueError):
            return _default_context()
    return context


def system_ca_file() -> str:
    """Return the path in SSL_CERT_FILE, or else that of the operating system's CA bundle, or else that of Python's."""
    if "SSL_CERT_FILE" in os.environ:
        return os.environ["SSL_CERT_FILE"]
    readable = (path for path in _CA_BUNDLES if os.access(path, os.R_OK))
    return next(readable, ssl.get_default_verify_paths().openssl_cafile)


def _default_context() -> ssl.SSLContext:
    """Return a context with the operating system's CAs, even if Python brings its own OpenSSL.

    conda's OpenSSL has a separate bundle, which lacks a company's CAs. That of python.org for macOS has none.
    """
    context = ssl.create_default_context()
    loaded = ssl.get_default_verify_paths().cafile
    bundle = system_ca_file()
    with suppress(OSError):
        if not (loaded and Path(loaded).samefile(bundle)):
            context.load_verify_locations(cafile=bundle)
    return _verify_like_go(context)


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

    Python can only load them from a path. An anonymous in-memory file keeps the key off the disk, and needs no
    writable file system. If the platform has no such files, the key is in a `private_folder` while it is loaded.

    Raises:
        ssl.SSLError: the key or certificate is invalid, or they do not match.
        OSError: a temporary file is needed, but can't be written.

    """
    content = pem.encode() if isinstance(pem, str) else pem
    with ExitStack() as cleanup:
        path = _memory_file(content, cleanup)
        if path is None:
            path = Path(cleanup.enter_context(private_folder()), "pair.pem")
            path.touch(mode=0o600, exist_ok=False)
            path.write_bytes(content)
        # Without a password, OpenSSL would prompt for one on the terminal.
        context.load_cert_chain(path, password="")


def private_folder() -> AbstractContextManager[str]:
    """Create a temporary folder for keys that only this user can enter. It is in memory if the platform allows."""
    import tempfile  # noqa: PLC0415 - importing it slows down the agent's start

    try:
        return tempfile.TemporaryDirectory(dir=_TMPFS)
    except OSError:
        return tempfile.TemporaryDirectory()


def _memory_file(content: bytes, cleanup: ExitStack) -> Path | None:
    """Return the path of a new anonymous file, or None if this Python or this system can't provide one."""
    create = getattr(os, "memfd_create", None)  # missing on macOS, and in builds for an old glibc such as conda's
    if create is None:
        return None
    try:
        descriptor = create("pair")  # close-on-exec by default
    except OSError:
        return None
    file = cleanup.enter_context(os.fdopen(descriptor, "wb"))
    file.write(content)
    file.flush()
    path = Path(_OPEN_FILES, str(descriptor))
    return path if os.access(path, os.R_OK) else None
