"""Writes the agent's report to its Node: promptly when it changes, and otherwise once a minute.

One thread writes, and only the newest report is kept. Delays use the monotonic clock, because a BlueField can boot with
its clock years in the past. The report's timestamp is computed from the wall clock at the time of writing, when the
clock is more likely to have been set.
"""

import asyncio
import contextlib
import dataclasses
import datetime as dt
import logging
import random
import threading
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from dpu_agent.machine import Wake
from dpu_agent.report import kubelet
from dpu_agent.report.certificate_relay import CertificateRelay
from dpu_agent.report.kubelet import KubeletError
from dpu_agent.report.node_patch import TIMEOUT, NodePatcher, PatchError
from dpu_agent.report.tenant_api import TenantApiWatch
from dpu_shared.node_report import HOST_DRAINED, REACHED, NodeReport

logger = logging.getLogger(__name__)

MESSAGE_LIMIT = 2048
"""Maximum length of the message. All annotations of a Node share 256 KiB, and most belong to other components."""
STOP_TIMEOUT = 0.8
"""Seconds that a cancelled `run` waits for its thread. Only DNS resolution can block it for longer."""
DRAINED_TTL = 300.0
"""Seconds for which the host still counts as drained while the Node is unreachable. A step may take the DPU's own
network down, and the next step may be the one that restores it."""

BOOT_TIME_TOLERANCE = dt.timedelta(seconds=30)
"""A synchronized clock shifts the computed boot time by less than this, so the annotation stays stable."""


@dataclass(frozen=True, slots=True)
class WriteIntervals:
    """Intervals for writing the report, in seconds."""

    heartbeat: float = 60.0
    """The interval between writes of an unchanged report."""
    spacing: float = 5.0
    """The minimum interval between writes, however often the report changes."""
    poll: float = 5.0
    """The interval between checks for a certificate request, and for a lost or regained tenant."""
    first_delay: float = 1.0
    """The maximum delay before the first retry. It doubles with each further failure."""
    longest_delay: float = 60.0
    """The maximum delay between retries while the API server rejects the report or is unreachable."""
    local_delay: float = 10.0
    """The same if the cause is local (the kubelet has not joined, or the clock is wrong), when retrying is cheap."""
    longest_retry_after: float = 600.0
    """The cap on an API server's `Retry-After`."""


@dataclass(frozen=True, slots=True)
class ReportStatus:
    """The health of reporting."""

    age: float | None = None
    """Seconds since the report was last written, or None if this process has not written one."""
    error: str = ""
    """The message and hint of the last attempt, if it failed."""
    failures: int = 0
    """The number of consecutive failures."""


@dataclass(slots=True)
class WriteSchedule:
    """Computes when the next write is due, in monotonic seconds. It never reads a clock or sleeps."""

    pacing: WriteIntervals = field(default_factory=WriteIntervals)
    written: float | None = None
    """When the report was last written."""
    failures: int = 0
    _not_before: float = 0.0

    def due(self, *, changed: bool) -> float:
        """Return the time of the next write. `changed` means that the report differs from the one on the Node."""
        if self.failures or self.written is None:
            return self._not_before
        return self.written + (self.pacing.spacing if changed else self.pacing.heartbeat)

    def wrote(self, now: float) -> None:
        """Record a successful write."""
        self.written = now
        self.failures = 0

    def failed(self, now: float, *, retry_after: float = 0.0, local: bool = False) -> None:
        """Record a failed write. Jitter keeps DPUs from retrying in lockstep after an outage."""
        longest = self.pacing.local_delay if local else self.pacing.longest_delay
        delay = min(longest, self.pacing.first_delay * 2.0 ** min(self.failures, 30))
        requested = min(retry_after, self.pacing.longest_retry_after)
        jitter = random.random()  # noqa: S311 - not used for security
        self._not_before = now + max(delay * (1 - jitter / 2), requested * (1 + jitter / 4))
        self.failures += 1


class NodeReporter:
    """Maintains the agent's annotations on its Node, using the kubelet's credentials.

    The first report is always written, because the annotations on the Node may be from the previous boot.

    Args:
        root: where the machine's file system is mounted.
        kubeconfig: the path of the kubelet's kubeconfig on the machine.
        tenant: reports whether the DPU can reach the tenant's API server.
        pacing: the intervals between writes.
        timeout: seconds for one write.

    """

    def __init__(
        self,
        root: Path,
        *,
        kubeconfig: str = "",
        tenant: TenantApiWatch | None = None,
        pacing: WriteIntervals | None = None,
        timeout: float = TIMEOUT,
    ) -> None:
        self._root = root
        self._kubeconfig = kubeconfig
        self._tenant = tenant
        self._reported_lost = False
        self._relay = CertificateRelay(root)
        self._timeout = timeout
        self._pace = WriteSchedule(pacing or WriteIntervals())
        self._wake = threading.Condition()  # guards all that follows, and the pace
        self._newest: tuple[NodeReport, float] | None = None
        self._on_node: NodeReport | None = None
        self._error = ""
        self._drained = False
        self._patcher: NodePatcher | None = None
        self._booted: dt.datetime | None = None

    def submit(self, report: NodeReport) -> None:
        """Queue a report without blocking, from any thread. Its timestamps are replaced when it is written.

        Call this after every observation, even if nothing changed. A heartbeat carries the time of the newest report,
        so the Node does not appear up to date when the agent has stopped observing.
        """
        plain = dataclasses.replace(report, message=_truncate(report.message), time=None)
        with self._wake:
            self._newest = plain, time.monotonic()
            if plain != self._on_node:
                self._wake.notify()

    @property
    def status(self) -> ReportStatus:
        """The health of reporting. Safe to read from any thread."""
        with self._wake:
            written = self._pace.written
            age = None if written is None else max(time.monotonic() - written, 0.0)
            return ReportStatus(age, self._error, self._pace.failures)

    @property
    def host_drained(self) -> bool:
        """Whether the last patch response marked the host as drained for this boot. Safe to read from any thread."""
        with self._wake:
            written = self._pace.written
            return self._drained and written is not None and time.monotonic() - written < DRAINED_TTL

    async def run(self, wake: Wake | None = None) -> None:
        """Write reports until cancelled, then stop within a second. API server errors never stop it.

        Args:
            wake: called when `host_drained` changes.

        """
        loop = asyncio.get_running_loop()
        ended = asyncio.Event()
        patcher = NodePatcher(timeout=self._timeout)

        def work() -> None:
            try:
                self._work(patcher, wake or _ignore_wake)
            finally:
                with contextlib.suppress(RuntimeError):  # the loop may be closed by now
                    loop.call_soon_threadsafe(ended.set)

        with self._wake:
            if self._patcher is not None:
                raise RuntimeError("this reporter is already running")
            self._patcher = patcher
            self._on_node = None
        # A daemon thread, so that slow DNS resolution cannot keep the process from exiting.
        threading.Thread(target=work, name="node-report", daemon=True).start()
        try:
            await ended.wait()
        finally:
            with self._wake:
                self._patcher = None
                self._wake.notify()
            patcher.abort()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(STOP_TIMEOUT):
                    await ended.wait()

    def _work(self, patcher: NodePatcher, wake: Wake) -> None:
        while (taken := self._next(patcher)) is not None:
            report, observed_at = taken
            try:
                annotations = self._write(patcher, report, observed_at)
            except (KubeletError, PatchError) as error:
                self._failed(patcher, str(error), error)
            except Exception as error:
                # A bug must not stop reporting for good.
                logger.exception("Writing the report failed. Please report this bug; the agent will retry.")
                self._failed(
                    patcher, f"Writing the report failed ({type(error).__name__}). See the agent's log.", error
                )
            else:
                if self._wrote(patcher, report, annotations):
                    wake("node")

    def _next(self, patcher: NodePatcher) -> tuple[NodeReport, float] | None:
        """Wait until a write is due and return the newest report, or None if the reporter has stopped."""
        with self._wake:
            while self._patcher is patcher:
                if self._newest is None:
                    self._wake.wait()
                    continue
                has_news = self._is_tenant_lost() != self._reported_lost or self._relay.is_due()
                wait = self._pace.due(changed=self._newest[0] != self._on_node or has_news) - time.monotonic()
                if wait <= 0:
                    return self._newest
                self._wake.wait(min(wait, self._pace.pacing.poll))
        return None

    def _is_tenant_lost(self) -> bool:
        api = self._tenant.newest if self._tenant else None
        return bool(api and api.problem)

    def _write(self, patcher: NodePatcher, report: NodeReport, observed_at: float) -> Mapping[str, Any]:
        credentials = kubelet.read(self._root, self._kubeconfig)
        api = self._tenant.newest if self._tenant else None
        if api:
            api_status = _truncate(api.problem) or REACHED
            report = dataclasses.replace(report, tenant_api=api_status, clock_offset=api.clock_offset)
        age = dt.timedelta(seconds=time.monotonic() - observed_at)
        report = dataclasses.replace(report, time=dt.datetime.now(dt.UTC) - age, boot_time=self._boot_time())
        annotations = patcher.send(credentials, report.to_annotations() | self._relay.annotations())
        self._reported_lost = bool(api and api.problem)
        self._relay.receive(annotations)
        return annotations

    def _boot_time(self) -> dt.datetime:
        booted = dt.datetime.now(dt.UTC) - dt.timedelta(seconds=time.clock_gettime(time.CLOCK_BOOTTIME))
        if self._booted is None or abs(booted - self._booted) > BOOT_TIME_TOLERANCE:
            self._booted = booted
        return self._booted

    def _wrote(self, patcher: NodePatcher, report: NodeReport, annotations: Mapping[str, Any]) -> bool:
        """Record a successful write, and return whether `host_drained` changed."""
        with self._wake:
            if self._patcher is not patcher:
                return False
            before = self.host_drained
            self._pace.wrote(time.monotonic())
            self._on_node = report
            self._drained = drained = bool(report.boot_id) and annotations.get(HOST_DRAINED) == report.boot_id
            previous_error = self._error
            self._error = ""
        if previous_error:
            logger.info("The report was written to the Node again: %s.", report.state)
        if drained is not before:
            logger.info("The operator reports that the host is %s.", "drained" if drained else "no longer drained")
        return drained is not before

    def _failed(self, patcher: NodePatcher, message: str, error: Exception) -> None:
        with self._wake:
            if self._patcher is not patcher:  # the failure was caused by our own abort
                return
            previous_error = self._error
            self._error = message
            patching = error if isinstance(error, PatchError) else None
            self._pace.failed(
                time.monotonic(),
                retry_after=patching.retry_after if patching else 0.0,
                local=patching.retry_soon if patching else isinstance(error, KubeletError),
            )
        # An outage can last hours, so log only when the message changes.
        if message != previous_error:
            logger.warning("Could not write the report to the Node: %s", message)


def _ignore_wake(_source: str) -> None:
    """Ignore a wake-up."""


def _truncate(message: str) -> str:
    return message if len(message) <= MESSAGE_LIMIT else message[: MESSAGE_LIMIT - 1] + "…"
