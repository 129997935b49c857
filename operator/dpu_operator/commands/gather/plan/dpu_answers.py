"""What a DPU has answered to `ask-dpu.sh`, taken apart."""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

_HTTP = re.compile(r"HTTP/1\.[01] (?P<status>[0-9]{3}).*?\r?\n\r?\n(?P<body>.*)", re.DOTALL)


@dataclass(frozen=True, slots=True)
class Answers:
    """The answers by name, as data, and a sentence for each that is missing."""

    data: Mapping[str, Any] = field(default_factory=dict)
    missing: tuple[str, ...] = ()


def answers(text: str, mark: str) -> Answers:
    """The answers in what was printed.

    Args:
        text: all of it.
        mark: the word that begins the lines between answers.

    """
    data, missing = {}, []
    for name, said, code in re.findall(rf"^{mark} ([\w-]+)\n(.*?)\n{mark} ([0-9]+)$", text, re.DOTALL | re.MULTILINE):
        if code != "0":
            missing.append(f"{name}: {_last_line(said) or f'exit code {code}'}")
            continue
        try:
            data[name] = rows(said) if name.startswith("ovsdb-") else _body(said)
        except ValueError as error:
            missing.append(f"{name}: {error}")
    if not data and not missing:
        missing.append("its answers were cut off")
    return Answers(data, tuple(missing))


def _last_line(said: str) -> str:
    return (said.strip().splitlines() or [""])[-1][:300]


def _body(said: str) -> Any:
    """The JSON of an HTTP answer; 503 has it, too, while the agent is at work."""
    match = _HTTP.match(said)
    if match is None:
        raise ValueError("the agent does not answer")
    try:
        return json.loads(match["body"])
    except ValueError:
        raise ValueError(f"the agent answers with HTTP {match['status']}") from None


def rows(said: str) -> list[dict[str, Any]]:
    """A table of Open vSwitch's database, with each row as a mapping.

    Raises:
        ValueError: it is none.

    """
    match json.loads(said):
        case {"headings": [*headings], "data": [*found]}:
            return [dict(zip(headings, map(_plain, row), strict=False)) for row in found]
    raise ValueError("that is no table")


def _plain(value: Any) -> Any:
    """RFC 7047 has sets and maps as lists with their kind in front."""
    match value:
        case ["map", [*pairs]]:
            return {str(key): _plain(each) for key, each in pairs}
        case ["set", [*members]]:
            return [_plain(each) for each in members]
        case ["uuid", str(uuid)]:
            return uuid
    return value
