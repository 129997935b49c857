"""A blocking interface to the Open vSwitch database, backed by a worker thread.

The thread owns the connection and the replica, and serves one request at a time. Each request first brings the replica
up to date, so no result or error is based on stale data. Requests do not wait for ovs-vswitchd; callers read
`Interface.ofport` to see whether it applied a change.
"""

import errno
import functools
import logging
import os
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

from dpu_agent import INSTALL_LIBRARIES
from dpu_agent.dpu.ovsdb import rows
from dpu_agent.dpu.ovsdb.request import Change, Request, closed_error, not_running_error, timeout_error
from dpu_agent.machine import MachineError, Wake, Watch
from dpu_agent.model.observation import Ovs

if TYPE_CHECKING:
    from dpu_agent.dpu.ovsdb.worker import OvsdbWorker

_log = logging.getLogger(__name__)

TIMEOUT = 5.0
"""Seconds that a call waits for a silent server. A response normally takes a millisecond. The first call also loads the
schema and the replica, which can take the library's JSON parser seconds on a slow core, so it waits while data
arrives. `connection.STALL` bounds that."""


def remote() -> str:
    """Return the database socket: in $OVS_RUNDIR if set, as for Open vSwitch's own tools, or else in /run."""
    return f"unix:{os.environ.get('OVS_RUNDIR') or '/run/openvswitch'}/db.sock"


class OvsDatabase:
    """Implements `machine.Ovsdb`. It connects on first use.

    Args:
        at: the server's address, as `unix:PATH`.
        timeout: seconds that a call waits before it raises MachineError.

    """

    def __init__(self, at: str, *, timeout: float = TIMEOUT) -> None:
        self._remote = at
        self._timeout = timeout
        self._lock = threading.Lock()
        self._worker: OvsdbWorker | None = None
        self._closed = False
        self._watchers = _Watchers()

    def read(self) -> Ovs:
        """See `machine.Ovsdb`. If the server is down or stuck, raise MachineError instead of returning stale data."""
        result = self._submit(Request("read Open vSwitch's database"))
        if result is None:
            raise AssertionError("a successful read has a result")
        return result

    def set_offload(self, *, enabled: bool, under: str) -> None:
        self._change("set hw-offload", functools.partial(rows.set_offload, enabled=enabled, under=under))

    def add_port(self, bridge: str, netdev: str) -> None:
        """Add a port. Raise MachineError if it is on another bridge."""
        self._change(f"add {netdev} to {bridge}", functools.partial(rows.add_port, bridge=bridge, netdev=netdev))

    def move_port(self, source: str, bridge: str, netdev: str) -> None:
        """Move a port in one transaction, unless it is already there. Raise MachineError if it is on neither bridge."""
        self._change(
            f"move {netdev} from {source} to {bridge}",
            functools.partial(rows.move_port, source=source, bridge=bridge, netdev=netdev),
        )

    def recreate_port(self, bridge: str, netdev: str) -> None:
        """Recreate a port that Open vSwitch could not open. Raise MachineError if the agent does not own it."""
        self._change(
            f"recreate the port {netdev} on {bridge}",
            functools.partial(rows.recreate_port, bridge=bridge, netdev=netdev),
        )

    def remove_port(self, bridge: str, port: str) -> None:
        """Remove a port. Raise MachineError if the agent does not own it."""
        self._change(f"remove {port} from {bridge}", functools.partial(rows.remove_port, bridge=bridge, port=port))

    def set_uplink(self, bridge: str, uplink: str) -> None:
        self._change(
            f"set {uplink} as the uplink of {bridge}",
            functools.partial(rows.set_uplink, bridge=bridge, uplink=uplink),
        )

    def keep_port_number(self, bridge: str, netdev: str, ofport: int) -> None:
        """See `machine.Ovsdb`. Raise MachineError if the port has another number by now."""
        self._change(
            f"keep the OpenFlow number of {netdev}",
            functools.partial(rows.keep_port_number, bridge=bridge, netdev=netdev, ofport=ofport),
        )

    def record_host_mac(self, bridge: str, mac: str) -> None:
        self._change(
            f"record the host's MAC address on {bridge}",
            functools.partial(rows.record_host_mac, bridge=bridge, mac=mac),
        )

    def watch(self, wake: Wake) -> Watch:
        """Call `wake` when the result of `read` changes, and when the server is lost or recovers."""
        watcher = self._watchers.add(wake, self._alive)
        self._ensure_worker()
        return watcher

    def close(self) -> None:
        """Stop the thread and close the connection. Pending calls raise MachineError."""
        with self._lock:
            self._closed = True
            worker = self._worker
        if worker is not None:
            worker.stop()
            worker.join(self._timeout)

    def _change(self, what: str, change: Change) -> None:
        self._submit(Request(what, change))

    def _submit(self, request: Request) -> Ovs | None:
        place = Path(self._remote.removeprefix("unix:"))
        if self._worker is None and not place.exists():
            raise not_running_error(str(place), errno.ENOENT)
        worker = self._ensure_worker()
        worker.submit(request)
        left = self._timeout
        while not request.done.wait(left):
            left = worker.loading_at + self._timeout - time.monotonic()
            if left <= 0:
                request.fail(timeout_error(self._timeout))
                break
        return request.result()

    def _ensure_worker(self) -> "OvsdbWorker":
        try:
            from dpu_agent.dpu.ovsdb.worker import OvsdbWorker  # noqa: PLC0415 - see `request`
        except ModuleNotFoundError as error:  # `ovs` has no wheel, so it may be missing outside the agent's image
            what = f"Open vSwitch's database can't be read: the Python package {error.name} is not installed."
            raise MachineError(what, INSTALL_LIBRARIES) from error

        with self._lock:
            if self._closed:
                raise closed_error()
            if self._worker is None or not self._worker.is_alive():
                self._worker = OvsdbWorker(self._remote, self._watchers.wake)
                self._worker.start()
            return self._worker

    def _alive(self) -> bool:
        worker = self._worker
        return worker is not None and worker.is_alive()


class _Watchers:
    """The callbacks to run when the database changes."""

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._wakes: dict[_Watcher, Wake] = {}

    def add(self, wake: Wake, alive: Callable[[], bool]) -> "_Watcher":
        watcher = _Watcher(self, alive)
        with self._lock:
            self._wakes[watcher] = wake
        return watcher

    def has(self, watcher: "_Watcher") -> bool:
        return watcher in self._wakes

    def remove(self, watcher: "_Watcher") -> None:
        with self._lock:  # waits for a running callback to finish
            self._wakes.pop(watcher, None)

    def wake(self) -> None:
        with self._lock:
            for wake in list(self._wakes.values()):
                try:
                    wake("ovsdb")
                except Exception:  # noqa: BLE001 - one failing callback must not block the others
                    _log.exception("A callback for Open vSwitch database changes failed.")


class _Watcher:
    """Implements `machine.Watch` for one registered callback."""

    def __init__(self, watchers: _Watchers, alive: Callable[[], bool]) -> None:
        self._watchers = watchers
        self._alive = alive

    @property
    def alive(self) -> bool:
        return self._alive() and self._watchers.has(self)

    def close(self) -> None:
        self._watchers.remove(self)
