"""The card's telemetry as JSON: part of `dpu-agent status`, and one annotation of the agent's report.

Counters are excluded from comparisons. The agent writes a report early only if it differs from the previous one, so
counters wait for the next heartbeat and cause no additional write.
"""

import json
from dataclasses import asdict, dataclass, field
from typing import Any, TypeVar

SIZE_LIMIT = 4096
"""Characters of the annotation. A card with two functions needs about 1,300."""
ITEM_LIMIT = 8
"""Ports, functions, and health reporters of one function. This bounds the number of time series for each DPU."""
TEXT_LIMIT = 32
"""Characters of a name or a version."""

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
        uplink, flows, of_host = document["uplink"], document["flows"], document.get("hostFlows")
        return CardReport(
            uplink=None if uplink is None else _link(uplink),
            ports=tuple(map(_link, _items(document["ports"]))),
            functions=tuple(map(_function, _items(document["functions"]))),
            flows=None if flows is None else _flows(flows),
            host_flows=None if of_host is None else HostFlows(_flows(of_host["inbound"]), _flows(of_host["outbound"])),
            members=tuple(map(_link, _items(document.get("members", [])))),
            pod_functions=None if document.get("podFunctions") is None else _count(document["podFunctions"]),
        )
    except (KeyError, TypeError, ValueError, RecursionError):
        return None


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
