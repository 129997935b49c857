"""The address of the local HTTP API: a loopback address or a Unix socket."""

from dataclasses import dataclass

from dpu_shared.errors import UserError

PORT = 9917
"""The init container of ovnkube-node polls this port (`wait-for-agent.sh` in the operator's manifests)."""
HOST = "127.0.0.1"


@dataclass(frozen=True, slots=True)
class Address:
    """A TCP address on loopback, or the path of a Unix socket."""

    host: str = HOST
    port: int = PORT
    path: str = ""

    def __str__(self) -> str:
        if self.path:
            return f"unix:{self.path}"
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"http://{host}:{self.port}"


def parse(listen: str, path: str = "") -> Address:
    """Parse the `--listen` and `--socket` options.

    Args:
        listen: `PORT`, `HOST:PORT` or `[HOST]:PORT`.
        path: the path of a Unix socket, which takes precedence over `listen`.

    Raises:
        UserError: the address is invalid, or is reachable from other machines.

    """
    import ipaddress  # noqa: PLC0415 - keeps other commands fast to start

    if path:
        if len(path.encode()) > 107:
            raise UserError(f"The socket path {path} is too long.", "Use a path of at most 107 bytes (unix(7)).")
        return Address(path=path)
    host, _, port = listen.rpartition(":")
    host = host.removeprefix("[").removesuffix("]") or HOST
    if not (port.isascii() and port.isdigit() and 0 < int(port) < 65536):
        raise UserError(f"{listen!r} has no valid port.", f"Write it as PORT or HOST:PORT, for example {HOST}:{PORT}.")
    try:
        loopback = ipaddress.ip_address(host).is_loopback
    except ValueError:
        raise UserError(
            f"{host!r} is not an IP address.", f"Use a numeric address, for example {HOST}:{PORT}."
        ) from None
    if not loopback:
        raise UserError(
            f"{host} is reachable from other machines, but the agent's API is for local use only.",
            f"Listen on loopback ({HOST} or ::1), or on a Unix socket with --socket.",
        )
    return Address(host=host, port=int(port))
