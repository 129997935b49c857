"""The nodes and pods that have changed since the last full plan."""

from typing import NamedTuple

from dpu_operator.model.kinds import Obj


class Change(NamedTuple):
    """An object before and after a change. Either version is None if the object did not exist then."""

    name: str
    before: Obj | None
    after: Obj | None


class Changes(NamedTuple):
    """All changes for one OVNKubeConfig. Heartbeats are not changes."""

    nodes: tuple[Change, ...] = ()
    """Infra Nodes of any pool. Reports and cordons may be omitted, except on this resource's stable DPUs."""
    pods: tuple[Change, ...] = ()
    gate_pods: tuple[Change, ...] = ()
    tenant_nodes: tuple[Change, ...] = ()
