"""Describes the responses of the local HTTP API, only for its OpenAPI document."""

from collections.abc import Mapping
from typing import Any

from typing_extensions import TypedDict

from dpu_agent.api.metrics import Metrics
from dpu_agent.model.snapshot import STARTING
from dpu_agent.output.schema import PlanAnswer, StatusAnswer


class NotYetAnswer(TypedDict):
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
