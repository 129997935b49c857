"""On a DPU without a configuration, read-only commands assume the defaults, and nothing else does."""

import json
from dataclasses import replace

import pytest

from dpu_agent import cli
from dpu_agent.commands.wiring import Pipeline
from dpu_agent.model.observation import Configuration
from dpu_agent.output import replay
from dpu_agent.plan.compose import plan
from dpu_agent.plan.defaults import with_defaults
from dpu_agent.plan.verdict import assumed_verdict
from dpu_shared.host_config import HostConfig
from tests.unit.agent import example_machines as w
from tests.unit.docpages import ROOT

STOCK_FILE = ROOT / "tests/unit/agent/recordings/virtual-stock.json"
STOCK = replay.from_json(STOCK_FILE.read_text())


def with_bridges(*bridges):
    return w.with_ovs(STOCK, bridges=bridges)


def bridge_of(world):
    return with_defaults(world).configuration.current.bridge


def test_bridge_with_the_first_port_is_assumed():
    first, second = sorted(STOCK.ovs.bridges, key=lambda bridge: bridge.name)
    assert bridge_of(with_bridges(second, first)) == "ovsbr1"
    assert bridge_of(with_bridges(second, replace(first, name="uplink"))) == "uplink"
    assert bridge_of(with_bridges(second, replace(first, ports=()))) == "ovsbr2"
    assert bridge_of(with_bridges(replace(second, name="br-ex"), first)) == "br-ex"
    assert bridge_of(with_bridges()) == "br-ex"
    assert bridge_of(replace(STOCK, ovs=None)) == "br-ex"


def test_ovs_doca_is_named():
    first = next(bridge for bridge in STOCK.ovs.bridges if bridge.name == "ovsbr1")
    found = plan(with_defaults(with_bridges(replace(first, datapath_type="netdev", ports=()))))
    assert "OVS_DOCA" in w.problem_of(found, "BridgeNotKernel").hint


@pytest.mark.parametrize(
    "world",
    [
        replace(STOCK, configuration=Configuration(current=HostConfig())),
        replace(STOCK, configuration=Configuration(last_good=HostConfig())),
        replace(STOCK, configuration=Configuration(problem="It is not valid JSON.", hint="Restore it.")),
        replace(STOCK, platform=w.SERVER),
    ],
    ids=["configured", "configured-earlier", "invalid-file", "not-a-dpu"],
)
def test_nothing_is_assumed_otherwise(world):
    assert with_defaults(world) == world


def test_plan_that_runs_has_no_steps():
    found = Pipeline().plan(STOCK)
    assert (found.steps, found.held) == ((), ())
    assert "--dry-run" in w.problem_of(found, "ConfigMissing").hint


def test_dpu_that_matches_the_defaults_is_not_ready():
    found = plan(with_defaults(replace(w.healthy(), configuration=Configuration())))
    assert found.steps == ()
    assert not assumed_verdict(found).ready


def test_output_shows_that_defaults_are_assumed(capsys, tmp_path):
    assert cli.main(["plan", "--from", str(STOCK_FILE)]) == 2
    assert "the defaults are assumed: bridge ovsbr1, hardwareOffload Enabled" in capsys.readouterr().out
    cli.main(["plan", "--from", str(STOCK_FILE), "-o", "json"])
    document = json.loads(capsys.readouterr().out)
    assert (document["defaultsAssumed"], document["configHash"]) == (True, "")

    configured = tmp_path / "dpu.json"
    configured.write_text(replay.to_json(w.healthy()))
    cli.main(["plan", "--from", str(configured), "-o", "json"])
    document = json.loads(capsys.readouterr().out)
    assert (document["defaultsAssumed"], document["configHash"]) == (
        False,
        w.healthy().configuration.current.config_hash(),
    )
