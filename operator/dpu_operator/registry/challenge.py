"""Parses the WWW-Authenticate header, with which a registry requests authentication (RFC 9110 §11.6.1)."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

# Not `\s*,?\s*`: that takes quadratic time on a run of spaces.
_SCHEME = re.compile(r"\s*(?:,\s*)?([A-Za-z]+)(?=\s|,|$)")
_PARAMETER = re.compile(r"""\s*(?:,\s*)?([A-Za-z_-]+)\s*=\s*(?:"((?:[^"\\]|\\.)*)"|([^\s,"]+))""")


@dataclass(frozen=True, slots=True)
class Challenge:
    """An authentication scheme (`bearer` or `basic`) and its parameters."""

    scheme: str
    parameters: Mapping[str, str] = field(default_factory=dict)


def parse(headers: Iterable[str]) -> tuple[Challenge, ...]:
    """Return the challenges in these headers. Parsing of a header stops at the first invalid part."""
    found: list[Challenge] = []
    for header in headers:
        position = 0
        while (scheme := _SCHEME.match(header, position)) is not None:
            position = scheme.end()
            parameters: dict[str, str] = {}
            while (parameter := _PARAMETER.match(header, position)) is not None:
                position = parameter.end()
                quoted = parameter[2]
                value = parameter[3] if quoted is None else re.sub(r"\\(.)", r"\1", quoted)
                parameters[parameter[1].lower()] = value
            found.append(Challenge(scheme[1].lower(), parameters))
    return tuple(found)


def choose(challenges: Iterable[Challenge]) -> Challenge | None:
    """Choose the challenge to respond to. Like container engines, prefer a token to a password."""
    by_scheme = {challenge.scheme: challenge for challenge in challenges}
    return by_scheme.get("bearer") or by_scheme.get("basic")
