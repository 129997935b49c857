"""Disruption levels: how much a step of a plan affects the traffic of a DPU and its host."""

import enum


class Disruption(enum.StrEnum):
    """Disruption levels from lowest to highest. The values are those of `spec.hostConfig.maxDisruption`."""

    NONE = "None"
    OVS_RESTART = "OVSRestart"
    LINK_FLAP = "LinkFlap"
    REBOOT = "Reboot"

    def exceeds(self, limit: "Disruption") -> bool:
        """Return whether this level is higher than `limit`."""
        order = list(Disruption)
        return order.index(self) > order.index(limit)
