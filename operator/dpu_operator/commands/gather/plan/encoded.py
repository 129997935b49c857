"""Applies redaction inside encoded content: base64, data URLs, and gzip data within them."""

import base64
import binascii
import re
import zlib
from collections.abc import Callable
from urllib.parse import quote, unquote_to_bytes

from dpu_operator.commands.gather.plan.secret_patterns import STAMP

Change = Callable[[str], str]

DEPTH = 6
"""Maximum levels of nested encoding. A MachineConfig in a log in a MachineConfig has four."""
UNPACKED_LIMIT = 32 * 1024 * 1024
"""Maximum size of decompressed data in bytes. No Kubernetes object is larger."""

_DATA_URL = re.compile(r"data:(?P<kind>[\w/+.;=\-]*),(?P<content>[^\s\"'\\]*)")
SHORTEST = 16
"""Minimum length of a string that is tried as base64."""
_RUN = re.compile(rf"(?<![\w+/-])[\w+/-]{{{SHORTEST},}}={{0,2}}", re.ASCII)
_BREAK = re.compile(rf"(?:\n|\\+n){STAMP}[ \t]*")
_MORE = re.compile(
    rf"(?:{_BREAK.pattern}[A-Za-z0-9+/]{{60,80}})*{_BREAK.pattern}[A-Za-z0-9+/]{{1,80}}={{0,2}}(?![\w+/=-])"
)
"""The continuation lines of base64 that is wrapped, as most programs write it."""
_STARTS = 8
"""How many lines of a wrapped block are tried as its start. Trying all of them would take quadratic time."""
_PRINTABLE = re.compile(rb"[ -~\n]{8}")
_GZIP = b"\x1f\x8b"
_UNREADABLE = (b"\xfd7zXZ", b"BZh", b"\x28\xb5\x2f\xfd", b"PK\x03\x04")
"""Other compression formats. They cannot be inspected, so they are redacted completely."""
_PRIVATE_KEY = re.compile(
    rb"\x30(?:[\x00-\x7f]|\x81.|\x82..)\x02\x01[\x00\x01](?:\x30|\x02|\x04\x20|\x04\x30|\x04\x42)", re.DOTALL
)
"""The start of a DER-encoded private key: PKCS #1, PKCS #8, or elliptic curve."""


def change_encoded(text: str, change: Change, mark: Change, *, depth: int = DEPTH) -> str:
    """Decode each encoded part, apply `change`, and encode it again. Unchanged parts are kept byte for byte.

    Args:
        text: a string that may contain encoded parts.
        change: applied to each decoded part, but not to `text` itself.
        mark: returns the placeholder for a private key or for content that cannot be inspected.
        depth: the remaining levels of nested encoding.

    """
    if depth == 0 or len(text) < SHORTEST:
        return text

    def inner(raw: bytes) -> bytes | None:
        return _changed_bytes(raw, lambda plain: change_encoded(change(plain), change, mark, depth=depth - 1), mark)

    if "data:" in text:
        text = _DATA_URL.sub(lambda match: _data_url(match, inner), text)
    pieces = []
    done = 0
    at = 0
    block_end = 0
    starts = 0
    while run := _RUN.search(text, at):
        at = run.end()
        starts = starts + 1 if at <= block_end else 0
        more = _MORE.match(text, at) if at - run.start() in range(60, 81) and starts < _STARTS else None
        block_end = more.end() if more else block_end
        for end in (more.end(), at) if more else (at,):
            after = _changed_base64(_BREAK.sub("", text[run.start() : end]), inner)
            if after is not None:
                pieces += [text[done : run.start()], after]
                done = at = end
                break
    return "".join((*pieces, text[done:])) if pieces else text


def _changed_bytes(raw: bytes, change: Change, mark: Change) -> bytes | None:
    """Return the redacted bytes, or None if they are unchanged."""
    if raw.startswith(_GZIP):
        unpacker = zlib.decompressobj(wbits=31)
        try:
            plain = unpacker.decompress(raw, UNPACKED_LIMIT)
        except zlib.error:
            return None
        if unpacker.unconsumed_tail:
            return mark(str(raw)).encode()
        inner = _changed_bytes(plain, change, mark)
        return None if inner is None else zlib.compress(inner, wbits=31)
    if raw.startswith(_UNREADABLE) or _PRIVATE_KEY.match(raw):
        return mark(str(raw)).encode()
    try:
        before = raw.decode()
        encoding = "utf-8"
    except UnicodeDecodeError:
        if not _PRINTABLE.search(raw):
            return None  # binary noise: most words that look like base64 are not
        before = raw.decode("latin-1")
        encoding = "latin-1"
    after = change(before)
    return None if after == before else after.encode(encoding, "replace")


def _data_url(match: re.Match[str], inner: Callable[[bytes], bytes | None]) -> str:
    in_base64 = match["kind"].endswith(";base64")
    try:
        raw = base64.b64decode(unquote_to_bytes(match["content"])) if in_base64 else unquote_to_bytes(match["content"])
    except (binascii.Error, ValueError):
        return match[0]
    after = inner(raw)
    if after is None:
        return match[0]
    return f"data:{match['kind']},{base64.b64encode(after).decode() if in_base64 else quote(after)}"


def _changed_base64(found: str, inner: Callable[[bytes], bytes | None]) -> str | None:
    """Return the redacted base64, or None if it is unchanged or is not valid base64."""
    for_urls = "-" in found or "_" in found
    # A match may mix both alphabets, which Python 3.15 deprecates for `altchars`.
    bare = found.rstrip("=").replace("-", "+").replace("_", "/")
    try:
        raw = base64.b64decode(bare + "=" * (-len(bare) % 4), validate=True)
    except (binascii.Error, ValueError):
        return None
    after = inner(raw)
    if after is None:
        return None
    return (base64.urlsafe_b64encode if for_urls else base64.b64encode)(after).decode()
