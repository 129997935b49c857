"""The agent in the virtual DPU reports to a real local API server, using a kubelet's certificate."""

import datetime as dt
import time

import pytest

from dpu_agent import __version__
from dpu_shared import node_report
from dpu_shared.card_report import CardReport, Firmware, FunctionReport, HealthReporter, Link, Settings
from dpu_shared.node_report import State, believed
from dpu_shared.steps import Disruption
from tests.unit.card_telemetry import RUNNING, UPDATE
from tools.lab.cluster.controlplane import ControlPlane
from tools.lab.kubelets import simulated_nodes
from tools.programs.waiting import eventually
from tools.virtual_dpu.dpu import command, configure, join, ports, quick_start, ready, status, stop
from tools.virtual_dpu.qemu.vm import FUNCTIONS

NODE = "dpu-0"


@pytest.fixture(scope="module")
def infra(tmp_path_factory):
    """An API server with the Node authorizer and NodeRestriction, and no controllers.

    It may still be starting, so tests must wait for it.
    """
    cluster = ControlPlane("infra", tmp_path_factory.mktemp("infra"), controllers=False)
    try:
        cluster.start_etcd()
        cluster.wait_etcd()
        cluster.start_api()
        yield cluster
    finally:
        cluster.stop()


@pytest.fixture(scope="module")
def vm(running_dpu_vm):
    """A configured DPU with no running agent and no kubelet credentials."""
    stop(running_dpu_vm)
    return running_dpu_vm


@pytest.fixture
def joined(vm, infra, tmp_path):
    """The DPU has its Node and the kubelet's credentials, and no agent runs."""
    stop(vm)
    infra.wait_api()
    infra.admin.delete("v1/Node", NODE)  # it may have the report of an earlier test
    infra.admin.create(simulated_nodes.dpu_node(NODE, "198.51.100.31"))
    vm.sh(f"date --set=@{time.time():.3f}")
    join(vm, infra, NODE, tmp_path / "host")


def report(infra):
    return node_report.parse(infra.admin.get("v1/Node", NODE)["metadata"]["annotations"])


def reported(infra, state):
    """Wait until the report on the Node has this state, and return it."""

    def read_report():
        found = report(infra)
        return found if found is not None and found.state is state else None

    return eventually(read_report, f"the Node to report {state}", timeout=90)


def error(vm, start):
    """Wait until the agent's reportError starts with this text, and return it."""
    document = status(vm, lambda document: document["reportError"].startswith(start), f"the message {start!r}")
    return str(document["reportError"])


def test_reports_once_joined_and_clock_is_right(vm, infra, tmp_path):
    vm.sh("date --set=2001-01-01")
    quick_start(vm)
    assert error(vm, "The kubelet's kubeconfig does not exist yet (/var/lib/kubelet/kubeconfig).").endswith(
        "The kubelet writes it when it joins the cluster; see journalctl -u kubelet if this persists."
    )
    assert ready(vm)["ready"], "the DPU is ready even if the report fails"
    assert (
        "This status could not be written to the Node: The kubelet's kubeconfig does not exist yet"
        in command(vm, "status").stdout
    )
    infra.wait_api()
    infra.admin.create(simulated_nodes.dpu_node(NODE, "198.51.100.31"))
    join(vm, infra, NODE, tmp_path / "host")
    assert error(
        vm, "The API server's certificate is not valid yet according to this DPU's clock (2001-01-01"
    ).endswith("See `chronyc tracking` if the clock is wrong; the agent will retry.")
    assert report(infra) is None
    vm.sh(f"date --set=@{time.time():.3f}")
    published = reported(infra, State.READY)
    assert published.boot_id == vm.boot_id()
    assert published.config_hash == configure(vm, disruption=Disruption.LINK_FLAP).config_hash()
    assert believed(published, config_hash=published.config_hash, boot_id=vm.boot_id())
    assert published.version == __version__
    assert published.message == "The DPU is as configured."
    macs = vm.sh("ip netns exec host cat /sys/class/net/hostpf0/address; cat /sys/class/net/hostpf1/address")
    assert list(published.host_pf_macs) == macs.split()
    assert published.time is not None
    assert abs(published.time - dt.datetime.now(dt.UTC)) < dt.timedelta(minutes=1)
    status(vm, lambda document: document["reportError"] == "", "the error to be gone")


@pytest.mark.usefixtures("joined")
def test_report_tracks_changes_and_outlives_agent(vm, infra):
    quick_start(vm)
    reported(infra, State.READY)
    before = infra.admin.get("v1/Node", NODE)
    vm.sh("ovs-vsctl del-br br-ex")
    assert reported(infra, State.PROGRESSING).message.startswith("Open vSwitch has no bridge br-ex (it has: ")
    vm.bridge()
    last = reported(infra, State.READY)
    stop(vm)
    assert report(infra) == last
    after = infra.admin.get("v1/Node", NODE)
    for node in (before, after):
        for key in ("resourceVersion", "managedFields"):
            node["metadata"].pop(key)
        for key in last.to_annotations():
            node["metadata"]["annotations"].pop(key)
    assert after == before


@pytest.mark.usefixtures("joined")
def test_card_telemetry_reaches_the_node(vm, infra):
    """`tests/cluster/test_metrics.py` follows the annotation to Prometheus, and `test_telemetry.py` the whole way."""
    vm.knob(0, "stored_firmware", UPDATE)
    vm.knob(0, "tx_error", 1)
    vm.knob(1, "fw_fatal_error", 1)
    quick_start(vm)

    def reporters(in_error):
        return tuple(HealthReporter(name, healthy=name != in_error) for name in ("fw", "fw_fatal", "tx", "vnic"))

    expected = CardReport(
        uplink=Link("p0", "up", 25000),
        functions=(
            FunctionReport(FUNCTIONS[0], Firmware(RUNNING, UPDATE), reporters(in_error="tx")),
            FunctionReport(FUNCTIONS[1], Firmware(RUNNING, RUNNING), reporters(in_error="fw_fatal")),
        ),
        settings=Settings(
            "mstconfig",
            FUNCTIONS[0],
            {},
            {},
            error="mstconfig is not installed",
            not_needed=("LINK_TYPE_P2", "LAG_RESOURCE_ALLOCATION"),
        ),
    )
    try:
        reported(infra, State.READY)
        eventually(
            lambda: report(infra).card == expected,
            "the card's telemetry",
            timeout=90,
            on_timeout=lambda: str(report(infra)),
        )
        assert report(infra).card.functions[1].health[1].errors == 1
        assert report(infra).card.ports == (Link("p0", "up", 25000), Link("p1", "down"))
        assert report(infra).state is State.READY
        assert (
            "  0000:03:00.1 health: fw healthy, fw_fatal in ERROR (1 error, 0 recovered)"
            in command(vm, "status").stdout
        )
    finally:
        stop(vm)
        vm.knob(0, "stored_firmware", RUNNING)
        vm.knob(0, "tx_error", 0)
        vm.knob(1, "fw_fatal_error", 0)


@pytest.mark.usefixtures("joined")
def test_held_step_runs_once_host_is_drained(vm, infra):
    configure(vm)
    vm.sh("ovs-vsctl del-port br-ex c1pf0hpf -- add-br br-other -- add-port br-other c1pf0hpf")
    quick_start(vm)
    assert reported(infra, State.BLOCKED).waits_for is Disruption.LINK_FLAP
    drained = {node_report.HOST_DRAINED: vm.boot_id()}
    infra.admin.patch("v1/Node", NODE, {"metadata": {"annotations": drained}})
    # The agent sees the annotation with its next report. Trigger one instead of waiting a minute for the heartbeat.
    vm.sh("ip link set p0 mtu 1400")
    assert reported(infra, State.READY).waits_for is Disruption.NONE
    assert ports(vm) == ["c1pf0hpf", "p0"]
    stop(vm)
    vm.sh("ovs-vsctl del-br br-other; ip link set p0 mtu 1500")
    configure(vm, disruption=Disruption.LINK_FLAP)
