"""Starts the operator, and forwards kopf's handlers to the controller. No other module imports kopf."""

import asyncio
import gc
import itertools
import logging
import signal
import time
from collections.abc import Iterator, Mapping
from typing import Any, cast

import kopf

from dpu_operator.controller import probes
from dpu_operator.controller.controller import Controller
from dpu_operator.controller.metrics_server import PATH, Endpoint, Settings
from dpu_operator.controller.watchdog import KopfWatchdog
from dpu_operator.kube.budget import MEMORY
from dpu_operator.kube.callers import Callers
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.concurrency import cancel_and_wait
from dpu_operator.kube.kubeconfig.vetting import Access
from dpu_operator.kube.leader import Leader
from dpu_operator.kube.responses import without_managed_fields
from dpu_operator.kube.transport import session_as
from dpu_operator.model.kinds import MACHINE_CONFIG, OVN_KUBE_CONFIG, Kind, Obj
from dpu_operator.model.objects import FIELD_MANAGER, FINALIZER, Ref
from dpu_operator.plan import field_owners
from dpu_operator.plan.delivery.machineconfig import Tree
from dpu_operator.report.metrics import Metrics
from dpu_operator.report.upgradeable import Upgradeable

PREFIX = "dpu.openshift.io"
REMOVAL_DELAYS = (1.0, 2.0, 5.0, 10.0, 30.0)
"""Seconds between checks of a pending deletion, which takes minutes for each DPU that must reboot."""

CRD_WARNING_DELAY = 3.0
"""Seconds to wait for the CRD before logging a warning."""
RESTART_DELAY = 2.0
"""Seconds until kopf is restarted after an error."""
RECOVERY = 30.0
"""Seconds after an error of kopf until the operator is ready again. Each restart works briefly before it fails."""

logger = logging.getLogger(__name__)
registry = kopf.OperatorRegistry()
_WATCHED = (OVN_KUBE_CONFIG.group, OVN_KUBE_CONFIG.version, OVN_KUBE_CONFIG.plural)


class Memo(kopf.Memo):
    """The state that the kopf handlers share."""

    controller: Controller
    """Exists between kopf's startup and cleanup."""
    access: Access
    leader: Leader
    images: Mapping[str, str]
    tree: Tree
    delivery: Kind
    tenant_memory: int
    metrics: Settings | None
    olm: Ref | None
    beside: list[asyncio.Task[None]]
    """Background tasks: the metrics endpoint and the Upgradeable condition."""


@kopf.on.login(registry=registry)
async def login(memo: Memo, **_: Any) -> kopf.AiohttpSession:
    """Give kopf the same connection settings as the operator's own client.

    Each login creates a new session, because kopf gives up if it gets a credential that was rejected before.
    """
    return kopf.AiohttpSession(server=memo.access.server, aiohttp_session=session_as(memo.access, memo.leader.confirm))


@kopf.on.startup(registry=registry)
async def startup(memo: Memo, settings: kopf.OperatorSettings, **_: Any) -> None:
    """Start the watches, servers and tasks that all resources share."""
    configure(settings)
    tune_garbage_collector()
    memo.controller = controller = Controller(
        memo.access,
        images=memo.images,
        tree=memo.tree,
        delivery=memo.delivery,
        permit=memo.leader.confirm,
        tenant_memory=memo.tenant_memory,
    )
    memo.beside = []
    if memo.metrics:
        callers = Callers(memo.access, PATH)
        metrics = Metrics(controller.records, controller.clock, controller.node)
        endpoint = Endpoint(memo.metrics, metrics.text, callers, controller.infra.tls_profile)
        memo.beside.append(asyncio.create_task(endpoint.run(), name="metrics"))
    if memo.olm:
        upgradeable = Upgradeable(
            controller.cluster, memo.olm, controller.records, news=controller.news, clock=controller.clock
        )
        memo.beside.append(asyncio.create_task(upgradeable.run(), name="upgradeable"))


@kopf.on.cleanup(registry=registry)
async def cleanup(memo: Memo, **_: Any) -> None:
    await cancel_and_wait(*memo.beside)
    await memo.controller.close()


@kopf.index(*_WATCHED, registry=registry)
async def updated(memo: Memo, body: kopf.Body, **_: Any) -> None:
    """Hand a new or changed resource to the controller.

    As a kopf index it runs for all resources before any other handler, so that two on one pool are seen at once.
    """
    memo.controller.updated(_plain(body))
    await asyncio.sleep(0)  # lets a new resource send its first requests before kopf continues


@kopf.on.event(*_WATCHED, registry=registry)
async def deleted(memo: Memo, type: str | None, uid: str, **_: Any) -> None:  # noqa: A002  # kopf's name
    """Remove a deleted resource from the controller."""
    if type == "DELETED":
        await memo.controller.deleted(uid)


@kopf.daemon(*_WATCHED, registry=registry, cancellation_timeout=5.0)
async def reconcile(memo: Memo, uid: str, stopped: kopf.DaemonStopped, **_: Any) -> None:
    """Run the reconcile loop of one resource."""
    await memo.controller.run(uid, stopped.wait())


@kopf.on.delete(*_WATCHED, registry=registry)
async def remove(memo: Memo, uid: str, retry: int, **_: Any) -> None:
    """Delete the MachineConfig and wait for the pool. kopf removes the finalizer when this returns."""
    if waits_for := await memo.controller.remove(uid):
        raise kopf.TemporaryError(waits_for, delay=REMOVAL_DELAYS[min(retry, len(REMOVAL_DELAYS) - 1)])


def tune_garbage_collector() -> None:
    """Exclude the imported modules from garbage collection, and make full collections rare.

    A full collection scans several hundred thousand permanent objects of kopf and kubernetes. That pauses the process
    for tens of milliseconds, which would dominate the 99th percentile of the copy latency.
    """
    gc.collect()
    gc.freeze()
    gc.set_threshold(10_000, 20, 50)


class NoDiffBase(kopf.DiffBaseStorage):
    """Disables kopf's last-handled annotation. Reconciling is level-triggered, so it would be a wasted write."""

    def build(self, **_: Any) -> kopf.BodyEssence:
        """Return an empty essence. The default would copy the resource four times for each event."""
        return {}

    def fetch(self, *, body: kopf.Body) -> kopf.BodyEssence | None:
        """Return the current state as the previous one, so that kopf never sees a change to handle."""
        return self.build(body=body)

    def store(self, **_: Any) -> None:
        """Store nothing."""


class Backoffs:
    """An endless series of delays, in seconds, between retries of kopf's requests.

    kopf exits if a watch gets more HTTP 5xx or 403 responses than there are delays. An API server returns those for a
    while when it starts or has lost etcd.
    """

    def __iter__(self) -> Iterator[float]:
        return itertools.chain((0.2, 0.5, 1.0, 2.0), itertools.repeat(3.0))


def configure(settings: kopf.OperatorSettings) -> None:
    # `kube.leader` elects the leader. kopf's peering needs another CRD, and pauses both of two equal peers.
    settings.peering.standalone = True
    # `report` posts the Events. Log lines must not become Events.
    settings.posting.enabled = False
    # These names are stored on users' objects. Changing them makes kopf handle every object again.
    settings.persistence.finalizer = FINALIZER
    settings.persistence.progress_storage = kopf.AnnotationsProgressStorage(prefix=PREFIX, v1=False)
    settings.persistence.diffbase_storage = NoDiffBase()
    # `watchdog` watches for the CRD, so kopf does not need to watch CRDs and namespaces.
    settings.scanning.disabled = True
    settings.networking.request_timeout = 30
    settings.networking.error_backoffs = Backoffs()
    # An idle watch costs one request in 30 minutes. Bookmarks and kopf's inactivity timeout detect a dead stream.
    settings.watching.server_timeout = 1800
    settings.watching.reconnect_backoff = 0.2
    settings.background.cancellation_polling = 1
    # After an error, kopf would kill the process ten minutes later, although it has been restarted by then.
    settings.process.ultimate_exiting_timeout = None


def run(
    *,
    access: Access,
    images: Mapping[str, str],
    tree: Tree,
    liveness: str | None,
    delivery: Kind = MACHINE_CONFIG,
    metrics: Settings | None = None,
    olm: Ref | None = None,
    tenant_memory: int = MEMORY,
) -> int:
    """Run until SIGTERM or SIGINT. Return 1 if leadership was lost, otherwise 0.

    Args:
        access: the connection settings for the infra API server.
        images: the RELATED_IMAGE_* variables, by short name.
        tree: the files for the MachineConfig.
        liveness: the URL of the liveness endpoint, or None.
        delivery: the kind of object that installs the agent on the DPUs: MachineConfig or DaemonSet.
        metrics: where to serve metrics, or None.
        olm: the OperatorCondition, or None if OLM did not install the operator.
        tenant_memory: each tenant's memory budget, in bytes.
    """
    memo = Memo(
        access=access,
        leader=Leader(access),
        images=images,
        tree=tree,
        delivery=delivery,
        metrics=metrics,
        olm=olm,
        tenant_memory=tenant_memory,
    )
    return asyncio.run(_run(memo, liveness))


async def _run(memo: Memo, liveness: str | None) -> int:
    """Acquire the leader Lease, run the operator, and release the Lease."""
    leader = memo.leader
    cluster = Cluster(memo.access)
    watchdog = KopfWatchdog(cluster)
    runner = _Runner(memo, watchdog)

    def waits() -> str:
        return "" if leader.is_successor else leader.waits or watchdog.waits or runner.waits

    # PID 1 of a container ignores SIGTERM unless it has a handler.
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, runner.stopping.set)
    async with cluster, probes.serving(liveness, waits):
        tasks: list[asyncio.Task[Any]] = [stopped := asyncio.create_task(runner.stopping.wait())]
        try:
            tasks.append(acquired := asyncio.create_task(leader.acquire()))
            await asyncio.wait({acquired, stopped}, return_when=asyncio.FIRST_COMPLETED)
            if stopped.done():
                return 0
            acquired.result()
            tasks += [deposed := asyncio.create_task(leader.hold()), asyncio.create_task(watchdog.run())]
            deposed.add_done_callback(lambda _: runner.stopping.set())
            await runner.run(stopped)
            return int(deposed.done())
        finally:
            for task in tasks:
                task.cancel()
            await leader.release()


class _Runner:
    """Runs kopf, and restarts it after an error or when it misses changes of OVNKubeConfigs."""

    def __init__(self, memo: Memo, watchdog: KopfWatchdog) -> None:
        self.stopping = asyncio.Event()
        """Set by a signal, or when another operator has taken over."""
        self._memo = memo
        self._watchdog = watchdog
        self._started = asyncio.Event()
        self._error = ""
        self._failed_at = float("-inf")

    @property
    def waits(self) -> str:
        """Why resources are not being reconciled, or an empty string."""
        if time.monotonic() < self._failed_at + RECOVERY:
            return f"Reconciling has stopped with an error, and is being restarted: {self._error}. See the log."
        if not self._started.is_set() or not self._watchdog.has_delivered(self._configs()):
            return "Reconciling has not started for every OVNKubeConfig yet. If this persists, see the log."
        return ""

    async def run(self, stopped: "asyncio.Task[Any]") -> None:
        """Run until `stopped`, the task that waits for `stopping`, is done."""
        while True:
            await self._await_crd(stopped)
            if self.stopping.is_set():
                return
            try:
                await self._run_once(stopped)
            except Exception as error:
                logger.exception("kopf stopped with an error. Restarting it.")
                self._error = f"{type(error).__name__}: {error}"
                self._failed_at = time.monotonic()
                await asyncio.wait({stopped}, timeout=RESTART_DELAY)

    async def _await_crd(self, stopped: "asyncio.Task[Any]") -> None:
        there = asyncio.create_task(self._watchdog.there.wait())
        done, _ = await asyncio.wait({there, stopped}, timeout=CRD_WARNING_DELAY, return_when=asyncio.FIRST_COMPLETED)
        if not done:
            logger.warning("%s", self._watchdog.waits)
            await asyncio.wait({there, stopped}, return_when=asyncio.FIRST_COMPLETED)
        there.cancel()

    async def _run_once(self, stopped: "asyncio.Task[Any]") -> None:
        self._memo.pop("controller", None)
        lost = asyncio.create_task(self._watchdog.lost(self._configs))
        stop = asyncio.create_task(asyncio.wait({stopped, lost}, return_when=asyncio.FIRST_COMPLETED))
        ours = asyncio.all_tasks()
        try:
            tasks = await kopf.spawn_tasks(
                registry=registry,
                memo=self._memo,
                clusterwide=True,
                # kopf's default needs the user's name, and a container's user may have no entry in /etc/passwd.
                identity=cast("Any", FIELD_MANAGER),
                ready_flag=self._started,
                stop_flag=stop,
            )
            # kopf has just installed its own handlers, with which a signal would be lost if kopf then failed.
            for number in (signal.SIGTERM, signal.SIGINT):
                asyncio.get_running_loop().add_signal_handler(number, self.stopping.set)
            await kopf.run_tasks(tasks, ignored=ours)
            if lost.done() and not self.stopping.is_set():
                logger.warning("Restarting kopf because %s.", lost.result())
            elif not self.stopping.is_set():
                raise RuntimeError("one of kopf's tasks has exited")
        finally:
            self._started.clear()
            stop.cancel()
            lost.cancel()

    def _configs(self) -> Mapping[str, Obj]:
        return self._memo.controller.configs if "controller" in self._memo else {}


def _plain(body: kopf.Body) -> dict[str, Any]:
    """Copy kopf's Body into a dict, because the Body is a live view that changes while it is read."""
    config = dict(body.items()) | {"metadata": dict(body["metadata"])}
    # They change with each write of the status, which would make every plan a complete one.
    return config if field_owners.needs_release(config) else without_managed_fields(config)
