"""Saves and loads observations, for `dpu-agent observe -o json` and `dpu-agent plan --from`.

The document is `{"schemaVersion": 1, "world": {…}}`. Keys are the field names of `observation.py` in declaration order,
so the output is deterministic. Loading is strict, because a plan from a partly understood observation would look
complete. Unknown fields are rejected, and only fields added after the first release may be missing.
"""

import dataclasses
import enum
import json
import re
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from dpu_agent.model.observation import ADDED, RARE, Observation
from dpu_shared import json_text
from dpu_shared.errors import UserError

SCHEMA_VERSION = 1
_PCI = re.compile(r"(?:pci/)?(?:([0-9a-f]{4,}):)?([0-9a-f]{2}:[0-9a-f]{2}\.[0-7])")
_MAC = re.compile(r"[0-9a-f]{12}")
_MESSAGES = {"missing": "is missing", "unexpected_keyword_argument": "is an unknown field"}
_HINT = "Use a file written by `dpu-agent observe -o json` from this release."


def to_json(observation: Observation) -> str:
    """Serialize an observation as indented JSON with a final newline."""
    return json.dumps({"schemaVersion": SCHEMA_VERSION, "world": _plain(observation)}, indent=2) + "\n"


def from_json(text: str) -> Observation:
    """Parse the output of `to_json`, ignoring any shell prompts that were copied before and after it.

    Raises:
        UserError: the document is invalid, has another schema version, or has a field that is missing, unknown,
            duplicated or of the wrong type.

    """
    start = text.find("{")
    end = text.rfind("}") + 1
    if 0 <= start < end:  # keep the leading newlines, so that errors have the right line number
        text = "\n" * text.count("\n", 0, start) + text[start:end]
    document = json_text.parse(text, what="The observation", remedy=_HINT)
    if not isinstance(document, dict) or set(document) != {"schemaVersion", "world"}:
        raise UserError('The observation is not a JSON object with the keys "schemaVersion" and "world".', _HINT)
    version = document["schemaVersion"]
    if version != SCHEMA_VERSION or isinstance(version, bool):
        raise UserError(
            f"The observation has schema version {version!r}, but this program supports {SCHEMA_VERSION}.",
            "Use the release of the agent that wrote it.",
        )
    return _normalize_addresses(_read(document["world"]))


def _normalize_addresses(observation: Observation) -> Observation:
    """Normalize manually edited addresses to the kernel's format, because the planner compares them as strings."""
    functions = tuple(
        replace(
            function,
            address=_pci(function.address),
            ports=tuple(replace(port, hw_addr=_mac(port.hw_addr)) for port in function.ports),
        )
        for function in observation.functions
    )
    netdevs = tuple(replace(one, function=_pci(one.function), mac=_mac(one.mac)) for one in observation.netdevs)
    return replace(observation, functions=functions, netdevs=netdevs)


def _pci(text: str) -> str:
    """Normalize a PCI address: `03:00.0` and `pci/0000:03:00.0` become `0000:03:00.0`."""
    match = _PCI.fullmatch(text.lower())
    return f"{match[1] or '0000'}:{match[2]}" if match else text


def _mac(text: str) -> str:
    """Normalize a MAC address: `0C-42-A1-5B-20-00` and `0c42.a15b.2000` become `0c:42:a1:5b:20:00`."""
    digits = re.sub("[-:.]", "", text.lower())
    return ":".join(digits[i : i + 2] for i in range(0, 12, 2)) if _MAC.fullmatch(digits) else text


def _plain(value: Any) -> Any:
    if dataclasses.is_dataclass(value):
        fields = [(field, getattr(value, field.name)) for field in dataclasses.fields(value)]
        return {field.name: _plain(each) for field, each in fields if not _is_omitted(field, each)}
    if isinstance(value, tuple):
        return [_plain(each) for each in value]
    return str(value) if isinstance(value, enum.Enum) else value


def _is_omitted(field: "dataclasses.Field[Any]", value: Any) -> bool:
    return bool(field.metadata.get(RARE)) and value == field.default


def _read(world: Any) -> Observation:
    import pydantic  # noqa: PLC0415 - `dpu-agent observe` does not need it

    # A netdev's name need not be UTF-8, but pydantic's input must.
    data = json.dumps(world, ensure_ascii=False).encode(errors="replace")
    try:
        observation = pydantic.TypeAdapter(Observation).validate_json(data, strict=True, extra="forbid")
    except pydantic.ValidationError as error:
        first = error.errors()[0]
        where = "".join(f"[{part}]" if isinstance(part, int) else f".{part}" for part in first["loc"])
        what = _MESSAGES.get(first["type"]) or first["msg"].removeprefix("Input ")
        raise UserError(f"The observation is invalid: world{where} {what}.", _HINT) from None
    if missing := next(_defaulted(observation, world, "world"), None):
        raise UserError(f"The observation is invalid: {missing} is missing.", _HINT)
    return observation


def _defaulted(value: Any, data: Any, where: str) -> Iterator[str]:
    """Yield the fields that got their default, although every release writes them."""
    if isinstance(value, tuple):
        for index, each in enumerate(value):
            yield from _defaulted(each, data[index], f"{where}[{index}]")
    for field in dataclasses.fields(value) if dataclasses.is_dataclass(value) else ():
        if field.name in data:
            yield from _defaulted(getattr(value, field.name), data[field.name], f"{where}.{field.name}")
        elif ADDED not in field.metadata:
            yield f"{where}.{field.name}"
