"""Finds the layered OS image of a MachineConfigPool.

The rules are `getConfigAndBuild` and `canLayeredContinue` in the machine-config-operator's
pkg/controller/node/node_controller.go. A pool inherits the MachineConfigs of `worker`, but not its MachineOSConfig.
"""

from dataclasses import dataclass

from dpu_operator.hosts.model import HostSide
from dpu_operator.model.fields import name_of, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.plan.delivery import pool_state

_CURRENT_BUILD = "machineconfiguration.openshift.io/current-machine-os-build"


@dataclass(frozen=True, slots=True)
class Layering:
    """A pool's MachineOSConfig, and the MachineOSBuild for its rendered configuration. Each is empty if missing."""

    config: Obj
    build: Obj

    @property
    def image(self) -> str:
        """The image that the pool's nodes get now, or an empty string if there is none."""
        image = text_at(self.config, "status", "currentImagePullSpec")
        is_current = image == text_at(self.build, "status", "digestedImagePushSpec")
        return image if is_current and pool_state.condition(self.build, "Succeeded") else ""

    @property
    def awaits_build(self) -> bool:
        """Whether the pool updates no node because its image is not ready."""
        return bool(self.config) and not self.image

    @property
    def failure(self) -> Obj | None:
        """The condition of a build that has ended without an image."""
        return pool_state.condition(self.build, "Failed") or pool_state.condition(self.build, "Interrupted")


def find(side: HostSide, pool: Obj) -> Layering:
    configs = (each for each in side.os_configs if text_at(each, "spec", "machineConfigPool", "name") == name_of(pool))
    config = next(configs, {})
    builds = {
        name_of(each): each
        for each in side.os_builds
        if text_at(each, "spec", "machineOSConfig", "name") == name_of(config)
        and text_at(each, "spec", "machineConfig", "name") == pool_state.target(pool)
    }
    current = builds.get(text_at(config, "metadata", "annotations", _CURRENT_BUILD))
    return Layering(config, current or next(iter(builds.values()), {}))
