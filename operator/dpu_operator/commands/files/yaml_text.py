"""Writes the YAML that commands print or save.

PyYAML is ten times slower: it needs twenty seconds for the pods and nodes of 1,000 DPUs.
"""

import json
import re
from functools import lru_cache
from typing import Any

from dpu_shared.safe_text import CONTROL

_PLAIN = re.compile(r"[A-Za-z/_][\w./@+-]*(?::[\w./@+-]+)*(?: [\w./@+(-][\w./@+,()-]*(?::[\w./@+-]+)*)*", re.ASCII)
_WORDS = re.compile(r"(?:y|n|yes|no|on|off|true|false|null)", re.IGNORECASE)
"""Strings that some YAML parsers read as a boolean or null."""
_LINE = r"[\t -~\xa1-\u061b\u061d-\u200d\u2010-\u2027\u202f-\u2065\u206a-\ud7ff]"
"""The characters allowed in a block scalar. Blocks have no escapes, so tab is the only `CONTROL` character allowed."""
_BLOCK = re.compile(rf"(?=\S){_LINE}+(?:\n{_LINE}*)*")
_UNSEEN = re.compile(rf"{CONTROL.pattern}|[\xa0\ufeff]")
"""Characters that JSON leaves unescaped but YAML must escape. YAML treats some of them as line breaks."""


def as_yaml(obj: Any) -> str:
    """Format an object or a list as `oc` does."""
    lines = ["---"]
    _add(lines, obj, "")
    return "\n".join((*lines, ""))


def _add(lines: list[str], value: Any, indent: str) -> None:
    """Append the indented lines of a mapping, a list or a scalar."""
    if isinstance(value, dict) and value:
        for key, each in value.items():
            _add_entry(lines, f"{indent}{_scalar(key)}:", each, indent)
    elif isinstance(value, list | tuple) and value:
        for each in value:
            first = len(lines)
            _add(lines, each, f"{indent}  ")
            lines[first] = f"{indent}- {lines[first][len(indent) + 2 :]}"
    else:
        lines.append(f"{indent}{_scalar(value)}")


def _add_entry(lines: list[str], head: str, value: Any, indent: str) -> None:
    if isinstance(value, dict) and value:
        lines.append(head)
        _add(lines, value, f"{indent}  ")
    elif isinstance(value, list | tuple) and value:
        lines.append(head)
        _add(lines, value, indent)
    elif isinstance(value, str) and "\n" in value and _BLOCK.fullmatch(value) and not value.endswith("\n\n"):
        lines.append(f"{head} |{'' if value.endswith(chr(10)) else '-'}")
        lines += [f"{indent}  {line}" if line else "" for line in value.removesuffix("\n").split("\n")]
    else:
        lines.append(f"{head} {_scalar(value)}")


def _scalar(value: Any) -> str:
    """Format a scalar as JSON, which is valid YAML. Strings that are unambiguous are left unquoted."""
    if isinstance(value, str):
        return _text(value)
    number = json.dumps(value)
    # YAML 1.1 reads a number with an exponent but no decimal point as a string.
    return number.replace("e", ".0e") if isinstance(value, float) and "." not in number else number


@lru_cache(maxsize=1 << 14)
def _text(value: str) -> str:
    if _PLAIN.fullmatch(value) and not _WORDS.fullmatch(value):
        return value
    return _UNSEEN.sub(lambda each: f"\\u{ord(each[0]):04x}", json.dumps(value, ensure_ascii=False))
