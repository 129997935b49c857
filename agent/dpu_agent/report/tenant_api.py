"""Checks that this DPU can resolve, reach and verify the tenant's API server.

Only the DPU can check this, because the operator's pod has a different network path and clock. ovnkube does not report
such failures; it just waits or restarts. So the agent requests /version itself, without credentials.
"""

import binascii
import datetime as dt
import logging
import ssl
import threading
from dataclasses import dataclass
from email.utils import parsedate_to_datetime
from pathlib import Path

from dpu_agent.report import https
from dpu_shared.errors import UserError
from dpu_shared.kubeconfig import SIZE_LIMIT, current_context, read_document, text_of
from dpu_shared.tls import client_context

logger = logging.getLogger(__name__)

_PODS = "var/lib/kubelet/pods"
_VOLUMES = "volumes/kubernetes.io~secret"
_TENANT, _BOOTSTRAP = "tenant-kubeconfig", "tenant-bootstrap"
"""Volumes of the operator's DaemonSet. The second replaces the first if the tenant uses node identity."""
TIMEOUT = 10.0
"""Seconds for one request, excluding DNS resolution."""
PERIOD = 600.0
"""Seconds between checks while the server is reachable."""
FIRST = 15.0
"""Seconds before the first check, which leaves the CPU to other services at boot."""
RETRY_PERIOD = 60.0
"""Seconds between checks while the server is unreachable, or there is no ovnkube pod yet."""


@dataclass(frozen=True, slots=True)
class TenantApi:
    """The result of one request to the tenant's API server."""

    problem: str = ""
    """Why the API server cannot be used, or empty if it can."""
    clock_offset: int | None = None
    """Seconds by which this DPU's clock is ahead of the server's, or None if the response had no date."""


class TenantApiWatch:
    """Checks the tenant's API server periodically. It has its own thread, so slow DNS blocks nothing else.

    Args:
        root: where the machine's file system is mounted.
        first: seconds until the first request.
        period: seconds between requests while the server is reachable.
        retry_period: seconds between attempts otherwise.

    """

    def __init__(
        self, root: Path, *, first: float = FIRST, period: float = PERIOD, retry_period: float = RETRY_PERIOD
    ) -> None:
        self.newest: TenantApi | None = None
        """None before the first check, or if no pod on this DPU needs the tenant's API server."""
        self._root = root
        self._first = first
        self._period = period
        self._retry_period = retry_period
        self._stopped = threading.Event()

    def start(self) -> None:
        """Start checking in a daemon thread, which does not keep the process from exiting."""
        threading.Thread(target=self._work, name="tenant-api", daemon=True).start()

    def stop(self) -> None:
        """Stop checking."""
        self._stopped.set()

    def _work(self) -> None:
        self._stopped.wait(self._first)
        while not self._stopped.is_set():
            try:
                found = check(self._root)
            except Exception:
                logger.exception(
                    "Checking the tenant's API server failed. Please report this bug; the agent will retry."
                )
                found = None
            if found and found.problem and (self.newest is None or found.problem != self.newest.problem):
                logger.warning("The tenant's API server can't be used from this DPU. %s", found.problem)
            self.newest = found
            self._stopped.wait(self._period if found and not found.problem else self._retry_period)


def check(root: Path) -> TenantApi | None:
    """Check the server once. Return None if the tenant's ovnkube has no pod on this machine."""
    try:
        server = _server(root)
    except (UserError, OSError, ValueError):  # the operator's conditions report an invalid kubeconfig
        return None
    if server is None:
        return None
    try:
        response = https.ApiClient(timeout=TIMEOUT).request(server, "GET", "/version", {"Accept": "application/json"})
    except https.FAILURES as error:
        return TenantApi(https.describe_error(server, error))
    return TenantApi(clock_offset=_offset(response.headers.get("date", "")))


def _server(root: Path) -> https.Server | None:
    """Return the server from the kubeconfig that the kubelet mounted for the pod. Its credentials are not used."""
    mounted = sorted(
        (root / _PODS).glob(f"*/{_VOLUMES}/tenant-*"), key=lambda folder: folder.stat().st_mtime, reverse=True
    )
    folder = next((each for each in mounted if each.name in (_TENANT, _BOOTSTRAP)), None)
    if folder is None:
        return None
    if folder.name == _BOOTSTRAP:
        return _at(_text(folder / "server").strip(), _text(folder / "ca.crt"))
    cluster = current_context(read_document(_text(folder / "config").encode())).cluster
    if text_of(cluster, "proxy-url"):
        return None  # a direct request would prove nothing about the path through the proxy
    authority = binascii.a2b_base64(text_of(cluster, "certificate-authority-data")).decode()
    return _at(text_of(cluster, "server"), authority, text_of(cluster, "tls-server-name"))


def _at(url: str, authority: str, name: str = "") -> https.Server | None:
    try:
        return https.parse_server(url, client_context(authority), name)
    except (ssl.SSLError, ValueError):
        return None


def _text(path: Path) -> str:
    with path.open("rb") as file:
        return file.read(SIZE_LIMIT).decode()


def _offset(date: str) -> int | None:
    """Return the clock offset from a Date header. One second counts as zero, to allow for rounding and latency."""
    try:
        server = parsedate_to_datetime(date)
    except ValueError:
        return None
    ahead = round((dt.datetime.now(dt.UTC) - server).total_seconds())
    return ahead if abs(ahead) > 1 else 0
