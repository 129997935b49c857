"""Reads container logs, node journals, and the output of commands in containers."""

import asyncio
import json
from collections import deque
from dataclasses import dataclass
from urllib.parse import quote, urlencode

import aiohttp

from dpu_operator.kube.client import Cluster
from dpu_operator.kube.errors import ClusterError, Unreachable
from dpu_operator.kube.transport import HTTP_ERRORS, describe_error
from dpu_operator.model.kinds import NODE
from dpu_operator.model.objects import Ref

LINE = 100
"""The typical length of a log line, in bytes."""
_PROTOCOLS = ("v5.channel.k8s.io", "v4.channel.k8s.io")
_NO_JOURNAL = (b"options present and query resolved to log files", b"log not found for")
"""The kubelet's responses, with HTTP 200, for a unit that has no journal."""

# The channel, which is the first byte of each message. The last channel carries the exit status.
_OUT = 1
_ERR = 2
_STATUS = 3


@dataclass(frozen=True, slots=True)
class OutputLimits:
    """The time range, size limit and timeout for reading output."""

    since: str = ""
    """RFC 3339; empty: from the beginning."""
    limit: int = 1 << 20
    """Maximum bytes of each log, counted from its end."""
    timeout: float = 30.0
    """Seconds to read one log or run one command."""


async def container_log(
    cluster: Cluster, pod: Ref, container: str, limits: OutputLimits, *, previous: bool = False
) -> bytes:
    """Return the end of a container's log, with timestamps.

    Raises:
        ClusterError: the server or the node is unreachable, or denies the request.

    """
    query = {"container": container, "timestamps": "true", "tailLines": str(max(1, limits.limit // LINE))}
    query |= {"sinceTime": limits.since} if limits.since else {}
    query |= {"previous": "true"} if previous else {}
    return await _read_tail(cluster, pod, "log", urlencode(query), limits)


async def unit_log(cluster: Cluster, node: str, unit: str, limits: OutputLimits) -> bytes:
    """Return the end of a unit's journal from OpenShift's kubelet, or b"" if the unit has never logged.

    Units are requested one by one, because a unit without a journal fails the whole response. The kubelet appends
    `.service` itself, and rejects a request with both `since` and `sinceTime` (openshift/kubernetes,
    pkg/kubelet/kubelet_server_journal.go).

    Raises:
        ClusterError: the server or the node is unreachable, or denies the request.

    """
    query = {"unit": unit, "tail": str(min(100_000, max(1, limits.limit // LINE)))}
    query |= {"sinceTime": limits.since} if limits.since else {}
    log = await _read_tail(cluster, Ref(NODE, None, node), "proxy/logs/journal", urlencode(query), limits)
    return b"" if log.lstrip().startswith(_NO_JOURNAL) else log


async def run(cluster: Cluster, pod: Ref, container: str, command: tuple[str, ...], limits: OutputLimits) -> bytes:
    """Run a command in a container, and return its standard output up to the size limit.

    Raises:
        ClusterError: it could not be started, timed out, or failed.

    """
    words = "&".join(f"command={quote(word, safe='')}" for word in command)
    query = f"container={quote(container)}&stdout=true&stderr=true&{words}"
    failure: ClusterError | None = None
    channels: dict[int, bytearray] = {_OUT: bytearray(), _ERR: bytearray(), _STATUS: bytearray()}
    socket = await cluster.socket(pod, "exec", query, protocols=_PROTOCOLS)
    try:
        async with asyncio.timeout(limits.timeout):
            async for message in socket:
                if message.type is aiohttp.WSMsgType.BINARY and message.data[:1] and message.data[0] in channels:
                    part = channels[message.data[0]]
                    part += message.data[1 : 1 + max(0, limits.limit - len(part))]
    except HTTP_ERRORS as error:
        failure = describe_error(error, timeout=limits.timeout, connect_timeout=cluster.connect_timeout)
    finally:
        await socket.close()
    # Raised outside the except block, so that aiohttp's error does not become its context.
    if failure is None:
        failure = _failure(bytes(channels[_STATUS]), bytes(channels[_ERR]))
    if failure is not None:
        raise failure
    return bytes(channels[_OUT])


def _failure(end: bytes, errors: bytes) -> ClusterError | None:
    """Return the command's error, or None if it succeeded."""
    try:
        status = json.loads(end)
    except ValueError:
        return Unreachable("the command's exit status was not received", sent=True)
    if not isinstance(status, dict) or status.get("status") == "Success":
        return None
    last = errors.decode("utf-8", "replace").strip().splitlines()[-1:]
    return Unreachable(f"the command failed: {' '.join((*last, str(status.get('message', ''))))}", sent=True)


async def _read_tail(cluster: Cluster, ref: Ref, subresource: str, query: str, limits: OutputLimits) -> bytes:
    """Return the end of a response, starting at a line boundary."""
    response = await cluster.output(ref, subresource, query)
    chunks: deque[bytes] = deque()
    size = 0
    cut = False
    failure: ClusterError | None = None
    try:
        async with asyncio.timeout(limits.timeout):
            async for chunk in response.content.iter_any():
                chunks.append(chunk)
                size += len(chunk)
                while size - len(chunks[0]) >= limits.limit:
                    size -= len(chunks.popleft())
                    cut = True
    except HTTP_ERRORS as error:
        failure = describe_error(error, timeout=limits.timeout, connect_timeout=cluster.connect_timeout)
    finally:
        response.close()
    if failure is not None and not chunks:
        raise failure
    whole = b"".join(chunks)
    if not cut and size <= limits.limit:
        return whole
    return whole[-limits.limit :].partition(b"\n")[2]
