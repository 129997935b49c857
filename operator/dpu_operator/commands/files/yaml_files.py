"""Reads documents and Kubernetes objects from YAML and JSON files, whether hand-written or saved by `oc`."""

import json
import re
from collections.abc import Container, Iterator
from pathlib import Path
from typing import Any

import yaml

from dpu_operator.commands.files import yaml_limits
from dpu_operator.commands.files.unneeded import blank_unneeded
from dpu_operator.model.fields import dig, text_at
from dpu_operator.model.kinds import Obj
from dpu_shared.errors import UserError
from dpu_shared.yaml_loader import NestingError, SafeLoader, yaml_errors

_MERGE = "tag:yaml.org,2002:merge"
_AS_TEXT = ("tag:yaml.org,2002:timestamp", "tag:yaml.org,2002:value")
"""Values that stay strings, as in the API server: timestamps, and the lone `=` that some CRDs contain."""
_STRING_MAPS = (
    ("metadata", "labels"),
    ("metadata", "annotations"),
    ("spec", "nodeSelector", "matchLabels"),
    ("spec", "machineConfigSelector", "matchLabels"),
)


def documents(
    path: Path,
    *,
    limit: int | None = None,
    kinds: Container[str] | None = None,
    namespaces: Container[str] | None = None,
) -> list[Any]:
    """Parse all documents of a file.

    Args:
        path: the file to read.
        limit: its maximum size in bytes, or None for no limit.
        kinds: the kinds that are needed. Other objects may be skipped without being checked.
        namespaces: the namespaces that are needed. Used only together with `kinds`.

    Raises:
        UserError: the file can't be read, exceeds a limit, or is not valid YAML; the message says in which line.

    """
    text = _read(path, limit)
    try:
        found, rest = _json_documents(text)
        rest = rest if kinds is None else blank_unneeded(rest, kinds, namespaces)
        yaml_limits.check_json(found)
        yaml_limits.check_yaml(rest)
        with yaml_errors():
            return found + list(yaml.load_all(rest, Loader=_Loader))
    except yaml_limits.LimitError as error:
        raise UserError(f"{path} {error}.", _LEAVE_OUT) from None
    except NestingError:
        raise UserError(f"{path} {yaml_limits.TOO_DEEP}.", _LEAVE_OUT) from None
    except _DuplicateKeyError as error:
        raise UserError(
            f"{path} has the duplicate key {error.key} (line {error.line}).",
            "Put --- between two objects, or remove one of the two lines.",
        ) from None
    except yaml.YAMLError as error:
        mark = getattr(error, "problem_mark", None)
        where = f" (line {mark.line + 1})" if mark else ""
        remedy = _remedy(text, mark.line) if mark else _LEAVE_OUT
        raise UserError(f"{path} is not valid YAML{where}.", remedy) from None


def _read(path: Path, limit: int | None) -> str:
    """Read a file in any Unicode encoding. Redirection in Windows PowerShell writes UTF-16."""
    try:
        with path.open("rb") as file:
            raw = file.read(-1 if limit is None else limit + 1)
        if limit is not None and len(raw) > limit:
            raise UserError(
                f"{path} is larger than {limit >> 20} MiB, but an OVNKubeConfig has only a few hundred bytes.",
                "Pass a file that contains only the OVNKubeConfig.",
            )
        text = raw.decode(json.detect_encoding(raw)).removeprefix("\ufeff")
    except OSError as error:
        raise UserError(f"{path} cannot be read ({error.strerror}).", "Check the path and its permissions.") from None
    except UnicodeDecodeError:
        raise UserError(f"{path} is not UTF-8.", "Save it as UTF-8, or leave it out.") from None
    return text


def _remedy(text: str, line: int) -> str:
    """Suggest a fix if this line or the previous one has an invisible mistake or a pasted Markdown fence."""
    near = "\n".join(text.split("\n", line + 1)[max(0, line - 1) : line + 1])
    return next(
        (remedy for sign, remedy in _INVISIBLE_MISTAKES.items() if re.search(sign, near, re.MULTILINE)), _LEAVE_OUT
    )


_LEAVE_OUT = "Correct it, or leave it out."
_INVISIBLE_MISTAKES = {
    r"^ *```": "Remove the lines with ```.",
    r"^ *(?:- *)?\t": "Write spaces in place of the tab.",
    "[\u00a0\u3000]": "Write a plain space in place of the no-break one.",
    "\uff1a": "Write a plain colon in place of the wide one.",
}


def _json_documents(text: str) -> tuple[list[Any], str]:
    """Return the JSON documents at the start of the text, and the rest for the YAML parser with line numbers intact."""
    found: list[Any] = []
    end = 0
    while begins := _NO_SPACE.search(text, end):
        if begins[0] not in "{[":
            # Either another document follows, or the brackets were only part of a YAML document.
            return (found, _from(text, begins.start())) if text.startswith("---", begins.start()) else ([], text)
        try:
            document, end = _JSON.raw_decode(text, begins.start())
        except (ValueError, RecursionError):  # YAML that starts with a bracket, or an error that the YAML checks report
            return found, _from(text, begins.start())
        found.append(document)
    return found, ""


def _from(text: str, place: int) -> str:
    return "\n" * text.count("\n", 0, place) + text[place:]


def objects(path: Path, kinds: Container[str] | None = None, namespaces: Container[str] | None = None) -> list[Obj]:
    """Return the Kubernetes objects of a file, with lists flattened.

    Objects outside `kinds` and `namespaces` may be skipped to save time.

    Raises:
        UserError: the file can't be read or parsed, or a label, annotation or data value is not a string.
    """
    found = documents(path, kinds=kinds, namespaces=namespaces)
    made = [each for document in found for each in parts(document) if _is_object(each)]
    for each in made:
        _check_string_maps(path, each)
    return made


def _check_string_maps(path: Path, obj: Obj) -> None:
    """Check that labels, annotations and data are strings, and replace nulls by '' as the API server does.

    Raises:
        UserError: a value has another type, usually for lack of quotes. Its original spelling is lost by now.

    """
    data = (("data",),) if obj["kind"] in ("ConfigMap", "Secret") else ()
    for place in (*_STRING_MAPS, *data):
        found = dig(obj, *place)
        for key, value in found.items() if isinstance(found, dict) else ():
            if value is None:
                found[key] = ""
            elif not isinstance(value, str):
                raise UserError(
                    f"{obj['kind']} {obj['metadata']['name']} in {path} has a non-string value at "
                    f"{'.'.join(place)}.{key}.",
                    "Use a string, in quotes if YAML would read it as another type.",
                )


def _reject_duplicates(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    found = dict(pairs)
    if len(found) < len(pairs):
        raise ValueError("duplicate key")
    return found


_JSON = json.JSONDecoder(object_pairs_hook=_reject_duplicates)
_NO_SPACE = re.compile(r"[^ \t\r\n]")


def parts(document: Any) -> Iterator[Obj]:
    """Yield the mappings of a document, flattening both plain lists and Kubernetes lists."""
    if isinstance(document, list):
        for item in document:
            if isinstance(item, dict):
                yield from parts(item)
    if not isinstance(document, dict):
        return
    items = document.get("items")
    if isinstance(items, list) and str(document.get("kind", "")).endswith("List"):
        kind = str(document["kind"])[: -len("List")]
        for item in items:
            if isinstance(item, dict):
                # Items of a typed list carry neither kind nor apiVersion of their own.
                typed = {"apiVersion": document.get("apiVersion"), "kind": kind} if kind else {}
                yield from parts({**typed, **item})
        return
    yield document


def _is_object(mapping: Obj) -> bool:
    meta = mapping.get("metadata")
    named = isinstance(meta, dict) and isinstance(meta.get("name"), str)
    return bool(named and text_at(mapping, "kind") and text_at(mapping, "apiVersion"))


class _DuplicateKeyError(Exception):
    def __init__(self, key: str, line: int) -> None:
        super().__init__(key, line)
        self.key = key
        self.line = line


class _Loader(SafeLoader):
    """Rejects duplicate keys, as `kubectl` does. PyYAML would silently keep the last one."""

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> dict[Any, Any]:  # noqa: FBT001, FBT002
        keys = [key for key, _ in node.value]
        found: dict[Any, Any] = super().construct_mapping(node, deep=deep)
        if len(found) < len(keys) and not any(key.tag == _MERGE for key in keys):
            seen = set()
            for key in keys:
                if key.value in seen:
                    raise _DuplicateKeyError(str(key.value), key.start_mark.line + 1)
                seen.add(key.value)
        return found


_Loader.add_constructor("tag:yaml.org,2002:int", yaml_limits.construct_integer)
_Loader.yaml_implicit_resolvers = {
    # A value with a colon is a MAC address or a time of day, not a base-60 number.
    first: [
        (tag, re.compile(f"(?!.*:){regexp.pattern}", regexp.flags)) for tag, regexp in resolvers if tag not in _AS_TEXT
    ]
    for first, resolvers in SafeLoader.yaml_implicit_resolvers.items()
}
