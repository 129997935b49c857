"""The agent's report: annotations of the DPU's own Node, written by the agent and read by the operator.

The agent uses the kubelet's identity, to which NodeRestriction leaves the annotations of its own Node (and nothing
else that would do).
"""

import datetime as dt
import enum
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from dpu_shared.steps import Disruption

PREFIX = "dpu.openshift.io/agent-"
STATE = PREFIX + "state"
MESSAGE = PREFIX + "message"
CONFIG_HASH = PREFIX + "config-hash"
BOOT_ID = PREFIX + "boot-id"
TIME = PREFIX + "time"
VERSION = PREFIX + "version"
HOST_PF_MACS = "dpu.openshift.io/host-pf-macs"
"""MAC addresses of the host's physical functions, in lower case, comma-separated: they find the tenant node."""
UPLINK_MTU = "dpu.openshift.io/uplink-mtu"
BRIDGE_MTU = "dpu.openshift.io/bridge-mtu"
TENANT_API = "dpu.openshift.io/tenant-api"
"""Whether the tenant's API server can be used from the DPU: `REACHED`, or why not. Empty where nobody needs it there yet."""
CLOCK_OFFSET = "dpu.openshift.io/clock-offset"
"""Seconds by which the DPU's clock is ahead of that server's."""
REACHED = "ok"
WAITS_FOR = PREFIX + "waits-for"
"""The greatest disruption (`steps.Disruption`) that the agent waits with, since `maxDisruption` does not allow it; else empty.
While it is done on a drained host, it stands here until it is done."""
BOOT_TIME = PREFIX + "boot-time"
"""When the DPU booted, by its own clock, as `TIME` is."""
SERVES = PREFIX + "serves"
"""`true` where the DPU can do its host's network, though perhaps slowly: then its state is Degraded all the same."""
HOST_DRAINED = "dpu.openshift.io/host-drained"
"""Written by the operator, with the id of the DPU's boot: the host is empty, so that the agent may do now what it waits with."""

LENGTH_LIMIT = 4096
"""Characters of `HOST_PF_MACS`, enough for 200 addresses. `MESSAGE` is cut to the same length."""
CLOCK_OFFSET_LIMIT = 10**10
"""Seconds of `CLOCK_OFFSET`, about 300 years. A DPU whose clock was reset to 1970 is well within that."""
YEAR_RANGE = range(1000, 9000)
"""Years of a valid time. Adding an offset or a timeout to such a time can't overflow `datetime`."""

_DISRUPTIONS = {str(one): one for one in Disruption}
_WHOLE = re.compile(r"-?[0-9]{1,12}")


class State(enum.StrEnum):
    """How far the agent got."""

    READY = "Ready"
    PROGRESSING = "Progressing"
    REBOOT_REQUIRED = "RebootRequired"
    BLOCKED = "Blocked"
    DEGRADED = "Degraded"


@dataclass(frozen=True, slots=True)
class NodeReport:
    """What one agent says of its DPU."""

    state: State
    message: str = ""
    config_hash: str = ""
    boot_id: str = ""
    time: dt.datetime | None = None
    version: str = ""
    host_pf_macs: tuple[str, ...] = ()
    uplink_mtu: int | None = None
    """Of the bridge's uplink, in bytes."""
    bridge_mtu: int | None = None
    """Of the bridge itself."""
    tenant_api: str = ""
    """See `TENANT_API`."""
    clock_offset: int | None = None
    """See `CLOCK_OFFSET`."""
    waits_for: Disruption = Disruption.NONE
    """See `WAITS_FOR`."""
    boot_time: dt.datetime | None = None
    """See `BOOT_TIME`."""
    serves: bool = False
    """See `SERVES`. Older agents don't tell it."""

    @property
    def can_serve(self) -> bool:
        """Whether the DPU can do its host's network."""
        return self.serves or self.state is State.READY

    def to_annotations(self) -> dict[str, str]:
        """All of the report's annotations: one merge patch of these replaces the report before."""
        return {
            STATE: str(self.state),
            MESSAGE: self.message,
            CONFIG_HASH: self.config_hash,
            BOOT_ID: self.boot_id,
            TIME: _moment(self.time),
            VERSION: self.version,
            HOST_PF_MACS: ",".join(self.host_pf_macs),
            UPLINK_MTU: _number(self.uplink_mtu),
            BRIDGE_MTU: _number(self.bridge_mtu),
            TENANT_API: self.tenant_api,
            CLOCK_OFFSET: _number(self.clock_offset),
            WAITS_FOR: "" if self.waits_for is Disruption.NONE else str(self.waits_for),
            BOOT_TIME: _moment(self.boot_time),
            SERVES: "true" if self.serves else "",
        }


def _moment(time: dt.datetime | None) -> str:
    return time.astimezone(dt.UTC).strftime("%Y-%m-%dT%H:%M:%SZ") if time else ""


def _number(value: int | None) -> str:
    return "" if value is None else str(value)


def _whole(text: str) -> int | None:
    return int(text) if _WHOLE.fullmatch(text) else None


def _disruption(text: str) -> Disruption:
    """One that is not known is none: nobody's host is drained for a word that is not understood."""
    return _DISRUPTIONS.get(text, Disruption.NONE)


def parse(annotations: Mapping[str, str]) -> NodeReport | None:
    """The report in a Node's annotations; None where no agent has reported.

    A state that this release does not know counts as Degraded, with a message that says so: a report must not be taken
    for good because it is not understood. So does a value that exceeds a limit, which is left out of the report.
    """
    said = annotations.get(STATE)
    if not said:
        return None
    message = annotations.get(MESSAGE, "")[:LENGTH_LIMIT]
    try:
        state = State(said)
    except ValueError:
        state = State.DEGRADED
        message = "The agent reports a state that this operator does not know. Use operator and agent of one release."
    if excess := dict(_over_limit(annotations)):
        annotations = {name: value for name, value in annotations.items() if name not in excess}
        state = State.DEGRADED
        name, what = next(iter(excess.items()))
        message = f"The Node's annotation {name} {what}. Check the clocks of DPU and tenant, and restart dpu-agent."
    macs = annotations.get(HOST_PF_MACS, "")
    return NodeReport(
        state=state,
        message=message,
        config_hash=annotations.get(CONFIG_HASH, ""),
        boot_id=annotations.get(BOOT_ID, ""),
        time=_time(annotations.get(TIME, "")),
        version=annotations.get(VERSION, ""),
        host_pf_macs=tuple(mac.strip().lower() for mac in macs.split(",") if mac.strip()),
        uplink_mtu=_whole(annotations.get(UPLINK_MTU, "")),
        bridge_mtu=_whole(annotations.get(BRIDGE_MTU, "")),
        tenant_api=annotations.get(TENANT_API, ""),
        clock_offset=_whole(annotations.get(CLOCK_OFFSET, "")),
        waits_for=_disruption(annotations.get(WAITS_FOR, "")),
        boot_time=_time(annotations.get(BOOT_TIME, "")),
        serves=annotations.get(SERVES) == "true",
    )


def _over_limit(annotations: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Yield the name of each annotation that exceeds a limit, and a phrase that names the limit."""
    if abs(_whole(annotations.get(CLOCK_OFFSET, "")) or 0) > CLOCK_OFFSET_LIMIT:
        yield CLOCK_OFFSET, f"exceeds {CLOCK_OFFSET_LIMIT} seconds"
    for name in (TIME, BOOT_TIME):
        if (time := _time(annotations.get(name, ""))) and time.year not in YEAR_RANGE:
            yield name, f"is outside the years {YEAR_RANGE[0]} to {YEAR_RANGE[-1]}"
    if len(annotations.get(HOST_PF_MACS, "")) > LENGTH_LIMIT:
        yield HOST_PF_MACS, f"has more than {LENGTH_LIMIT} characters"


def believed(report: NodeReport, *, config_hash: str, boot_id: str) -> bool:
    """Whether the report is about this configuration and this boot; one from before the reboot says nothing of now."""
    return bool(report.config_hash and report.boot_id) and (report.config_hash, report.boot_id) == (
        config_hash,
        boot_id,
    )


def _time(text: str) -> dt.datetime | None:
    try:
        time = dt.datetime.fromisoformat(text)
    except ValueError:
        return None
    return time if time.tzinfo else time.replace(tzinfo=dt.UTC)
