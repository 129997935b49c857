"""How the machine-config-daemon treats systemd units, as pure functions.

The paths are those of openshift/machine-config-operator, release-4.22. Of a machine's disk only the masks are modelled,
because nothing else that the daemon writes outlives the MachineConfig that asked for it.
"""

from collections.abc import Set as AbstractSet

from tools.lab.cluster.client import Object

MASKS = "dpu-lab.invalid/masked-units"
"""Node annotation: a comma-separated list of the units that are masked on the machine's disk."""


class UpdateError(Exception):
    """The daemon cannot write a configuration. It reports the message, and the node becomes Degraded."""


def units_by_name(config: Object | None) -> dict[str, Object]:
    """Return the systemd units of a MachineConfig by name."""
    systemd = ((config or {}).get("spec", {}).get("config") or {}).get("systemd") or {}
    return {unit["name"]: unit for unit in systemd.get("units") or []}


def masks_of(node: Object) -> frozenset[str]:
    """Return the units that are masked on a machine."""
    return frozenset(filter(None, (node["metadata"].get("annotations") or {}).get(MASKS, "").split(",")))


def update(masks: AbstractSet[str], old: Object | None, new: Object | None) -> frozenset[str]:
    """Return the masks after an update from one rendered MachineConfig to another.

    Raises:
        UpdateError: a unit that is to be enabled stays masked.

    """
    masked = set(masks)
    units = units_by_name(new)
    # `writeUnit` in pkg/daemon/file_writers.go: a unit with neither `mask` nor contents keeps whatever is on disk.
    for name, unit in units.items():
        if unit.get("mask"):
            masked.add(name)
        elif "mask" in unit or unit.get("contents"):
            masked.discard(name)
    # `writeUnits` in pkg/daemon/update.go runs `systemctl enable`.
    for name in sorted(masked):
        if units.get(name, {}).get("enabled"):
            raise UpdateError(
                f"error enabling units: Failed to enable unit: Unit file /etc/systemd/system/{name} is masked."
            )
    # `deleteStaleData` in pkg/daemon/update.go removes only the units that the new configuration does not name.
    return frozenset(masked - (units_by_name(old).keys() - units.keys()))


def starts(name: str, config: Object | None, masks: AbstractSet[str]) -> bool:
    """Return whether systemd starts a unit at boot: it is enabled or required, and neither masked nor skipped."""
    units = units_by_name(config)
    required = any(
        unit.get("enabled") and f"Requires={name}" in unit.get("contents", "").splitlines() for unit in units.values()
    )
    dropins = units.get(name, {}).get("dropins") or []
    skipped = any("ConditionPathExists=!/" in dropin["contents"].splitlines() for dropin in dropins)
    return bool(units.get(name, {}).get("enabled") or required) and name not in masks and not skipped
