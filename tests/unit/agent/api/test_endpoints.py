"""Calls the endpoints in-process, and checks their responses against the OpenAPI document."""

import json
import subprocess
import sys
from dataclasses import replace

import pytest

from dpu_agent.api.endpoints import application
from dpu_agent.model.decision import Failure
from dpu_agent.model.observation import Flows
from dpu_agent.model.snapshot import HEARTBEAT_LIMIT
from dpu_agent.model.steps import AddPort, Step
from dpu_agent.model.telemetry import Telemetry
from dpu_shared.host_config import Mode
from tests.unit.agent import example_machines as w
from tests.unit.agent.api.asgi_client import Client
from tests.unit.agent.api.fake_agent import Agent
from tests.unit.card_telemetry import card
from tests.unit.docpages import ROOT


@pytest.fixture
def agent():
    made = Agent()
    made.saw(w.healthy())
    return made


@pytest.fixture
def client(agent):
    return Client(application(agent))


def metrics(client):
    lines = client.get("/metrics").text.splitlines()
    return {line.rpartition(" ")[0]: float(line.rpartition(" ")[2]) for line in lines if not line.startswith("#")}


def test_livez_reports_heartbeat_age(agent, client):
    response = client.get("/livez")
    assert (response.status_code, response.text) == (200, "The loop last made progress 1.2 s ago.\n")
    agent.seconds = HEARTBEAT_LIMIT
    assert client.get("/livez").status_code == 200
    agent.seconds = HEARTBEAT_LIMIT + 5
    response = client.get("/livez")
    assert response.status_code == 503
    assert f"no progress for {HEARTBEAT_LIMIT + 5:.0f} s" in response.text


def test_livez_is_independent_of_readiness(agent, client):
    agent.saw(replace(w.healthy(), platform=w.SERVER))
    assert client.get("/livez").status_code == 200


def test_readyz_returns_the_verdict(agent, client):
    response = client.get("/readyz")
    assert (response.status_code, response.text) == (200, agent.verdict().message + "\n")
    assert response.headers["content-type"].startswith("text/plain")
    agent.saw(w.portless())
    response = client.get("/readyz")
    assert (response.status_code, response.text) == (503, agent.verdict().message + "\n")
    assert "c1pf0hpf" in response.text


def test_stuck_loop_is_not_ready(agent, client):
    agent.seconds = HEARTBEAT_LIMIT + 1
    assert client.get("/readyz").status_code == 503
    assert client.get("/status").json()["ready"] is False


@pytest.mark.parametrize("path", ["/readyz", "/status", "/plan"])
def test_endpoints_report_starting_before_first_iteration(agent, client, path):
    agent.snapshot = None
    response = client.get(path)
    assert response.status_code == 503
    assert "not observed this machine yet" in response.text
    assert client.get("/livez").status_code == 200
    assert client.get("/metrics").status_code == 200


def test_status_has_all_fields(agent, client):
    step = Step(AddPort("br-ex", "c1pf0hpf"), "It is the host PF's representor.")
    agent.saw(w.portless(), Failure(step, "It is busy.", "Wait.", attempts=3))
    agent.report_error = "The API server is away."
    status = client.get("/status").json()
    assert status["schemaVersion"] == 1
    assert status["kind"] == "Status"
    assert status["source"] == "agent"
    assert status["state"] == "Degraded"
    assert status["reason"] == "StepFailed"
    assert status["heartbeatAgeSeconds"] == 1.25
    assert status["reportError"] == "The API server is away."
    assert status["reportAgeSeconds"] is None
    assert status["configHash"]
    assert status["failures"][0]["attempts"] == 3
    assert status["failures"][0]["step"]["arguments"] == {"bridge": "br-ex", "netdev": "c1pf0hpf"}


def test_status_reports_offloaded_flows(agent, client):
    from pydantic import TypeAdapter

    from dpu_agent.output.schema import StatusAnswer

    assert client.get("/status").json()["hardwareOffload"] is None
    assert "dpu_agent_flows" not in metrics(client)
    agent.next = Telemetry(card(), 2.0, Flows(total=9, offloaded=4), 3.0)
    assert client.get("/status").json()["hardwareOffload"] == {"flows": 9, "offloaded": 4}
    assert (metrics(client)["dpu_agent_flows"], metrics(client)["dpu_agent_flows_offloaded"]) == (9, 4)
    document = client.get("/status").json()
    assert (document["cardAgeSeconds"], document["hardwareOffloadAgeSeconds"]) == (2, 3)
    assert TypeAdapter(StatusAnswer).validate_python(document) == document


def test_report_age_appears_after_first_report(agent, client):
    assert "dpu_agent_report_age_seconds" not in metrics(client)
    agent.report_age = 61.5
    assert client.get("/status").json()["reportAgeSeconds"] == 61.5
    assert metrics(client)["dpu_agent_report_age_seconds"] == 61.5


def test_plan_separates_held_steps(agent, client):
    agent.saw(w.portless())
    document = client.get("/plan").json()
    assert [step["name"] for step in document["steps"]] == ["AddPort"]
    assert document["changesNeeded"] is True
    world = w.portless()
    config = world.configuration.current
    assert config is not None
    report_only = replace(world.configuration, current=replace(config, mode=Mode.REPORT_ONLY))
    agent.saw(replace(world, configuration=report_only))
    document = client.get("/plan").json()
    assert document["steps"] == []
    assert document["held"][0]["heldBecause"] == "The mode is ReportOnly, so nothing is changed."


def test_metrics_report_state_steps_and_modes(agent, client):
    agent.counters.done["AddPort"] += 2
    agent.counters.failed["SetSwitchdev"] += 1
    agent.counters.events["ovsdb"] += 7
    found = metrics(client)
    assert found['dpu_agent_state{state="Ready"}'] == 1
    assert found['dpu_agent_state{state="Blocked"}'] == 0
    assert found['dpu_agent_steps_done_total{step="AddPort"}'] == 2
    assert found['dpu_agent_steps_failed_total{step="SetSwitchdev"}'] == 1
    assert found['dpu_agent_events_total{source="ovsdb"}'] == 7
    assert found["dpu_agent_heartbeat_age_seconds"] == 1.25
    assert found[f'dpu_agent_eswitch_mode{{function="{w.F0}",mode="switchdev"}}'] == 1
    assert found[f'dpu_agent_eswitch_mode{{function="{w.F0}",mode="legacy"}}'] == 0
    assert found['dpu_agent_watching{source="udev"}'] == 0
    assert found["process_resident_memory_bytes"] > 1 << 20


def test_each_agent_has_its_own_metrics_registry(client):
    other = Agent()
    other.saw(w.portless())
    assert metrics(Client(application(other)))['dpu_agent_state{state="Ready"}'] == 0
    assert metrics(client)['dpu_agent_state{state="Ready"}'] == 1


def test_openapi_loads_no_external_resources(client):
    document = client.get("/openapi.json").json()
    assert sorted(document["paths"]) == ["/livez", "/metrics", "/plan", "/readyz", "/status"]
    assert "://" not in json.dumps(document)
    assert client.get("/docs").status_code == 404
    assert client.get("/redoc").status_code == 404


def loaded_after(paths, modules):
    """Request each path in a new process. Return each status, and whether each module was loaded by then."""
    code = (
        "import sys\n"
        "from dpu_agent.api.endpoints import application\n"
        "from tests.unit.agent.api.asgi_client import Client\n"
        "from tests.unit.agent.api.fake_agent import Agent\n"
        "client = Client(application(Agent()))\n"
        f"for path in {paths!r}:\n"
        f"    print(client.get(path).status_code, *(name in sys.modules for name in {modules!r}))"
    )
    done = subprocess.run(
        [sys.executable, "-c", code], capture_output=True, text=True, timeout=60, check=True, cwd=ROOT
    )
    return done.stdout.splitlines()


@pytest.mark.exhaustive
def test_response_models_are_imported_lazily():
    """pydantic.v1 is a second copy of pydantic, which FastAPI loads along with the first response model."""
    lines = loaded_after(["/status", "/openapi.json"], ["pydantic.v1", "dpu_agent.api.responses"])
    assert lines == ["503 False False", "200 True True"]


@pytest.mark.exhaustive
def test_metrics_library_is_imported_lazily():
    assert loaded_after(["/livez", "/metrics"], ["prometheus_client"]) == ["200 False", "200 True"]


def test_every_response_has_an_example_or_schema(client):
    document = client.get("/openapi.json").json()
    for path, operations in document["paths"].items():
        for code, response in operations["get"]["responses"].items():
            if code in ("200", "503"):
                for content in response["content"].values():
                    assert content.get("schema") or content.get("example"), (path, code)


@pytest.mark.parametrize("method", ["POST", "PUT", "PATCH", "DELETE"])
@pytest.mark.parametrize("path", ["/livez", "/readyz", "/status", "/plan", "/metrics"])
def test_api_is_read_only(client, path, method):
    response = client.request(method, path)
    assert response.status_code == 405
    assert response.headers["allow"] == "GET"
