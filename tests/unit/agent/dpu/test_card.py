"""Decoding of health reporters and link speeds. `tests/dpu` reads them from a real kernel."""

import pytest
from pyroute2.netlink.devlink import devlinkcmd

from dpu_agent.dpu.card import KernelCard, reporters
from dpu_agent.machine import MachineError

FIRST, SECOND = "0000:03:00.0", "0000:03:00.1"


def message(function, name, *, state=0, errors=0):
    values = {"NAME": name, "STATE": state, "ERR_COUNT": errors, "RECOVER_COUNT": errors - state}
    reporter = {"attrs": [(f"DEVLINK_ATTR_HEALTH_REPORTER_{key}", value) for key, value in values.items()]}
    sent = devlinkcmd()
    sent["attrs"] = [
        ("DEVLINK_ATTR_BUS_NAME", "pci"),
        ("DEVLINK_ATTR_DEV_NAME", function),
        ("DEVLINK_ATTR_HEALTH_REPORTER", reporter),
    ]
    sent.encode()
    received = devlinkcmd(sent.data)
    received.decode()
    return received


def test_reporters_of_one_function_are_merged_by_name():
    dump = [
        message(FIRST, "vnic", state=1, errors=2),
        message(FIRST, "vnic", errors=1),
        message(FIRST, "fw"),
        message(SECOND, "fw", state=1, errors=1),
    ]
    found = [(each.name, each.healthy, each.errors, each.recoveries) for each in reporters(dump, FIRST)]
    assert found == [("fw", True, 0, 0), ("vnic", False, 3, 2)]


@pytest.mark.parametrize(("text", "speed"), [("25000\n", 25000), ("-1\n", None), ("", None)])
def test_speed_is_none_unless_it_is_positive(tmp_path, text, speed):
    (tmp_path / "class/net/p0").mkdir(parents=True)
    (tmp_path / "class/net/p0/speed").write_text(text)
    assert (KernelCard(tmp_path).speed("p0"), KernelCard(tmp_path).speed("p1")) == (speed, None)


def test_missing_function_is_an_error(tmp_path):
    with pytest.raises(MachineError):
        KernelCard(tmp_path).firmware("ffff:ff:1f.7")
