"""ConfigMap env-overrides: what people set for a DPU, one key for each DPU's node name, with lines NAME=VALUE."""

import re
from collections import Counter
from functools import cached_property

from dpu_operator.kinds import Obj
from dpu_operator.model.fields import map_at

ENV_OVERRIDES = "env-overrides"
TENANT_NODE_VARIABLE = "TENANT_K8S_NODE"

_VARIABLE = re.compile(r"(?:export\s+)?([A-Za-z_][A-Za-z0-9_]*)=(.*)")
_FILE_SUFFIX = re.compile(r"\.(?:env|txt|conf|cfg|properties|sh|ya?ml)$")
"""`kubectl create configmap --from-file` makes a key of a file's name."""


def override_variables(overrides: Obj | None, dpu: str) -> dict[str, str]:
    """What env-overrides sets for a DPU: lines NAME=VALUE, with or without quotes and `export`."""
    return dict(_variables(overrides, dpu))


def contradictions(overrides: Obj | None, dpu: str) -> list[str]:
    """The variables that are set for a DPU more than once, to different values."""
    different = set(_variables(overrides, dpu))
    return sorted(name for name, count in Counter(name for name, _ in different).items() if count > 1)


def unreadable(overrides: Obj | None, dpu: str) -> tuple[str, str] | None:
    """What of a DPU's key can't be read, as the end of a sentence about the ConfigMap, and what to do; None where all can."""
    if dpu in map_at(overrides, "binaryData"):
        return (
            f"has {dpu} as binary data, since its file is no UTF-8",
            "Save the file as UTF-8, and make the ConfigMap anew",
        )
    said = (line.strip() for line in _lines(overrides, dpu))
    wrong = next((line for line in said if line and line[0] != "#" and not _VARIABLE.fullmatch(line)), "")
    return (f"has a line for {dpu} that is not NAME=VALUE: {wrong[:40]!r}", "Correct it") if wrong else None


class Misplaced:
    """Where the tenant nodes of DPUs may have been written, while nobody looks there."""

    def __init__(self, overrides: Obj | None) -> None:
        self._overrides = overrides
        self._keys = {*map_at(overrides, "data"), *map_at(overrides, "binaryData")}

    @cached_property
    def _meant(self) -> dict[str, str]:
        """Node → the first key that is its name but for capitals or a file's suffix."""
        return {_FILE_SUFFIX.sub("", key.lower()): key for key in sorted(self._keys, reverse=True)}

    def of(self, dpu: str) -> tuple[str, str] | None:
        """The same two as of `unreadable`."""
        for name, _ in _variables(self._overrides, dpu):
            if name != TENANT_NODE_VARIABLE and name.upper() == TENANT_NODE_VARIABLE:
                return f"sets {name} for {dpu}", f"Write {TENANT_NODE_VARIABLE}"
        near = {self._meant.get(dpu), self._meant.get(dpu.partition(".")[0]), TENANT_NODE_VARIABLE}
        key = min(self._keys & near, default="")
        if dpu in self._keys or not key:
            return None
        if key == TENANT_NODE_VARIABLE:
            return f"has the key {key}", f"Name that key {dpu}, and write {key}=<tenant node> under it"
        return f"has the key {key}", f"Name that key {dpu}, as the Node is called"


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
