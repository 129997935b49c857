"""Parses, validates and edits ovnkube.conf, preserving the lines that are not changed.

ovnkube reads it with Go's gcfg, in git-config format: names are case-insensitive, the last value of a key wins, and
repeated sections are merged. An unknown key only causes a warning, but an invalid value is fatal.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache

from dpu_shared.errors import UserError

_SECTION = re.compile(r'\[\s*([A-Za-z][A-Za-z0-9.-]*)(?:\s+"((?:[^"\\]|\\.)*)")?\s*\]\s*(?:[;#].*)?')
_SETTING = re.compile(r"([A-Za-z][A-Za-z0-9_-]*)\s*(?:=(.*))?", re.DOTALL)
_CONTROL = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f]")
_ESCAPES = {"n": "\n", "t": "\t", "b": "\b", '"': '"', "\\": "\\"}
_REMEDY = "Check ConfigMap ovnkube-config in the tenant, which its cluster-network-operator writes."

Key = tuple[str, str]
"""A section name and a key name, both in lower case."""


@dataclass(frozen=True, slots=True)
class ConfLine:
    """One logical line: its original text, its section, and its key and value if it is a setting."""

    text: str
    section: str
    key: str = ""
    value: str = ""


LONGEST = 256 * 1024
"""Maximum length in characters. A real file has about 2,000."""
LINE_LIMIT = 5_000
"""Maximum number of lines. A real file has fewer than 100, and each plan goes through them several times."""


@lru_cache(maxsize=4)
def parse(text: str) -> tuple[ConfLine, ...]:
    """Parse a configuration into lines.

    Raises:
        UserError: it has a syntax error that ovnkube would also reject, or it exceeds LONGEST or LINE_LIMIT.

    """
    if len(text) > LONGEST:
        raise UserError(
            f"The tenant's ovnkube.conf has {len(text)} characters, but no more than {LONGEST} are allowed.",
            _REMEDY,
        )
    if text.count("\n") > LINE_LIMIT:
        raise UserError(
            f"The tenant's ovnkube.conf has more than {LINE_LIMIT} lines, which is the operator's limit.",
            _REMEDY,
        )
    lines: list[ConfLine] = []
    section = ""
    for number, raw in _logical_lines(text):
        bare = raw.strip()
        if not bare or bare[0] in ";#":
            lines.append(ConfLine(raw, section))
        elif head := _SECTION.fullmatch(bare):
            section = head[1].lower() + (f".{head[2]}" if head[2] is not None else "")
            lines.append(ConfLine(raw, section))
        elif section and not _CONTROL.search(bare) and (found := _setting(bare)):
            lines.append(ConfLine(raw, section, *found))
        else:
            raise UserError(
                f"Line {number} of the tenant's ovnkube.conf is not a section header, a setting or a comment.",
                _REMEDY,
            )
    return tuple(lines)


def values(lines: Iterable[ConfLine]) -> dict[Key, str]:
    """Return the last value of each key."""
    return {(line.section, line.key): line.value for line in lines if line.key}


def render(lines: Iterable[ConfLine], added: Mapping[str, Mapping[str, str]]) -> str:
    """Format the lines, followed by the added settings, which take precedence because they come last."""
    parts = [line.text for line in lines]
    while parts and not parts[-1].strip():
        parts.pop()
    for section, settings in added.items():
        if settings:
            parts += ["", f"[{section}]", *(f"{key}={_quoted(value)}" for key, value in settings.items())]
    return "\n".join(parts) + "\n"


def _logical_lines(text: str) -> Iterable[tuple[int, str]]:
    pending: list[str] = []
    first = 0
    for number, raw in enumerate(text.split("\n"), start=1):
        first = first or number
        pending.append(raw)
        comment = len(pending) == 1 and raw.lstrip()[:1] in (";", "#")
        slashes = len(raw.rstrip("\r")) - len(raw.rstrip("\r").rstrip("\\"))
        if comment or slashes % 2 == 0:
            yield first, "\n".join(pending)
            pending = []
            first = 0
    if pending:
        yield first, "\n".join(pending)


def _setting(text: str) -> tuple[str, str] | None:
    found = _SETTING.fullmatch(text)
    if not found:
        return None
    value = "true" if found[2] is None else _unquoted(found[2])
    return None if value is None else (found[1].lower(), value)


def _unquoted(text: str) -> str | None:
    """Remove quotes, escapes and a trailing comment from a value. Return None if a quote or escape is invalid."""
    out: list[str] = []
    spaces = ""
    quoted = False
    chars = iter(text.replace("\r", "").replace("\\\n", ""))
    for char in chars:
        piece = char
        if char == "\\":
            piece = _ESCAPES.get(next(chars, ""), "")
            if not piece:
                return None
        elif char == "\n":
            return None
        elif char == '"':
            quoted = not quoted
            piece = ""
        elif not quoted and char in ";#":
            break
        elif not quoted and char in " \t":
            spaces += char if out else ""
            continue
        out.append(spaces + piece)
        spaces = ""
    return None if quoted else "".join(out)


def _quoted(value: str) -> str:
    if re.fullmatch(r"[A-Za-z0-9_./:-]+", value):
        return value
    escaped = value.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n").replace("\t", "\\t")
    return f'"{escaped}"'


DIGIT_LIMIT = 18
"""Maximum digits of a number in the tenant's settings. That fits ovnkube's 64 bits; `int()` fails at 4,300."""

_ELECTION = {"election-lease-duration", "election-renew-deadline", "election-retry-period"}
_NUMBERS = {
    "clustermgrha": _ELECTION,
    "default": {
        "mtu",
        "routable-mtu",
        "conntrack-zone",
        "inactivity-probe",
        "openflow-probe",
        "ofctrl-wait-before-clear",
        "db-txn-timeout",
    },
    "kubernetes": {"cert-duration"},
    "logging": {"loglevel", "logfile-maxsize", "logfile-maxbackups", "logfile-maxage", "acl-logging-rate-limit"},
    "masterha": _ELECTION,
    "ovnkubenode": {"dpu-node-lease-renew-interval", "dpu-node-lease-duration", "routing-table-id-start"},
    "ovnkubernetesfeature": {"egressip-node-healthcheck-port", "egressip-reachability-total-timeout"}
    | {"udn-deletion-grace-period"},
}
"""Integer settings. This includes durations: in this file they are nanoseconds, and `30s` is an error."""
_UNSIGNED = {
    "bgp-managed": {"as-number"},
    "default": {"encap-port", "lflow-cache-limit", "lflow-cache-limit-kb"},
    "gateway": {"vlan-id"},
    "hybridoverlay": {"hybrid-overlay-vxlan-port"},
    "ipfix": {"sampling", "cache-max-flows", "cache-active-timeout"},
    "ovnnorth": {"election-timer"},
    "ovnsouth": {"election-timer"},
}
_BOOLEANS = {
    "default": {"enable-lflow-cache", "enable-udp-aggregation", "monitor-all"},
    "gateway": {"nodeport", "disable-snat-multiple-gws", "disable-forwarding", "disable-pkt-mtu-check", "single-node"}
    | {"allow-no-uplink"},
    "hybridoverlay": {"enabled"},
    "kubernetes": {"ovn-empty-lb-events", "disable-requestedchassis", "metrics-enable-pprof"},
    "metrics": {"export-ovs-metrics", "enable-pprof", "enable-config-duration", "enable-scale-metrics"}
    | {"enable-eip-scale-metrics"},
    "ovnkubenode": {"simulate-dpu", "disable-ovn-iface-id-ver"},
    "ovnkubernetesfeature": {"allow-icmp-network-policy"},
}
_BOOLEAN_VALUES = ("true", "yes", "on", "1", "false", "no", "off", "0")
"""The values that gcfg accepts as booleans."""


def is_number(text: str) -> bool:
    """Return whether the string is an unsigned decimal number of at most DIGIT_LIMIT digits."""
    return len(text) <= DIGIT_LIMIT and text.isascii() and text.isdecimal()


def fits(section: str, key: str, value: str) -> bool:
    """Return whether ovnkube can parse this value. Any value is accepted for an unknown key."""
    if key in _NUMBERS.get(section, ()):
        return is_number(value[1:] if value.startswith(("+", "-")) else value)
    if key in _UNSIGNED.get(section, ()):
        return is_number(value)
    if key in _BOOLEANS.get(section, ()) or (section == "ovnkubernetesfeature" and key.startswith("enable-")):
        return value.lower() in _BOOLEAN_VALUES
    if (section, key) == ("gateway", "mode"):
        return value in ("shared", "local", "")
    return True


_REQUIRED = (("default", "cluster-subnets"), ("kubernetes", "service-cidrs"))
"""Without these, newer releases exit, and older ones use defaults that differ from the tenant's."""


def check(lines: Sequence[ConfLine]) -> None:
    """Reject a configuration that would crash ovnkube at startup, so working pods are not replaced by failing ones."""
    given = values(lines)
    for section, key in _REQUIRED:
        if not given.get((section, key)):
            raise UserError(
                f"The tenant's ovnkube.conf has no {key} in [{section}].",
                _REMEDY,
            )
    for line in lines:
        if line.key and not fits(line.section, line.key, line.value):
            raise UserError(
                f"The tenant's ovnkube.conf has a value that ovnkube can't read: [{line.section[:40]}] "
                f"{line.key[:60]} is {line.value[:40]!r}.",
                _REMEDY,
            )
