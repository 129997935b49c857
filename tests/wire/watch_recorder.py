"""Records what list-watches deliver."""

import asyncio
import contextlib

from dpu_operator.kube import link as link_module
from dpu_operator.kube import listwatch
from dpu_operator.kube.link import LinkGate
from dpu_operator.kube.listwatch import Broken, Changed, Listed, ListWatch
from dpu_operator.model.kinds import CONFIG_MAP
from dpu_operator.model.objects import Ref
from tools.programs.waiting import until


class WatchRecorder:
    """Runs list-watches, and records their events and the link's states."""

    def __init__(self, cluster, monkeypatch):
        self.cluster = cluster
        self._monkeypatch = monkeypatch
        self.delays(FIRST_DELAY=0.02, DOWN_DELAY=0.1, REFUSED_DELAY=0.2, SILENCE=60.0, SETTLED=0.0)
        self.links = []
        self.gate = LinkGate(server="api", on_change=self._link)
        self.events = []
        self._tasks = []

    def delays(self, **seconds):
        """Set the constants of list-watches and their link."""
        for name, value in seconds.items():
            self._monkeypatch.setattr(listwatch if hasattr(listwatch, name) else link_module, name, value)

    def watch(self, kind=CONFIG_MAP, *, name="", seconds=100, sure=True):
        """Start a list-watch."""
        ref = Ref(kind, "tenant", name)
        made = ListWatch(self.cluster, ref, link=self.gate, seconds=lambda: seconds, sure=sure)
        task = asyncio.create_task(made.run(self._event))
        self._tasks.append(task)
        return task

    @property
    def listed(self):
        return [event for event in self.events if isinstance(event, Listed)]

    @property
    def changed(self):
        return [event for event in self.events if isinstance(event, Changed)]

    @property
    def broken(self):
        return [event for event in self.events if isinstance(event, Broken)]

    @property
    def states(self):
        return [link.state for link in self.links]

    async def until(self, condition):
        """Wait until a condition on the recorded events is true."""
        await until(condition, on_timeout=lambda: f"The link was {self.links}, and the events are {self.events[-20:]}.")

    async def close(self):
        for task in self._tasks:
            task.cancel()
        for task in self._tasks:
            with contextlib.suppress(asyncio.CancelledError):
                await task

    def _event(self, event):
        self.events.append(event)

    def _link(self, link):
        self.links.append(link)
