"""Removes unneeded objects from a large YAML file before parsing, which takes about a second per megabyte."""

import re
from collections.abc import Container, Iterator

_MARGIN = re.compile(r"^[^ \t\r\n#].*$", re.MULTILINE)
"""Unindented lines: the top-level keys of an object, and the items of a list."""
_KEY = re.compile(r"[A-Za-z][\w.-]*:(?:\s|$)")
_KIND = r"""kind:[ \t]*["']?([A-Za-z]+)["']?[ \t]*(?:#.*)?\r?$"""
_TOP_KIND = re.compile(_KIND)
_ANCHOR = re.compile(r"[\s\[{,]&\w")
"""A YAML anchor, which another object may refer to."""
_ITEM_KIND = re.compile(r"^(?:- |  )" + _KIND, re.MULTILINE)
_NAMESPACE = r"""metadata:[ \t]*\r?\n(?:{0}.*\n)*?{0}namespace:[ \t]*["']?([a-z0-9-]+)["']?[ \t]*\r?$"""
_OWN_NAMESPACE = re.compile("^" + _NAMESPACE.format("  "), re.MULTILINE)
_ITEM_NAMESPACE = re.compile("^(?:- |  )" + _NAMESPACE.format("    "), re.MULTILINE)


def blank_unneeded(text: str, kinds: Container[str], namespaces: Container[str] | None = None) -> str:
    """Replace unneeded objects by empty lines. Anything that is not formatted like the output of `oc` is kept.

    Args:
        text: the YAML source.
        kinds: the kinds to keep.
        namespaces: the namespaces to keep, or None for all. Cluster-scoped objects are not affected.

    """
    kept: list[str] = []
    end = 0
    for start, stop in _unneeded(text, kinds, namespaces):
        kept += [text[end:start], "\n" * text.count("\n", start, stop)]
        end = stop
    return "".join([*kept, text[end:]])


def _unneeded(text: str, kinds: Container[str], namespaces: Container[str] | None) -> Iterator[tuple[int, int]]:
    lines = list(_MARGIN.finditer(text))
    breaks = [index for index, line in enumerate(lines) if line[0].startswith("---")]
    for first, last in zip([0, *(index + 1 for index in breaks)], [*breaks, len(lines)], strict=True):
        document = lines[first:last]
        end = lines[last].start() if last < len(lines) else len(text)
        if not all(line[0].startswith("- ") or _KEY.match(line[0]) for line in document):
            continue
        named = [found[1] for line in document if (found := _TOP_KIND.match(line[0]))]
        if len(named) != 1:
            continue
        if named[0] != "List" and named[0].removesuffix("List") not in kinds:
            yield document[0].start(), end
        elif named[0].endswith("List"):
            if not _ANCHOR.search(text, document[0].start(), end):
                yield from _items(text, document, end, kinds, namespaces)
        elif _in_other_namespace(_OWN_NAMESPACE.findall(text, document[0].start(), end), namespaces):
            yield document[0].start(), end


def _items(
    text: str, document: list[re.Match[str]], end: int, kinds: Container[str], namespaces: Container[str] | None
) -> Iterator[tuple[int, int]]:
    for index, line in enumerate(document):
        if line[0].startswith("- "):
            stop = document[index + 1].start() if index + 1 < len(document) else end
            named = _ITEM_KIND.findall(text, line.start(), stop)
            other = len(named) == 1 and named[0] != "List" and named[0].removesuffix("List") not in kinds
            if other or _in_other_namespace(_ITEM_NAMESPACE.findall(text, line.start(), stop), namespaces):
                yield line.start(), stop


def _in_other_namespace(found: list[str], namespaces: Container[str] | None) -> bool:
    """Return whether the object is unambiguously in a namespace that is not needed."""
    return namespaces is not None and len(found) == 1 and found[0] not in namespaces
