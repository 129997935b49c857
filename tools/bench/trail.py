"""Read an API server's audit log, with the arrival and response time of each request.

The lab's reader (`tools.lab.cluster.audit`) provides only the arrival time. Both times come from the server's clock, so
measurements do not depend on when the benchmark polls.
"""

import datetime as dt
import json
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

WRITES = frozenset({"create", "update", "patch", "delete", "deletecollection"})
OBJECTS = {
    "configmaps": "v1/ConfigMap",
    "secrets": "v1/Secret",
    "serviceaccounts": "v1/ServiceAccount",
    "roles": "rbac.authorization.k8s.io/v1/Role",
    "rolebindings": "rbac.authorization.k8s.io/v1/RoleBinding",
    "daemonsets": "apps/v1/DaemonSet",
    "machineconfigs": "machineconfiguration.openshift.io/v1/MachineConfig",
}
"""The resources that the operator creates for a tenant. Its other writes (status, Events, Lease) are not timed."""
LONGEST_LINE = 64 * 1024
"""In bytes. Lines contain no object bodies and are typically 1 to 2 kB."""


@dataclass(frozen=True, slots=True)
class Entry:
    """A completed request, or the start of a watch."""

    audit_id: str
    user: str
    verb: str
    resource: str
    subresource: str
    namespace: str
    name: str
    uri: str
    code: int
    received: float
    completed: float
    agent: str

    @property
    def place(self) -> str:
        return "/".join(part for part in (self.resource, self.namespace, self.name) if part)

    def __str__(self) -> str:
        return f"{self.verb} {self.place or self.uri}" + (f"/{self.subresource}" if self.subresource else "")

    @property
    def writes_an_object(self) -> bool:
        """Whether this is a successful write of one of the resources in `OBJECTS`."""
        made = self.verb in {"create", "update", "patch"} and self.code < 300
        return made and not self.subresource and self.resource in OBJECTS


class Trail:
    """An incremental audit log reader. A burst logs tens of megabytes, too much to parse twice."""

    def __init__(self, log: Path) -> None:
        self._log = log
        self._offset = 0
        self.skip()

    def skip(self) -> None:
        """Skip everything logged so far. A partly written line is read once it is complete."""
        with self._log.open("rb") as log:
            start = log.seek(max(0, self._log.stat().st_size - LONGEST_LINE))
            self._offset = start + log.read().rfind(b"\n") + 1

    def read_all(self) -> list[Entry]:
        """Return all entries from the start of the log. `read` continues after them."""
        self._offset = 0
        return self.read()

    def read(self) -> list[Entry]:
        """Return the entries logged since the last call, in log order."""
        with self._log.open("rb") as log:
            log.seek(self._offset)
            content = log.read()
        complete, newline, _ = content.rpartition(b"\n")
        self._offset += len(complete) + len(newline)
        return [_entry(json.loads(line)) for line in complete.splitlines()]


def _entry(line: dict[str, Any]) -> Entry:
    target = line.get("objectRef") or {}
    return Entry(
        audit_id=line["auditID"],
        user=line["user"].get("username", ""),
        verb=line["verb"],
        resource=target.get("resource", ""),
        subresource=target.get("subresource", ""),
        namespace=target.get("namespace", ""),
        name=target.get("name", ""),
        uri=line["requestURI"],
        code=int((line.get("responseStatus") or {}).get("code", 0)),
        received=_time(line["requestReceivedTimestamp"]),
        completed=_time(line["stageTimestamp"]),
        agent=line.get("userAgent", ""),
    )


def _time(text: str) -> float:
    return dt.datetime.fromisoformat(text).timestamp()


def first_writes(entries: Iterable[Entry], user: str) -> dict[str, Entry]:
    """Return the user's first write of each object."""
    found: dict[str, Entry] = {}
    for entry in entries:
        if entry.user == user and entry.writes_an_object:
            found.setdefault(entry.place, entry)
    return found


def requests_in_window(entries: Iterable[Entry], user: str, since: float, until: float) -> list[Entry]:
    """Return the user's requests that arrived in a time window, without duplicates.

    A watch is logged when it starts and when it ends. It counts only in the window in which it starts.
    """
    found: dict[str, Entry] = {}
    for entry in entries:
        if entry.user == user and since <= entry.received < until:
            found.setdefault(entry.audit_id, entry)
    return sorted(found.values(), key=lambda entry: entry.received)
