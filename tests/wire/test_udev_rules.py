"""Tests for the agent's udev rules, as evaluated by the real udev."""

import pytest

from dpu_agent.dpu.udev import RULES
from tests.unit.exhaustive_cases import exhaustive_except
from tests.wire.udev_sandbox import Sandbox

OURS = {RULES.name: RULES.read_text()}
GENERATED = "enp3s0f0npf0vf0"


@pytest.fixture
def sandbox(tmp_path):
    return Sandbox(tmp_path, dict(OURS), systemd_name=GENERATED)


def test_udev_accepts_the_rules_file(sandbox):
    assert sandbox.event().complaints == []


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ('ENV{NM_UNMANAGED}="1"', 'ENV{NM_UNMANAGED="1"'),
        ('NAME="$attr{phys_port_name}hpf"', 'NAM="$attr{phys_port_name}hpf"'),
        ('LABEL="dpu_network_operator_end"', 'LABEL="elsewhere"'),
    ],
)
def test_udev_would_report_a_mistake(sandbox, before, after):
    assert before in sandbox.rules[RULES.name]
    sandbox.rules[RULES.name] = sandbox.rules[RULES.name].replace(before, after)
    assert sandbox.event().complaints != []


@pytest.mark.parametrize(
    ("port", "name"),
    [
        ("c1pf0", "c1pf0hpf"),
        ("c1pf1", "c1pf1hpf"),
        ("pf0", "pf0hpf"),
        ("c1pf0vf0", "c1pf0vf0"),
        ("c2pf1vf126", "c2pf1vf126"),
        ("pf0vf3", "pf0vf3"),
    ],
)
@pytest.mark.parametrize("systemd_name", exhaustive_except(["", GENERATED, "eth4"], GENERATED))
def test_representor_is_renamed_and_unmanaged(sandbox, port, name, systemd_name):
    sandbox.phys_port_name, sandbox.systemd_name = port, systemd_name
    verdict = sandbox.event()
    assert (verdict.name, verdict.given) == (name, [name])
    assert verdict.unmanaged


@pytest.mark.parametrize("port", ["p0", "p1", "c1pf0sf1", "pf0sf88", "", None, "12", "sw1p2"])
def test_uplinks_subfunctions_and_others_are_ignored(sandbox, port):
    sandbox.phys_port_name = port
    verdict = sandbox.event()
    assert verdict.name == GENERATED
    assert not verdict.unmanaged


def test_another_vendors_representor_is_left_alone(sandbox):
    sandbox.vendor = "0x8086"
    assert not sandbox.event().unmanaged
    sandbox.vendor, sandbox.driver = "0x15b3", "vfio-pci"
    assert not sandbox.event().unmanaged


@pytest.mark.parametrize("action", ["change", "move", "bind", "online"])
def test_other_events_set_unmanaged_but_do_not_rename(sandbox, action):
    """udev's database drops any property that an event does not set again."""
    sandbox.systemd_name = ""
    verdict = sandbox.event(action)
    assert verdict.unmanaged
    assert verdict.name == sandbox.name
    assert verdict.given == []


def test_removed_netdev_is_ignored(sandbox):
    assert not sandbox.event("remove").unmanaged


@pytest.mark.parametrize("name", ["pf0hpf", "c1pf0hpf", "rep0"])
def test_renamed_netdev_keeps_its_name(sandbox, name):
    """systemd keeps such a name. This is the case when the agent triggers udev for a healthy netdev."""
    sandbox.name = sandbox.systemd_name = name
    verdict = sandbox.event()
    assert verdict.name == name
    assert verdict.unmanaged


def test_name_from_an_earlier_rule_is_kept(sandbox):
    sandbox.others = {"20-switchdev-0000:03:00.0.rules": 'SUBSYSTEM=="net", ACTION=="add", NAME="p0_0"\n'}
    verdict = sandbox.event()
    assert verdict.name == "p0_0"
    assert verdict.unmanaged


def test_vendor_naming_rule_wins(sandbox):
    """The rules of MLNX_OFED and of the earlier operator both use this file name."""
    sandbox.others = {
        "82-net-setup-link.rules": (
            'SUBSYSTEM=="net", ACTION=="add", ATTR{phys_port_name}!="", NAME="$attr{phys_port_name}vendor"\n'
        )
    }
    verdict = sandbox.event()
    assert verdict.name == "c1pf0vendor"
    assert verdict.unmanaged
