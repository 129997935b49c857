"""A common interface for measuring the operator and the floor: change the source, then wait for the copy.

Both sides get the same bytes over separate but identical connections, so only the copier differs.
"""

import json
import threading
import time
from collections import defaultdict
from collections.abc import Mapping
from typing import Self

from tools.bench.figures import Change, Observation
from tools.bench.wire import MERGE, Connection, WireError
from tools.lab.cluster.kubeconfig import Access

# The two ConfigMaps that every topology copies, by their names in the tenant cluster.
CONFIG = "ovnkube-config"
CA = "kube-root-ca.crt"

COPIES: Mapping[str, str] = {CONFIG: "ovnkube-config", CA: "tenant-cluster-ca.crt"}
KEY = "bench"
"""The data key that holds the change's sequence number.

It is copied like any other key and does not affect the settings derived from `ovnkube.conf`.
"""


class Watcher:
    """Records when each copy in an infra namespace showed each sequence number, using one raw watch in a thread."""

    def __init__(self, infra: Access, namespace: str) -> None:
        self._connection = Connection(infra)
        self._target = f"/api/v1/namespaces/{namespace}/configmaps?watch=true&timeoutSeconds=36000"
        self._seen: dict[str, list[Observation]] = defaultdict(list)
        self._arrived_event = threading.Condition()
        self._error: str = ""
        self._thread = threading.Thread(target=self._follow, name=f"watch {namespace}", daemon=True)
        self._thread.start()

    def wait(self, name: str, number: int, *, timeout: float) -> float | None:
        """Return the time at which the copy showed this number or a later one, or None on timeout."""
        deadline = time.monotonic() + timeout
        checked = 0
        with self._arrived_event:
            while True:
                seen = self._seen[name]
                for observation in seen[checked:]:
                    if observation.number >= number:
                        return observation.at
                checked = len(seen)
                if self._error:
                    raise WireError(self._error)
                left = deadline - time.monotonic()
                if left <= 0:
                    return None
                self._arrived_event.wait(left)

    def observations(self, name: str, since: float) -> list[Observation]:
        """Return every observed state of the copy since the given time."""
        with self._arrived_event:
            return [observation for observation in self._seen[name] if observation.at >= since]

    def close(self) -> None:
        self._connection.close()
        self._thread.join(5)

    def _follow(self) -> None:
        try:
            for at, line in self._connection.watch(self._target):
                event = json.loads(line)
                item = event["object"]
                number = (item.get("data") or {}).get(KEY)
                if number is None or event["type"] == "DELETED":
                    continue
                with self._arrived_event:
                    self._seen[item["metadata"]["name"]].append(Observation(at, int(number)))
                    self._arrived_event.notify_all()
        except (OSError, ValueError, WireError) as error:
            self._fail(f"the bench lost its watch: {error}")
        else:
            self._fail("the bench's watch has ended")

    def _fail(self, why: str) -> None:
        with self._arrived_event:
            self._error = why
            self._arrived_event.notify_all()


class Side:
    """One copier's objects, changed in the tenant cluster and watched in the infra cluster. Use as a context manager.

    Args:
        name: `operator` or `floor`.
        tenant: the credentials for changing the sources.
        infra: the credentials for watching the copies.
        source_namespace: the namespace in the tenant cluster.
        copy_namespace: the namespace in the infra cluster.
    """

    def __init__(self, name: str, *, tenant: Access, infra: Access, source_namespace: str, copy_namespace: str) -> None:
        self.name = name
        # Start above any number left by an earlier side, and keep the number of digits constant.
        self._numbers = dict.fromkeys(COPIES, int(time.time() * 1000))
        self._base = f"/api/v1/namespaces/{source_namespace}/configmaps"
        self._access = tenant
        self._tenant = Connection(tenant)
        self._watcher = Watcher(infra, copy_namespace)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._tenant.close()
        self._watcher.close()

    def wake(self) -> None:
        """Reconnect and warm up the connection, because the API server drops idle ones."""
        self._tenant.close()
        self._tenant = Connection(self._access)
        self._tenant.request("GET", "/version")

    def change(self, source: str) -> Change:
        """Write the next sequence number to a source."""
        self._numbers[source] += 1
        number = self._numbers[source]
        body = json.dumps({"data": {KEY: str(number)}}).encode()
        sent = time.monotonic()
        self._tenant.request("PATCH", f"{self._base}/{source}", body, MERGE)
        return Change(number, sent, time.monotonic())

    def seen(self, source: str, change: Change, *, timeout: float = 10) -> float | None:
        """Return the time at which the copy showed this change, or None on timeout."""
        return self._watcher.wait(COPIES[source], change.number, timeout=timeout)

    def observations(self, source: str, since: float) -> list[Observation]:
        """Return every observed state of the copy since the given time."""
        return self._watcher.observations(COPIES[source], since)
