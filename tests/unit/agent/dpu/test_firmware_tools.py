"""Queries of the firmware settings, with shell scripts in place of the tools."""

import json
import os
import shlex
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from dpu_agent.dpu import firmware
from dpu_agent.dpu.firmware import FirmwareTools, parse_query, parse_restriction
from dpu_agent.paths import Paths
from dpu_shared.firmware import ENGINE, mode
from tests.unit.card_telemetry import FUNCTION
from tools.programs.waiting import eventually

TABLE = """
Configurations:                       Default    Current    Next Boot
 RO     INTERNAL_CPU_OFFLOAD_ENGINE   ENABLED(0) ENABLED(0) ENABLED(0)
*       NUM_OF_VFS                    4          12         24
*RO     SRIOV_EN                      False(0)   True(1)    True(1)
        PF_NUM_OF_VF                  3          3          3
        LINK_TYPE_P1                  N/A        N/A        ETH(2)
        LINK_TYPE_P2                  ETH(2)
"""
CURRENT = {ENGINE: 0, "NUM_OF_VFS": 12, "SRIOV_EN": 1}


class Dpu:
    def __init__(self, folder):
        self.folder = folder
        self.tools = self.new_tools()

    def new_tools(self, **options):
        paths = Paths(Path("/"), sys=self.folder, run=self.folder)
        return FirmwareTools(paths, search_path=str(self.folder), **options)

    def install(self, tool, output="", then=""):
        script = f'#!/bin/sh\ncd {self.folder}\necho {tool} "$@" >>calls\necho {shlex.quote(output)}\n{then}\n'
        (self.folder / tool).write_text(script)
        (self.folder / tool).chmod(0o755)

    def read(self):
        return self.tools.read(FUNCTION)

    def calls(self):
        return (self.folder / "calls").read_text().splitlines()

    def wait_for(self, name):
        eventually((self.folder / name).exists, f"the file {name}")

    def lock_down(self, text="none [integrity]"):
        (self.folder / "kernel/security").mkdir(parents=True)
        (self.folder / "kernel/security/lockdown").write_text(text)


@pytest.fixture
def dpu(tmp_path):
    return Dpu(tmp_path)


def test_columns_follow_the_header():
    assert parse_query(TABLE) == (CURRENT, CURRENT | {"NUM_OF_VFS": 24, "LINK_TYPE_P1": 2})
    assert parse_query("Configurations: Next Boot\n NUM_OF_VFS 5") == ({}, {"NUM_OF_VFS": 5})
    assert parse_query(" NUM_OF_VFS 5") == ({}, {})


@pytest.mark.parametrize("family", ["mst", "mlx"])
@pytest.mark.parametrize("level", ["RESTRICTED", "PRIVILEGED"])
def test_only_two_queries_run(dpu, family, level):
    dpu.install("mlxconfig")
    dpu.install(f"{family}config", TABLE)
    dpu.install(f"{family}privhost", f"level   : {level}")
    found = dpu.read()
    assert (found.mode, found.current, found.restricted, found.error) == ("DPU", CURRENT, level == "RESTRICTED", "")
    assert dpu.calls() == [f"{family}config -d {FUNCTION} -e query", f"{family}privhost -d {FUNCTION} query"]


def test_missing_tool_means_unknown(dpu):
    assert (dpu.read().mode, dpu.read().error) == ("Unknown", "mstconfig is not installed")
    dpu.install("mstconfig", TABLE)
    assert (dpu.read().mode, dpu.read().restriction_error) == ("DPU", "mstprivhost is not installed")


@pytest.mark.parametrize(("table", "values"), [("", {}), (TABLE, CURRENT)], ids=["no table", "table"])
def test_error_is_quoted_and_keeps_the_table(dpu, table, values):
    dpu.install("mstconfig", f"{table}-E- Something failed:\ndetails", "exit 3")
    found = dpu.read()
    assert (found.current, found.error) == (values, "mstconfig exited with 3: Something failed")


@pytest.mark.parametrize(("state", "device"), [("[none] integrity", FUNCTION), ("[integrity]", "/dev/fwctl/fwctl1")])
def test_fwctl_is_used_only_under_lockdown(dpu, state, device):
    dpu.install("mstconfig", TABLE)
    dpu.lock_down(state)
    for number, address in enumerate(("0000:03:00.1", FUNCTION)):
        (dpu.folder / address).mkdir()
        (dpu.folder / f"class/fwctl/fwctl{number}").mkdir(parents=True)
        (dpu.folder / f"class/fwctl/fwctl{number}/device").symlink_to(dpu.folder / address)
    assert (dpu.read().device, dpu.calls()) == (device, [f"mstconfig -d {device} -e query"])


def test_lockdown_without_fwctl_names_the_module(dpu):
    dpu.install("mstconfig", TABLE)
    dpu.lock_down()
    assert "mlx5_fwctl" in dpu.read().error


def hang(on_sigterm):
    return f"trap '{on_sigterm}' TERM; : >started; until [ -e released ]; do /bin/sleep 0.02; done; echo; : >finished"


def test_hung_tool_is_not_killed_and_blocks_other_queries(dpu, monkeypatch):
    dpu.install("mstconfig", TABLE, hang(": >signalled"))
    terminate = firmware._terminate
    monkeypatch.setattr(firmware, "_terminate", lambda process: (dpu.wait_for("started"), terminate(process)))
    earlier = dpu.new_tools(timeout=0)
    try:
        assert "did not finish" in earlier.read(FUNCTION).error
        dpu.wait_for("signalled")
        assert (dpu.read().error, len(dpu.calls())) == ("an earlier query is still running", 1)
    finally:
        (dpu.folder / "released").touch()
    dpu.wait_for("finished")
    eventually(lambda: dpu.read().current, "the next query")
    earlier.close()


def test_shutdown_stops_the_tool_and_starts_no_other(dpu):
    dpu.install("mstconfig", TABLE, hang("exit 0"))
    dpu.install("mstprivhost")
    with ThreadPoolExecutor() as pool:
        found = pool.submit(dpu.read)
        dpu.wait_for("started")
        eventually(lambda: dpu.tools._process, "the process")
        dpu.tools.close()
    assert (found.result().error, len(dpu.calls())) == ("", 1)


def recorded(name):
    if not (folder := os.environ.get("DPU_FIXTURES")) or not Path(folder, "card").is_dir():
        pytest.skip("DPU_FIXTURES has no outputs of a card")
    return Path(folder, "card", name).read_text()


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("query-bf3-next-boot", (0, 11, "DPU", 16)),
        ("query-bf2-old-next-boot", (0, 3, "Unknown", None)),
        ("query-bf2-4.25-verbose", (1, 1, "Unknown", None)),
        ("composed-query-4.36-verbose", (6, 6, "DPU", 46)),
    ],
)
def test_recorded_query_is_parsed(name, expected):
    current, stored = parse_query(recorded(f"{name}.txt"))
    assert (len(current), len(stored), mode(stored), stored.get("NUM_OF_VFS")) == expected


@pytest.mark.parametrize("name", ["restricted", "privileged-old", "read-failed"])
def test_recorded_restriction_is_parsed(name):
    assert parse_restriction(recorded(f"privhost-{name}.txt")) == (name == "restricted",) * 2


def test_recorded_errors_are_quoted(dpu):
    for error in json.loads(recorded("errors.json")):
        dpu.install("mstconfig", error["stdout"], f"exit {error.get('exit', 3)}")
        assert dpu.read().error.endswith(error["stdout"][4:].rstrip(":"))
