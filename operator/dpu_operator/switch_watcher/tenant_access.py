"""Tests ovnkube's access to the tenant's API server, after the DPUs' kubeconfig has changed. tenant-access.sh runs it.

Each command prints its finding, or nothing if it has none:

| command | finding |
| --- | --- |
| `cut-off STARTED MOUNTED [PAIR]` | the files that ovnkube has started with no longer work, and a restart would help |
| `certificate MOUNTED PAIR` | the tenant's `AccessResult` to the node's certificate |

STARTED and MOUNTED are folders with the files of the bootstrap Secret. PAIR is the certificate and key of the node.
It runs as a single file, so it imports nothing from this package.
"""

import base64
import contextlib
import enum
import http.client
import json
import os
import ssl
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple, Tuple
from urllib.parse import unquote, urlsplit

_TIMEOUT_SECONDS = 5
_MAX_BYTES = 16 * 1024 * 1024
_PARTIAL_CHAIN = 0x80000
"""OpenSSL's X509_V_FLAG_PARTIAL_CHAIN. Like Go, trust every certificate in the bundle, even if it is not a root."""


class AccessResult(enum.Enum):
    """The result of reading the tenant's Node."""

    ACCEPTED = "accepted"
    UNAUTHORIZED = "unauthorized"
    FORBIDDEN = "forbidden"
    UNREACHABLE = "unreachable"
    """There is no connection, or the CA does not verify the server."""
    INCONCLUSIVE = "inconclusive"
    """Any other status, as from an overloaded server."""


_BY_STATUS = {
    200: AccessResult.ACCEPTED,
    404: AccessResult.ACCEPTED,
    401: AccessResult.UNAUTHORIZED,
    403: AccessResult.FORBIDDEN,
}
_FAILURES = (AccessResult.UNAUTHORIZED, AccessResult.FORBIDDEN, AccessResult.UNREACHABLE)


class _Access(NamedTuple):
    server: str
    ca: str
    pair: str
    login: str = ""
    """The token, if any."""
    server_name: str = ""
    proxy: str = ""


def restart_helps(started: AccessResult, mounted: AccessResult, *, has_node_identity: bool) -> bool:
    """Decide from the responses with the old and the new files. An outage or a wrong new CA restarts nothing."""
    if started not in _FAILURES:
        return False
    if mounted is AccessResult.UNAUTHORIZED:
        return has_node_identity  # the next start replaces the certificate
    return mounted is AccessResult.ACCEPTED


def is_cut_off(started: str, mounted: str, pair: str = "") -> bool:
    if query(started, pair) not in _FAILURES:
        return False
    with_mounted = query(mounted, pair)
    # Again, because an outage of the server may have ended between the two requests.
    with_started = query(started, pair)
    return restart_helps(with_started, with_mounted, has_node_identity=bool(pair))


def query(folder: str, pair: str) -> AccessResult:
    """Read the tenant's Node as ovnkube would with the files in this folder."""
    try:
        status, _ = request(folder, pair, f"/api/v1/nodes/{os.environ['TENANT_K8S_NODE']}")
    except (OSError, ValueError, http.client.HTTPException):
        return AccessResult.UNREACHABLE
    return _BY_STATUS.get(status, AccessResult.INCONCLUSIVE)


def _read_node_identity(folder: Path, pair: Path) -> _Access:
    return _Access(server=_read(folder / "server"), ca=_read(folder / "ca.crt"), pair=_read(pair))


def _read_kubeconfig(folder: Path) -> _Access:
    """Read what `_direct_kubeconfig` in plan/ovnkube/bootstrap_kubeconfig.py has written."""
    config = json.loads(_read(folder / "config"))
    cluster = config["clusters"][0]["cluster"]
    user = config["users"][0]["user"]
    return _Access(
        server=cluster["server"],
        ca=_decode(cluster.get("certificate-authority-data", "")),
        pair="\n".join(_decode(user[key]) for key in ("client-certificate-data", "client-key-data") if key in user),
        login=_read(folder / "token") if "tokenFile" in user else "",
        server_name=cluster.get("tls-server-name", ""),
        proxy=cluster.get("proxy-url", ""),
    )


def _read(file: Path) -> str:
    return file.read_text(encoding="ascii", errors="ignore")  # ssl rejects other characters, even in a comment


def _decode(data: str) -> str:
    return base64.b64decode(data).decode("ascii", errors="ignore")


def request(folder: str, pair: str, path: str, patch: str = "") -> Tuple[int, bytes]:
    """Send a GET request or a merge patch as ovnkube would, and return the status and the body of the response."""
    access = _read_node_identity(Path(folder), Path(pair)) if pair else _read_kubeconfig(Path(folder))
    server = urlsplit(access.server)
    host = server.hostname or ""
    context = _tls_context(access)
    headers = _header("Authorization", "Bearer", access.login) if access.login else {}
    if patch:
        headers["Content-Type"] = "application/merge-patch+json"
    with contextlib.closing(_connection(host, server.port or 443, access.proxy)) as connection:
        connection.connect()
        # HTTPSConnection can't verify another name than the one that it connects to.
        connection.sock = context.wrap_socket(connection.sock, server_hostname=access.server_name or host)
        connection.request("PATCH" if patch else "GET", server.path + path, patch or None, headers)
        with connection.getresponse() as response:
            return response.status, response.read(_MAX_BYTES)


def _connection(host: str, port: int, proxy_url: str) -> http.client.HTTPConnection:
    if not proxy_url:
        return http.client.HTTPConnection(host, port, timeout=_TIMEOUT_SECONDS)
    proxy = urlsplit(proxy_url)
    if proxy.scheme != "http":
        raise ValueError("the standard library supports only plain HTTP proxies")
    headers = {}
    if proxy.username:
        login = unquote(f"{proxy.username}:{proxy.password or ''}")
        headers = _header("Proxy-Authorization", "Basic", base64.b64encode(login.encode()).decode())
    connection = http.client.HTTPConnection(proxy.hostname or "", proxy.port or 80, timeout=_TIMEOUT_SECONDS)
    connection.set_tunnel(host, port, headers)
    return connection


def _header(name: str, scheme: str, value: str) -> "dict[str, str]":
    return {name: f"{scheme} {value}"}


def _tls_context(access: _Access) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.verify_flags |= _PARTIAL_CHAIN
    if access.ca:
        context.load_verify_locations(cadata=access.ca)
    else:
        context.load_default_certs()
    if access.pair:
        with tempfile.NamedTemporaryFile("w", encoding="ascii") as file:
            file.write(access.pair)
            file.flush()
            context.load_cert_chain(file.name)
    return context


def main(command: str, *arguments: str) -> None:
    if command == "certificate":
        sys.stdout.write(query(*arguments).value)
    elif is_cut_off(*arguments):
        sys.stdout.write("cut off")


if __name__ == "__main__":
    main(*sys.argv[1:])
