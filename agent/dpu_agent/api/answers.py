"""What the local HTTP answers with, as its OpenAPI document describes it. Nothing else needs it."""

from collections.abc import Mapping
from typing import Any

from pydantic import BaseModel

from dpu_agent.api.metrics import Metrics
from dpu_agent.model.snapshot import STARTING


class ProblemAnswer(BaseModel):
    """Something that no step mends."""

    reason: str
    message: str
    hint: str
    state: str
    blocks: str


class StepAnswer(BaseModel):
    """A change of the machine."""

    name: str
    arguments: dict[str, str | int | bool | None]
    what: str
    why: str
    disruption: str
    atBoot: bool  # noqa: N815 - the document's own key


class HeldAnswer(StepAnswer):
    """A change that is needed and not made."""

    heldBecause: str  # noqa: N815


class FailureAnswer(BaseModel):
    """A step that did not work."""

    step: StepAnswer
    message: str
    hint: str
    terminal: bool
    attempts: int


class UnseenAnswer(BaseModel):
    """Something that could not be looked at."""

    what: str
    message: str
    hint: str


class _Answer(BaseModel):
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
    """Open vSwitch's flows from and to the uplink."""

    flows: int
    offloaded: int


class PlanAnswer(_Answer):
    """What is to be done, as `dpu-agent apply --dry-run -o json` prints it."""

    stage: str
    configuration: dict[str, str] | None
    changesNeeded: bool  # noqa: N815


class StatusAnswer(_Answer):
    """How the DPU is, as `dpu-agent status -o json` prints it."""

    source: str
    state: str
    reason: str
    message: str
    ready: bool
    heartbeatAgeSeconds: float | None  # noqa: N815
    reportError: str  # noqa: N815
    reportAgeSeconds: float | None  # noqa: N815
    hostPfMacs: list[str]  # noqa: N815
    hardwareOffload: OffloadAnswer | None  # noqa: N815
    failures: list[FailureAnswer]


class NotYetAnswer(BaseModel):
    """The agent has only just started."""

    message: str


_NOT_YET = {
    503: {
        "model": NotYetAnswer,
        "description": "The agent has just started and knows nothing yet.",
        "content": {"application/json": {"example": {"message": STARTING.message}}},
    }
}
_METRICS = {"content": {Metrics.content_type: {"schema": {"type": "string"}}}, "description": "In text format."}
ANSWERS: Mapping[str, Mapping[str, Any]] = {
    "/status": {"response_model": StatusAnswer, "responses": _NOT_YET},
    "/plan": {"response_model": PlanAnswer, "responses": _NOT_YET},
    "/metrics": {"responses": {200: _METRICS}},
}
"""By path, what FastAPI is told of the endpoint's answers."""
