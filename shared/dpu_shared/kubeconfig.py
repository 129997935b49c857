"""A strict kubeconfig parser. It accepts only plain YAML, so a file cannot exhaust memory or run code."""

import base64
import binascii
from dataclasses import dataclass

import yaml

from dpu_shared.errors import UserError
from dpu_shared.yaml_loader import NestingError, SafeLoader, parse_events

SIZE_LIMIT = 1024 * 1024
"""Maximum size of a kubeconfig in bytes, which is also the limit of a Secret."""
DEPTH_LIMIT = 32
PARTS_LIMIT = 20_000
"""Maximum number of YAML events in a file. This allows hundreds of contexts and still bounds memory use."""

_TEXT = "tag:yaml.org,2002:str"
_NULL = "tag:yaml.org,2002:null"
_BOOL = "tag:yaml.org,2002:bool"
_TRUE = {"yes", "true", "on"}

Mapping = dict[str, object]

_REWRITE = "Regenerate the file, for example with `kubectl config view --raw --flatten`."

_CHOOSE = "Choose one with `kubectl config use-context`."
_BINARY = "tag:yaml.org,2002:binary"


class NotText:
    """Placeholder for a YAML scalar that is not a string, such as a number or date. Its value is never used."""


def read_document(raw: bytes) -> Mapping:
    """Parse a kubeconfig, which must be a single YAML mapping.

    Raises:
        UserError: the file is not UTF-8, is too large or too deeply nested, is not a single mapping, or has anchors,
            aliases, tags or duplicate keys.

    """
    if len(raw) > SIZE_LIMIT:
        raise UserError("The kubeconfig is larger than 1 MiB.", "Keep only the one context that is needed.")
    try:
        text = raw.decode("utf-8")
    except UnicodeDecodeError:
        text = "\0"
    if "\0" in text:
        raise UserError("The kubeconfig is not UTF-8 text.", "Save the file as UTF-8, without a terminating NUL.")
    try:
        _check_events(text)
        node = yaml.compose(text, Loader=SafeLoader)
        document = None if node is None else _plain(node)
    except NestingError:
        raise UserError("The kubeconfig is nested too deeply.", _REWRITE) from None
    except yaml.YAMLError as error:
        mark = getattr(error, "problem_mark", None)
        where = f" (line {mark.line + 1})" if mark else ""
        raise UserError(f"The kubeconfig is not valid YAML{where}.", _REWRITE) from None
    if document is None:
        raise UserError("The kubeconfig is empty.", "Provide a complete kubeconfig.")
    if isinstance(document, NotText):
        raise UserError("The kubeconfig is not valid YAML.", _REWRITE)
    if isinstance(document, str) and _is_encoded(document):
        raise UserError(
            "The kubeconfig is still base64-encoded, like the data of a Secret.", "Decode it once, with `base64 -d`."
        )
    if not isinstance(document, dict):
        raise UserError("The kubeconfig is not a YAML mapping.", _REWRITE)
    return document


@dataclass(frozen=True, slots=True)
class Context:
    """The cluster, user and namespace of a kubeconfig's current context."""

    cluster: Mapping
    user: Mapping
    user_name: str
    namespace: str
    """`default` if the context has no namespace."""


def current_context(document: Mapping) -> Context:
    """Resolve the current context of a kubeconfig.

    Raises:
        UserError: the document is not a kubeconfig, or the context does not resolve to one cluster and one user.

    """
    for field, expected in (("apiVersion", "v1"), ("kind", "Config")):
        if document.get(field, expected) != expected:
            raise UserError(
                f"The file's {field} is not {expected}, so it is not a kubeconfig.",
                "Provide the kubeconfig itself.",
            )
    contexts = _index_by_name(document, "contexts", "context")
    clusters = _index_by_name(document, "clusters", "cluster")
    users = _index_by_name(document, "users", "user")
    current = text_of(document, "current-context")
    if not current:
        raise UserError(
            "The kubeconfig has no current-context, so no cluster is selected.",
            _CHOOSE,
        )
    if current not in contexts:
        raise UserError("The kubeconfig's current-context names a context that the file does not define.", _CHOOSE)
    context = contexts[current]
    cluster = _lookup(clusters, "cluster", text_of(context, "cluster"))
    user_name = text_of(context, "user")
    user = _lookup(users, "user", user_name)
    return Context(cluster, user, user_name, text_of(context, "namespace") or "default")


def text_of(mapping: Mapping, field: str) -> str:
    """Return a string field, or an empty string if it is missing or null.

    Raises:
        UserError: the value is not a string.

    """
    value = mapping.get(field)
    if value is None:
        return ""
    if not isinstance(value, str):
        raise UserError(f"The kubeconfig's {field} is not a string.", f"Put the value of {field} in quotes.")
    return value


def _is_encoded(text: str) -> bool:
    try:
        return b"clusters" in base64.b64decode("".join(text.split()), validate=True)
    except (binascii.Error, ValueError):
        return False


def _lookup(entries: dict[str, Mapping], kind: str, name: str) -> Mapping:
    """Look up a context's cluster or user. The hint differs because kubectl cannot regenerate such a file."""
    if name not in entries:
        raise UserError(
            f"The kubeconfig's context names a {kind} that the file does not define.",
            f"Select an existing one with `kubectl config set-context --current --{kind}=<name>`.",
        )
    return entries[name]


def _index_by_name(document: Mapping, plural: str, singular: str) -> dict[str, Mapping]:
    entries = document.get(plural)
    if not isinstance(entries, list):
        raise UserError(f"The kubeconfig has no list of {plural}.", _REWRITE)
    found: dict[str, Mapping] = {}
    for entry in entries:
        name = entry.get("name") if isinstance(entry, dict) else None
        value = entry.get(singular) if isinstance(entry, dict) else None
        if name is not None and not isinstance(name, str):
            raise UserError(
                f"The name of one of the kubeconfig's {plural} is not a string.",
                "Put the name in quotes everywhere it appears in the file.",
            )
        if not name or not isinstance(value, dict):
            raise UserError(f"One of the kubeconfig's {plural} lacks a name or a {singular}.", _REWRITE)
        if name in found:
            raise UserError(
                f"Two of the kubeconfig's {plural} have the same name.", "Give each a unique name, or remove one."
            )
        found[name] = value
    return found


def _check_events(text: str) -> None:
    """Reject dangerous YAML from the parser's event stream, before any tree is built in memory."""
    depth = 0
    documents = 0
    for count, event in enumerate(parse_events(text)):
        if isinstance(event, yaml.AliasEvent) or getattr(event, "anchor", None) is not None:
            raise UserError("The kubeconfig uses YAML anchors or aliases.", "Replace each alias (*name) by its value.")
        if getattr(event, "tag", None) == _BINARY:
            raise UserError("The kubeconfig has values in YAML's binary form.", _REWRITE)
        if getattr(event, "tag", None) is not None:
            raise UserError("The kubeconfig uses YAML tags.", "Remove the tags, which start with an exclamation mark.")
        if isinstance(event, yaml.DocumentStartEvent):
            documents += 1
        depth += isinstance(event, yaml.CollectionStartEvent)
        depth -= isinstance(event, yaml.CollectionEndEvent)
        if documents > 1:
            raise UserError(
                "The kubeconfig contains several YAML documents.", "Keep one document and remove the --- separators."
            )
        if depth > DEPTH_LIMIT or count > PARTS_LIMIT:
            raise UserError(
                "The kubeconfig is nested too deeply or has too many elements.",
                "Keep only the one context that is needed, with `kubectl config view --raw --flatten --minify`.",
            )


def _plain(node: yaml.Node) -> object:
    """Convert a node to dict, list, str, bool or None. This avoids PyYAML's constructors, some of which are slow."""
    if isinstance(node, yaml.MappingNode):
        return _plain_mapping(node)
    if isinstance(node, yaml.SequenceNode):
        return [_plain(item) for item in node.value]
    if node.tag == _TEXT:
        return str(node.value)
    if node.tag == _BOOL:
        return node.value.lower() in _TRUE
    return None if node.tag == _NULL else NotText()


def _plain_mapping(node: yaml.MappingNode) -> Mapping:
    mapping: Mapping = {}
    for key, value in node.value:
        if key.tag != _TEXT:
            raise UserError("The kubeconfig has a key that is not a string.", "Put the key in quotes, or remove it.")
        if key.value in mapping:
            raise UserError("The kubeconfig has a duplicate key.", "Remove one of the two entries.")
        mapping[key.value] = _plain(value)
    return mapping
