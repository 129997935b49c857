"""Parses the diagnostics that `diagnose-dpu.sh` prints on a DPU."""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

_HTTP = re.compile(r"HTTP/1\.[01] (?P<status>[0-9]{3}).*?\r?\n\r?\n(?P<body>.*)", re.DOTALL)


@dataclass(frozen=True, slots=True)
class Diagnostics:
    """The parsed sections by name, and a message for each section that failed."""

    data: Mapping[str, Any] = field(default_factory=dict)
    missing: tuple[str, ...] = ()


def parse_diagnostics(text: str, mark: str) -> Diagnostics:
    """Split the script's output into sections and parse each one.

    Args:
        text: the complete output.
        mark: the token that starts each separator line.

    """
    data = {}
    missing = []
    for name, output, code in re.findall(rf"^{mark} ([\w-]+)\n(.*?)\n{mark} ([0-9]+)$", text, re.DOTALL | re.MULTILINE):
        if code != "0":
            missing.append(f"{name}: {_last_line(output) or f'exit code {code}'}")
            continue
        try:
            data[name] = rows(output) if name.startswith("ovsdb-") else _body(output)
        except ValueError as error:
            missing.append(f"{name}: {error}")
    if not data and not missing:
        missing.append("the output was truncated")
    return Diagnostics(data, tuple(missing))


def _last_line(output: str) -> str:
    return (output.strip().splitlines() or [""])[-1][:300]


def _body(output: str) -> Any:
    """Parse the JSON body of an HTTP response. The agent also sends one with HTTP 503, while it is working."""
    match = _HTTP.match(output)
    if match is None:
        raise ValueError("the agent did not respond")
    try:
        return json.loads(match["body"])
    except ValueError:
        raise ValueError(f"the agent returned HTTP {match['status']}") from None


def rows(output: str) -> list[dict[str, Any]]:
    """Parse an OVSDB table into one mapping per row.

    Raises:
        ValueError: the output is not a table.

    """
    match json.loads(output):
        case {"headings": [*headings], "data": [*found]}:
            return [dict(zip(headings, map(_plain, row), strict=False)) for row in found]
    raise ValueError("the output is not a table")


def _plain(value: Any) -> Any:
    """Convert an OVSDB value. RFC 7047 encodes sets, maps and UUIDs as [type, value]."""
    match value:
        case ["map", [*pairs]]:
            return {str(key): _plain(each) for key, each in pairs}
        case ["set", [*members]]:
            return [_plain(each) for each in members]
        case ["uuid", str(uuid)]:
            return uuid
    return value
