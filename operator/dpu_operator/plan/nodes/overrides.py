"""Parses ConfigMap env-overrides, in which administrators set NAME=VALUE lines under each DPU's node name."""

import re
from collections import Counter
from functools import cached_property

from dpu_operator.model.fields import map_at
from dpu_operator.model.kinds import Obj

ENV_OVERRIDES = "env-overrides"
TENANT_NODE_VARIABLE = "TENANT_K8S_NODE"

_VARIABLE = re.compile(r"(?:export\s+)?([A-Za-z_][A-Za-z0-9_]*)=(.*)")
_FILE_SUFFIX = re.compile(r"\.(?:env|txt|conf|cfg|properties|sh|ya?ml)$")
"""`kubectl create configmap --from-file` uses the file name as the key."""


def override_variables(overrides: Obj | None, dpu: str) -> dict[str, str]:
    """Return the variables that are set for a DPU. Quotes and `export` are optional."""
    return dict(_variables(overrides, dpu))


def contradictions(overrides: Obj | None, dpu: str) -> list[str]:
    """The variables that are set for a DPU more than once, to different values."""
    different = set(_variables(overrides, dpu))
    return sorted(name for name, count in Counter(name for name, _ in different).items() if count > 1)


def unreadable(overrides: Obj | None, dpu: str) -> tuple[str, str] | None:
    """Return a problem and its remedy if the DPU's key cannot be parsed. The problem is a phrase such as "has …"."""
    if dpu in map_at(overrides, "binaryData"):
        return (
            f"has {dpu} as binary data, because its file is not valid UTF-8",
            "Save the file as UTF-8, and recreate the ConfigMap",
        )
    lines = (line.strip() for line in _lines(overrides, dpu))
    wrong = next((line for line in lines if line and line[0] != "#" and not _VARIABLE.fullmatch(line)), "")
    return (f"has a line for {dpu} that is not NAME=VALUE: {wrong[:40]!r}", "Correct it") if wrong else None


class Misplaced:
    """Detects a tenant node that was written under a misspelled key or variable name."""

    def __init__(self, overrides: Obj | None) -> None:
        self._overrides = overrides
        self._keys = {*map_at(overrides, "data"), *map_at(overrides, "binaryData")}

    @cached_property
    def _keys_by_node(self) -> dict[str, str]:
        """The first key that matches each node name, ignoring case and a file extension."""
        return {_FILE_SUFFIX.sub("", key.lower()): key for key in sorted(self._keys, reverse=True)}

    def of(self, dpu: str) -> tuple[str, str] | None:
        """Return a problem and its remedy if the DPU's key or variable name is misspelled, or None."""
        for name, _ in _variables(self._overrides, dpu):
            if name != TENANT_NODE_VARIABLE and name.upper() == TENANT_NODE_VARIABLE:
                return f"sets {name} for {dpu}", f"Write {TENANT_NODE_VARIABLE}"
        near = {self._keys_by_node.get(dpu), self._keys_by_node.get(dpu.partition(".")[0]), TENANT_NODE_VARIABLE}
        key = min(self._keys & near, default="")
        if dpu in self._keys or not key:
            return None
        if key == TENANT_NODE_VARIABLE:
            return f"has the key {key}", f"Name that key {dpu}, and write {key}=<tenant node> under it"
        return f"has the key {key}", f"Name that key {dpu}, like the Node"


def _variables(overrides: Obj | None, dpu: str) -> list[tuple[str, str]]:
    found = []
    for line in _lines(overrides, dpu):
        match = _VARIABLE.fullmatch(line.strip())
        if match:
            value = match[2]
            quoted = len(value) > 1 and value[0] == value[-1] and value[0] in "'\""
            found.append((match[1], value[1:-1] if quoted else value))
    return found


def _lines(overrides: Obj | None, dpu: str) -> list[str]:
    text = map_at(overrides, "data").get(dpu)
    return text.removeprefix("\ufeff").split("\n") if isinstance(text, str) else []
