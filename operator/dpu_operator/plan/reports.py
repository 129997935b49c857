"""What the agent of a DPU has reported on its Node."""

from dpu_operator.kinds import Obj
from dpu_operator.model.fields import map_at, name_of, text_at
from dpu_operator.reasons import Reason
from dpu_shared.node_report import NodeReport, believed, parse
from dpu_shared.steps import Disruption

_CACHE_LIMIT = 10_000
"""Twice the number of nodes that a cluster can have."""
_cache: dict[str, tuple[Obj, NodeReport | None]] = {}
"""The last parsed annotations and report of each Node. A plan needs each report several times, and few change."""


def report_on(node: Obj | None) -> NodeReport | None:
    """Return the agent's report, even if it is from an earlier boot or configuration, or None."""
    if node is None:
        return None
    name, annotations = name_of(node), map_at(node, "metadata", "annotations")
    known = _cache.get(name)
    if known is None or known[0] != annotations:
        if len(_cache) >= _CACHE_LIMIT:
            _cache.clear()
        known = _cache[name] = dict(annotations), parse(annotations)
    return known[1]


def host_state(node: Obj, config_hash: str) -> tuple[Reason, str]:
    """Return the agent's state as a reason of HostsConfigured, and its message."""
    report = report_on(node)
    if report is None:
        return Reason.NOT_REPORTED, "its agent has not reported"
    if not believed(report, config_hash=config_hash, boot_id=text_at(node, "status", "nodeInfo", "bootID")):
        return Reason.STALE_REPORT, "its agent's report is about another configuration or boot"
    return Reason[report.state.name], report.message.rstrip(". ") or "its agent gives no message"


def waits_for_empty_host(node: Obj) -> bool:
    """Return whether the agent has postponed a step that it runs once its host is drained."""
    report = report_on(node)
    return report is not None and report.waits_for.exceeds(Disruption.NONE)


HOST_REMEDIES = {
    Reason.DEGRADED: "See `dpu-agent status` on that DPU.",
    Reason.BLOCKED: "Raise spec.hostConfig.maxDisruption, or do the step by hand.",
    Reason.REBOOT_REQUIRED: "Reboot it when its host can tolerate a network outage.",
    Reason.PROGRESSING: "Its agent is applying the configuration.",
    Reason.STALE_REPORT: "Its agent sends a new report once it runs.",
    Reason.NOT_REPORTED: "Check that dpu-agent runs there.",
}
"""What to do about each state of an agent except Ready, worst first."""
