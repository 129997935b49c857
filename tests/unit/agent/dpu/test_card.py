"""Decoding of health reporters and link speeds. `tests/dpu` reads them from a real kernel."""

import errno

import pytest
from pyroute2 import NetlinkError
from pyroute2.netlink.devlink import devlinkcmd

from dpu_agent.dpu import card
from dpu_agent.dpu.card import KernelCard
from dpu_agent.machine import MachineError

FIRST, SECOND = "0000:03:00.0", "0000:03:00.1"


def message(function, name, *, state=0, errors=0):
    values = {"NAME": name, "STATE": state, "ERR_COUNT": errors, "RECOVER_COUNT": errors - state}
    reporter = {"attrs": [(f"DEVLINK_ATTR_HEALTH_REPORTER_{key}", value) for key, value in values.items()]}
    sent = devlinkcmd()
    sent["attrs"] = [
        ("DEVLINK_ATTR_BUS_NAME", "pci" if ":" in function else "auxiliary"),
        ("DEVLINK_ATTR_DEV_NAME", function),
        ("DEVLINK_ATTR_HEALTH_REPORTER", reporter),
    ]
    sent.encode()
    received = devlinkcmd(sent.data)
    received.decode()
    return received


@pytest.mark.parametrize("has_instance", [True, False])
def test_reporters_of_a_function_and_its_uplink_are_merged_by_name(tmp_path, monkeypatch, has_instance):
    everything = [
        message(FIRST, "vnic", state=1, errors=2),
        message(FIRST, "vnic", errors=1),
        message(FIRST, "fw"),
        message(SECOND, "fw", state=1, errors=1),
        message("mlx5_core.eth.0", "tx", state=1, errors=1),
        message("mlx5_core.eth.1", "rx"),
    ]

    def send(*_, bus, **__):
        if bus == "auxiliary" and not has_instance:
            raise NetlinkError(errno.ENODEV)
        return everything

    monkeypatch.setattr(card, "send", send)
    (tmp_path / "bus/pci/devices" / FIRST / "mlx5_core.eth.0").mkdir(parents=True)
    found = [(each.name, each.healthy, each.errors, each.recoveries) for each in KernelCard(tmp_path).health(FIRST)]
    assert found == [("fw", True, 0, 0), *[("tx", False, 1, 0)] * has_instance, ("vnic", False, 3, 2)]


@pytest.mark.parametrize(("text", "speed"), [("25000\n", 25000), ("-1\n", None), ("", None)])
def test_speed_is_none_unless_it_is_positive(tmp_path, text, speed):
    (tmp_path / "class/net/p0").mkdir(parents=True)
    (tmp_path / "class/net/p0/speed").write_text(text)
    assert (KernelCard(tmp_path).speed("p0"), KernelCard(tmp_path).speed("p1")) == (speed, None)


def test_missing_function_is_an_error(tmp_path):
    with pytest.raises(MachineError):
        KernelCard(tmp_path).firmware("ffff:ff:1f.7")
