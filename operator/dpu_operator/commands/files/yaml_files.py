"""YAML and JSON as people and `oc` save it: the documents of a file, and the Kubernetes objects in them."""

import json
import re
from collections.abc import Container, Iterator
from pathlib import Path
from typing import Any

import yaml

from dpu_operator.commands.files import text_maps, yaml_limits
from dpu_operator.commands.files.unneeded import blanked
from dpu_operator.kinds import Obj
from dpu_operator.model.fields import text_at
from dpu_shared.errors import UserError

_MERGE = "tag:yaml.org,2002:merge"
_AS_TEXT = ("tag:yaml.org,2002:timestamp", "tag:yaml.org,2002:value")
"""What stays a text, as the API server has it: times, and a lone equals sign, which some CRDs have as a value."""


def documents(
    path: Path,
    *,
    limit: int | None = None,
    kinds: Container[str] | None = None,
    namespaces: Container[str] | None = None,
) -> list[Any]:
    """The documents of a file, whatever they are.

    Args:
        path: of the file.
        limit: bytes of it; None: any number.
        kinds: of the objects that are needed; others may be left out, and errors in them then go unnoticed.
        namespaces: likewise; it counts only with `kinds`.

    Raises:
        UserError: the file can't be read, exceeds a limit, or is not valid YAML; the message says in which line.

    """
    text = _read(path, limit)
    try:
        found, rest = _json_documents(text)
        rest = rest if kinds is None else blanked(rest, kinds, namespaces)
        yaml_limits.check_json(found)
        yaml_limits.check_yaml(rest)
        return found + list(yaml.load_all(rest, Loader=_Loader))
    except yaml_limits.LimitError as error:
        raise UserError(f"{path} {error}.", _LEAVE_OUT) from None
    except _TwiceError as error:
        raise UserError(
            f"{path} has the key {error.key} twice in one place (line {error.line}).",
            "Put --- between two objects, or remove one of the two lines.",
        ) from None
    # PyYAML raises built-in errors for a value that does not match its tag, such as `!!bool maybe`.
    except (yaml.YAMLError, ValueError, LookupError, AttributeError, TypeError, OverflowError, RecursionError) as error:
        mark = getattr(error, "problem_mark", None)
        where = f" (line {mark.line + 1})" if mark else ""
        remedy = _remedy(text, mark.line) if mark else _LEAVE_OUT
        raise UserError(f"{path} is not YAML{where}.", remedy) from None


def _read(path: Path, limit: int | None) -> str:
    """The text, in whichever Unicode it was saved: a redirection in Windows PowerShell writes UTF-16."""
    try:
        with path.open("rb") as file:
            raw = file.read(-1 if limit is None else limit + 1)
        if limit is not None and len(raw) > limit:
            raise UserError(
                f"{path} is larger than {limit >> 20} MiB, and what belongs there has some hundred bytes.",
                "Name the file with the OVNKubeConfig alone.",
            )
        text = raw.decode(json.detect_encoding(raw)).removeprefix("\ufeff")
    except OSError as error:
        raise UserError(f"{path} cannot be read ({error.strerror}).", "Check the path and its permissions.") from None
    except UnicodeDecodeError:
        raise UserError(f"{path} is not UTF-8.", "Save it as UTF-8, or leave it out.") from None
    return text


def _remedy(text: str, line: int) -> str:
    """What to do, where the line or the one before shows a mistake that can't be seen on a screen, or is a chat's."""
    near = "\n".join(text.split("\n", line + 1)[max(0, line - 1) : line + 1])
    return next((remedy for sign, remedy in _UNSEEN.items() if re.search(sign, near, re.MULTILINE)), _LEAVE_OUT)


_LEAVE_OUT = "Correct it, or leave it out."
_UNSEEN = {
    r"^ *```": "Remove the lines with ```.",
    r"^ *(?:- *)?\t": "Write spaces in place of the tab.",
    "[\u00a0\u3000]": "Write a plain space in place of the no-break one.",
    "\uff1a": "Write a plain colon in place of the wide one.",
}


def _json_documents(text: str) -> tuple[list[Any], str]:
    """The JSON documents at the begin of a text, and what is left for the YAML parser, each line of it where it was."""
    found: list[Any] = []
    end = 0
    while begins := _NO_SPACE.search(text, end):
        if begins[0] not in "{[":
            # A document may follow. Else the brackets are only a part of a YAML document.
            return (found, _from(text, begins.start())) if text.startswith("---", begins.start()) else ([], text)
        try:
            document, end = _JSON.raw_decode(text, begins.start())
        except ValueError:  # YAML that begins with a bracket; or broken, and then the YAML parser says where
            return found, _from(text, begins.start())
        found.append(document)
    return found, ""


def _from(text: str, place: int) -> str:
    return "\n" * text.count("\n", 0, place) + text[place:]


def objects(path: Path, kinds: Container[str] | None = None, namespaces: Container[str] | None = None) -> list[Obj]:
    """The Kubernetes objects of one file, lists taken apart; with `kinds` and `namespaces`, perhaps those of these alone.

    Raises:
        UserError: as `documents`, or an object has something else where API servers have a text.

    """
    found = documents(path, kinds=kinds, namespaces=namespaces)
    made = [each for document in found for each in parts(document) if _is_object(each)]
    for each in made:
        text_maps.check(path, each)
    return made


def _once(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    found = dict(pairs)
    if len(found) < len(pairs):
        raise ValueError("a key stands twice")
    return found


_JSON = json.JSONDecoder(object_pairs_hook=_once)
_NO_SPACE = re.compile(r"[^ \t\r\n]")


def parts(document: Any) -> Iterator[Obj]:
    """The mappings of a document, whatever they are: lists are taken apart, those of Kubernetes and plain ones."""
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


class _TwiceError(Exception):
    def __init__(self, key: str, line: int) -> None:
        super().__init__(key, line)
        self.key = key
        self.line = line


class _Loader(yaml.CSafeLoader):
    """Refuses what `kubectl` refuses: of two equal keys the last one would count, without a word."""

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> dict[Any, Any]:  # noqa: FBT001, FBT002 - PyYAML's
        keys = [key for key, _ in node.value]
        found: dict[Any, Any] = super().construct_mapping(node, deep=deep)
        if len(found) < len(keys) and not any(key.tag == _MERGE for key in keys):
            seen = set()
            for key in keys:
                if key.value in seen:
                    raise _TwiceError(str(key.value), key.start_mark.line + 1)
                seen.add(key.value)
        return found


_Loader.add_constructor("tag:yaml.org,2002:int", yaml_limits.construct_integer)
_Loader.yaml_implicit_resolvers = {
    # With a colon it is a MAC address or a time of the day, and no number of base 60.
    first: [
        (tag, re.compile(f"(?!.*:){regexp.pattern}", regexp.flags)) for tag, regexp in resolvers if tag not in _AS_TEXT
    ]
    for first, resolvers in yaml.CSafeLoader.yaml_implicit_resolvers.items()
}
