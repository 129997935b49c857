"""`spec.maintenance` of an OVNKubeConfig."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from dpu_shared.errors import UserError

MOST = 1000
"""The upper limit of `maxUnavailable`, as in the CRD."""
_REMEDY = "See the field's description in docs/api.md."


@dataclass(frozen=True, slots=True)
class MaintenanceSettings:
    """The parsed settings. The defaults are those of the CRD."""

    drain_hosts: bool = False
    max_unavailable: int = 1
    recreate_pods: bool = False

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
        if unknown := sorted(str(key) for key in set(given) - {"drainHosts", "maxUnavailable", "recreatePods"}):
            raise UserError(f"spec.maintenance has the unknown field {', '.join(unknown)}.", _REMEDY)
        for switch in ("drainHosts", "recreatePods"):
            if given.get(switch) not in (None, "Enabled", "Disabled"):
                raise UserError(f"spec.maintenance.{switch} must be Enabled or Disabled.", _REMEDY)
        most = given.get("maxUnavailable")
        if most is not None and (not isinstance(most, int) or isinstance(most, bool) or not 1 <= most <= MOST):
            raise UserError(f"spec.maintenance.maxUnavailable must be an integer from 1 to {MOST}.", _REMEDY)
        return cls(given.get("drainHosts") == "Enabled", most or 1, given.get("recreatePods") == "Enabled")
