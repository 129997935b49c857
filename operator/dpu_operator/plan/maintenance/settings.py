"""`spec.maintenance` of an OVNKubeConfig."""

import datetime as dt
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from dpu_shared.errors import UserError

MOST = 1000
"""The upper limit of `maxUnavailable`, as in the CRD."""
_SWITCHES = ("drainHosts", "recreatePods", "taintHosts")
_RANGES = {"maxUnavailable": (1, MOST), "evictAfterSeconds": (120, 86400), "maxEvictedHosts": (1, MOST)}
_REMEDY = "See the field's description in docs/api.md."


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
        """Parse `spec.maintenance`.

        Raises:
            UserError: a value violates the CRD's schema, which is possible if the resource comes from a file.
        """
        given = spec.get("maintenance")
        given = {} if given is None else given
        if not isinstance(given, dict):
            raise UserError("spec.maintenance must be a mapping.", _REMEDY)
        _validate(given)
        seconds = given.get("evictAfterSeconds")
        return cls(
            drain_hosts=given.get("drainHosts") == "Enabled",
            max_unavailable=given.get("maxUnavailable") or 1,
            recreate_pods=given.get("recreatePods") == "Enabled",
            taint_hosts=given.get("taintHosts") == "Enabled",
            evict_after=dt.timedelta(seconds=seconds) if seconds else None,
            max_evicted_hosts=given.get("maxEvictedHosts") or 1,
        )


def _validate(given: Mapping[str, Any]) -> None:
    if unknown := sorted(str(key) for key in set(given) - {*_SWITCHES, *_RANGES}):
        raise UserError(f"spec.maintenance has the unknown field {', '.join(unknown)}.", _REMEDY)
    for switch in _SWITCHES:
        if given.get(switch) not in (None, "Enabled", "Disabled"):
            raise UserError(f"spec.maintenance.{switch} must be Enabled or Disabled.", _REMEDY)
    for name, (least, most) in _RANGES.items():
        value = given.get(name)
        if value is not None and (not isinstance(value, int) or isinstance(value, bool) or not least <= value <= most):
            raise UserError(f"spec.maintenance.{name} must be an integer from {least} to {most}.", _REMEDY)
    if given.get("evictAfterSeconds") and given.get("taintHosts") is None:
        raise UserError("spec.maintenance.evictAfterSeconds has no effect without taintHosts.", "Set that to Enabled.")
