"""What the agent of a DPU has reported on its Node."""

from dpu_operator.kinds import Obj
from dpu_operator.model.fields import map_at, name_of
from dpu_shared.node_report import NodeReport, parse

_REMEMBERED = 10_000
"""Nodes: twice as many as a cluster can have."""
_read: dict[str, tuple[Obj, NodeReport | None]] = {}
"""Node → the annotations that were read last, and their report. Each plan asks several times for each DPU, and few have changed."""


def report_on(node: Obj | None) -> NodeReport | None:
    """The report, of whichever boot and configuration; None where no agent has reported."""
    if node is None:
        return None
    name, annotations = name_of(node), map_at(node, "metadata", "annotations")
    known = _read.get(name)
    if known is None or known[0] != annotations:
        if len(_read) >= _REMEMBERED:
            _read.clear()
        known = _read[name] = dict(annotations), parse(annotations)
    return known[1]
