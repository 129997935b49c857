"""Each thing that a host's network depends on fails in turn. `explain`, the exit codes and an alert must show it.

Both API servers, their DaemonSet controllers and Prometheus are real, and the kubelets are simulated. Grace periods are
skipped by backdating the objects. The alerts are the shipped ones with shorter delays, which `test_alerts.py` checks.
"""

import datetime as dt
import json
import time
from dataclasses import replace
from typing import NamedTuple

import pytest

from dpu_agent.plan.compose import plan
from dpu_agent.plan.verdict import verdict
from dpu_operator import cli
from dpu_operator.kube.leader import PLACE
from tests.cluster import health, monitoring
from tests.cluster.test_conditions import report
from tests.cluster.test_root_cause import dpus_revoked
from tests.unit.agent import worlds
from tests.unit.cards import card
from tools.lab.cluster import mco_rules
from tools.lab.cluster.client import annotations_of, name_of, namespace_of
from tools.lab.kubelets import faults, simulated_nodes
from tools.lab.kubelets.runner import start_kubelets, stop_kubelets
from tools.lab.lab import DPUS
from tools.lab.tenant.credentials import HOSTS
from tools.lab.tenant.tenant import NAMESPACE
from tools.programs.waiting import eventually

pytestmark = pytest.mark.long

DPU, HOST = DPUS[1], HOSTS[1]
CRASH = "F1229 12:00:00.000000 7 ovnkube.go:137] failed to run ovnkube: out of cheese"
RESOURCE = {"resource": "tenant-1/cluster"}


def an_hour_ago():
    return dt.datetime.now(dt.UTC) - dt.timedelta(hours=1)


def backdate(admin, node):
    """Let a Node have had its conditions for an hour."""
    since = {"lastTransitionTime": f"{an_hour_ago():%Y-%m-%dT%H:%M:%SZ}"}
    conditions = [each | since for each in admin.get("v1/Node", node)["status"]["conditions"]]
    admin.patch("v1/Node", node, {"status": {"conditions": conditions}}, subresource="status")


def switch_off(admin, node):
    faults.set_node_ready(admin, node, ready=False)
    backdate(admin, node)


def crash(admin, namespace, app, node):
    (pod,) = admin.list("v1/Pod", namespace, labels=f"app={app}", fields=f"spec.nodeName={node}")
    admin.patch("v1/Pod", name_of(pod), {"metadata": {"annotations": {faults.FAIL: CRASH}}}, namespace)


def kill_operator(stage):
    stage.process.kill()
    renewed = {"spec": {"renewTime": f"{an_hour_ago():%Y-%m-%dT%H:%M:%S.%fZ}"}}
    stage.lab.infra.admin.patch("coordination.k8s.io/v1/Lease", PLACE.name, renewed, PLACE.namespace)


def switch_off_dpu(stage):
    """Its agent falls silent, and its host loses its network."""
    switch_off(stage.lab.infra.admin, DPU)
    report(stage, DPU, time=an_hour_ago())
    switch_off(stage.lab.tenant.admin, HOST)


def pull_cable(stage):
    """Report what the real agent concludes from an uplink without a link."""
    seen = worlds.healthy()
    netdevs = tuple(replace(each, operstate="down") if each.name == "p0" else each for each in seen.netdevs)
    found = verdict(plan(replace(seen, netdevs=netdevs)))
    report(stage, DPU, found.state, found.message, card=card(link="no carrier"))


def register_host_again(stage):
    """The new Node has only what the kubelet and the machine-config-daemon write."""
    admin = stage.lab.tenant.admin
    labels = admin.get("v1/Node", HOST)["metadata"]["labels"]
    admin.delete("v1/Node", HOST)
    metadata = {
        "name": HOST,
        "labels": {key: value for key, value in labels.items() if key.startswith("kubernetes.io/")},
        "annotations": {mco_rules.CURRENT: "rendered-dpu-host-5f", faults.NOT_READY: "true"},
    }
    admin.create({"apiVersion": "v1", "kind": "Node", "metadata": metadata})


class Fault(NamedTuple):
    """How to cause a fault, a part of each cause that `explain` must print, and an alert with some of its labels."""

    harm: object
    causes: tuple[str, ...]
    alert: str
    labels: dict
    code: int = 3


FAULTS = {
    "operator stopped": Fault(lambda s: s.process.terminate(), ("No operator is running",), "DPUOperatorDown", {}),
    "operator killed": Fault(kill_operator, ("No operator is running",), "DPUOperatorDown", {}),
    "agent": Fault(
        lambda s: report(s, DPU, time=an_hour_ago(), version="dead"),
        ("its agent has not reported for an hour",), "DPUAgentSilent", {"dpu": DPU},
    ),
    "DPU": Fault(switch_off_dpu, (f"Node {DPU} is not Ready",), "DPUNotReady", {"dpu": DPU}),
    "uplink": Fault(pull_cable, ("p0",), "DPUUplinkDown", {"dpu": DPU}),
    "ovnkube on the DPU": Fault(
        lambda s: crash(s.lab.infra.admin, "tenant-1", "ovnkube-node", DPU),
        ("out of cheese",), "DPUNotReady", {"dpu": DPU},
    ),
    "ovnkube on the host": Fault(
        lambda s: crash(s.lab.tenant.admin, NAMESPACE, "ovnkube-node-dpu-host", HOST),
        (f"on {HOST} is not ready, and has exited",), "DPUNotReady", {"dpu": DPU},
    ),
    "host": Fault(
        lambda s: switch_off(s.lab.tenant.admin, HOST), (f"Node {HOST} is not Ready",), "DPUNotReady", {"dpu": DPU}
    ),
    "DPU's Node": Fault(
        lambda s: s.lab.infra.admin.delete("v1/Node", DPU),
        (f"No DPU serves the tenant's node {HOST}",), "DPUHostWithoutDPU", {"host": HOST},
    ),
    "host's Node": Fault(
        lambda s: s.lab.tenant.admin.delete("v1/Node", HOST), (HOST,), "DPUNotMapped", {"dpu": DPU}
    ),
    "host's Node registered again": Fault(
        register_host_again, ("runs without Open vSwitch",), "DPUNotReady", {"dpu": DPU}
    ),
    "operator's credential": Fault(
        lambda s: s.lab.credentials.revoke(),
        ("is rejected by the tenant's API server",), "DPUTenantCredentialsNotValid", RESOURCE,
    ),
    "DPUs' credential": Fault(dpus_revoked, ("The DPUs' credential",), "DPUTenantCredentialsNotValid", RESOURCE),
    "DPUs' credential, and the DPU": Fault(
        lambda s: (dpus_revoked(s), switch_off_dpu(s)),
        ("The DPUs' credential", f"Node {DPU} is not Ready"), "DPUNotReady", {"dpu": DPU},
    ),
    "tenant's API server": Fault(
        lambda s: s.lab.tenant.network().set("cut"), ("connection refused",), "DPUTenantUnreachable", RESOURCE
    ),
    "infra's API server": Fault(
        lambda s: s.lab.infra.network().set("cut"), ("connection refused",), "DPUOperatorDown", {}, code=1
    ),
}  # fmt: skip
BY_DPU = ("host's Node", "operator's credential", "tenant's API server")
"""Faults after which only the DPU's name is sure to select the record."""


@pytest.fixture(scope="module")
def tenant_with_daemon_sets(running_lab):
    tenant = running_lab.tenant
    tenant.start_controller_manager("daemonset-controller")
    tenant.start_scheduler()
    start_kubelets(tenant, all_nodes=True)
    yield
    stop_kubelets(tenant)
    for program in ("kube-scheduler", "kube-controller-manager"):
        tenant.stop_program(program)
    for pod in tenant.admin.list("v1/Pod"):
        tenant.admin.delete("v1/Pod", name_of(pod), namespace_of(pod), grace=0)


@pytest.fixture(scope="module")
def prometheus(installed, tmp_path_factory):
    with monitoring.monitored(installed, tmp_path_factory.mktemp("prometheus"), faster=200) as server:
        yield server


def repair(stage):
    infra, tenant = stage.lab.infra.admin, stage.lab.tenant.admin
    simulated_nodes.add_nodes(infra, [simulated_nodes.dpu_node(DPU, "198.51.100.32")])
    faults.set_node_ready(infra, DPU, ready=True)
    for admin in (infra, tenant):
        for pod in (each for each in admin.list("v1/Pod") if faults.FAIL in annotations_of(each)):
            admin.delete("v1/Pod", name_of(pod), namespace_of(pod), grace=0)
    health.repair(stage)
    health.start_and_wait(stage)


def run(stage, capsys, *arguments):
    code = cli.main([*arguments, "--kubeconfig", str(stage.lab.infra.admin_kubeconfig)])
    return code, *capsys.readouterr()


def wait_until_healthy(stage, prometheus, capsys):
    for dpu in DPUS:
        report(stage, dpu, card=card(outbound=(9, 9)))
    eventually(
        lambda: run(stage, capsys, "status")[0] == run(stage, capsys, "explain", HOST)[0] == 0,
        "both commands to exit with 0",
        timeout=60,
        on_timeout=lambda: str(run(stage, capsys, "status", "-o", "wide")),
    )
    monitoring.wait_until_quiet(prometheus)


@pytest.mark.parametrize("name", FAULTS)
def test_fault_is_explained_raises_an_alert_and_clears(tenant_with_daemon_sets, stage, prometheus, capsys, name):
    fault = FAULTS[name]

    def causes():
        code, out, err = run(stage, capsys, "explain", DPU if name in BY_DPU else HOST, "-o", "json")
        return code, [each["message"] for each in json.loads(out)["causes"]] if out else [err]

    def is_explained():
        code, found = causes()
        return (code, len(found)) == (fault.code, len(fault.causes)) and all(map(str.count, found, fault.causes))

    def firing():
        return [each["metric"] for each in prometheus.now('ALERTS{alertstate="firing"}', time.time())]

    wait_until_healthy(stage, prometheus, capsys)
    backdate(stage.lab.infra.admin, DPU)
    backdate(stage.lab.tenant.admin, HOST)
    try:
        fault.harm(stage)
        eventually(is_explained, f"the causes {fault.causes}", timeout=60, on_timeout=lambda: str(causes()))
        assert run(stage, capsys, "status")[0] == fault.code
        wanted = (fault.labels | {"alertname": fault.alert}).items()
        eventually(
            lambda: any(wanted <= each.items() for each in firing()),
            f"the alert {fault.alert}",
            timeout=150,
            on_timeout=lambda: str(firing()),
        )
        assert {each.get("dpu", DPU) for each in firing()} == {DPU}
    finally:
        repair(stage)
    wait_until_healthy(stage, prometheus, capsys)
