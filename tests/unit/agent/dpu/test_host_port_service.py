"""The agent keeps `dpu-host-port.service` installed, with the settings of the present uplink."""

import os
from dataclasses import replace

import pytest

from dpu_agent.api.address import PORT
from dpu_agent.dpu.host_port_service import install, read_settings
from dpu_agent.machine import MachineError
from dpu_agent.model.observation import OFFLOAD_MARK, OWNER
from dpu_agent.model.port_number import HOST_OFPORT, HOST_OFPORT_KEY
from dpu_agent.model.steps import InstallHostPortService
from dpu_agent.plan.compose import plan
from dpu_shared.host_config import PATH, Mode
from tests.unit.agent import example_machines as w
from tests.unit.agent.fakes import BUSY, Bench, raising

SETTINGS = f"BRIDGE=br-ex\nUPLINK=p0\nHOST_FUNCTION={w.F0}\nFUNCTIONS='{w.F0} {w.F1}'\nOFFLOAD=true\n"
SCRIPT = "usr/local/bin/dpu-host-port"
UNIT = "etc/systemd/system/dpu-host-port.service"
MISSING = replace(w.healthy(), host_port_settings="")


def test_service_follows_the_uplink():
    assert w.actions(plan(MISSING)) == [InstallHostPortService(settings=SETTINGS)]
    installed = replace(MISSING, host_port_settings=SETTINGS)
    assert w.actions(plan(installed)) == []
    assert w.actions(plan(w.on_bond(installed))) == [InstallHostPortService(settings=SETTINGS.replace("p0", "bond0"))]


def test_report_only_needs_no_service():
    found = plan(w.configured(MISSING, mode=Mode.REPORT_ONLY))
    assert (found.steps, found.held) == ((), ())


def test_failed_installation_is_a_warning(tmp_path):
    bench = Bench(tmp_path, MISSING)
    bench.part.before = raising(BUSY, times=1)
    verdict = bench.turn().verdict
    assert verdict.ready
    assert "Warning: Failed to install dpu-host-port.service" in verdict.message
    assert bench.turn(60).verdict.as_configured


def test_each_missing_file_is_restored(tmp_path):
    install(tmp_path, SETTINGS)
    files = [each for each in tmp_path.rglob("*") if not each.is_dir()]
    assert len(files) == 5
    for file in files:
        file.unlink()
        assert read_settings(tmp_path) == ""
        install(tmp_path, SETTINGS)
        assert read_settings(tmp_path) == SETTINGS


def test_script_of_another_release_is_outdated(tmp_path):
    install(tmp_path, SETTINGS)
    (tmp_path / SCRIPT).write_text("#!/bin/bash\n")
    assert read_settings(tmp_path) == ""


def test_links_are_resolved_on_the_machine(tmp_path):
    (tmp_path / "usr").mkdir()
    (tmp_path / "usr/local").symlink_to("/var/usrlocal")
    install(tmp_path, SETTINGS)
    assert os.access(tmp_path / "var/usrlocal/bin/dpu-host-port", os.X_OK)


def test_write_error_names_the_consequence(tmp_path):
    (tmp_path / "etc").touch()
    with pytest.raises(MachineError, match="would lose its port"):
        install(tmp_path, SETTINGS)


def test_script_and_agent_use_the_same_names(tmp_path):
    install(tmp_path, SETTINGS)
    script = (tmp_path / SCRIPT).read_text()
    for text in (f"={PORT}\n", f"={OFFLOAD_MARK}\n", f"={HOST_OFPORT}\n", HOST_OFPORT_KEY, f"owner={OWNER} "):
        assert text in script
    assert f"ConditionPathExists=!{PATH}\n" in (tmp_path / UNIT).read_text()
