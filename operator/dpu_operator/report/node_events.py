"""Posts Events on the DPUs' Nodes at a limited rate, once each time that they start to apply."""

import asyncio
import datetime as dt
import logging
from collections import deque
from collections.abc import Awaitable, Callable, Iterable

from dpu_operator.kube.client import ApiError, Cluster, ClusterError
from dpu_operator.kube.worker import Worker
from dpu_operator.model.kinds import EVENT
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import NodeNote
from dpu_operator.report.events import NODE_EVENTS_NAMESPACE, node_event

logger = logging.getLogger(__name__)

PACE = 0.2
"""Seconds between two Events, so that a pool of 1,000 DPUs does not flood the API server."""
BACKLOG = 5000
"""The length of the queue. Further Events are dropped; the conditions have the same information."""
THROTTLE_LIMIT = 30.0
_REMEMBERED = 20_000


async def post_event(note: NodeNote, cluster: Cluster, now: dt.datetime) -> None:
    """Post one Event on a Node. Failures, such as a duplicate or a missing permission, are ignored."""
    try:
        await cluster.create(EVENT, NODE_EVENTS_NAMESPACE, node_event(note, now))
    except ClusterError as error:
        logger.debug("An Event on Node %s was not written. (%s)", note.node, error)


class NodeNotes(Worker):
    """Posts the new Events for the DPUs of one OVNKubeConfig.

    An Event's name is derived from its message, so a restart of the operator creates no duplicates. If an Event applies
    again later, the count of the existing one is increased.
    """

    def __init__(
        self,
        cluster: Cluster,
        *,
        clock: Callable[[], dt.datetime],
        pause: Callable[[float], Awaitable[None]] = asyncio.sleep,
    ) -> None:
        super().__init__()
        self._cluster = cluster
        self._clock = clock
        self._pause = pause
        self._true: frozenset[NodeNote] = frozenset()
        self._times: dict[NodeNote, int] = {}
        self._waiting: deque[tuple[NodeNote, dt.datetime]] = deque()

    def offer(self, notes: Iterable[NodeNote]) -> None:
        """Accept all Events that currently apply, and queue those that were not in the previous offer."""
        notes = dict.fromkeys(notes)
        now = self._clock()
        for note in notes:
            if note not in self._true and len(self._waiting) < BACKLOG:
                self._times[note] = self._times.pop(note, 0) + 1
                self._waiting.append((note, now))
        self._true = frozenset(notes)
        while len(self._times) > _REMEMBERED:
            del self._times[next(iter(self._times))]
        if self._waiting:
            self._start("events on nodes", self._work)

    async def _work(self) -> None:
        while self._waiting:
            note, offered_at = self._waiting.popleft()
            seconds = await self._post(note, offered_at)
            await self._pause(seconds)

    async def _post(self, note: NodeNote, now: dt.datetime) -> float:
        """Post one Event, and return the seconds to wait before the next."""
        times = self._times.get(note, 1)
        event = node_event(note, now, times)
        try:
            await self._cluster.create(EVENT, NODE_EVENTS_NAMESPACE, event)
        except ApiError as error:
            if error.conflict:
                await self._count(event, times)
                return PACE
            logger.warning(
                "An Event on Node %s could not be written; see condition NodesMapped. (%s)", note.node, error
            )
            return max(PACE, min(error.retry_after or 0.0, THROTTLE_LIMIT))
        except ClusterError as error:
            # The remaining Events would time out too. The next reconcile offers all of them again.
            self._waiting.clear()
            self._true = frozenset()
            logger.warning("Events on Nodes could not be written; see condition NodesMapped. (%s)", error)
        return PACE

    async def _count(self, event: dict[str, object], times: int) -> None:
        """Update the count of an existing Event, unless it only exists because the operator has restarted."""
        if times == 1:
            return
        again = {"count": event["count"], "lastTimestamp": event["lastTimestamp"]}
        name = str(event["metadata"]["name"])  # type: ignore[index]
        try:
            await self._cluster.merge_patch(Ref(EVENT, NODE_EVENTS_NAMESPACE, name), again)
        except ClusterError as error:
            logger.debug("The count of an Event could not be updated. (%s)", error)

    def _drop_queue(self) -> None:
        """Abandon the Events that are waiting. They are posted if they are offered again."""
        self._waiting.clear()
        self._true = frozenset()
        self._times = {}
