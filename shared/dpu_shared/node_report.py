"""The agent's report: annotations on the DPU's Node, written by the agent and read by the operator.

The agent uses the kubelet's identity. The NodeRestriction admission plugin lets that identity annotate its own Node,
and offers no other suitable place for a report.
"""

import datetime as dt
import enum
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from dpu_shared import card_report, underlay_report
from dpu_shared.card_report import CardReport
from dpu_shared.steps import Disruption
from dpu_shared.underlay_report import UnderlayReport

PREFIX = "dpu.openshift.io/agent-"
STATE = PREFIX + "state"
MESSAGE = PREFIX + "message"
CONFIG_HASH = PREFIX + "config-hash"
BOOT_ID = PREFIX + "boot-id"
TIME = PREFIX + "time"
VERSION = PREFIX + "version"
HOST_PF_MACS = "dpu.openshift.io/host-pf-macs"
"""MAC addresses of the host's physical functions (lowercase, comma-separated), used to find the tenant node."""
UPLINK_PORT = "dpu.openshift.io/uplink-port"
"""The card's port that the bridge connects the host to, counted from 0. It is the PCI function number on both sides."""
UPLINK_MTU = "dpu.openshift.io/uplink-mtu"
BRIDGE_MTU = "dpu.openshift.io/bridge-mtu"
TENANT_API = "dpu.openshift.io/tenant-api"
"""`REACHED` if the DPU can reach the tenant's API server, or else the error. Empty until a pod on the DPU needs it."""
CLOCK_OFFSET = "dpu.openshift.io/clock-offset"
"""Seconds by which the DPU's clock is ahead of the tenant API server's."""
REACHED = "ok"
WAITS_FOR = PREFIX + "waits-for"
"""The highest `steps.Disruption` among the steps that `maxDisruption` holds back, or empty if there are none. It stays
set while those steps run on a drained host."""
BOOT_TIME = PREFIX + "boot-time"
"""When the DPU booted. Like `TIME`, this uses the DPU's own clock."""
SERVES = PREFIX + "serves"
"""`true` if the DPU can serve its host's network. A DPU that serves it without offload is not Ready."""
CUTS_HOST_OFF = PREFIX + "cuts-host-off"
"""`true` if a fault is known to keep the host's traffic from passing. Neither is set while that is unknown."""
WARNING = PREFIX + "warning"
"""The reason of a warning if the state is Ready although something is wrong, or else empty. `MESSAGE` explains it."""
CARD = PREFIX + "card"
"""The card's telemetry as JSON; see `card_report.py`."""
UNDERLAY = PREFIX + "underlay"
"""The DPU's addresses and next hop as JSON; see `underlay_report.py`."""
HOST_DRAINED = "dpu.openshift.io/host-drained"
"""Set by the operator to the DPU's boot ID once the host is drained, which lets the agent run its held steps."""

LENGTH_LIMIT = 4096
"""Characters of `HOST_PF_MACS`, enough for 200 addresses. `MESSAGE` is cut to the same length."""
CLOCK_OFFSET_LIMIT = 10**10
"""Seconds of `CLOCK_OFFSET`, about 300 years. A DPU whose clock was reset to 1970 is well within that."""
YEAR_RANGE = range(1000, 9000)
"""Years of a valid time. Adding an offset or a timeout to such a time can't overflow `datetime`."""

_DISRUPTIONS = {str(one): one for one in Disruption}
_INTEGER = re.compile(r"-?[0-9]{1,12}")


class State(enum.StrEnum):
    """The overall state that an agent reports."""

    READY = "Ready"
    PROGRESSING = "Progressing"
    REBOOT_REQUIRED = "RebootRequired"
    BLOCKED = "Blocked"
    DEGRADED = "Degraded"


@dataclass(frozen=True, slots=True)
class NodeReport:
    """One agent's report about its DPU."""

    state: State
    message: str = ""
    config_hash: str = ""
    boot_id: str = ""
    time: dt.datetime | None = None
    version: str = ""
    host_pf_macs: tuple[str, ...] = ()
    uplink_mtu: int | None = None
    """MTU of the bridge's uplink, in bytes."""
    bridge_mtu: int | None = None
    """MTU of the bridge itself."""
    tenant_api: str = ""
    """`REACHED` if the DPU can reach the tenant's API server, else the error. Empty if that was not tested."""
    clock_offset: int | None = None
    """Seconds by which the DPU's clock is ahead of the tenant API server's."""
    waits_for: Disruption = Disruption.NONE
    """The highest disruption among the steps that `maxDisruption` postpones."""
    boot_time: dt.datetime | None = None
    """When the DPU booted, by its own clock."""
    serves: bool = False
    """See `SERVES`. Older agents do not report it."""
    warning: str = ""
    """See `WARNING`."""
    card: CardReport | None = None
    """None if the agent is older, or if the annotation is malformed. Neither affects the state."""
    uplink_port: int | None = None
    """See `UPLINK_PORT`. None if the bridge has no uplink, or the agent is older."""
    cuts_host_off: bool = False
    """See `CUTS_HOST_OFF`. Older agents do not report it."""
    underlay: UnderlayReport | None = None
    """None if the bridge has no uplink, the host's port is being restored, or the agent is older."""

    @property
    def can_serve(self) -> bool:
        """Whether the DPU can serve its host's network."""
        return self.serves or self.state is State.READY

    def to_annotations(self) -> dict[str, str]:
        """Return every annotation, including empty ones, so that one merge patch replaces the previous report."""
        return {
            STATE: str(self.state),
            MESSAGE: self.message,
            CONFIG_HASH: self.config_hash,
            BOOT_ID: self.boot_id,
            TIME: _format_time(self.time),
            VERSION: self.version,
            HOST_PF_MACS: ",".join(self.host_pf_macs),
            UPLINK_PORT: _format_int(self.uplink_port),
            UPLINK_MTU: _format_int(self.uplink_mtu),
            BRIDGE_MTU: _format_int(self.bridge_mtu),
            TENANT_API: self.tenant_api,
            CLOCK_OFFSET: _format_int(self.clock_offset),
            WAITS_FOR: "" if self.waits_for is Disruption.NONE else str(self.waits_for),
            BOOT_TIME: _format_time(self.boot_time),
            SERVES: "true" if self.serves else "",
            CUTS_HOST_OFF: "true" if self.cuts_host_off else "",
            WARNING: self.warning,
            CARD: self.card.to_json() if self.card else "",
            UNDERLAY: self.underlay.to_json() if self.underlay else "",
        }


def _format_time(time: dt.datetime | None) -> str:
    return time.astimezone(dt.UTC).strftime("%Y-%m-%dT%H:%M:%SZ") if time else ""


def _format_int(value: int | None) -> str:
    return "" if value is None else str(value)


def _parse_int(text: str) -> int | None:
    return int(text) if _INTEGER.fullmatch(text) else None


def _parse_disruption(text: str) -> Disruption:
    """Treat an unknown value as no disruption, so that it never causes a host to be drained."""
    return _DISRUPTIONS.get(text, Disruption.NONE)


def parse(annotations: Mapping[str, str]) -> NodeReport | None:
    """Parse the report from a Node's annotations. Return None if no agent has reported.

    A report that cannot be understood must not pass as healthy. An unknown state therefore becomes Degraded, with a
    message that explains why. The same applies if a value exceeds a limit; that value is dropped.
    """
    reported = annotations.get(STATE)
    if not reported:
        return None
    message = annotations.get(MESSAGE, "")[:LENGTH_LIMIT]
    try:
        state = State(reported)
    except ValueError:
        state = State.DEGRADED
        message = "The agent reports a state that this operator does not know. Use the same release of both."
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
        time=_parse_time(annotations.get(TIME, "")),
        version=annotations.get(VERSION, ""),
        host_pf_macs=tuple(mac.strip().lower() for mac in macs.split(",") if mac.strip()),
        uplink_port=_parse_int(annotations.get(UPLINK_PORT, "")),
        uplink_mtu=_parse_int(annotations.get(UPLINK_MTU, "")),
        bridge_mtu=_parse_int(annotations.get(BRIDGE_MTU, "")),
        tenant_api=annotations.get(TENANT_API, ""),
        clock_offset=_parse_int(annotations.get(CLOCK_OFFSET, "")),
        waits_for=_parse_disruption(annotations.get(WAITS_FOR, "")),
        boot_time=_parse_time(annotations.get(BOOT_TIME, "")),
        serves=annotations.get(SERVES) == "true",
        cuts_host_off=annotations.get(CUTS_HOST_OFF) == "true",
        warning=annotations.get(WARNING, "")[:LENGTH_LIMIT],
        card=card_report.parse(annotations.get(CARD, "")),
        underlay=underlay_report.parse(annotations.get(UNDERLAY, "")),
    )


def _over_limit(annotations: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Yield the name of each annotation that exceeds a limit, and a phrase that names the limit."""
    if abs(_parse_int(annotations.get(CLOCK_OFFSET, "")) or 0) > CLOCK_OFFSET_LIMIT:
        yield CLOCK_OFFSET, f"exceeds {CLOCK_OFFSET_LIMIT} seconds"
    for name in (TIME, BOOT_TIME):
        if (time := _parse_time(annotations.get(name, ""))) and time.year not in YEAR_RANGE:
            yield name, f"is outside the years {YEAR_RANGE[0]} to {YEAR_RANGE[-1]}"
    if len(annotations.get(HOST_PF_MACS, "")) > LENGTH_LIMIT:
        yield HOST_PF_MACS, f"has more than {LENGTH_LIMIT} characters"


def believed(report: NodeReport, *, config_hash: str, boot_id: str) -> bool:
    """Return whether the report is current, that is, about this configuration and this boot."""
    return bool(report.config_hash and report.boot_id) and (report.config_hash, report.boot_id) == (
        config_hash,
        boot_id,
    )


def _parse_time(text: str) -> dt.datetime | None:
    try:
        time = dt.datetime.fromisoformat(text)
    except ValueError:
        return None
    return time if time.tzinfo else time.replace(tzinfo=dt.UTC)
