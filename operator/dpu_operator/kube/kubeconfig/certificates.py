"""Checks the certificates, keys and tokens of a kubeconfig without using them."""

import base64
import binascii
import datetime as dt
import json
import re
from typing import Any, NamedTuple

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat

from dpu_shared.errors import UserError

KEY_LIMIT = 32 * 1024
"""Maximum size of a private key's PEM, in bytes. It bounds the time for parsing."""

_TOKEN = re.compile(r"[\x21-\x7e]+")


def decoded(text: str, *, field: str) -> bytes:
    """Decode a base64 field. Like kubectl, allow line breaks in it.

    Raises:
        UserError: it is not valid base64.

    """
    try:
        return base64.b64decode("".join(text.split()), validate=True)
    except (binascii.Error, ValueError):
        raise UserError(
            f"The kubeconfig's {field} is not valid base64.",
            "Create the file again, for example with `kubectl config view --raw --flatten`.",
        ) from None


def ca_bundle(raw: bytes, *, require_ca: bool = True) -> str:
    """Return the certificates as PEM, without any other text between them.

    Raises:
        UserError: they are not PEM certificates, or `require_ca` is set and none of them is a CA.

    """
    certificates = _certificates(raw, field="certificate-authority-data")
    if require_ca and not any(_is_ca(certificate) for certificate in certificates):
        raise UserError(
            "The kubeconfig's certificate-authority-data contains no CA certificate.",
            "Put the certificate there that signed the API server's certificate.",
        )
    return _pem(certificates)


class Validity(NamedTuple):
    """A credential's validity period in UTC. A bound is None if the credential does not state it."""

    issued: dt.datetime | None = None
    expires: dt.datetime | None = None


def client_pair(certificate: bytes, key: bytes) -> tuple[str, str, Validity]:
    """Return a client's certificate chain and key as PEM, and the certificate's validity period.

    An expired certificate is accepted; the caller reports the expiry.

    Raises:
        UserError: the certificate or the key does not parse, the key is encrypted, or the two do not match.

    """
    chain = _certificates(certificate, field="client-certificate-data")
    private = _private_key(key)
    from_key = private.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    try:
        from_certificate = chain[0].public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    except (ValueError, UnsupportedAlgorithm):
        from_certificate = b""
    if from_key != from_certificate:
        raise UserError(
            "The kubeconfig's client key does not belong to its client certificate.",
            "Take certificate and key from the same place.",
        )
    key_pem = private.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()
    return _pem(chain), key_pem, Validity(chain[0].not_valid_before_utc, chain[0].not_valid_after_utc)


def checked_token(token: str) -> str:
    """Return the token if it is safe to use in an HTTP header.

    Raises:
        UserError: it is still encoded or quoted, or has characters other than visible ASCII, which could inject a
            header.

    """
    if token.startswith("ZXlK") and "." not in token:  # "eyJ", with which a JWT begins
        raise UserError(
            "The kubeconfig's token is still in base64, as a Secret's data has it.", "Decode it once, with `base64 -d`."
        )
    if token[:1] in ("'", '"') and token[:1] == token[-1:]:
        raise UserError("The kubeconfig's token has quotes inside of its value.", "Remove the inner ones.")
    if not _TOKEN.fullmatch(token):
        raise UserError(
            "The kubeconfig's token contains spaces, line breaks or other invalid characters.",
            "Copy the token again, without a line break at its end.",
        )
    return token


def token_claims(token: str) -> dict[str, Any]:
    """Return a JWT's claims without verifying its signature, or {} if the token is not a JWT."""
    return _token_part(token, 1)


def token_key_id(token: str) -> str:
    """Return the ID of the key that a JWT claims to be signed with, or ''."""
    key = _token_part(token, 0).get("kid")
    return key if isinstance(key, str) else ""


def _token_part(token: str, index: int) -> dict[str, Any]:
    parts = token.split(".")
    part = parts[index] if len(parts) == 3 else ""
    part = part.replace("-", "+").replace("_", "/")  # Python 3.15 deprecates + and / in `urlsafe_b64decode`
    try:
        fields = json.loads(base64.b64decode(part + "=" * (-len(part) % 4)))
    except (ValueError, RecursionError):
        return {}
    return fields if isinstance(fields, dict) else {}


def token_validity(token: str) -> Validity:
    """Return the validity period that a token claims."""
    claims = token_claims(token)
    return Validity(_timestamp(claims.get("iat")), _timestamp(claims.get("exp")))


def _timestamp(seconds: object) -> dt.datetime | None:
    if not isinstance(seconds, int | float):
        return None
    try:
        return dt.datetime.fromtimestamp(float(seconds), dt.UTC)
    except (ValueError, OverflowError, OSError):
        return None


def _certificates(raw: bytes, *, field: str) -> list[x509.Certificate]:
    try:
        return x509.load_pem_x509_certificates(raw)
    except (ValueError, x509.InvalidVersion):
        raise _double_encoding_error(raw, field) or UserError(
            f"The kubeconfig's {field} does not contain a readable PEM certificate.",
            "Encode the whole PEM file, with its BEGIN and END lines, as base64.",
        ) from None


def _double_encoding_error(raw: bytes, field: str) -> UserError | None:
    """Return an error if the PEM was base64-encoded twice, which happens when it is copied from a Secret."""
    try:
        inner = base64.b64decode(b"".join(raw.split()), validate=True)
    except (binascii.Error, ValueError):
        return None
    if b"-----BEGIN " not in inner:
        return None
    return UserError(f"The kubeconfig's {field} is base64-encoded twice.", "Decode it once, with `base64 -d`.")


def _is_ca(certificate: x509.Certificate) -> bool:
    try:
        return certificate.extensions.get_extension_for_class(x509.BasicConstraints).value.ca
    except x509.ExtensionNotFound:
        return certificate.version is x509.Version.v1
    except (ValueError, x509.DuplicateExtension, x509.UnsupportedGeneralNameType):
        return False


def _private_key(raw: bytes) -> PrivateKeyTypes:
    failure = _double_encoding_error(raw, "client-key-data") or UserError(
        "The kubeconfig's client-key-data does not contain a readable PEM private key.",
        "Encode the whole PEM file of the key, without a password, as base64.",
    )
    if len(raw) > KEY_LIMIT:
        raise failure
    try:
        # Validating a huge RSA key would take minutes. The caller checks that it matches the certificate.
        return serialization.load_pem_private_key(raw, password=None, unsafe_skip_rsa_key_validation=True)
    except TypeError:
        raise UserError(
            "The kubeconfig's client key is protected by a password.", "Use a key that is not encrypted."
        ) from None
    except (ValueError, UnsupportedAlgorithm):
        raise failure from None


def _pem(certificates: list[x509.Certificate]) -> str:
    return "".join(certificate.public_bytes(Encoding.PEM).decode() for certificate in certificates)
