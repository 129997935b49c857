"""A list-and-watch cache of one kind, used by the lab's simulated controllers."""

import contextlib
import http.client
import threading
from collections.abc import Callable

from tools.lab.cluster.client import ApiError, Client, Object, name_of, namespace_of

CONNECTION_ERRORS = (OSError, http.client.HTTPException, ApiError, ValueError, AttributeError)
"""The exceptions that a reader may get when its connection is closed."""


def _version(item: Object) -> int:
    return int(item["metadata"]["resourceVersion"])


class Informer:
    """Lists and watches in a thread. Calls `changed` whenever the result of `projection` changes for an object."""

    def __init__(
        self,
        client: Client,
        kind: str,
        changed: Callable[[], None],
        *,
        namespace: str | None = None,
        projection: Callable[[Object], object] = _version,
    ) -> None:
        self.kind = kind
        self.synced = threading.Event()
        self._client = client
        self._changed = changed
        self._projection = projection
        self._namespace = namespace
        self._items: dict[str, Object] = {}
        self._seen = 0
        self._lock = threading.Lock()
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, name=f"dpu-lab-informer-{kind}", daemon=True)

    def start(self) -> None:
        self._thread.start()

    def stop(self) -> None:
        """Request a stop. The thread exits once its connection is closed."""
        self._stop.set()

    def join(self) -> None:
        self._thread.join(5)

    def items(self) -> dict[str, Object]:
        """Return the objects by name, or by `NAMESPACE/NAME` if they are from all namespaces."""
        with self._lock:
            return dict(self._items)

    def put(self, item: Object) -> None:
        """Store the response to one of our own writes, so that the next read is not stale.

        The response may arrive after the object's delete event. An unknown object that is older than the last seen
        resource version has been deleted, and is ignored.
        """
        with self._lock:
            known = self._items.get(self._key(item))
            taken = _version(item) >= (self._seen if known is None else _version(known))
            if taken:
                self._items[self._key(item)] = item
        if taken and self._has_changed(known, item):
            self._changed()

    def follow_once(self) -> None:
        """List once, then process events until the server closes the watch."""
        self._follow(self._list())

    def _key(self, item: Object) -> str:
        namespace = None if self._namespace else namespace_of(item)
        return f"{namespace}/{name_of(item)}" if namespace else name_of(item)

    def _run(self) -> None:
        while not self._stop.is_set():
            with contextlib.suppress(*CONNECTION_ERRORS):
                self.follow_once()
            self._stop.wait(0.1)

    def _list(self) -> str:
        response = self._client.request("GET", self._client.resource(self.kind).path(self._namespace))
        with self._lock:
            self._items = {self._key(item): item for item in response.get("items") or []}
            self._seen = _version(response)
        self.synced.set()
        self._changed()
        return str(response["metadata"]["resourceVersion"])

    def _follow(self, since: str) -> None:
        for event in self._client.watch(self.kind, self._namespace, since=since):
            if self._stop.is_set() or event["type"] == "ERROR":
                return
            if event["type"] == "BOOKMARK":
                continue
            if self._take(event["object"], deleted=event["type"] == "DELETED"):
                self._changed()

    def _take(self, item: Object, *, deleted: bool) -> bool:
        """Apply a watch event to the cache and return whether it is a relevant change."""
        with self._lock:
            known = self._items.get(self._key(item))
            if known is None or _version(known) <= _version(item):
                self._items.pop(self._key(item), None)
                if not deleted:
                    self._items[self._key(item)] = item
            self._seen = _version(item)
        return deleted or self._has_changed(known, item)

    def _has_changed(self, known: Object | None, item: Object) -> bool:
        return known is None or self._projection(known) != self._projection(item)
