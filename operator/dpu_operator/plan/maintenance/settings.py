"""`spec.maintenance` of an OVNKubeConfig."""

import datetime as dt
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True)
class MaintenanceSettings:
    """The parsed settings. The defaults are those of the CRD."""

    drain_hosts: bool = False
    max_unavailable: int = 1
    recreate_pods: bool = False
    taint_hosts: bool = False
    evict_after: dt.timedelta | None = None
    max_evicted_hosts: int = 1

    @classmethod
    def from_spec(cls, spec: Mapping[str, Any]) -> "MaintenanceSettings":
        """Parse `spec.maintenance` of a resource that the CRD's schema has accepted."""
        given = spec.get("maintenance") or {}
        seconds = given.get("evictAfterSeconds")
        return cls(
            drain_hosts=given.get("drainHosts") == "Enabled",
            max_unavailable=given.get("maxUnavailable") or 1,
            recreate_pods=given.get("recreatePods") == "Enabled",
            taint_hosts=given.get("taintHosts") == "Enabled",
            evict_after=dt.timedelta(seconds=seconds) if seconds else None,
            max_evicted_hosts=given.get("maxEvictedHosts") or 1,
        )
