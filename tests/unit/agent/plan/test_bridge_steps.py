"""The host's port stays what ovnkube saw at its start, or the change is recorded for its pod."""

from dataclasses import replace

import pytest

from dpu_agent.model.port_number import HOST_OFPORT
from dpu_agent.model.steps import KeepPortNumber, PurgeFlows, RecordHostMac
from dpu_agent.plan.compose import plan
from dpu_agent.plan.verdict import verdict
from dpu_shared.host_config import Mode
from tests.unit.agent import example_machines as w
from tests.unit.agent.machine_model import after

PORT = "c1pf0hpf"


def upgraded():
    """A DPU on which an earlier release has added the port, which has the automatic number 3."""
    return w.with_bridge(w.healthy(), "br-ex", host_ofport=HOST_OFPORT, host_mac="")


def converged(world):
    for _ in range(5):
        for step in plan(world).steps[:1]:
            world = after(world, step)
    assert verdict(plan(world)).as_configured
    return world


def interface(world):
    return next(port for port in w.ports_of(world, "br-ex") if port.name == PORT).interfaces[0]


def test_upgrade_keeps_a_live_number_and_stays_ready():
    found = plan(upgraded())
    assert w.actions(found) == [KeepPortNumber("br-ex", PORT, 3), RecordHostMac("br-ex", w.MACS[0])]
    assert verdict(found).ready
    assert interface(converged(upgraded())).ofport_request == 3


@pytest.mark.parametrize(
    "fault",
    [lambda world: w.without_port(world, "br-ex", PORT), lambda world: w.lost(world, {PORT})],
    ids=["deleted", "failed"],
)
def test_repair_keeps_the_number(fault):
    assert interface(converged(fault(converged(upgraded())))).ofport == 3


def test_new_port_gets_the_fixed_number():
    assert interface(converged(w.without_port(upgraded(), "br-ex", PORT))).ofport == HOST_OFPORT


def test_number_that_an_administrator_requests_is_followed():
    world = converged(w.with_interface(converged(upgraded()), PORT, ofport=9, ofport_request=9))
    assert interface(converged(w.without_port(world, "br-ex", PORT))).ofport == 9


def test_pending_request_is_not_reverted():
    assert plan(w.with_interface(converged(upgraded()), PORT, ofport_request=9)).steps == ()


def test_foreign_port_is_unchanged_and_passes_its_number_on():
    world = converged(w.with_port(upgraded(), "br-ex", w.foreign_port(ofport=7)))
    assert interface(world).ofport_request is None
    assert interface(converged(w.without_port(world, "br-ex", PORT))).ofport == 7


def test_changed_mac_address_is_recorded():
    world = w.with_bridge(converged(upgraded()), "br-ex", host_mac="02:00:00:00:00:01")
    assert w.actions(plan(world)) == [RecordHostMac("br-ex", w.MACS[0])]


def test_unknown_mac_address_keeps_the_record():
    assert plan(w.with_bridge(w.untold(), "br-ex", host_mac=w.MACS[0])).steps == ()


def test_report_only_needs_no_records():
    assert verdict(plan(w.configured(upgraded(), mode=Mode.REPORT_ONLY))).as_configured


def test_dead_flows_are_purged_before_the_dpu_is_ready():
    world = replace(w.healthy(), dead_flows=1)
    assert w.actions(plan(world)) == [PurgeFlows()]
    assert not verdict(plan(world)).ready
    assert converged(world) == w.healthy()


def test_unread_flows_are_not_purged():
    assert not plan(replace(w.healthy(), dead_flows=None)).steps
