"""An API server in memory that is fast enough for hours of simulated time, and shows each write to the rules."""

import asyncio
from collections import defaultdict

from dpu_operator.model.fields import annotations_of
from dpu_operator.model.objects import Ref
from tests.unit.operator import api_server

GENERATION = "deprecated.daemonset.template.generation"


class WatchedServer(api_server.ApiServer):
    """`on_write` gets an object before and after each patch or deletion by the product."""

    def __init__(self, source, now):
        self._queues = defaultdict(list)
        super().__init__(source.objects.values(), host=source.access.host)
        self.now = now
        self.on_write = lambda _before, _after: None

    def find(self, kind, name, namespace=None):
        return self.objects.get(Ref(kind, namespace, name))

    def all(self, kind):
        return [obj for ref, obj in self.objects.items() if ref.kind is kind]

    def change(self, obj, **patch):
        """Patch an object as another client."""
        return self.patch_now(api_server.object_ref(obj), patch)

    def discard(self, obj):
        if obj is not None:
            self.remove(api_server.object_ref(obj))

    async def merge_patch(self, ref, body, *, subresource=None, dry_run=False):
        if dry_run:
            return await super().merge_patch(ref, body, dry_run=True)
        await self._write("patch", ref, body)
        before = self.objects.get(ref)
        after = self.patch_now(ref, body, subresource=subresource)
        self.on_write(before, after)
        return after

    async def delete(self, ref, *, uid=None):
        before = self.objects.get(ref)
        await super().delete(ref, uid=uid)
        self.on_write(before, None)

    def _store(self, ref, fresh, live):
        """Count the changes of a DaemonSet's template, as Kubernetes' pkg/registry/apps/daemonset/strategy.go does."""
        if fresh["kind"] == "DaemonSet":
            api_server._server_defaults(fresh, live)
            has_changed = live is None or live["spec"]["template"] != fresh["spec"]["template"]
            count = int(annotations_of(live).get(GENERATION, 0)) + has_changed
            fresh["metadata"]["annotations"] = annotations_of(fresh) | {GENERATION: str(count)}
        return super()._store(ref, fresh, live)

    def _publish(self, event, obj):
        self._log.append((self._version, event, obj))
        for queue in self._queues[obj["kind"]]:
            queue.put_nowait((event, obj))

    def _notify(self):
        for queues in self._queues.values():
            for queue in queues:
                queue.put_nowait((None, None))

    async def _changes(self, since, fields, *selection):
        kind, namespace, name, *_ = selection
        queue = asyncio.Queue()
        for version, event, obj in self._log:
            if version > since and obj["kind"] == kind.kind:
                queue.put_nowait((event, obj))
        self._queues[kind.kind].append(queue)
        try:
            while True:
                event, obj = await queue.get()
                self._check("watch", Ref(kind, namespace, name or ""))
                if (
                    obj
                    and api_server._selected(api_server.object_ref(obj), obj, *selection)
                    and api_server._has_fields(obj, fields)
                ):
                    yield event, obj
        finally:
            self._queues[kind.kind].remove(queue)
