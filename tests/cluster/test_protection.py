"""Planned work and taints cause no outage, on real API servers. `tests/unit/operator/protection` has the rules."""

import datetime as dt
import sys

import pytest

from dpu_operator.model.objects import UNSERVED_TAINT
from dpu_shared.node_report import State
from tests.cluster import health
from tests.cluster.agent_reports import report
from tests.cluster.infra_release import images, infra, infra_image
from tools.lab.hosts import leases
from tools.lab.kubelets import faults
from tools.lab.lab import DPUS
from tools.lab.stage import CONFIG
from tools.lab.tenant.credentials import HOSTS
from tools.lab.tenant.tenant import NAMESPACE
from tools.lab.tenant.upgrade import NetworkOperator

TAINTS = "HostTaintsApplied"
SPACE = "tenant-1"
WITH_SHORT_WAITS = """
import datetime as dt, sys
from dpu_operator.cli import main
from dpu_operator.plan.maintenance import taints
from dpu_operator.plan.pods import waiting
taints.CONNECTED_FOR = taints.STABLE_FOR = waiting.GRACE_PERIOD = dt.timedelta(seconds=1)
sys.exit(main())
"""
"""The lab's pods and connections are always new, which would spare every host for minutes."""
pytestmark = pytest.mark.long


@pytest.fixture
def protected(idle, monkeypatch):
    """A running operator that taints hosts, and evicts their pods after five minutes."""
    monkeypatch.setattr(idle.process, "argv", [sys.executable, "-c", WITH_SHORT_WAITS, *idle.process.argv[3:]])
    idle.lab.credentials.install(taints=True)
    health.start_and_wait(idle)
    for dpu in DPUS:
        report(idle, dpu)
    maintenance = {"taintHosts": "Enabled", "evictAfterSeconds": 300}
    idle.lab.infra.admin.patch(CONFIG, "cluster", {"spec": {"maintenance": maintenance}}, SPACE)
    idle.wait_condition(TAINTS, "True", reason="NoTaint")
    yield idle
    for host in HOSTS:
        idle.lab.tenant.admin.delete(leases.LEASE, f"ovn-dpu-{host}", NAMESPACE)
    for dpu in DPUS:
        faults.set_node_ready(idle.lab.infra.admin, dpu, ready=True)
    health.repair(idle)
    health.clean(idle)
    idle.lab.credentials.install()


def taints_on(stage, host):
    taints = stage.lab.tenant.admin.get("v1/Node", host)["spec"].get("taints") or []
    return {taint["effect"]: taint for taint in taints if taint["key"] == UNSERVED_TAINT}


def skip_delay(stage, host):
    """Make a host's taint older than the delay, and return its effects once the operator has reacted."""
    stage.wait(lambda: taints_on(stage, host), f"a taint on {host}", timeout=60)
    earlier = dt.datetime.now(dt.UTC) - dt.timedelta(minutes=6)
    aged = taints_on(stage, host)["NoSchedule"] | {"timeAdded": f"{earlier:%FT%TZ}"}
    stage.lab.tenant.admin.patch("v1/Node", host, {"spec": {"taints": [aged]}})
    stage.wait(lambda: taints_on(stage, host) != {"NoSchedule": aged}, "the operator to evict, or to stop the delay")
    return list(taints_on(stage, host))


def pull_cable(stage, dpu):
    report(stage, dpu, State.DEGRADED, "The uplink p0 has no link.", cuts_host_off=True)


def test_recovery_evicts_nothing_but_a_lasting_fault_does(protected):
    admin = protected.lab.infra.admin
    faults.set_node_ready(admin, DPUS[0], ready=False)
    assert skip_delay(protected, HOSTS[0]) == ["NoSchedule"]
    pull_cable(protected, DPUS[0])
    faults.set_node_ready(admin, DPUS[0], ready=True)
    protected.wait(lambda: "timeAdded" in taints_on(protected, HOSTS[0])["NoSchedule"], "the delay to begin")
    assert list(taints_on(protected, HOSTS[0])) == ["NoSchedule"]

    assert skip_delay(protected, HOSTS[0]) == ["NoSchedule", "NoExecute"]
    report(protected, DPUS[0])
    protected.wait_condition(TAINTS, "True", reason="NoTaint")


def test_dead_host_keeps_its_taint_until_the_end_of_a_deletion(protected):
    admin = protected.lab.infra.admin
    faults.set_node_ready(admin, DPUS[2], ready=False)
    protected.wait(lambda: taints_on(protected, HOSTS[2]), "the taint")
    faults.set_node_ready(admin, DPUS[1], ready=False)
    protected.wait_condition(TAINTS, "True", reason="HostTainted", contains="most DPUs are silent")
    assert taints_on(protected, HOSTS[2])

    admin.delete(CONFIG, "cluster", SPACE)
    protected.wait_condition("MachineConfigApplied", "False", reason="Removing", contains="still run")
    assert taints_on(protected, HOSTS[2])
    admin.patch(CONFIG, "cluster", health.SKIP_WAIT, SPACE)
    protected.wait(lambda: health.gone(protected), "the resource to be gone", timeout=60)
    assert not taints_on(protected, HOSTS[2])


@pytest.mark.timeout(400)
def test_upgrade_to_leases_evicts_nothing_and_updates_waiting_dpus_together(protected):
    tenant = protected.lab.tenant.admin
    created = dt.datetime.now(dt.UTC) - dt.timedelta(minutes=1)
    NetworkOperator(tenant).hosts("4.21.0")
    leases.create(tenant, HOSTS[0], created)
    assert skip_delay(protected, HOSTS[0]) == ["NoSchedule"]
    protected.wait_condition(TAINTS, "True", contains="waits for its ovnkube's update")

    def renew_updated():
        updated = [dpu for dpu, image in images(protected).items() if image == infra_image("4.21.0") and dpu in DPUS]
        for dpu in updated:
            leases.renew(tenant, HOSTS[DPUS.index(dpu)], dt.datetime.now(dt.UTC))
        return len(updated) == len(DPUS)

    for host in HOSTS[1:]:
        leases.create(tenant, host, created)
    faults.report_real_ready_time(protected.lab.infra.admin, SPACE, "ovnkube-node")
    infra(protected, "4.21.0")
    protected.wait(renew_updated, "all DPUs to be updated", timeout=120)
    assert protected.process.text().count("Its host rejects new pods until it is updated.") == 2
    protected.wait(lambda: renew_updated() and not any(taints_on(protected, each) for each in HOSTS), "no taint", 90)
