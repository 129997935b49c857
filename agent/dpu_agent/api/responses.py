"""Response models of the local HTTP API. They are used only to generate its OpenAPI document."""

from collections.abc import Mapping
from typing import Any

from pydantic import BaseModel

from dpu_agent.api.metrics import Metrics
from dpu_agent.model.snapshot import STARTING


class ProblemAnswer(BaseModel):
    """A problem that the agent cannot fix by itself."""

    reason: str
    message: str
    hint: str
    state: str
    blocks: str


class StepAnswer(BaseModel):
    """A change to the machine."""

    name: str
    arguments: dict[str, str | int | bool | None]
    what: str
    why: str
    disruption: str
    atBoot: bool  # noqa: N815 - the JSON key


class HeldAnswer(StepAnswer):
    """A change that is needed but held back."""

    heldBecause: str  # noqa: N815


class FailureAnswer(BaseModel):
    """A step that failed."""

    step: StepAnswer
    message: str
    hint: str
    terminal: bool
    attempts: int


class UnseenAnswer(BaseModel):
    """A part of the machine that could not be observed."""

    what: str
    message: str
    hint: str


class _Response(BaseModel):
    schemaVersion: int  # noqa: N815
    kind: str
    version: str
    bootId: str  # noqa: N815
    configHash: str  # noqa: N815
    problems: list[ProblemAnswer]
    steps: list[StepAnswer]
    held: list[HeldAnswer]
    unseen: list[UnseenAnswer]


class OffloadAnswer(BaseModel):
    """Counts of Open vSwitch flows to and from the uplink."""

    flows: int
    offloaded: int


class LinkAnswer(BaseModel):
    """A link: `up`, `down` or `no carrier`."""

    name: str
    state: str
    speedMbps: int | None  # noqa: N815


class FirmwareAnswer(BaseModel):
    """Firmware versions, empty if unknown."""

    running: str
    stored: str


class HealthAnswer(BaseModel):
    """A devlink health reporter."""

    name: str
    healthy: bool
    errors: int
    recoveries: int


class FunctionAnswer(BaseModel):
    """A PCI function of the card."""

    address: str
    firmware: FirmwareAnswer
    health: list[HealthAnswer]
    silent: bool


class FlowsAnswer(BaseModel):
    """The same counts as in `hardwareOffload`, given only if offload is enabled and the mode is switchdev."""

    total: int
    offloaded: int


class HostFlowsAnswer(BaseModel):
    """The host's flows by direction, without those of the DPU itself."""

    inbound: FlowsAnswer
    outbound: FlowsAnswer


class CardAnswer(BaseModel):
    """The card's links, firmware and health."""

    uplink: LinkAnswer | None
    ports: list[LinkAnswer]
    functions: list[FunctionAnswer]
    flows: FlowsAnswer | None
    hostFlows: HostFlowsAnswer | None  # noqa: N815
    members: list[LinkAnswer]
    unseen: list[UnseenAnswer]


class PlanAnswer(_Response):
    """The current plan, as printed by `dpu-agent apply --dry-run -o json`."""

    stage: str
    configuration: dict[str, str] | None
    changesNeeded: bool  # noqa: N815


class StatusAnswer(_Response):
    """The DPU's status, as printed by `dpu-agent status -o json`."""

    source: str
    state: str
    reason: str
    message: str
    ready: bool
    heartbeatAgeSeconds: float | None  # noqa: N815
    reportError: str  # noqa: N815
    reportAgeSeconds: float | None  # noqa: N815
    cardAgeSeconds: float | None  # noqa: N815
    hardwareOffloadAgeSeconds: float | None  # noqa: N815
    hostPfMacs: list[str]  # noqa: N815
    hardwareOffload: OffloadAnswer | None  # noqa: N815
    card: CardAnswer
    failures: list[FailureAnswer]


class NotYetAnswer(BaseModel):
    """The agent is still starting."""

    message: str


_NOT_YET = {
    503: {
        "model": NotYetAnswer,
        "description": "The agent is starting and has no status yet.",
        "content": {"application/json": {"example": {"message": STARTING.message}}},
    }
}
_METRICS = {"content": {Metrics.content_type: {"schema": {"type": "string"}}}, "description": "Prometheus text format."}
RESPONSES: Mapping[str, Mapping[str, Any]] = {
    "/status": {"response_model": StatusAnswer, "responses": _NOT_YET},
    "/plan": {"response_model": PlanAnswer, "responses": _NOT_YET},
    "/metrics": {"responses": {200: _METRICS}},
}
"""FastAPI route arguments that describe the responses, by path."""
