"""The card's telemetry as JSON: part of `dpu-agent status`, and one annotation of the agent's report.

Counters are excluded from comparisons. The agent writes a report early only if it differs from the previous one, so
counters wait for the next heartbeat and cause no additional write.
"""

import json
import re
from dataclasses import asdict, dataclass, field
from typing import Any, NamedTuple, TypeVar

SIZE_LIMIT = 4096
"""Characters of the annotation. A card with two functions needs about 2,000."""
ITEM_LIMIT = 8
"""Ports, functions, and health reporters of one function. This bounds the number of time series for each DPU."""
TEXT_LIMIT = 32
"""Characters of a name or a version."""
ERROR_LIMIT = 160
"""Characters of a firmware tool's error."""
SETTINGS_LIMIT = 32
TOOLS = {"mstconfig": "mstprivhost", "mlxconfig": "mlxprivhost"}
"""The programs for the firmware settings, in order of preference, each with its companion for the restriction."""
_DEVICE = r"[0-9a-f]{4,8}:[0-9a-f]{2}:[0-9a-f]{2}\.[0-7]|/dev/fwctl/fwctl[0-9]{1,4}"

_T = TypeVar("_T")


@dataclass(frozen=True, slots=True)
class Link:
    """A physical port of the card, or the bridge's uplink."""

    name: str
    state: str
    """`up`, `down` or `no carrier`. For a bond's member also `not in the bond`, or what is wrong with LACP."""
    speed: int | None = None
    """In Mbit/s, or None if unknown."""


@dataclass(frozen=True, slots=True)
class Firmware:
    """Firmware versions, empty if unknown. They differ while an update waits for a reset of the card."""

    running: str = ""
    stored: str = ""


@dataclass(frozen=True, slots=True)
class HealthReporter:
    """A devlink health reporter, such as `fw` or `fw_fatal`."""

    name: str
    healthy: bool
    errors: int = field(default=0, compare=False)
    recoveries: int = field(default=0, compare=False)


@dataclass(frozen=True, slots=True)
class FunctionReport:
    """The firmware and health of one PCI function. Whatever could not be read is empty."""

    address: str
    firmware: Firmware = Firmware()
    health: tuple[HealthReporter, ...] = ()
    silent: bool = False
    """Whether the health query has timed out, as it does while a firmware recovery hangs."""


@dataclass(frozen=True, slots=True)
class FlowCounts:
    """The Open vSwitch flows to and from the uplink, and how many of them the card forwards in hardware."""

    total: int
    offloaded: int


@dataclass(frozen=True, slots=True)
class HostFlows:
    """The host's flows by direction, without those of the DPU itself. One direction can lose its offload alone."""

    inbound: FlowCounts
    outbound: FlowCounts

    def by_direction(self) -> dict[str, FlowCounts]:
        return {"inbound": self.inbound, "outbound": self.outbound}


class Settings(NamedTuple):
    """The firmware settings that a hand-over needs; `firmware.py` evaluates them. An unknown value is missing."""

    tool: str
    device: str
    current: dict[str, int]
    next_boot: dict[str, int]
    mode: str = "Unknown"
    error: str = ""
    restricted: bool = False
    """False proves nothing, because mstprivhost prints PRIVILEGED and exits with 0 if its read fails."""
    rshim_disabled: bool = False
    """The stored value, which takes effect at a power cycle."""
    restriction_error: str = ""
    not_needed: tuple[str, ...] = ()
    """The parameters that may have any value with this DPU's uplink."""

    @property
    def restriction_tool(self) -> str:
        return TOOLS[self.tool]

    def to_document(self) -> dict[str, Any]:
        return {
            "tool": self.tool,
            "device": self.device,
            "mode": self.mode,
            "current": self.current,
            "nextBoot": self.next_boot,
            "notNeeded": list(self.not_needed),
            "error": self.error,
            "restriction": "Restricted" if self.restricted else "NotConfirmed",
            "rshimDisabled": self.rshim_disabled,
            "restrictionError": self.restriction_error,
        }


@dataclass(frozen=True, slots=True)
class CardReport:
    """The links, firmware, health and flows of one card."""

    uplink: Link | None = None
    ports: tuple[Link, ...] = field(default=(), compare=False)
    """Like a counter, an unused port that flaps must cause no write."""
    functions: tuple[FunctionReport, ...] = ()
    flows: FlowCounts | None = field(default=None, compare=False)
    """None if they could not be counted, or if hardware offload is disabled."""
    host_flows: HostFlows | None = field(default=None, compare=False)
    """None if `flows` is, and from older agents."""
    members: tuple[Link, ...] = field(default=(), compare=False)
    """The card's ports that belong in the uplink, if that is a bond."""
    pod_functions: int | None = field(default=None, compare=False)
    """How many virtual functions connect the host's pods. None without OVN's bridge, and from older agents."""
    settings: Settings | None = field(default=None, hash=False)
    """None before the first query, and from older agents."""

    def to_document(self) -> dict[str, Any]:
        """Return the report as JSON data. Keys are added but never removed."""
        return {
            "uplink": _link_document(self.uplink) if self.uplink else None,
            "ports": [_link_document(port) for port in self.ports],
            "functions": [_function_document(function) for function in self.functions],
            "flows": asdict(self.flows) if self.flows else None,
            "hostFlows": asdict(self.host_flows) if self.host_flows else None,
            "members": [_link_document(member) for member in self.members],
            "podFunctions": self.pod_functions,
            "settings": self.settings.to_document() if self.settings else None,
        }

    def to_json(self) -> str:
        """Return the value of the annotation."""
        return json.dumps(self.to_document(), separators=(",", ":"))


def _link_document(link: Link) -> dict[str, Any]:
    return {"name": link.name, "state": link.state, "speedMbps": link.speed}


def _function_document(function: FunctionReport) -> dict[str, Any]:
    return {
        "address": function.address,
        "firmware": {"running": function.firmware.running, "stored": function.firmware.stored},
        "health": [
            {"name": each.name, "healthy": each.healthy, "errors": each.errors, "recoveries": each.recoveries}
            for each in function.health
        ],
        "silent": function.silent,
    }


def parse(text: str) -> CardReport | None:
    """Parse the annotation. Return None if it is empty, too large or malformed. Unknown keys are ignored."""
    if not text or len(text) > SIZE_LIMIT:
        return None
    try:
        document = json.loads(text)
        uplink = document["uplink"]
        flows = document["flows"]
        of_host = document.get("hostFlows")
        return CardReport(
            uplink=None if uplink is None else _link(uplink),
            ports=tuple(map(_link, _items(document["ports"]))),
            functions=tuple(map(_function, _items(document["functions"]))),
            flows=None if flows is None else _flows(flows),
            host_flows=None if of_host is None else HostFlows(_flows(of_host["inbound"]), _flows(of_host["outbound"])),
            members=tuple(map(_link, _items(document.get("members", [])))),
            pod_functions=None if document.get("podFunctions") is None else _count(document["podFunctions"]),
            settings=parse_settings(document.get("settings")),
        )
    except (KeyError, TypeError, ValueError, RecursionError):
        return None


def parse_settings(found: Any) -> Settings | None:
    """Parse the firmware settings. Return None if they are missing or malformed, which keeps the rest of a report."""
    try:
        # Both become part of commands that an administrator runs as root. A valid one needs no quotes.
        if found["tool"] not in TOOLS or not re.fullmatch(_DEVICE, found["device"]):
            return None
        return Settings(
            tool=found["tool"],
            device=found["device"],
            current=_values(found["current"]),
            next_boot=_values(found["nextBoot"]),
            mode=message_text(_text(found["mode"])),
            error=message_text(found["error"]),
            restricted=found["restriction"] == "Restricted",
            rshim_disabled=_typed(found["rshimDisabled"], bool),
            restriction_error=message_text(found["restrictionError"]),
            not_needed=tuple(map(_text, _items(found["notNeeded"]))),
        )
    except (KeyError, TypeError, ValueError):
        return None


def _values(found: object) -> dict[str, int]:
    return {_text(name): int(_count(value)) for name, value in list(_typed(found, dict).items())[:SETTINGS_LIMIT]}


def message_text(value: object) -> str:
    """Return text for a message. With backticks, it could pose as a suggested command."""
    return re.sub(r"[^ -~]|`", "?", _typed(value, str)[:ERROR_LIMIT])


def _flows(found: Any) -> FlowCounts:
    return FlowCounts(_count(found["total"]), _count(found["offloaded"]))


def _link(found: Any) -> Link:
    speed = found["speedMbps"]
    return Link(_text(found["name"]), _text(found["state"]), None if speed is None else _count(speed))


def _function(found: Any) -> FunctionReport:
    firmware = Firmware(_text(found["firmware"]["running"]), _text(found["firmware"]["stored"]))
    health = tuple(map(_reporter, _items(found["health"])))
    return FunctionReport(_text(found["address"]), firmware, health, _typed(found.get("silent", False), bool))


def _reporter(found: Any) -> HealthReporter:
    healthy = _typed(found["healthy"], bool)
    return HealthReporter(_text(found["name"]), healthy, _count(found["errors"]), _count(found["recoveries"]))


def _items(value: object) -> list[Any]:
    return _typed(value, list)[:ITEM_LIMIT]


def _text(value: object) -> str:
    return _typed(value, str)[:TEXT_LIMIT]


def _count(value: object) -> int:
    number = _typed(value, int)
    if not 0 <= number < 1 << 64:
        raise ValueError(number)
    return number


def _typed(value: object, kind: type[_T]) -> _T:
    if not isinstance(value, kind):
        raise TypeError(value)
    return value
