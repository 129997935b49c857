"""Detects when kopf has stopped receiving OVNKubeConfigs, so that it can be restarted.

kopf discovers resource types only at startup. It silently ignores a CRD that is installed later or recreated, and does
not report a watch that has stopped permanently. The operator's own client therefore watches the resources too, and
compares what it sees with what kopf has delivered.
"""

import asyncio
import contextlib
import logging
from collections.abc import Callable, Mapping

from dpu_operator.kube.client import Cluster
from dpu_operator.kube.link import LinkGate
from dpu_operator.kube.listwatch import Broken, Changed, Event, Listed, ListWatch
from dpu_operator.model.clusters import Visibility
from dpu_operator.model.kinds import OVN_KUBE_CONFIG, Obj
from dpu_operator.model.objects import Ref

logger = logging.getLogger(__name__)

AGAIN = 1.0
"""Seconds between retries while the API server does not serve the type."""
DELIVERY_TIMEOUT = 60.0
"""Seconds that kopf may take to deliver a change, even when it starts with many resources on a busy machine."""


class KopfWatchdog:
    """Watches the OVNKubeConfigs independently of kopf."""

    def __init__(self, cluster: Cluster) -> None:
        self.there = asyncio.Event()
        """Set while the API server serves the type."""
        self._watch = ListWatch(cluster, Ref(OVN_KUBE_CONFIG, None, ""), link=LinkGate(), refusal_delay=AGAIN)
        self._generations: dict[str, int] = {}
        self._news = asyncio.Event()
        self._gone = asyncio.Event()
        self._unserved = False

    @property
    def waits(self) -> str:
        """Why the operator cannot work yet, or an empty string."""
        if self.there.is_set():
            return ""
        if not self._unserved:
            return "The API server has not listed the OVNKubeConfigs yet. Retrying."
        return "The API server does not serve OVNKubeConfigs yet. If this persists, install the CRD from the chart."

    def has_delivered(self, heard: Mapping[str, Obj]) -> bool:
        """Return whether kopf, whose resources by UID are `heard`, has delivered every existing resource."""
        return self._generations.keys() <= heard.keys()

    async def run(self) -> None:
        """Watch until cancelled."""
        await self._watch.run(self._event)

    async def lost(self, heard: Callable[[], Mapping[str, Obj]]) -> str:
        """Wait until kopf must be restarted, and return why. `heard` returns kopf's resources by UID."""
        self._gone.clear()
        while self.there.is_set():
            self._news.clear()
            await self._news.wait()
            # If the CRD is deleted and recreated during this wait, kopf no longer watches it.
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._gone.wait(), DELIVERY_TIMEOUT)
                break
            known = {uid: _generation(config) for uid, config in heard().items()}
            missed = [uid for uid, generation in self._generations.items() if known.get(uid, -1) < generation]
            if missed or known.keys() - self._generations.keys():
                return "changes of OVNKubeConfigs were missed"
        return "the API server no longer serves OVNKubeConfigs"

    def _event(self, event: Event) -> None:
        if isinstance(event, Listed):
            self._generations = {config["metadata"]["uid"]: _generation(config) for config in event.items}
            self.there.set()
        elif isinstance(event, Changed):
            uid = event.object["metadata"]["uid"]
            if event.type == "DELETED":
                self._generations.pop(uid, None)
            elif self._generations.get(uid) == _generation(event.object):
                return  # usually the operator's own status write
            else:
                self._generations[uid] = _generation(event.object)
        elif isinstance(event, Broken) and event.visibility is Visibility.UNSERVED:
            self._unserved = True
            self.there.clear()
            self._gone.set()
        self._news.set()


def _generation(config: Obj) -> int:
    return int(config["metadata"].get("generation", 0))
