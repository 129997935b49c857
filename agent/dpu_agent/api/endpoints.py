"""The local HTTP: is the agent alive, is the DPU ready, and why not. No answer comes from the API server.

All but `hardwareOffload` are in memory. It is for programs on this machine, which need no credentials for it; so it only ever listens on loopback or on a Unix
socket. Whatever a client does, or leaves undone, it has ten seconds and one request to a connection.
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

_READY = "The host network is as configured: 2 functions in switchdev mode, c1pf0hpf in br-ex.\n"
_NOT_READY = "br-ex is not there. Wait until ovs-configuration.service has made it.\n"
_ALIVE = "The loop last got on 3.2 s ago.\n"
_HANGS = "The agent's loop has made no turn for 95 s. Run `systemctl restart dpu-agent.service`, and keep its log.\n"


def _text(description: str, example: str) -> dict[str, Any]:
    return {"description": description, "content": {"text/plain": {"schema": {"type": "string"}, "example": example}}}


_METHODS: dict[int | str, dict[str, Any]] = {405: {"description": "Only GET is answered."}}


def application(agent: Agent) -> FastAPI:
    """The endpoints, over one running agent. What only /metrics or the OpenAPI document needs is loaded when somebody asks for it."""

    def described() -> dict[str, Any]:
        from dpu_agent.api.answers import ANSWERS  # noqa: PLC0415

        return _application(agent, ANSWERS).openapi()

    app = _application(agent, {})
    app.openapi = functools.cache(described)  # type: ignore[method-assign] # as FastAPI's documentation has it
    return app


def _application(agent: Agent, answers: Mapping[str, Mapping[str, Any]]) -> FastAPI:
    app = FastAPI(
        title="dpu-agent",
        version=__version__,
        description="The DPU agent's state, for programs on the same machine. Nothing can be changed here.",
        # The documentation's pages would load scripts from elsewhere; the document itself is at /openapi.json.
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
        summary="Whether the agent's loop goes round",
        response_class=PlainTextResponse,
        responses={200: _text("It does; with the heartbeat's age.", _ALIVE), 503: _text("It hangs.", _HANGS)},
    )
    async def livez() -> PlainTextResponse:
        age = agent.age()
        if age > HEARTBEAT_LIMIT:
            return PlainTextResponse(f"{agent.verdict().message}\n", status_code=503)
        return PlainTextResponse(f"The loop last got on {age:.1f} s ago.\n")

    @app.get(
        "/readyz",
        summary="Whether the DPU can do its host's network, and if not, why not",
        response_class=PlainTextResponse,
        responses={200: _text("It is.", _READY), 503: _text("It is not; the body says why.", _NOT_READY)},
    )
    async def readyz() -> PlainTextResponse:
        verdict = agent.verdict()
        return PlainTextResponse(f"{verdict.message}\n", status_code=200 if verdict.serves else 503)

    @app.get("/status", summary="How the DPU is", **answers.get("/status", {}))
    async def status() -> JSONResponse:
        snapshot = agent.snapshot
        if snapshot is None:
            return _not_yet()
        return JSONResponse(
            status_document(
                snapshot.plan,
                snapshot.observation,
                agent.verdict(),
                snapshot.failures,
                age=agent.age(),
                report_error=agent.report_error,
                report_age=agent.report_age,
                flows=await asyncio.to_thread(agent.flows),
            )
        )

    @app.get("/plan", summary="What is to be done", **answers.get("/plan", {}))
    async def plan() -> JSONResponse:
        snapshot = agent.snapshot
        if snapshot is None:
            return _not_yet()
        return JSONResponse(plan_document(snapshot.plan, snapshot.observation, stage=Stage.LATE))

    @app.get("/metrics", summary="Prometheus metrics", response_class=Response, **answers.get("/metrics", {}))
    async def prometheus(_request: Request) -> Response:
        return Response(metrics().text(), media_type=metrics().content_type)

    return app


def _not_yet() -> JSONResponse:
    return JSONResponse({"message": STARTING.message}, status_code=503)
