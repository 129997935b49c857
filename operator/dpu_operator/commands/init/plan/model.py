"""The inputs of the plan of `init`."""

from collections.abc import Mapping
from dataclasses import dataclass

from dpu_operator.model.kinds import Obj
from dpu_operator.plan.delivery.pool_state import role_label


@dataclass(frozen=True, slots=True, kw_only=True)
class InitRequest:
    """What the administrator wants."""

    hosts: Mapping[str, str]
    """The host of each DPU."""
    namespace: str
    pool: str
    file: str
    in_file: Obj | None = None
    """The OVNKubeConfig in that file, if it exists."""

    @property
    def role(self) -> str:
        return role_label(self.pool)


@dataclass(frozen=True, slots=True, kw_only=True)
class InfraSite:
    """What was read from the infra cluster."""

    nodes: Mapping[str, Obj]
    pools: Mapping[str, Obj] | None
    """None if the cluster has no such type."""
    pods: Mapping[str, tuple[Obj, ...]]
    """The pods of each requested DPU that exists."""
    configs: tuple[Obj, ...] = ()
    infrastructure: Obj | None = None
