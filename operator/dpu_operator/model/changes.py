"""What has happened to single nodes and pods since an earlier look."""

from typing import NamedTuple

from dpu_operator.kinds import Obj


class Change(NamedTuple):
    """An object as it was then and as it is now; None where it was not there, or is gone."""

    name: str
    before: Obj | None
    after: Obj | None


class Changes(NamedTuple):
    """All of them for one OVNKubeConfig. A heartbeat is none."""

    nodes: tuple[Change, ...] = ()
    """Of infra, in whichever pool. Routine ones may be left out, unless they are of its own DPUs at rest."""
    pods: tuple[Change, ...] = ()
    gate_pods: tuple[Change, ...] = ()
    tenant_nodes: tuple[Change, ...] = ()
