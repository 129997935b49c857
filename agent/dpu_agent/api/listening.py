"""The listening socket of the local HTTP API. It is separate from the endpoints, which are slow to import."""

import asyncio
import ipaddress
import logging
import socket
import stat
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path

from dpu_agent.api.address import Address
from dpu_shared.errors import UserError

_log = logging.getLogger(__name__)
_BACKLOG = 512
_RETRY = 2.0
"""Seconds between attempts to bind an address that is in use."""


@asynccontextmanager
async def listening(address: Address) -> AsyncIterator[socket.socket]:
    """Yield a listening socket. Retry until the address can be bound; the reconcile loop runs in the meantime."""
    listener = await _listen_with_retry(address)
    try:
        yield listener
    finally:
        listener.close()
        _unlink_socket(address)


async def _listen_with_retry(address: Address) -> socket.socket:
    last_error = ""
    while True:
        try:
            return listen(address)
        except UserError as error:
            if str(error) != last_error:
                last_error = str(error)
                _log.error("%s", error)
        await asyncio.sleep(_RETRY)


def listen(address: Address) -> socket.socket:
    """Return a socket that listens on the address.

    Raises:
        UserError: the address is in use, or the agent lacks permission to bind it.

    """
    try:
        return _listen_unix(Path(address.path)) if address.path else _listen_tcp(address)
    except OSError as error:
        raise UserError(
            f"The HTTP API cannot listen on {address}: {error.strerror or error}.",
            "Check whether another dpu-agent is running, or choose another address with --listen or --socket.",
        ) from error


def _listen_tcp(address: Address) -> socket.socket:
    family = socket.AF_INET6 if ipaddress.ip_address(address.host).version == 6 else socket.AF_INET
    listener = socket.socket(family, socket.SOCK_STREAM)
    try:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind((address.host, address.port))
        listener.listen(_BACKLOG)
    except OSError:
        listener.close()
        raise
    listener.settimeout(0)
    return listener


def _listen_unix(path: Path) -> socket.socket:
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        _remove_stale_socket(path)
        path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
        listener.bind(str(path))
        path.chmod(0o600)
        listener.listen(_BACKLOG)
    except OSError:
        listener.close()
        raise
    listener.settimeout(0)
    return listener


def _remove_stale_socket(path: Path) -> None:
    """Remove a stale socket. Any other file at that path is left alone, and makes the bind fail."""
    with suppress(FileNotFoundError):
        if not stat.S_ISSOCK(path.lstat().st_mode):
            return
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as probe:
            probe.settimeout(1)
            try:
                probe.connect(str(path))
            except ConnectionRefusedError:
                path.unlink()


def _unlink_socket(address: Address) -> None:
    if address.path:
        with suppress(OSError):
            Path(address.path).unlink()
