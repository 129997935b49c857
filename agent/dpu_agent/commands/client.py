"""A client for the local HTTP API of the running agent."""

import http.client
import socket

from dpu_agent.api.address import Address
from dpu_shared.errors import UserError


class NotListeningError(Exception):
    """Nothing is listening on the address."""


class _UnixConnection(http.client.HTTPConnection):
    def __init__(self, path: str, timeout: float) -> None:
        super().__init__("localhost", timeout=timeout)
        self._path = path
        self._seconds = timeout

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.sock.settimeout(self._seconds)
        self.sock.connect(self._path)


def get(where: Address, path: str, *, timeout: float, limit: int) -> tuple[int, bytes]:
    """Send a GET request and return the response's status and body.

    Args:
        where: the agent's address.
        path: the URL path.
        timeout: seconds to wait for each read.
        limit: maximum size of the body in bytes.

    Raises:
        NotListeningError: nothing is listening on the address.
        UserError: the server did not send a complete response in time.

    """
    connection = (
        _UnixConnection(where.path, timeout)
        if where.path
        else http.client.HTTPConnection(where.host, where.port, timeout=timeout)
    )
    try:
        connection.request("GET", path)
        response = connection.getresponse()
        body = response.read(limit)
    except (ConnectionRefusedError, FileNotFoundError) as error:
        raise NotListeningError from error
    except (OSError, http.client.HTTPException) as error:
        cause = getattr(error, "strerror", None) or str(error) or type(error).__name__
        raise UserError(
            f"The agent listening on {where} is not responding: {cause}.",
            "See `journalctl -u dpu-agent.service`; if it hangs, run `systemctl restart dpu-agent.service`.",
        ) from error
    finally:
        connection.close()
    return response.status, body
