"""GETs that are known beforehand, sent at once on one connection and answered in their order (RFC 9112, 9.3.2).

A new tenant is asked for nine lists, each by a name that its account is allowed. One after the other, we and its API server take
turns in waiting; side by side, each takes a TLS handshake, which costs more than the list. aiohttp has no such requests, but its
connections and its parser serve them.

Nothing is concluded from a failure here: what has no answer is asked alone, and that request tells what is wrong.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Iterable, Mapping
from contextlib import closing

import aiohttp
from aiohttp.http import HttpProcessingError
from yarl import URL

from dpu_operator.kube.answers import Answer
from dpu_operator.kube.errors import Unreachable
from dpu_operator.kube.transport import HTTP_ERRORS, READ_BUFFER, Transport, read_body

logger = logging.getLogger(__name__)

PATIENCE = 2.0
"""Seconds for each answer. One that hangs holds up all behind it."""

_Coming = dict[URL, "asyncio.Future[Answer | None]"]


class Pipeline:
    """The first GET that is expected goes alone. Where it succeeds, all others follow on its connection before they are asked for.

    Args:
        transport: whose connections are used.
        headers: gives those of a request.

    """

    def __init__(self, transport: Transport, headers: Callable[[], Mapping[str, str]]) -> None:
        self._transport = transport
        self._headers = headers
        self._expected: list[URL] = []
        self._coming: _Coming = {}
        self._tasks: set[asyncio.Task[None]] = set()

    def expect(self, urls: Iterable[URL]) -> None:
        """These are about to be asked for, each once and in this order; an answer that is a little old will do."""
        self._expected = list(urls)

    async def get(self, url: URL, alone: Callable[[], Awaitable[Answer]]) -> Answer:
        """The answer that is on its way already, or else that of the ordinary request."""
        if url in self._coming:
            return await self._coming.pop(url) or await alone()
        if url not in self._expected:
            return await alone()
        self._expected.remove(url)
        try:
            answer = await alone()
            if answer.status == 200 and self._expected:
                self._begin()
            return answer
        finally:
            self._expected = []

    def _begin(self) -> None:
        coming: _Coming = {url: asyncio.get_running_loop().create_future() for url in self._expected}

        def ended(task: "asyncio.Task[None]") -> None:
            self._tasks.remove(task)
            for future in coming.values():
                _tell(future, None)

        self._coming |= coming
        task = asyncio.create_task(self._ask(coming), name="pipelined requests")
        self._tasks.add(task)
        task.add_done_callback(ended)

    async def _ask(self, coming: _Coming) -> None:
        try:
            async with asyncio.timeout(PATIENCE) as patience:
                request, connection = await self._transport.connect(next(iter(coming)), self._headers())
                with closing(connection):
                    protocol = _send(connection, coming, request.headers)
                    for future in coming.values():
                        head, body = await protocol.read()
                        answer = Answer(head.code, head.reason, head.headers, await read_body(body))
                        if answer.status < 200 or answer.status == 401:
                            return  # an interim answer would shift all others, and a token may have been renewed
                        _tell(future, answer)
                        patience.reschedule(asyncio.get_running_loop().time() + PATIENCE)
                    connection.release()
        except (*HTTP_ERRORS, HttpProcessingError, aiohttp.EofStream, Unreachable) as error:
            logger.debug("Requests that were sent at once are sent again, each alone (%s).", type(error).__name__)

    async def close(self) -> None:
        """Give up what is on its way."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)


def _send(
    connection: aiohttp.connector.Connection, urls: Iterable[URL], headers: Mapping[str, str]
) -> aiohttp.client_proto.ResponseHandler:
    """Write all requests in one piece; gives what reads their answers."""
    protocol, transport = connection.protocol, connection.transport
    if protocol is None or transport is None:
        raise aiohttp.ServerDisconnectedError
    protocol.set_response_params(auto_decompress=False, read_bufsize=READ_BUFFER)
    # aiohttp has just sent the same ones, and refuses a line break in them.
    fields = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
    transport.write("".join(f"GET {url.raw_path_qs} HTTP/1.1\r\n{fields}\r\n" for url in urls).encode())
    return protocol


def _tell(future: "asyncio.Future[Answer | None]", answer: Answer | None) -> None:
    if not future.done():  # else it has its answer, or who waited was cancelled
        future.set_result(answer)
