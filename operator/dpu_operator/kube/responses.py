"""Parses responses into objects, watch events or errors. No response is assumed to be well-formed."""

import gc
import json
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, TypeGuard

import aiohttp

from dpu_operator.kube.budget import Meter
from dpu_operator.kube.errors import ApiError, ClusterError, StreamCut, Unreachable
from dpu_operator.kube.transport import HTTP_ERRORS
from dpu_operator.model.fields import list_at, text_at
from dpu_operator.model.kinds import Obj

LINE_LIMIT = 16 * 1024 * 1024
"""Maximum size of a watch event, in bytes. etcd limits objects to 1.5 MiB by default."""
MESSAGE_LIMIT = 500
"""Characters of a server's message that are shown."""
NAME_LIMIT = 1024
"""Characters of an object's name, namespace or resourceVersion. Kubernetes allows 253 for most names."""
EVENT_TYPES = ("ADDED", "MODIFIED", "DELETED", "BOOKMARK")
KEY_SET = "application/jwk-set+json"
"""The only type in which an API server offers its signing keys."""
_MAX_CAUSES = 10

Parser = Callable[[bytes], Any]
"""Parses JSON, or raises a ValueError."""


@dataclass(frozen=True, slots=True)
class Response:
    status: int
    reason: str
    headers: Mapping[str, str]
    body: bytes

    @property
    def content_type(self) -> str:
        return self.headers.get("Content-Type", "").partition(";")[0].strip().lower()


class Lines:
    """Splits a stream into lines, without copying the buffered data for every new chunk."""

    def __init__(self) -> None:
        self._pieces: list[bytes] = []
        self._size = 0

    @property
    def unfinished(self) -> int:
        """The number of bytes after the last complete line."""
        return self._size

    def feed(self, chunk: bytes) -> Iterator[bytes]:
        """Yield the non-empty lines that this chunk completes, without line breaks.

        Raises:
            Unreachable: a line is longer than LINE_LIMIT.

        """
        *complete, rest = chunk.split(b"\n")
        for line in complete:
            if self._pieces:
                line = b"".join((*self._pieces, line))  # noqa: PLW2901 - the line's beginning came earlier
                self._pieces = []
                self._size = 0
            if line:
                yield line
        if rest:
            self._pieces.append(rest)
            self._size += len(rest)
        if self._size > LINE_LIMIT:
            raise Unreachable(f"the server sent a line longer than {LINE_LIMIT >> 20} MiB", sent=True)


def to_object(response: Response, *, secret: str, parse: Parser = json.loads) -> Obj:
    """Return the object in a successful response.

    Args:
        response: the HTTP response.
        secret: a credential to redact if the server echoes it.
        parse: the parser for its body.

    Raises:
        ApiError: the server returned an error.
        Unreachable: the response is a redirect or not JSON, so it is not from an API server.

    """
    if not 200 <= response.status < 300:
        raise failed(response, secret=secret)
    parsed = _parsed(response.body, parse) if response.content_type in ("application/json", KEY_SET) else None
    if not isinstance(parsed, dict):
        shown = one_line(response.content_type, secret=secret) or "none"
        raise Unreachable(f"the response is not a Kubernetes object (content type {shown})", sent=True)
    return parsed


def failed(response: Response, *, secret: str) -> ClusterError:
    """Return the error for a response whose status is not 2xx."""
    if response.status < 400:
        return Unreachable(f"the server returned HTTP {response.status}, and redirects are not followed", sent=True)
    parsed = _parsed(response.body) if response.content_type == "application/json" else None
    if isinstance(parsed, dict):
        return _from_status(parsed, response.status, secret=secret, retry_after=parse_retry_after(response.headers))
    text = (
        response.body[: 4 * MESSAGE_LIMIT].decode("utf-8", "replace") if response.content_type == "text/plain" else ""
    )
    reason = one_line(response.reason, secret=secret)
    message = one_line(text, secret=secret) or reason or "no message"
    return ApiError(response.status, reason, message, retry_after=parse_retry_after(response.headers))


def to_event(line: bytes, *, secret: str) -> tuple[str, Obj]:
    """Parse one watch event.

    Raises:
        ApiError: it is an ERROR event.
        Unreachable: it is not an event.

    """
    parsed = _parsed(line)
    kind, value = (parsed.get("type"), parsed.get("object")) if isinstance(parsed, dict) else (None, None)
    if kind == "ERROR" and isinstance(value, dict):
        raise _from_status(value, 500, secret=secret, retry_after=None)
    if kind not in EVENT_TYPES or not _is_object(value, named=kind != "BOOKMARK"):
        raise Unreachable("the server sent something that is not a watch event", sent=True)
    return str(kind), without_managed_fields(value)


def list_parts(page: Obj) -> tuple[Obj, list[Obj]]:
    """Return a list's metadata and items. A malformed list is an error: treating it as empty would delete copies."""
    metadata = page.get("metadata")
    found = page.get("items", ())
    if found is None:
        found = []  # how Go writes an empty list
    is_list = str(page.get("kind", "")).endswith("List") and isinstance(found, list) and all(map(_is_object, found))
    if is_list and isinstance(metadata, dict):
        return metadata, found
    raise Unreachable("the response is not a list of objects", sent=True)


def _is_object(item: object, *, named: bool = True) -> TypeGuard[Obj]:
    """Whether the fields by which objects are stored and compared have the right type and length."""
    meta = item.get("metadata") if isinstance(item, dict) else None
    if not isinstance(meta, dict) or (named and "name" not in meta):
        return False
    values = (meta.get(key, "") for key in ("name", "namespace", "resourceVersion"))
    return all(isinstance(value, str) and len(value) <= NAME_LIMIT for value in values)


def without_managed_fields(obj: Obj) -> Obj:
    """Remove `metadata.managedFields`, which is often half of the object."""
    metadata = obj.get("metadata")
    if isinstance(metadata, dict):
        metadata.pop("managedFields", None)
    return obj


def one_line(text: str, *, secret: str) -> str:
    """Make a server's message safe to show: remove control characters and the credential, and truncate it."""
    if secret:
        text = text.replace(secret, "[credential]")
    printable = "".join(character if character.isprintable() else " " for character in text[: 2 * MESSAGE_LIMIT])
    joined = " ".join(printable.split())
    return joined if len(joined) <= MESSAGE_LIMIT else joined[: MESSAGE_LIMIT - 1] + "…"


def _from_status(status: Obj, code: int, *, secret: str, retry_after: float | None) -> ApiError:
    reported = status.get("code")
    details = status.get("details")
    if not isinstance(details, dict):
        details = {}
    wait = details.get("retryAfterSeconds")
    if retry_after is None and isinstance(wait, int | float) and wait > 0:
        retry_after = float(wait)
    return ApiError(
        reported if isinstance(reported, int) and 400 <= reported < 600 else code,
        one_line(str(status.get("reason") or ""), secret=secret),
        one_line(str(status.get("message") or "no message"), secret=secret),
        retry_after=retry_after,
        details_kind=one_line(str(details.get("kind") or ""), secret=secret),
        causes={
            one_line(text_at(cause, "reason"), secret=secret): one_line(text_at(cause, "message"), secret=secret)
            for cause in list_at(details, "causes")[:_MAX_CAUSES]
        },
    )


def parse_retry_after(headers: Mapping[str, str]) -> float | None:
    """Return Retry-After in seconds. API servers do not use the date form."""
    text = headers.get("Retry-After", "")
    return float(text) if text.isascii() and text.isdigit() and len(text) < 7 else None


def _parsed(raw: bytes, parse: Parser = json.loads) -> Any:
    # Parsed JSON has no cycles, and garbage collection during a long list would take a third of the time.
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        return parse(raw)
    except (ValueError, RecursionError):
        return None
    finally:
        if was_enabled:
            gc.enable()


class Stream(AsyncIterator[tuple[str, Obj]]):
    """The events of one watch: (`ADDED` | `MODIFIED` | `DELETED` | `BOOKMARK`, object). Must be closed.

    This is not a plain generator, because one that is closed before its first event would leak the connection.

    Args:
        response: the response, of which only the headers have been read.
        explained: converts an error of the HTTP library into ours.
        secret: a credential to redact if the server echoes it.
        meter: charged with each event, and closed with the stream.

    """

    def __init__(
        self,
        response: aiohttp.ClientResponse,
        explained: Callable[[BaseException], Unreachable],
        *,
        secret: str,
        meter: Meter,
    ) -> None:
        self._meter = meter
        self._response = response
        self._explained = explained
        self._secret = secret
        self._events = self._read()

    def __anext__(self) -> Awaitable[tuple[str, Obj]]:
        return self._events.__anext__()

    async def aclose(self) -> None:
        """Close the connection. If the server has ended the stream, the connection is reused instead."""
        await self._events.aclose()
        self._response.close()
        self._meter.close()

    async def _read(self) -> AsyncGenerator[tuple[str, Obj], None]:
        failure: ClusterError | None = None
        try:
            lines = Lines()
            async for chunk in self._response.content.iter_any():
                for line in lines.feed(chunk):
                    self._meter.admit(line)
                    yield to_event(line, secret=self._secret)
                    await self._meter.pause_after(line)
                self._meter.buffer(lines.unfinished)
            if lines.unfinished:
                failure = Unreachable("the stream was cut in the middle of a line", sent=True)
        except HTTP_ERRORS as error:
            failure = StreamCut(self._explained(error).message, sent=True)
        # Raised outside the except block, so that aiohttp's error does not become its context.
        if failure is not None:
            raise failure
