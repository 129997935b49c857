"""Applies OpenShift's TLS security profile to the operator's own servers."""

import ssl

from dpu_operator.model.kinds import Obj

CIPHERS = {
    "Old": "ECDHE+AESGCM:ECDHE+CHACHA20:ECDHE+AES:kRSA+AES:!AESCCM",
    "Intermediate": "ECDHE+AESGCM:ECDHE+CHACHA20",
    "Modern": "",
}
"""Each profile's TLS 1.2 ciphers, in OpenSSL's notation. The TLS 1.3 ciphers are not configurable."""


def restrict(context: ssl.SSLContext, profile: Obj) -> None:
    """Restrict a server to a TLS security profile. The minimum is TLS 1.2, because OpenSSL rejects older versions.

    Args:
        context: the server's TLS context.
        profile: `spec.tlsSecurityProfile` of the APIServer `cluster`. {} means Intermediate.

    """
    kind = profile.get("type") or "Intermediate"
    custom = (kind == "Custom" and profile.get("custom")) or {}
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    try:
        context.set_ciphers(CIPHERS.get(kind, ":".join(custom.get("ciphers") or ())))
    except ssl.SSLError:  # none of them is for TLS 1.2
        context.minimum_version = ssl.TLSVersion.TLSv1_3
    if custom.get("minTLSVersion") == "VersionTLS13":
        context.minimum_version = ssl.TLSVersion.TLSv1_3
