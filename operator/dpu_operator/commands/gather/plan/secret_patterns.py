"""Recognizes secrets in unstructured text: logs, scripts, configuration files and messages.

A value whose name suggests a secret is redacted whatever it looks like. Other secrets are recognized by their format.
"""

import re
import string
from collections.abc import Callable, Iterator
from functools import lru_cache
from itertools import pairwise

Mark = Callable[[str], str]
"""Returns the placeholder for a secret."""

MARKED = r"redacted-[0-9a-f]{12}"
"""Matches a placeholder."""

_STEMS = re.compile(
    "password|passwd|passphrase|passcode|secret|token|credential|apikey|accesskey|privatekey|dockercfg|dockerconfigjson"
)
"""Substrings that indicate a secret anywhere in a name."""
_WORDS = frozenset({"pass", "pw", "pwd", "bindpw", "rootpw", "creds", "auth", "authorization", "psk"})
"""Words that indicate a secret only as a whole, which excludes `author` and `bypass`."""
_KEYS = re.compile(
    "(?:access|account|activation|admin|aes|api|app|application|auth|authentication|cipher|client|community|consumer"
    "|(?:en|de)?crypt(?:o|ion)?|gpg|hmac|ipsec|jwt|licen[cs]e|luks|master|pgp|private|recovery|root|security|session"
    "|(?:pre)?shared|sign(?:ing)?|ssh|storage|subscription|unseal|webhook)keys?"
)
"""The kinds of key that are secret, unlike public keys and map keys."""
_POINTERS = frozenset({
    "audience", "audiences", "class", "count", "dir", "endpoint", "expiration", "expires", "expiry", "file", "filename",
    "files", "issuer", "length", "method", "mode", "mount", "mounts", "name", "names", "namespace", "path", "paths",
    "policy", "provider", "ref", "reference", "refs", "review", "reviews", "seconds", "size", "store", "ttl", "type",
    "uri", "url", "valid", "version", "volume",
})  # fmt: skip
"""Final words of names that locate or describe a secret instead of containing it, as in `tokenFile`."""
_KINDS = ("Secret", "Secrets")
"""In prose these are the Kubernetes kind, as in "the name of a Secret: letters and digits"."""
_PART = re.compile(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])|[0-9]+")
_ROOT = re.compile("pass|pw|secret|token|cred|auth|psk|cookie|dockerc|key")
"""A fast pre-filter: every name of a secret contains one of these, in lower case."""
_ASCII_LOWER = {ord(letter): letter.lower() for letter in string.ascii_uppercase}

_NAME = string.ascii_letters + string.digits + "_.-"
_NAME_LENGTH = 100
_QUOTE = r"\\*+[\"']?"
STAMP = (
    r"(?:[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9:.]{8,18}Z "  # of a container
    r"|[A-Z][a-z]{2} [ 0-9][0-9] [0-9:.]{8,15} [\w.-]{1,253} [^\s:]{1,99}: )?"  # of a journal
)
"""The prefix of each log line, which also interrupts multi-line values."""
_GAP = rf"(?:[ \t]|\r?\n{STAMP}){{0,99}}"
_SEPARATOR = re.compile(
    rf"(?P<is>{_QUOTE}[ \t]{{0,9}}(?:=>|:=|[:=]){_GAP})"  # password: x
    rf"|(?P<entry>{_QUOTE},?{_GAP}{_QUOTE}[vV]alue{_QUOTE}[ \t]{{0,9}}[:=]{_GAP})"  # name: PASSWORD, value: x
    rf"|(?P<option>[\"']?(?:,{_GAP}|{_GAP}\n{STAMP}[ \t]*-[ \t]+|[ \t]+))"  # --password x, as text and as a list
)
_LINE_BEFORE = re.compile(rf"(?:\A|\n){STAMP}[ \t>-]*(?:export |set )?[\"']?\Z")
_QUOTED = re.compile(
    r"""(?P<quote>\\+["'])(?P<a>.*?)(?P=quote)|"(?P<b>(?:[^"\\]|\\.)*)"|'(?P<c>(?:[^']|'')*)'""", re.DOTALL
)
_BLOCK = re.compile(
    rf"[|>][-+0-9]{{0,2}}[ \t]*\n{STAMP}(?P<indent>[ \t]+)(?P<a>.*(?:\n{STAMP}(?P=indent).*|\n{STAMP}[ \t]*(?=\n))*)"
)
_BARE = re.compile(r"""(?:(?:[Bb]earer|BEARER|[Bb]asic|[Dd]igest|[Tt]oken) +)?[^\s"'`\\]+""")
_LINE = re.compile(r"[^\n]*")
_FIRST_ITEM, _NEXT_ITEM = (re.compile(rf"{before}\s*+(?=\\*+[\"'])") for before in (r"\[", ","))
_END = r"(?![^\s,;}\])])"
_END_OR_QUOTE = r"(?![^\s,;}\])\"'`\\])"
_PLACEHOLDER = (
    rf"[<(\[](?i:nil|null|none|empty|unset|hidden|masked|omitted|redacted)[>)\]]{_END_OR_QUOTE}|<set to the key "
)
_STRUCTURE = (
    rf"[{{\[]{{1,9}}(?:\s|\Z|\\*+[\"']|[}}\]]{_END_OR_QUOTE}|[\w.-]{{1,99}}:|[0-9]{{1,5}}[,\]]{_END})|\{{\{{[.-]"
)
"""The start of a mapping, a list or a template. A bracket alone is not enough: a password can start with one."""
_NO_SECRET = re.compile(
    rf"(?:[nN]ull|nil|[nN]one|unused|[tT]rue|[fF]alse|~|[0-9]{{1,5}}){_END}|{_PLACEHOLDER}|{_STRUCTURE}"
    rf"|\$[({{]|\$[A-Z_]+(?:/|{_END_OR_QUOTE})|/[a-z0-9._/-]+(?![^\s,;}}\])\"'])|(?:[A-Z][a-z]+ )?{MARKED}"
)
"""Values that are never secrets: nulls, lower numbers, nested structures, variables, paths, and ovnkube's `unused`."""

_PEM = re.compile(
    r"-----BEGIN [A-Z0-9 ]*PRIVATE KEY(?: BLOCK)?-----.*?(?:-----END [A-Z0-9 ]*PRIVATE KEY(?: BLOCK)?-----|\Z)",
    re.DOTALL,
)
_PEM_REST = re.compile(r"\A.*-----END [A-Z0-9 ]*PRIVATE KEY(?: BLOCK)?-----", re.DOTALL)
# _USER_INFO, _LOGIN and the JWT pattern stop where their next match could start, which keeps the search linear.
_USER_INFO = re.compile(
    r"(?<=://)(?:[^\s/?#\"'\\]+|[^\s/\"'@:\\]*:(?![0-9]{1,5}(?:[/?#]|$))(?:(?!://)[^\s\"'\\])*)@(?!sha256:)"
)
_SCHEME = re.compile(r"\b(?P<scheme>[Bb]earer|BEARER|[Bb]asic|[Dd]igest)(?P<gap>(?: |%20)+)(?P<value>[^\s\"'\\,]+)")
_LOGIN = re.compile(
    r"(?P<before>\bcurl\b(?:(?!\bcurl\b)[^\n|;])*?\s(?:-u|--user|--proxy-user)[ =]?[\"']?)"
    r"(?P<value>[^\s:\"']+:[^\s\"']+)"
)
_PROSE = re.compile(r"[a-z]{1,15}[.:;)]?\Z")
_SHAPES = (
    ("eyJ", re.compile(r"\beyJ(?:(?!-eyJ)[\w-]){8,}\.[\w-]{4,}(?:\.[\w-]*)*")),
    ("sha256~", re.compile(r"sha256~[\w-]{20,}")),
    ("gh", re.compile(r"\bgh(?:[pousr]|ithub_pat)_\w{20,}")),
    ("IA", re.compile(r"\bA[KS]IA[A-Z0-9]{16}\b")),
)
"""Token formats that are recognized anywhere, each with a substring for a fast pre-check."""


@lru_cache(maxsize=8192)
def names_a_secret(name: str) -> bool:
    """Return whether a value with this name is a secret, as opposed to a reference to one or a setting for one."""
    lower = name.lower()
    if not _ROOT.search(lower):
        return False
    if "Cookie" in name:  # an HTTP header; OpenFlow's lower-case `cookie` is not a secret
        return True
    parts = [part.lower() for part in _PART.findall(name)]
    if len(parts) > 1 and parts[-1] in _POINTERS:
        return False
    keys = any(map(_KEYS.fullmatch, (*parts, *map("".join, pairwise(parts)))))
    return keys or not _WORDS.isdisjoint(parts) or bool(_STEMS.search(lower))


def may_be_secret(value: str) -> bool:
    """Return whether a value with the name of a secret could actually be one."""
    return bool(value.strip()) and not _NO_SECRET.fullmatch(value)


def without_secrets(text: str, mark: Mark) -> str:
    """Replace each secret that is recognized by its format or its name with a placeholder."""
    if "PRIVATE KEY" in text:
        text = _PEM.sub(lambda match: mark(match[0]), text)
        text = _PEM_REST.sub(lambda match: mark(match[0]), text)
    if "://" in text and "@" in text:
        text = _USER_INFO.sub(lambda match: f"{mark(match[0][:-1])}@", text)
    for part, shape in _SHAPES:
        if part in text:
            text = shape.sub(lambda match: mark(match[0]), text)
    if "curl" in text:
        text = _LOGIN.sub(lambda match: f"{match['before']}{mark(match['value'])}", text)
    if any(word in text for word in ("earer", "EARER", "asic", "igest")):
        text = _SCHEME.sub(lambda match: _scheme(match, mark), text)
    pieces = []
    done = 0
    for begin, end in _named(text):
        pieces += [text[done:begin], mark(text[begin:end])]
        done = end
    return "".join((*pieces, text[done:])) if pieces else text


def named_secrets(text: str) -> list[str]:
    """Return the values in the text that have the name of a secret."""
    return [text[begin:end] for begin, end in _named(text)]


def _scheme(match: re.Match[str], mark: Mark) -> str:
    if re.match(MARKED, match["value"]) or _PROSE.match(match["value"]):
        return match[0]
    return f"{match['scheme']}{match['gap']}{mark(match['value'])}"


def _named(text: str) -> Iterator[tuple[int, int]]:
    """Yield the span of each value that has the name of a secret."""
    lower = text.lower()
    at = 0
    done = 0
    if len(lower) != len(text):  # some letters become two characters in lower case
        lower = text.translate(_ASCII_LOWER)
    while root := _ROOT.search(lower, at):
        begin = _begin(text, root.start())
        at = _end(text, root.end())
        if not names_a_secret(text[begin:at]) or (separator := _SEPARATOR.match(text, at)) is None:
            continue
        if separator["option"] is not None and text[begin] != "-":
            continue
        if text[begin:at] in _KINDS and separator[0] == ": ":
            continue
        alone = separator["is"] is not None and bool(_LINE_BEFORE.search(text, max(0, begin - 99), begin))
        for start, end in _values(text, separator.end(), alone=alone):
            if end > done:
                yield max(start, done), end
                done = end
            # A bare value can end in the name of the next secret: auth=(password="x")
            at = max(start, done - _NAME_LENGTH)


def _begin(text: str, at: int) -> int:
    """Return the start of the name that contains this position."""
    before = text[max(0, at - _NAME_LENGTH) : at]
    return at - len(before) + len(before.rstrip(_NAME))


def _end(text: str, at: int) -> int:
    after = text[at : at + _NAME_LENGTH]
    return at + len(after) - len(after.lstrip(_NAME))


def _values(text: str, at: int, *, alone: bool) -> Iterator[tuple[int, int]]:
    """Yield the span of the secret that starts here, or of each one in a list of quoted strings."""
    item = _FIRST_ITEM.match(text, at)
    if item is None and (span := _value(text, at, alone=alone)):
        yield span
    while item and (quoted := _QUOTED.match(text, item.end())):
        if span := _value(text, item.end(), alone=False):
            yield span
        item = _NEXT_ITEM.match(text, quoted.end())


def _value(text: str, at: int, *, alone: bool) -> tuple[int, int] | None:
    """Return the span of the secret that starts here, or None. With `alone`, it extends to the end of the line."""
    if match := _QUOTED.match(text, at) or _BLOCK.match(text, at):
        group = next(name for name in ("a", "b", "c") if match.groupdict().get(name) is not None)
        return match.span(group) if may_be_secret(match[group]) else None
    if _NO_SECRET.match(text, at):
        return None
    rest = (_LINE if alone else _BARE).match(text, at)
    return rest.span() if rest and rest[0].strip() else None
