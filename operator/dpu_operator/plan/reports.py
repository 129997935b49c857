"""What the agent of a DPU has reported on its Node."""

import datetime as dt

from dpu_operator.model.fields import map_at, name_of, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.prose import counted
from dpu_operator.model.reasons import Reason
from dpu_shared.node_report import NodeReport, believed, parse
from dpu_shared.steps import Disruption

REPORT_MAX_AGE = dt.timedelta(minutes=5)
"""An agent counts as silent after this long without a report. It normally reports once a minute."""
REPORT_CHECK_AGE = REPORT_MAX_AGE - dt.timedelta(minutes=1)
"""A heartbeat triggers no plan, so the times are read again when the oldest known report has this age."""
_CACHE_LIMIT = 10_000
"""Twice the number of nodes that a cluster can have."""
_cache: dict[str, tuple[Obj, NodeReport | None]] = {}
"""The last parsed annotations and report of each Node. A plan needs each report several times, and few change."""


def report_on(node: Obj | None) -> NodeReport | None:
    """Return the agent's report, even if it is from an earlier boot or configuration, or None."""
    if node is None:
        return None
    name = name_of(node)
    annotations = map_at(node, "metadata", "annotations")
    known = _cache.get(name)
    if known is None or known[0] != annotations:
        if len(_cache) >= _CACHE_LIMIT:
            _cache.clear()
        known = _cache[name] = dict(annotations), parse(annotations)
    return known[1]


def host_state(node: Obj, config_hash: str, now: dt.datetime) -> tuple[Reason, str]:
    """Return the agent's state as a reason of HostsConfigured, and its message."""
    report = report_on(node)
    if report is None:
        return Reason.NOT_REPORTED, "its agent has not reported"
    if report.time and abs(now - report.time) >= REPORT_MAX_AGE:
        return Reason.AGENT_SILENT, _describe_silence(now - report.time)
    if not believed(report, config_hash=config_hash, boot_id=text_at(node, "status", "nodeInfo", "bootID")):
        return Reason.STALE_REPORT, "its agent's report is about another configuration or boot"
    return Reason[report.state.name], report.message.rstrip(". ") or "its agent gives no message"


def _describe_silence(age: dt.timedelta) -> str:
    """Round the age coarsely, because each new message is a write of the status."""
    if age < dt.timedelta():
        return "its agent's last report is dated in the future, so it may be outdated"
    span = counted(age.days, "day") if age.days else "an hour" if age >= dt.timedelta(hours=1) else "five minutes"
    return f"its agent has not reported for {span} or more"


def is_recent(node: Obj, now: dt.datetime, max_age: dt.timedelta = REPORT_MAX_AGE) -> bool:
    """Return whether the agent's report has a time that is less than `max_age` away from `now`."""
    report = report_on(node)
    return report is not None and report.time is not None and abs(now - report.time) < max_age


def waits_for_empty_host(node: Obj) -> bool:
    """Return whether the agent has postponed a step that it runs once its host is drained."""
    report = report_on(node)
    return report is not None and report.waits_for.exceeds(Disruption.NONE)


HOST_REMEDIES = {
    Reason.DEGRADED: "See `dpu-agent status` on that DPU.",
    Reason.AGENT_SILENT: "On that DPU, run `systemctl status dpu-agent.service`, and check its clock.",
    Reason.BLOCKED: "Allow the step with the mode or maxDisruption of spec.hostConfig, or do it by hand.",
    Reason.REBOOT_REQUIRED: "Reboot it when its host can tolerate a network outage.",
    Reason.PROGRESSING: "Its agent is applying the configuration.",
    Reason.STALE_REPORT: "Its agent sends a new report once it runs.",
    Reason.NOT_REPORTED: "Check that dpu-agent runs there.",
}
"""What to do about each state of an agent except Ready, worst first."""
