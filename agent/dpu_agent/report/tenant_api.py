"""Whether the tenant's API server can be used from this DPU: by its name, in time, with a certificate that holds.

Only the DPU can tell: the operator's pod has another way there, and another clock. ovnkube, which is about to need it,
says nothing of the kind, but waits or restarts. So the agent asks in its stead, without any credential, for the version.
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
"""Volumes of the operator's DaemonSet: the second stands for the first where the tenant has node identity."""
TIMEOUT = 10.0
"""Seconds for the one request, the resolving of the name apart."""
PERIOD = 600.0
"""Seconds from one request to the next while all is well."""
FIRST = 15.0
"""Seconds until the first: at a boot, others need the processor."""
UNWELL = 60.0
"""The same while it is not, or where there is no such pod yet."""


@dataclass(frozen=True, slots=True)
class TenantApi:
    """What one request to the tenant's API server has shown."""

    problem: str = ""
    """Why the API server can't be used, one sentence; empty: it can."""
    clock_offset: int | None = None
    """Seconds by which this DPU's clock is ahead of the server's; None: it did not tell."""


class TenantApiWatch:
    """Asks once in a while, in a thread of its own: a name that is not resolved holds up nobody else.

    Args:
        root: the folder under which the machine's file system is seen.
        first: seconds until the first request.
        period: seconds between requests while all is well.
        unwell: seconds between attempts otherwise.

    """

    def __init__(self, root: Path, *, first: float = FIRST, period: float = PERIOD, unwell: float = UNWELL) -> None:
        self.newest: TenantApi | None = None
        """None: there is no pod on this DPU that would need it, or nobody has asked yet."""
        self._root = root
        self._first = first
        self._period = period
        self._unwell = unwell
        self._over = threading.Event()

    def start(self) -> None:
        """From now on. The thread is a daemon, which keeps no process from ending."""
        threading.Thread(target=self._work, name="tenant-api", daemon=True).start()

    def stop(self) -> None:
        """Ask no more."""
        self._over.set()

    def _work(self) -> None:
        self._over.wait(self._first)
        while not self._over.is_set():
            try:
                found = look(self._root)
            except Exception:
                logger.exception("Asking the tenant's API server failed. Please report it; it is tried again.")
                found = None
            if found and found.problem and (self.newest is None or found.problem != self.newest.problem):
                logger.warning("The tenant's API server can't be used from this DPU. %s", found.problem)
            self.newest = found
            self._over.wait(self._period if found and not found.problem else self._unwell)


def look(root: Path) -> TenantApi | None:
    """Ask once; None where no pod of the tenant's ovnkube is on this machine."""
    try:
        server = _server(root)
    except (UserError, OSError, ValueError):  # the operator's own conditions tell of a kubeconfig that is no good
        return None
    if server is None:
        return None
    try:
        answer = https.ApiClient(timeout=TIMEOUT).ask(server, "GET", "/version", {"Accept": "application/json"})
    except https.FAILURES as error:
        return TenantApi(https.explained(server, error))
    return TenantApi(clock_offset=_offset(answer.headers.get("date", "")))


def _server(root: Path) -> https.Server | None:
    """Where the pods' kubeconfig leads, as the kubelet has mounted it; its credential is not looked at."""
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
        return None  # what a proxy does is not what this would tell
    authority = binascii.a2b_base64(text_of(cluster, "certificate-authority-data")).decode()
    return _at(text_of(cluster, "server"), authority, text_of(cluster, "tls-server-name"))


def _at(url: str, authority: str, name: str = "") -> https.Server | None:
    try:
        return https.server_at(url, client_context(authority), name)
    except (ssl.SSLError, ValueError):
        return None


def _text(path: Path) -> str:
    with path.open("rb") as file:
        return file.read(SIZE_LIMIT).decode()


def _offset(date: str) -> int | None:
    """The header has whole seconds, and the answer was on its way: one second is none."""
    try:
        server = parsedate_to_datetime(date)
    except ValueError:
        return None
    ahead = round((dt.datetime.now(dt.UTC) - server).total_seconds())
    return ahead if abs(ahead) > 1 else 0
