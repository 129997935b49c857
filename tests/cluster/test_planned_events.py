"""During a drain, a reboot, a rollout and a hand-over, none of the shipped alerts even becomes pending."""

import contextlib
import datetime as dt
import math
import re
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from dpu_operator import cli
from dpu_shared.node_report import State
from dpu_shared.steps import Disruption
from tests.cluster import health, host_drains, infra_release, monitoring
from tests.cluster.agent_reports import report
from tests.cluster.host_drains import drains
from tests.cluster.hosts_command import apply_change_when_permitted, hosts, tenant
from tools.lab.kubelets import faults
from tools.lab.lab import DPUS
from tools.lab.stage import CONFIG, config
from tools.lab.tenant.credentials import HOSTS
from tools.programs.waiting import eventually

__all__ = ["drains", "hosts", "tenant"]

pytestmark = pytest.mark.long

DPU, HOST = DPUS[1], HOSTS[1]
FAILURE = re.compile(r"(?im)\berror|\bfail|exited|^broken|cause:|RebootRequired|NotReady")


@pytest.fixture
def tenant_with_controllers(running_lab):
    """As in `test_maintenance.py`, but for one test, because the hand-over brings its own controllers."""
    with host_drains.controllers_in(running_lab.tenant):
        yield


@contextlib.contextmanager
def no_alerts(stage, folder):
    """Yield a function that waits until Prometheus has evaluated the alerts for the current state."""
    with monitoring.monitored(stage, folder) as server:

        def evaluated():
            query = "count_over_time(dpu_operator_info[{}s]) >= 3"
            since = time.monotonic()
            eventually(lambda: server.now(query.format(max(int(time.monotonic() - since), 1)), time.time()), "scrapes")

        monitoring.wait_until_quiet(server)
        began = time.time()
        yield evaluated
        evaluated()
        seen = server.now(f"count_over_time(ALERTS[{math.floor(time.time() - began)}s])", time.time())
        assert [each["metric"] for each in seen] == []


def reboot(stage, evaluated):
    """The DPU is down for six minutes, as far as its agent's last report shows, and its host is NotReady meanwhile."""
    nodes = ((stage.lab.infra.admin, DPU), (stage.lab.tenant.admin, HOST))
    try:
        for admin, node in nodes:
            faults.set_node_ready(admin, node, ready=False)
        stage.wait_condition("OvnKubeReady", "False", reason="DpuAway")
        report(stage, DPU, time=dt.datetime.now(dt.UTC) - dt.timedelta(minutes=6), version="down")
        stage.wait_condition("HostsConfigured", "False", reason="StaleReport")
        evaluated()
    finally:
        for admin, node in nodes:
            faults.set_node_ready(admin, node, ready=True)
    evaluated()
    host_drains.dpu_returns(stage, DPU)


def test_reboot_is_silent(drains, tmp_path):
    with no_alerts(drains, tmp_path) as evaluated:
        reboot(drains, evaluated)
        drains.wait(lambda: drains.resource()["status"]["state"] == "Ready", "the resource to be Ready")


def test_drain_is_silent(drains, tmp_path):
    host_drains.run_pod(drains, HOST)
    with no_alerts(drains, tmp_path) as evaluated:
        draining = host_drains.drain(drains, DPU)
        output, _ = draining.communicate(timeout=60)
        assert draining.returncode == 0, output.decode()
        reboot(drains, evaluated)
        drains.wait_condition("HostDrainProceeds", "True", reason="NoDrain")


def test_rollouts_of_the_pool_and_of_ovnkube_are_silent(stage, tmp_path):
    admin, image = stage.lab.infra.admin, infra_release.infra_image("4.20.9")
    for dpu in DPUS:
        report(stage, dpu)
    with no_alerts(stage, tmp_path) as evaluated:
        stage.lab.mco.stall("dpu")
        health.set_rolling(stage)
        stage.wait_condition("MachineConfigApplied", "False", reason="Updating")
        evaluated()
        stage.lab.mco.resume()
        stage.wait_condition("MachineConfigApplied", "True")
        faults.hold(admin, "tenant-1", "ovnkube-node")
        admin.patch(CONFIG, "cluster", {"spec": {"ovnKubeImage": image}}, "tenant-1")
        stage.wait(lambda: image in infra_release.images(stage).values(), "the first DPU to be updated")
        evaluated()
        faults.release(admin, "tenant-1", "ovnkube-node")
        stage.wait(lambda: infra_release.images(stage) == dict.fromkeys(DPUS, image), "all DPUs to be updated", 60)
        stage.wait_condition("OvnKubeReady", "True")


def test_hand_over_is_silent_and_reads_like_no_failure(idle, hosts, tmp_path, capsys):
    stage, kubeconfig = idle, f"--kubeconfig={idle.lab.infra.admin_kubeconfig}"
    stage.process.start()
    stage.lab.infra.admin.create(config())
    stage.wait_condition("MachineConfigApplied", "True")
    for dpu in DPUS:
        report(stage, dpu, State.REBOOT_REQUIRED, "The eswitch is in legacy mode.", waits_for=Disruption.LINK_FLAP)
    stage.wait_condition("HostsConfigured", "False", reason="WaitingForHandOver")
    stage.wait_condition("OvnKubeReady", "False", reason="WaitingForHandOver")
    with no_alerts(stage, tmp_path / "prometheus"), ThreadPoolExecutor() as background:
        codes = cli.main(["status", kubeconfig]), cli.main(["explain", HOST, kubeconfig])
        waiting = "".join(capsys.readouterr())
        assert (codes, FAILURE.findall(waiting)) == ((0, 0), []), waiting
        assert hosts("prepare")[0] == 0
        agent = background.submit(apply_change_when_permitted, stage, DPU, HOST)
        code, output = hosts("hand-over", HOST, "--timeout=2m")
        agent.result()
        assert (code, FAILURE.findall(output)) == (0, []), output
    print(waiting, output)
