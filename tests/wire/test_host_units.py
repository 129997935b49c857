"""Checks the hosts' MachineConfig with the real systemd tools and against the machine-config-daemon's rules."""

import subprocess

import pytest

from dpu_operator.hosts.plan.tenant_objects import no_open_vswitch
from tests.wire.host_machine_config import rendered
from tools.lab.cluster import daemon_rules
from tools.programs import workstation

OPEN_VSWITCH = ("openvswitch.service", "ovs-vswitchd.service", "ovsdb-server.service")


@pytest.mark.parametrize("unit", OPEN_VSWITCH)
def test_systemd_skips_open_vswitch(unit):
    dropins = daemon_rules.units_by_name(rendered(no_open_vswitch()))[unit]["dropins"]
    (condition,) = [line for each in dropins for line in each["contents"].splitlines() if line.startswith("Condition")]
    workstation.require({"systemd-analyze": "systemd"})
    done = subprocess.run(["systemd-analyze", "condition", condition], capture_output=True, text=True, check=False)
    assert (done.returncode, "Conditions failed." in done.stdout + done.stderr) == (1, True)


def test_disabling_alone_would_not_keep_open_vswitch_off():
    disabled = no_open_vswitch()
    for unit in disabled["spec"]["config"]["systemd"]["units"]:
        unit.pop("dropins", None)
    assert daemon_rules.starts("openvswitch.service", rendered(disabled), set())
    assert not daemon_rules.starts("openvswitch.service", rendered(no_open_vswitch()), set())


def test_machine_config_unmasks_open_vswitch():
    worker, host = rendered(), rendered(no_open_vswitch())
    with pytest.raises(daemon_rules.UpdateError, match="is masked"):
        daemon_rules.update({"openvswitch.service"}, host, worker)
    masks = daemon_rules.update({"openvswitch.service"}, host, host)
    assert daemon_rules.starts("openvswitch.service", worker, daemon_rules.update(masks, host, worker))
