"""Starts the operator, and forwards kopf's handlers to the controller. No other module imports kopf."""

import asyncio
import gc
import itertools
import logging
import signal
from collections.abc import Iterator, Mapping
from typing import Any

import kopf

from dpu_operator import probes
from dpu_operator.controller import Controller
from dpu_operator.kinds import MACHINE_CONFIG, OVN_KUBE_CONFIG, Kind
from dpu_operator.kube.budget import MEMORY
from dpu_operator.kube.callers import Callers
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.kubeconfig.vetting import Access
from dpu_operator.kube.leader import Leader
from dpu_operator.kube.transport import session_as
from dpu_operator.metrics_server import PATH, Endpoint, Settings
from dpu_operator.model.objects import FINALIZER, Ref
from dpu_operator.plan.delivery.machineconfig import Tree
from dpu_operator.report.metrics import Metrics
from dpu_operator.report.upgradeable import Upgradeable
from dpu_operator.served import Served

PREFIX = "dpu.openshift.io"
REMOVAL_DELAYS = (1.0, 2.0, 5.0, 10.0, 30.0)
"""Seconds between checks of a pending deletion, which takes minutes for each DPU that must reboot."""

CRD_WARNING_DELAY = 3.0
"""Seconds to wait for the CRD before logging a warning."""
RESTART_DELAY = 2.0
"""Seconds until kopf is restarted after an error."""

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
    for task in memo.beside:
        task.cancel()
    await asyncio.gather(*memo.beside, return_exceptions=True)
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
    # `served` watches for the CRD, so kopf does not need to watch CRDs and namespaces.
    settings.scanning.disabled = True
    settings.networking.request_timeout = 30
    settings.networking.error_backoffs = Backoffs()
    # An idle watch costs one request in 30 minutes. Bookmarks and kopf's inactivity timeout detect a dead stream.
    settings.watching.server_timeout = 1800
    settings.watching.reconnect_backoff = 0.2
    settings.background.cancellation_polling = 1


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
    served = Served(cluster)
    async with cluster, probes.serving(liveness, lambda: leader.waits or served.waits):
        waiting = asyncio.create_task(leader.acquire())
        # PID 1 of a container ignores SIGTERM unless it has a handler. kopf installs its own later.
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, waiting.cancel)
        await asyncio.wait({waiting})
        if waiting.cancelled():
            await leader.release()
            return 0
        keeping, watching = asyncio.create_task(leader.hold()), asyncio.create_task(served.run())
        try:
            while await _serve(memo, served, keeping):
                pass
            return int(keeping.done() and not keeping.cancelled())
        finally:
            keeping.cancel()
            watching.cancel()
            await leader.release()


async def _serve(memo: Memo, served: Served, keeping: "asyncio.Task[None]") -> bool:
    """Run kopf until it stops or misses changes of OVNKubeConfigs. Return whether it must be restarted."""
    there = asyncio.create_task(served.there.wait())
    # kopf replaces the signal handler while it runs, so install it again before each start.
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, there.cancel)
    await asyncio.wait({there, keeping}, timeout=CRD_WARNING_DELAY, return_when=asyncio.FIRST_COMPLETED)
    if not there.done() and not keeping.done():
        logger.warning("%s", served.waits)
        await asyncio.wait({there, keeping}, return_when=asyncio.FIRST_COMPLETED)
    if keeping.done() or there.cancelled():
        there.cancel()
        return False
    memo.pop("controller", None)
    lost = asyncio.create_task(served.lost(lambda: memo.controller.configs if "controller" in memo else {}))
    stop = asyncio.create_task(asyncio.wait({keeping, lost}, return_when=asyncio.FIRST_COMPLETED))
    try:
        await kopf.operator(registry=registry, memo=memo, clusterwide=True, stop_flag=stop)
    except Exception:
        logger.exception("kopf stopped with an error. Restarting it.")
        await asyncio.sleep(RESTART_DELAY)
        return not keeping.done()
    finally:
        stop.cancel()
        lost.cancel()
    if keeping.done() or not lost.done() or lost.cancelled():
        return False
    logger.warning("Restarting kopf because %s.", lost.result())
    return True


def _plain(body: kopf.Body) -> dict[str, Any]:
    """Copy kopf's Body into a dict, because the Body is a live view that changes while it is read."""
    return {key: value for key, value in body.items() if key != "metadata"} | {
        "metadata": {k: v for k, v in body["metadata"].items() if k != "managedFields"}
    }
