"""Reads the common name of a client certificate. The ssl module only decodes peer certificates, so this parses DER."""

import re
import ssl

_FIRST = re.compile(r"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----", re.DOTALL)
_SEQUENCE, _SET, _VERSION = 0x30, 0x31, 0xA0
_COMMON_NAME = bytes.fromhex("0603550403")
"""The object identifier 2.5.4.3, with tag and length."""
_BMP_STRING = 0x1E

Element = tuple[int, bytes, bytes]
"""A DER element: its tag, its content, and its complete encoding."""


def common_name(pem: str) -> str:
    """Return the subject's common name in the first PEM certificate. If there are several, use the last, as Go does.

    Raises:
        ValueError: there is no certificate, it is not X.509, or its subject has no common name.

    """
    found = _FIRST.search(pem)
    if found is None:
        raise ValueError("no certificate")
    der = ssl.PEM_cert_to_DER_cert(found.group())
    names = [_text(tag, content) for tag, content in _subject(der)]
    if not names:
        raise ValueError("no common name")
    return names[-1]


def _subject(der: bytes) -> list[tuple[int, bytes]]:
    """The values of the subject's common names (RFC 5280, 4.1)."""
    (tag, certificate, _), *_ = _elements(der)
    (inner, to_be_signed, _), *_ = _elements(certificate)
    if (tag, inner) != (_SEQUENCE, _SEQUENCE):
        raise ValueError("no certificate")
    fields = _elements(to_be_signed)
    # version (left out in v1), serialNumber, signature, issuer, validity, subject
    subject = fields[5 if fields and fields[0][0] == _VERSION else 4 :][:1]
    values: list[tuple[int, bytes]] = []
    for _, names, _ in subject:
        for _, pairs, _ in _elements(names):
            for _, pair, _ in _elements(pairs):
                kind, value = _elements(pair)[:2]
                if kind[2] == _COMMON_NAME:
                    values.append(value[:2])
    return values


def _elements(data: bytes) -> list[Element]:
    """Parse a sequence of at least one DER element."""
    found: list[Element] = []
    at = 0
    while at < len(data) or not found:
        if len(data) - at < 2:
            raise ValueError("truncated")
        start, length = at + 2, data[at + 1]
        if length > 0x80:  # 0x80 itself is BER's indefinite length, which is rejected below
            start += length - 0x80
            length = int.from_bytes(data[at + 2 : start], "big")
        if data[at + 1] == 0x80 or start + length > len(data):
            raise ValueError("truncated")
        found.append((data[at], data[start : start + length], data[at : start + length]))
        at = start + length
    return found


def _text(tag: int, content: bytes) -> str:
    return content.decode("utf-16-be" if tag == _BMP_STRING else "utf-8")
