"""Removes secrets from objects and text. The result can be shared, and can still be read and rendered."""

import base64
import binascii
import hmac
import re
from collections.abc import Callable, Iterable
from functools import lru_cache
from itertools import pairwise
from typing import Any
from urllib.parse import quote

from dpu_operator.commands.gather.plan import encoded
from dpu_operator.commands.gather.plan.secret_patterns import (
    MARKED,
    may_be_secret,
    named_secrets,
    names_a_secret,
    without_secrets,
)
from dpu_operator.model.kinds import Obj

_DROPPED = ("kubectl.kubernetes.io/last-applied-configuration", "openshift.io/token-secret.value")
"""Annotations that repeat a whole object, or a token."""
_CERTIFICATES = re.compile(r"\s*(?:-----BEGIN CERTIFICATE-----[\sA-Za-z0-9+/=]+-----END CERTIFICATE-----\s*)+")
_COMMON = re.compile(r"[a-z0-9.-]*|[0-9]*")
"""Values that look like a namespace, a user name or a version, and so occur in many harmless places."""
_SHORT = 200
"""Shorter strings are cached, because objects repeat them: labels, reasons, names."""

# The lengths of known secrets that are searched for everywhere. Others are found only by name or format.
SHORTEST = 6
LONGEST = 4096


class Redaction:
    """Replaces each secret with a placeholder. Within one run, equal secrets get the same placeholder.

    Args:
        key: a random key for this run, so a guessed secret cannot be checked against its placeholder.
        known: secrets to remove wherever they occur, whatever their format.
        hide: an additional transformation of each string, such as hiding names.

    """

    def __init__(self, key: bytes, known: Iterable[str] = (), hide: Callable[[str], str] | None = None) -> None:
        self._key = key
        self._hide = hide
        spellings = {each for secret in known for each in _spellings(secret) if each}
        self._known = sorted(spellings, key=lambda each: (-len(each), each))
        self._cached = lru_cache(maxsize=1 << 16)(self._redact)

    def mark(self, secret: str) -> str:
        """Return the placeholder for a secret."""
        if re.fullmatch(MARKED, secret):
            return secret
        return f"redacted-{hmac.digest(self._key, secret.strip().encode(errors='replace'), 'sha256').hex()[:12]}"

    def text(self, text: str) -> str:
        """Redact a string, including any encoded content in it."""
        return self._cached(text) if len(text) < _SHORT else self._redact(text)

    def _redact(self, text: str) -> str:
        return encoded.change_encoded(self._plain(text), self._plain, self.mark)

    def _plain(self, text: str) -> str:
        for secret in self._known:
            if secret in text:
                text = text.replace(secret, self.mark(secret))
        text = without_secrets(text, self.mark)
        return self._hide(text) if self._hide else text

    def data(self, value: Any) -> Any:
        """Redact an object or any other data. A valid object remains valid."""
        if isinstance(value, str):
            return self.text(value)
        if isinstance(value, list):
            return self._items(value)
        if isinstance(value, dict):
            return self._mapping(value)
        return value

    def _items(self, items: list[Any]) -> list[Any]:
        """Redact a list. It may be a command line, in which an option such as --password is followed by a secret."""
        found = [self.data(item) for item in items]
        for index, (option, value) in enumerate(pairwise(items), 1):
            if isinstance(value, str) and _is_secret_option(option) and may_be_secret(value):
                found[index] = self.mark(value)
        return found

    def _mapping(self, mapping: Obj) -> Obj:
        found: Obj = {}
        is_secret = mapping.get("kind") == "Secret"
        for key, value in mapping.items():
            if key in _DROPPED:
                continue
            name = mapping.get("name") if key == "value" else key
            if is_secret and key in ("data", "stringData") and isinstance(value, dict):
                found[key] = {self.text(each): self._secret(value[each], encodes=key == "data") for each in value}
            # Ignore an annotation's domain: auth.openshift.io/certificate-not-after is not a secret.
            elif isinstance(value, str | list) and names_a_secret(str(name).rpartition("/")[2]):
                found[self.text(key)] = self._named(value)
            else:
                found[self.text(key)] = self.data(value)
        return found

    def _named(self, value: Any) -> Any:
        """Redact a value whose key suggests a secret, such as `password`. It may be a string or a list of strings."""
        if isinstance(value, list):
            return [self._named(item) for item in value]
        return self.mark(value) if isinstance(value, str) and may_be_secret(value) else self.data(value)

    def _secret(self, value: Any, *, encodes: bool) -> str:
        """Redact a value of a Secret. Certificates are kept, because they are public and show when they expire."""
        plain = decoded(str(value)) if encodes else str(value)
        shown = self.text(plain) if _CERTIFICATES.fullmatch(plain) else self.mark(plain)
        return base64.b64encode(shown.encode()).decode() if encodes else shown


def _is_secret_option(word: Any) -> bool:
    return isinstance(word, str) and word.startswith("-") and "=" not in word and names_a_secret(word)


def decoded(value: str) -> str:
    """Decode a value in a Secret's `data`. Invalid base64 is returned unchanged."""
    try:
        return base64.b64decode(value, validate=True).decode("utf-8", "replace")
    except (binascii.Error, ValueError):
        return value


def secret_values(secret: Obj) -> set[str]:
    """Return the strings of a Secret to redact everywhere: its values, and any named secrets inside them."""
    values = {key: decoded(str(value)) for key, value in (secret.get("data") or {}).items()}
    values |= {key: str(value) for key, value in (secret.get("stringData") or {}).items()}
    found = {
        value.strip() for key, value in values.items() if names_a_secret(key) or not _COMMON.fullmatch(value.strip())
    }
    found |= {named.strip() for value in values.values() for named in named_secrets(value)}
    return {each for each in found if SHORTEST <= len(each) <= LONGEST and not _CERTIFICATES.fullmatch(each)}


def _spellings(secret: str) -> tuple[str, ...]:
    """Return the secret in plain, URL-encoded and base64 form."""
    raw = secret.encode(errors="replace")
    return secret, quote(raw, safe=""), base64.b64encode(raw).decode().rstrip("=")
