"""The chart's values, from the comments in its values.yaml."""

import functools
import json
import operator
import re
from collections.abc import Iterator

import yaml

from tools.manual.markdown import from_plain, table
from tools.programs.directories import REPOSITORY

VALUES = REPOSITORY / "charts/dpu-network-operator/values.yaml"
_COMMENTED_KEY = re.compile(r"((?:^ *# .*\n)+)( *)(\w+):", re.MULTILINE)


def render() -> str:
    text = VALUES.read_text(encoding="utf-8")
    comments = dict(_comments(text))
    values = yaml.safe_load(text)
    rows = []
    groups = {path[:-1] for path in comments}
    for path, comment in comments.items():
        default = "" if path in groups else f"`{json.dumps(functools.reduce(operator.getitem, path, values))}`"
        rows.append((f"`{'.'.join(path)}`", default, from_plain(comment)))
    return table(("Value", "Default", "Description"), rows)


def _comments(text: str) -> Iterator[tuple[tuple[str, ...], str]]:
    path: tuple[str, ...] = ()
    for comment, indent, key in _COMMENTED_KEY.findall(text):
        path = (*path[: len(indent) // 2], key)
        yield path, re.sub(r"(?m)^ *# ", "", comment)
