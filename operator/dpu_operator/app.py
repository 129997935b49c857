"""kopf's wiring: handlers of a few lines that wake a reconciler. The only importer of kopf."""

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
from dpu_operator.metrics_server import PATH, Endpoint, Place
from dpu_operator.model.objects import FINALIZER, Ref
from dpu_operator.plan.delivery.machineconfig import Tree
from dpu_operator.report.metrics import Metrics
from dpu_operator.report.upgradeable import Upgradeable
from dpu_operator.served import Served

PREFIX = "dpu.openshift.io"
REMOVAL_DELAYS = (1.0, 2.0, 5.0, 10.0, 30.0)
"""Seconds between two looks at what a removal waits for (the pool's machines reboot one by one: minutes each)."""

PATIENCE = 3.0
"""Seconds until the log says that no resource can be served."""
RESTART_DELAY = 2.0
"""Seconds until kopf begins anew after an error."""

logger = logging.getLogger(__name__)
registry = kopf.OperatorRegistry()
_WATCHED = (OVN_KUBE_CONFIG.group, OVN_KUBE_CONFIG.version, OVN_KUBE_CONFIG.plural)


class Memo(kopf.Memo):
    """What the handlers share."""

    controller: Controller
    """From kopf's start to its end."""
    access: Access
    leader: Leader
    images: Mapping[str, str]
    tree: Tree
    delivery: Kind
    tenant_memory: int
    metrics: Place | None
    olm: Ref | None
    beside: list[asyncio.Task[None]]
    """What runs beside the resources."""


@kopf.on.login(registry=registry)
async def login(memo: Memo, **_: Any) -> kopf.AiohttpSession:
    """The connection of kopf: that of the operator's own client, whatever its kubeconfig asks for.

    A new session for each login, since kopf gives up where a credential that was refused once comes again.
    """
    return kopf.AiohttpSession(server=memo.access.server, aiohttp_session=session_as(memo.access, memo.leader.confirm))


@kopf.on.startup(registry=registry)
async def startup(memo: Memo, settings: kopf.OperatorSettings, **_: Any) -> None:
    """Start what all resources share."""
    configure(settings)
    spare_the_collector()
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
        metrics = Metrics(controller.records, controller.clock)
        endpoint = Endpoint(memo.metrics, metrics.text, callers, controller.infra.tls_profile)
        memo.beside.append(asyncio.create_task(endpoint.run(), name="metrics"))
    if memo.olm:
        upgradeable = Upgradeable(
            controller.cluster, memo.olm, controller.records, news=controller.news, clock=controller.clock
        )
        memo.beside.append(asyncio.create_task(upgradeable.run(), name="upgradeable"))


@kopf.on.cleanup(registry=registry)
async def cleanup(memo: Memo, **_: Any) -> None:
    """End what startup began."""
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
    await asyncio.sleep(0)  # a new one's first requests leave before kopf goes on with it


@kopf.on.event(*_WATCHED, registry=registry)
async def deleted(memo: Memo, type: str | None, uid: str, **_: Any) -> None:  # noqa: A002  # kopf's name
    """Forget what was deleted."""
    if type == "DELETED":
        await memo.controller.deleted(uid)


@kopf.daemon(*_WATCHED, registry=registry, cancellation_timeout=5.0)
async def reconcile(memo: Memo, uid: str, stopped: kopf.DaemonStopped, **_: Any) -> None:
    """The reconcile loop of one resource."""
    await memo.controller.run(uid, stopped.wait())


@kopf.on.delete(*_WATCHED, registry=registry)
async def remove(memo: Memo, uid: str, retry: int, **_: Any) -> None:
    """Take our MachineConfig away and wait for the pool; the finalizer goes when this returns."""
    if waits_for := await memo.controller.remove(uid):
        raise kopf.TemporaryError(waits_for, delay=REMOVAL_DELAYS[min(retry, len(REMOVAL_DELAYS) - 1)])


def spare_the_collector() -> None:
    """Leave the modules out of garbage collection, and collect seldom.

    A full collection looks at several hundred thousand objects of kopf and kubernetes that never go, and stops
    everything for tens of milliseconds, which is the slowest percent of all copies.
    """
    gc.collect()
    gc.freeze()
    gc.set_threshold(10_000, 20, 50)


class NoDiffBase(kopf.DiffBaseStorage):
    """Stores no copy of the last spec: reconciling is level-triggered, and each would be one more write and annotation."""

    def build(self, **_: Any) -> kopf.BodyEssence:
        """Nothing to compare, where kopf would copy the resource four times for each event."""
        return {}

    def fetch(self, *, body: kopf.Body) -> kopf.BodyEssence | None:
        """The present state, so that kopf sees no change to handle."""
        return self.build(body=body)

    def store(self, **_: Any) -> None:
        """Nothing to keep."""


class Backoffs:
    """Seconds between two attempts of kopf's requests, without an end.

    A watch that gets HTTP 5xx or 403 more often than there are backoffs ends the whole operator, and that is what an
    API server gives for a while when it starts or has lost etcd.
    """

    def __iter__(self) -> Iterator[float]:
        return itertools.chain((0.2, 0.5, 1.0, 2.0), itertools.repeat(3.0))


def configure(settings: kopf.OperatorSettings) -> None:
    """Kopf's settings, each with its reason."""
    # `kube.leader` sees to it that one operator acts: kopf's peering would freeze both of two equals, and needs one more CRD.
    settings.peering.standalone = True
    # Sentences for people are Events that report/ writes; a log line is none.
    settings.posting.enabled = False
    # Our names on users' objects, from the first day: changing them later handles everything again.
    settings.persistence.finalizer = FINALIZER
    settings.persistence.progress_storage = kopf.AnnotationsProgressStorage(prefix=PREFIX, v1=False)
    settings.persistence.diffbase_storage = NoDiffBase()
    # The CRD is installed before us and never changes while we run: no watch for CRDs and namespaces.
    settings.scanning.disabled = True
    settings.networking.request_timeout = 30
    settings.networking.error_backoffs = Backoffs()
    # At rest a watch is one request in half an hour; bookmarks and kopf's own inactivity timeout tell a dead stream.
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
    metrics: Place | None = None,
    olm: Ref | None = None,
    tenant_memory: int = MEMORY,
) -> int:
    """Run until SIGTERM or SIGINT. Returns 1 where another operator has taken over, else 0.

    Args:
        access: to the infra API server.
        images: RELATED_IMAGE_* by short name.
        tree: the files that the MachineConfig carries.
        liveness: URL to answer liveness probes at, or None.
        delivery: what brings host configuration and agent to the DPUs; see `InfraCluster.delivery`.
        metrics: where to serve metrics, or None.
        olm: the OperatorCondition that tells OLM whether it may upgrade us; None where it has not installed us.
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
    """Wait until no other operator acts, act, and let the next one begin."""
    leader = memo.leader
    cluster = Cluster(memo.access)
    served = Served(cluster)
    async with cluster, probes.answering(liveness, lambda: leader.waits or served.waits):
        waiting = asyncio.create_task(leader.acquire())
        # From then on it is kopf's. Without it the first process of a container would not hear the signal at all.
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
    """Serve the resources for as long as kopf does. Returns whether it has to begin anew, and not to end."""
    there = asyncio.create_task(served.there.wait())
    # kopf takes the signal over, and gives it back when it ends.
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, there.cancel)
    await asyncio.wait({there, keeping}, timeout=PATIENCE, return_when=asyncio.FIRST_COMPLETED)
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
        logger.exception("kopf has ended by an error. It begins anew.")
        await asyncio.sleep(RESTART_DELAY)
        return not keeping.done()
    finally:
        stop.cancel()
        lost.cancel()
    if keeping.done() or not lost.done() or lost.cancelled():
        return False
    logger.warning("kopf begins anew, since %s.", lost.result())
    return True


def _plain(body: kopf.Body) -> dict[str, Any]:
    """The object itself: kopf's Body is a live view whose content changes under its reader."""
    return {key: value for key, value in body.items() if key != "metadata"} | {
        "metadata": {k: v for k, v in body["metadata"].items() if k != "managedFields"}
    }
