"""Reads a watch's streaming response as events."""

from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable

import aiohttp

from dpu_operator.kinds import Obj
from dpu_operator.kube.budget import Meter
from dpu_operator.kube.errors import ClusterError, StreamCut, Unreachable
from dpu_operator.kube.responses import Lines, to_event
from dpu_operator.kube.transport import HTTP_ERRORS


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
                self._meter.buffer(lines.unfinished)
            if lines.unfinished:
                failure = Unreachable("the stream was cut in the middle of a line", sent=True)
        except HTTP_ERRORS as error:
            failure = StreamCut(self._explained(error).message, sent=True)
        # Raised outside the except block, so that aiohttp's error does not become its context.
        if failure is not None:
            raise failure
