"""Faults under a churn of short Jobs. `recreatePods` is off, and finished pods stay until the site works again.

With `-s`, each test prints its times.
"""

import functools
import time

import pytest

from tests.install.earlier_releases import Release
from tests.nodes.node_images import REGISTRY
from tests.nodes.node_site import DPU, HOST
from tests.pod_path.lab import card, traffic, workloads
from tests.pod_path.lab.traffic import ON_HOST, ON_WORKER
from tools.lab.cluster.client import is_ready, name_of

pytestmark = [pytest.mark.usefixtures("served"), pytest.mark.timeout(1800)]

RECOVERY_SECONDS = 180
HEAD_START_SECONDS = 60
"""How long the first machine runs before the second returns."""
FREE_FUNCTIONS = len(card.FUNCTIONS) - 2
"""One function is the host's own, and one belongs to the server that ran before the fault."""
NEW = "new"


@pytest.fixture(autouse=True)
def cleanup(site):
    yield
    for machine in (site.dpu, site.host):
        if not machine.running:
            machine.boot()
    workloads.remove(site, NEW)
    workloads.remove(site, ON_HOST)
    delete_finished_pods(site)


def new_pods_with_traffic(site):
    return sum(traffic.has_traffic(site, pod) for pod in workloads.running(site, NEW))


def assert_recovers(site, name, fault):
    """Cause a fault while a Job runs, and measure from the moment at which `fault` returns."""
    with workloads.churn(site, ON_WORKER, seconds=8):
        site.wait(lambda: workloads.job_pods(site, "status.phase=Running"), "a running Job")
        fault()
        back = time.monotonic()
        workloads.deploy(site, NEW, HOST)
        site.wait(lambda: new_pods_with_traffic(site), "a new pod with traffic")
        first = time.monotonic() - back
    workloads.deploy(site, NEW, HOST, replicas=FREE_FUNCTIONS)
    site.wait(lambda: new_pods_with_traffic(site) == FREE_FUNCTIONS, "traffic on every free function")
    every = time.monotonic() - back
    print(f"{name}: a new pod had traffic after {first:.0f} s, and every free function after {every:.0f} s")
    assert every < RECOVERY_SECONDS
    site.wait_dpu_pod()


def power_cut(site, first, second=None):
    """Cut the power of one or two machines until the tenant has noticed, and boot them in this order."""
    first.cut_power()
    if second:
        second.cut_power()
    site.wait(lambda: not is_ready(site.tenant.get("v1/Node", HOST)), "the host to be NotReady")
    first.boot()
    if second:
        time.sleep(HEAD_START_SECONDS)
        second.boot()


def delete_finished_pods(site):
    site.kubectl("delete", "pod", "--field-selector=status.phase!=Pending,status.phase!=Running")


def assert_rejected_and_replaced(site, pod):
    traffic.check(site, "with the replacement of the rejected pod")
    status = site.tenant.get("v1/Pod", name_of(pod), workloads.SHOP)["status"]
    assert (status["phase"], status["reason"]) == ("Failed", "UnexpectedAdmissionError")

    # The site works again, but the operator still advises the deletion of the finished pods.
    site.wait_condition("HostPodsConnected", "False", contains=name_of(pod), timeout=300)
    delete_finished_pods(site)
    site.wait_ready()


def test_replacement_of_the_dpus_pod(site):
    def replace_pod():
        jobs = {name_of(pod) for pod in workloads.job_pods(site, "status.phase=Running")}
        with site.dpu_pod_stopped():
            site.wait(lambda: jobs.isdisjoint(map(name_of, workloads.unfinished_jobs(site))), "the Job to finish")

    with traffic.uninterrupted(site):
        assert_recovers(site, "replacement of the DPU's pod", replace_pod)


def test_upgrade_of_the_operator(site, tmp_path):
    def install(digest):
        (before,) = site.pods("ovnkube-node")
        site.upgrade("--wait", f"--set=images.operator={REGISTRY}/dpu-operator@{digest}")
        site.wait(
            lambda: name_of(before) not in map(name_of, site.pods("ovnkube-node")), "the DPU's pod to be replaced"
        )

    earlier = Release.unpack("0.4.0", tmp_path / "release")
    install(site.images.operator_of_release(site.lab.registry, earlier))
    site.wait_dpu_pod()
    upgrade = functools.partial(install, site.images.operator(site.lab.registry))
    with traffic.uninterrupted(site):
        assert_recovers(site, "upgrade of the operator", upgrade)


def test_crash_of_the_host(site):
    def crash():
        site.host.cut_power()
        site.host.boot()

    before = traffic.server(site, ON_HOST)
    assert_recovers(site, "crash of the host", crash)
    assert_rejected_and_replaced(site, before)


@pytest.mark.parametrize("order", [(HOST,), (DPU, HOST), (HOST, DPU)], ids=" then ".join)
def test_power_cut_of_the_host(site, order):
    before = traffic.server(site, ON_HOST)
    machines = [site.lab.nodes[name] for name in order]
    assert_recovers(site, f"power cut of {' then '.join(order)}", lambda: power_cut(site, *machines))
    assert_rejected_and_replaced(site, before)


def test_power_cut_of_the_dpu(site):
    before = traffic.server(site, ON_HOST)
    assert_recovers(site, f"power cut of {DPU}", lambda: power_cut(site, site.dpu))

    # The pod keeps running, but has lost its function.
    assert not traffic.has_traffic(site, before)
    site.wait_condition("HostPodsConnected", "False", contains=name_of(before))
    traffic.check_new_pod(site, "after the deletion of that pod")
    delete_finished_pods(site)
    site.wait_ready()
