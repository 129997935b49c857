"""The endpoints of the local HTTP API.

No response depends on the Kubernetes API server, and only /status may query the machine. Clients need no credentials,
so the API listens only on loopback or a Unix socket. Each connection is limited to one request and ten seconds.
"""

import asyncio
import functools
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from fastapi import FastAPI, Request, Response
from fastapi.responses import JSONResponse, PlainTextResponse

from dpu_agent import __version__
from dpu_agent.model.decision import Stage
from dpu_agent.model.snapshot import HEARTBEAT_LIMIT, STARTING, Agent
from dpu_agent.output.documents import plan_document, status_document

if TYPE_CHECKING:
    from dpu_agent.api.metrics import Metrics

_READY = "The DPU is as configured.\n"
_NOT_READY = "Open vSwitch has no bridge br-ex. Wait for ovs-configuration.service.\n"
_ALIVE = "The loop last made progress 3.2 s ago.\n"
_STUCK = (
    "The agent's loop has made no progress for 95 s. Run `systemctl restart dpu-agent.service`, and keep its log.\n"
)


def _text(description: str, example: str) -> dict[str, Any]:
    return {"description": description, "content": {"text/plain": {"schema": {"type": "string"}, "example": example}}}


_METHODS: dict[int | str, dict[str, Any]] = {405: {"description": "Only GET is supported."}}


def application(agent: Agent) -> FastAPI:
    """Create the application. Modules for /metrics and the OpenAPI document are imported on first request."""

    def build_openapi() -> dict[str, Any]:
        from dpu_agent.api.responses import RESPONSES  # noqa: PLC0415

        return _application(agent, RESPONSES).openapi()

    app = _application(agent, {})
    app.openapi = functools.cache(build_openapi)  # type: ignore[method-assign] # as FastAPI documents it
    return app


def _application(agent: Agent, responses: Mapping[str, Mapping[str, Any]]) -> FastAPI:
    app = FastAPI(
        title="dpu-agent",
        version=__version__,
        description="The DPU agent's state, for programs on the same machine. The API is read-only.",
        # The Swagger and ReDoc pages would load external scripts. /openapi.json is still served.
        docs_url=None,
        redoc_url=None,
        responses=_METHODS,
    )

    @functools.cache
    def metrics() -> "Metrics":
        from dpu_agent.api.metrics import Metrics  # noqa: PLC0415

        return Metrics(agent)

    @app.get(
        "/livez",
        summary="Whether the agent's reconcile loop is running",
        response_class=PlainTextResponse,
        responses={
            200: _text("Alive; the body has the heartbeat's age.", _ALIVE),
            503: _text("The loop is stuck.", _STUCK),
        },
    )
    async def livez() -> PlainTextResponse:
        age = agent.age()
        if age > HEARTBEAT_LIMIT:
            return PlainTextResponse(f"{agent.verdict().message}\n", status_code=503)
        return PlainTextResponse(f"The loop last made progress {age:.1f} s ago.\n")

    @app.get(
        "/readyz",
        summary="Whether the DPU can serve its host's network",
        response_class=PlainTextResponse,
        responses={200: _text("Ready.", _READY), 503: _text("Not ready; the body explains why.", _NOT_READY)},
    )
    async def readyz() -> PlainTextResponse:
        verdict = agent.verdict()
        return PlainTextResponse(f"{verdict.message}\n", status_code=200 if verdict.serves else 503)

    @app.get("/status", summary="The DPU's status", **responses.get("/status", {}))
    async def status() -> JSONResponse:
        await asyncio.to_thread(agent.refresh_telemetry)
        snapshot = agent.snapshot
        if snapshot is None:
            return _still_starting()
        return JSONResponse(
            status_document(
                snapshot.plan,
                snapshot.observation,
                agent.verdict(),
                snapshot.failures,
                age=agent.age(),
                report_error=agent.report_error,
                report_age=agent.report_age,
                telemetry=agent.telemetry(),
            )
        )

    @app.get("/plan", summary="The current plan", **responses.get("/plan", {}))
    async def plan() -> JSONResponse:
        snapshot = agent.snapshot
        if snapshot is None:
            return _still_starting()
        return JSONResponse(plan_document(snapshot.plan, snapshot.observation, stage=Stage.LATE))

    @app.get("/metrics", summary="Prometheus metrics", response_class=Response, **responses.get("/metrics", {}))
    async def prometheus(_request: Request) -> Response:
        return Response(metrics().text(), media_type=metrics().content_type)

    return app


def _still_starting() -> JSONResponse:
    return JSONResponse({"message": STARTING.message}, status_code=503)
