"""Checks that this DPU can resolve, reach and verify the tenant's API server.

Only the DPU can check this, because the operator's pod has a different network path and clock. ovnkube does not report
such failures; it just waits or restarts. So the agent requests /version itself, without credentials.
"""

import binascii
import contextlib
import datetime as dt
import logging
import ssl
import threading
from dataclasses import dataclass
from email.utils import parsedate_to_datetime
from pathlib import Path

from dpu_agent.paths import Paths, below
from dpu_agent.report import https
from dpu_shared.errors import UserError
from dpu_shared.kubeconfig import SIZE_LIMIT, current_context, read_document, text_of
from dpu_shared.tls import client_context

logger = logging.getLogger(__name__)

_PODS = "/var/lib/kubelet/pods"
_VOLUMES = "volumes/kubernetes.io~secret"
_TENANT = "tenant-kubeconfig"
"""The volume of the operator's DaemonSet that has the tenant's kubeconfig."""
_BOOTSTRAP = "tenant-bootstrap"
"""The volume that replaces it if the tenant uses node identity."""
_KUBELET_PROCESSES = "system.slice/kubelet.service/cgroup.procs"
_CGROUP_ROOTS = ("fs/cgroup", "fs/cgroup/systemd")
"""Below /sys, for cgroups v2 and v1."""
TIMEOUT = 10.0
"""Seconds for one request, excluding DNS resolution."""
PERIOD = 60.0
"""Seconds between checks. If ovnkube has no Lease, nothing else shows that new pods on the host get no network."""
FIRST = 15.0
"""Seconds before the first check, which leaves the CPU to other services at boot."""


class NotCheckedError(UserError):
    """The pod's kubeconfig is unavailable or unsuitable, so nothing is known about the tenant's API server."""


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
        period: seconds between requests.

    """

    def __init__(self, root: Path, *, first: float = FIRST, period: float = PERIOD) -> None:
        self.newest: TenantApi | None = None
        """None before the first check, if no pod on this DPU needs the server, or if it can't be checked."""
        self._paths = Paths(root)
        self._first = first
        self._period = period
        self._stopped = threading.Event()

    def start(self) -> None:
        """Start checking in a daemon thread, which does not keep the process from exiting."""
        threading.Thread(target=self._work, name="tenant-api", daemon=True).start()

    def stop(self) -> None:
        """Stop checking."""
        self._stopped.set()

    def _work(self) -> None:
        self._stopped.wait(self._first)
        logged = ""
        while not self._stopped.is_set():
            found = None
            reason = ""
            try:
                found = check(self._paths)
            except NotCheckedError as error:
                # Only logged: the operator takes a problem on the Node as evidence that the server is unusable.
                reason = f"{error.message} {error.hint}"
            except Exception:
                logger.exception(
                    "Checking the tenant's API server failed. Please report this bug; the agent will retry."
                )
            if reason and reason != logged:
                logger.info("The tenant's API server is not checked. %s", reason)
            logged = reason
            if found and found.problem and (self.newest is None or found.problem != self.newest.problem):
                logger.warning("The tenant's API server can't be used from this DPU. %s", found.problem)
            self.newest = found
            self._stopped.wait(self._period)


def check(paths: Paths) -> TenantApi | None:
    """Check the server once. Return None if the tenant's ovnkube has no pod on this machine.

    Raises:
        NotCheckedError: there is a pod, but its kubeconfig can't be read or does not allow the check.

    """
    try:
        volume = _newest_volume(paths.root)
        if volume is None:
            return None
        server = _server(_find_mount(paths, volume))
    except OSError as error:
        raise NotCheckedError(
            f"{error.filename or 'The kubeconfig of ovnkube-node'} cannot be read: {error.strerror}.",
            "If this persists, check that the agent runs as root, in the machine's PID namespace.",
        ) from None
    try:
        response = https.ApiClient(timeout=TIMEOUT).request(server, "GET", "/version", {"Accept": "application/json"})
    except https.FAILURES as error:
        return TenantApi(https.describe_error(server, error))
    return TenantApi(clock_offset=_offset(response.headers.get("date", "")))


def _newest_volume(root: Path) -> str | None:
    """Return the path on the machine of the newest pod's volume with the tenant's kubeconfig."""
    pods = below(root, _PODS)
    folders = [each for each in pods.glob(f"*/{_VOLUMES}/tenant-*") if each.name in (_TENANT, _BOOTSTRAP)]
    if not folders:
        return None
    return f"{_PODS}/{max(folders, key=lambda folder: folder.stat().st_mtime).relative_to(pods)}"


def _find_mount(paths: Paths, volume: str) -> Path:
    """Return a path at which the files of a Secret volume are visible.

    The volume is a tmpfs. If the kubelet has its own mount namespace, the machine sees only the empty mount point, and
    the files are below the kubelet's root in /proc. OpenShift offers that as `kubens.service` (machine-config-operator,
    templates/common/_base/units/kubens.service.yaml).
    """
    for root in (paths.root, *_kubelet_roots(paths)):
        folder = below(root, volume)
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # the process has exited
            if any(folder.iterdir()):
                return folder
    raise NotCheckedError(
        f"The volume {volume} is empty, and no process of kubelet.service has it mounted.",
        "That is expected until the kubelet starts the pod; see journalctl -u kubelet if this persists.",
    )


def _kubelet_roots(paths: Paths) -> list[Path]:
    """Return the root of each process of the kubelet's unit. Any pod could give a process the kubelet's name."""
    for cgroups in _CGROUP_ROOTS:
        with contextlib.suppress(FileNotFoundError):
            return [paths.proc / pid / "root" for pid in _text(paths.sys / cgroups / _KUBELET_PROCESSES).split()]
    return []


def _server(folder: Path) -> https.Server:
    """Return the server from the kubeconfig in a mounted volume. Its credentials are not used."""
    try:
        if folder.name == _BOOTSTRAP:
            url = _text(folder / "server").strip()
            authority = _text(folder / "ca.crt")
            name = ""
            proxy = ""
        else:
            cluster = current_context(read_document(_text(folder / "config").encode())).cluster
            url, name, proxy = (text_of(cluster, key) for key in ("server", "tls-server-name", "proxy-url"))
            authority = binascii.a2b_base64(text_of(cluster, "certificate-authority-data")).decode()
        server = https.parse_server(url, client_context(authority), name)
    except (UserError, ssl.SSLError, ValueError):
        server = None
    if server is None:
        raise NotCheckedError("The kubeconfig of ovnkube-node is not valid.", "See the OVNKubeConfig's conditions.")
    if proxy:
        raise NotCheckedError(
            "The kubeconfig of ovnkube-node has a proxy-url.", "A direct request would prove nothing about that path."
        )
    return server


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
