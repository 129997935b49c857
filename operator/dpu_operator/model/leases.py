"""The Leases by which ovnkube on a DPU shows its host that it works (ovn-kubernetes, pkg/node/dpulease)."""

import datetime as dt
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property

from dpu_operator.model.fields import dig, parse_time, text_at
from dpu_operator.model.kinds import Obj

PREFIX = "ovn-dpu-"
"""A Lease's name is this prefix and the name of its host."""
MAYBE_SINCE = (4, 22)
ALWAYS_SINCE = (4, 23)
"""The first releases whose ovnkube may have Leases, depending on the update, and is sure to have them."""
DURATION_LIMIT = 2**31 - 1
"""Seconds of a Lease's duration, which is an int32 in Kubernetes. A Lease with a larger one is ignored."""


@dataclass(frozen=True)
class HostLeases:
    """The Leases of a tenant, by host, as they were at one moment. Releases before 4.23 usually have none.

    A host rejects new pods if its Lease has expired by its own clock. So the Leases are evaluated once, by the
    tenant's clock, and do not expire while they are held in memory.
    """

    objects: Mapping[str, Obj] = field(default_factory=dict)
    read_at: dt.datetime | None = None
    """The time on the tenant's API server, or None if the Leases could not be read."""
    revived: frozenset[str] = frozenset()
    """The hosts whose Lease has been renewed only once since it expired. That does not show a working DPU, because the
    host's own ovnkube also renews it whenever it starts (`EnsureLease` in manager.go)."""

    def after(self, earlier: "HostLeases") -> "HostLeases":
        """Return these Leases with `revived`, given the previous reading."""
        unchanged = (host for host in earlier.revived if self.end(host) == earlier.end(host))
        return replace(self, revived=frozenset(filter(self.is_renewed, (*earlier.expired, *unchanged))))

    @cached_property
    def expired(self) -> frozenset[str]:
        """The hosts whose Lease has expired, or has never been renewed."""
        return frozenset(host for host in self.objects if self.duration(host) is not None and not self.is_renewed(host))

    def is_renewed(self, host: str) -> bool:
        end = self.end(host)
        return end is not None and self.read_at is not None and self.read_at < end

    def is_unused(self, host: str) -> bool:
        """Return whether the Lease is still as its host has created it (`newLease` in manager.go)."""
        lease = self.objects.get(host)
        return text_at(lease, "spec", "renewTime") == text_at(lease, "spec", "acquireTime")

    def duration(self, host: str) -> dt.timedelta | None:
        seconds = dig(self.objects.get(host), "spec", "leaseDurationSeconds")
        return dt.timedelta(seconds=seconds) if isinstance(seconds, int) and abs(seconds) <= DURATION_LIMIT else None

    def end(self, host: str) -> dt.datetime | None:
        renewed = parse_time(text_at(self.objects.get(host), "spec", "renewTime"))
        duration = self.duration(host)
        return renewed + duration if renewed and duration is not None else None
