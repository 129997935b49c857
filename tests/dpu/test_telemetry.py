"""The whole way of the card's telemetry: virtual card, agent, API server, operator and Prometheus, all running."""

import pytest

from tests.cluster import health, monitoring
from tests.unit.card_telemetry import RUNNING, UPDATE
from tools.lab.lab import DPUS, Lab
from tools.lab.stage import Stage
from tools.programs.ports import free_port
from tools.virtual_dpu import dpu
from tools.virtual_dpu.qemu.vm import FUNCTIONS, WIRE_ADDRESS

NODE = DPUS[0]
TIMEOUT = 240
"""Seconds. A changed count waits for the next reading and then for the next heartbeat."""


@pytest.fixture
def lab(tmp_path):
    """A lab for this test only. The session's lab would keep running, and slow down the other virtual DPUs."""
    with Lab(tmp_path) as made:
        yield made


@pytest.fixture
def stage(lab, tmp_path):
    lab.infra.authority.server().write(tmp_path / "metrics", "tls")
    options = ("--metrics", f"127.0.0.1:{free_port()}", "--metrics-certificate", str(tmp_path / "metrics"))
    made = Stage(lab, lab.folder, options=options)
    made.install()
    made.tenant_namespace(kubeconfig=health.good_kubeconfig(made))
    try:
        health.repair(made)  # maps the DPUs to their hosts
        health.start_and_wait(made)
        yield made
    finally:
        made.process.terminate()


@pytest.mark.long
def test_faults_of_the_card_raise_alerts(dpu_vm, stage, tmp_path):
    vm, infra = dpu_vm, stage.lab.infra
    dpu.going(vm)
    dpu.join(vm, infra, NODE, tmp_path / "kubelet")
    infra.admin.patch("v1/Node", NODE, {"status": {"nodeInfo": {"bootID": vm.boot_id()}}}, subresource="status")
    vm.service("traffic", f"exec ip netns exec host ping -q {WIRE_ADDRESS}")
    with monitoring.monitored(stage, tmp_path / "prometheus") as server:

        def wait_for(query, expected, *labels):
            monitoring.wait_for_series(server, f"dpu_operator_dpu_{query}", expected, *labels, timeout=TIMEOUT)

        wait_for("flows_offloaded > 0", {(NODE,)}, "dpu")
        wait_for("firmware_info", {(RUNNING, RUNNING)}, "running", "stored")
        monitoring.wait_for_card_alerts(server, NODE)

        for function in (0, 1):
            vm.knob(function, "stored_firmware", UPDATE)
        vm.knob(1, "fw_error", 1)
        vm.sh("ethtool -K c1pf0hpf hw-tc-offload off; ovs-appctl revalidator/purge")
        monitoring.wait_for_card_alerts(server, NODE, "DPUCardUnhealthy", "DPUTrafficNotOffloaded", timeout=TIMEOUT)
        wait_for("host_flows_offloaded > 0", {("inbound",)}, "direction")
        wait_for("health_reporter_error", {(FUNCTIONS[1], "fw")}, "function", "reporter")
        wait_for("firmware_info", {(RUNNING, UPDATE)}, "running", "stored")
        print(dpu.command(vm, "status").stdout, vm.sh("ovs-appctl upcall/show"))

        vm.knob(1, "fw_error", 0)
        vm.knob(0, "carrier", 0)
        wait_for("uplink_up == 0", {(NODE,)}, "dpu")
        wait_for("health_reporter_error", set(), "dpu")
        monitoring.wait_for_series(server, 'ALERTS{alertname="DPUUplinkDown"}', {(NODE,)}, "dpu")
