"""Each thing that a host's network depends on fails in turn. `explain`, the exit codes and an alert must show it.

Both API servers, their controllers and schedulers, and Prometheus are real, and the kubelets are simulated. Grace
periods are skipped by backdating the objects. The alerts are the shipped ones with shorter delays, which
`test_alerts.py` checks. The taints are tested in real time, and `pytest -s` prints how long each took.
"""

import contextlib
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
from dpu_operator.model.objects import TENANT_NODE_ANNOTATION, UNSERVED_TAINT
from tests.cluster import health, monitoring
from tests.cluster.agent_reports import report
from tests.cluster.tokens import dpus_revoked
from tests.unit.agent import example_machines
from tests.unit.card_telemetry import card
from tools.lab.cluster import audit, mco_rules
from tools.lab.cluster.client import annotations_of, name_of, namespace_of
from tools.lab.hosts import leases
from tools.lab.kubelets import faults, simulated_nodes
from tools.lab.kubelets.runner import start_kubelets, stop_kubelets
from tools.lab.lab import DPUS
from tools.lab.stage import CONFIG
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
    seen = example_machines.healthy()
    netdevs = tuple(replace(each, operstate="down") if each.name == "p0" else each for each in seen.netdevs)
    found = verdict(plan(replace(seen, netdevs=netdevs)))
    report(stage, DPU, found.state, found.message, card=card(link="no carrier"), cuts_host_off=found.cuts_host_off)


def lose_tenant(stage):
    report(stage, DPU, tenant_api="The connection timed out.")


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
    "Lease": Fault(
        lambda s: leases.renew(s.lab.tenant.admin, HOST, an_hour_ago()),
        (f"Lease ovn-dpu-{HOST} has expired",), "DPUNotReady", {"dpu": DPU},
    ),
    "path from the DPU to the tenant": Fault(lose_tenant, ("can't be used from there",), "DPUNotReady", {"dpu": DPU}),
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
    tenant.start_controller_manager("daemonset-controller,taint-eviction-controller")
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


def repair_machines(stage):
    infra, tenant = stage.lab.infra.admin, stage.lab.tenant.admin
    node = simulated_nodes.dpu_node(DPU, "198.51.100.32")
    node["metadata"]["annotations"][TENANT_NODE_ANNOTATION] = HOST
    simulated_nodes.add_nodes(infra, [node])
    faults.set_node_ready(infra, DPU, ready=True)
    for admin in (infra, tenant):
        for pod in (each for each in admin.list("v1/Pod") if faults.FAIL in annotations_of(each)):
            admin.delete("v1/Pod", name_of(pod), namespace_of(pod), grace=0)


def repair(stage):
    repair_machines(stage)
    stage.lab.tenant.admin.delete(leases.LEASE, f"ovn-dpu-{HOST}", NAMESPACE)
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


def effects(stage):
    taints = stage.lab.tenant.admin.get("v1/Node", HOST)["spec"].get("taints") or []
    return [taint["effect"] for taint in taints if taint["key"] == UNSERVED_TAINT]


def schedule(stage, name):
    """Create a pod for any host that prefers HOST, and return its node."""
    admin, term = stage.lab.tenant.admin, {"key": "metadata.name", "operator": "In", "values": [HOST]}
    preferred = [{"weight": 100, "preference": {"matchFields": [term]}}]
    spec = {
        "containers": [{"name": "web", "image": "web"}],
        "nodeSelector": {"network.operator.openshift.io/dpu-host": ""},
        "affinity": {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": preferred}},
    }
    admin.apply({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default", "namespace": "default"}})
    admin.create({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": "default"}, "spec": spec})
    return eventually(lambda: admin.get("v1/Pod", name, "default")["spec"].get("nodeName"), f"a node for pod {name}")


@contextlib.contextmanager
def tainting(stage, *, has_leases=True, **maintenance):
    """Enable the taints, and yield the stand-in that renews the Leases."""
    infra, tenant = stage.lab.infra.admin, stage.lab.tenant.admin
    stage.lab.credentials.install(taints=True)
    infra.patch(CONFIG, "cluster", {"spec": {"maintenance": {"taintHosts": "Enabled", **maintenance}}}, "tenant-1")
    for dpu in DPUS:
        report(stage, dpu)
    stage.wait_condition("HostTaintsApplied", "True", reason="NoTaint", timeout=90)
    try:
        with leases.LeaseRenewals(infra, tenant, dict(zip(DPUS, HOSTS, strict=True)) if has_leases else {}) as renewals:
            if has_leases:
                wait_for_poll_of_leases(stage)
            yield renewals
    finally:
        for pod in tenant.list("v1/Pod", "default"):
            tenant.delete("v1/Pod", name_of(pod), "default", grace=0)
        repair(stage)
        stage.lab.credentials.install()


def wait_for_poll_of_leases(stage):
    """Until its next poll, the operator treats the hosts as having no Leases."""
    since = audit.now()

    def has_polled():
        requests = audit.requests(stage.lab.tenant.audit_log, since=since)
        return any((each.verb, each.resource) == ("list", "leases") for each in requests)

    stage.wait(has_polled, "the operator to read the Leases", 60)


def seconds_until(stage, wanted, timeout):
    began = time.monotonic()
    stage.wait(lambda: effects(stage) == wanted, f"the effects {wanted}", timeout)
    return round(time.monotonic() - began, 1)


DPU_FAULTS = {
    "path to the tenant": lambda _, renewals: renewals.cut_off.add(DPU),
    "path to the tenant, without Leases": lambda stage, _: lose_tenant(stage),
    "uplink": lambda stage, _: pull_cable(stage),
    "ovnkube": lambda stage, _: crash(stage.lab.infra.admin, "tenant-1", "ovnkube-node", DPU),
    "power": lambda stage, _: faults.set_node_ready(stage.lab.infra.admin, DPU, ready=False),
    "power, without Leases": lambda stage, _: faults.set_node_ready(stage.lab.infra.admin, DPU, ready=False),
    "Node": lambda stage, _: stage.lab.infra.admin.delete("v1/Node", DPU),
}


@pytest.mark.timeout(600)
@pytest.mark.parametrize("name", DPU_FAULTS)
def test_new_pods_avoid_the_host_of_a_failed_dpu(tenant_with_daemon_sets, stage, name):
    with tainting(stage, has_leases="without Leases" not in name) as renewals:
        assert schedule(stage, "before") == HOST
        DPU_FAULTS[name](stage, renewals)
        # An operator that has only just connected waits for 90 s, and the Lease lasts for 40.
        until_taint = seconds_until(stage, ["NoSchedule"], 100)
        assert schedule(stage, "during") in set(HOSTS) - {HOST}
        renewals.cut_off.clear()
        repair_machines(stage)
        report(stage, DPU)
        until_removal = seconds_until(stage, [], 120)
        assert schedule(stage, "after") == HOST
        assert stage.lab.tenant.admin.get("v1/Pod", "before", "default")["spec"]["nodeName"] == HOST
    print(f"{name}: {until_taint} s until the taint, {until_removal} s until its removal")


@pytest.mark.timeout(900)
def test_pods_are_evicted_after_the_delay_and_a_restart(tenant_with_daemon_sets, stage):
    infra, tenant = stage.lab.infra.admin, stage.lab.tenant.admin
    with tainting(stage, evictAfterSeconds=120):
        assert schedule(stage, "web") == HOST
        pull_cable(stage)
        seconds_until(stage, ["NoSchedule"], 100)
        stage.process.terminate()
        stage.process.start()
        # The DPU's pod may be new, which spares its host for ten minutes.
        assert seconds_until(stage, ["NoSchedule", "NoExecute"], 660) > 100
        stage.wait(lambda: not tenant.find("v1/Pod", "web", "default"), "the pod to be evicted")
        assert tenant.list("v1/Pod", NAMESPACE, fields=f"spec.nodeName={HOST}")
        infra.patch(CONFIG, "cluster", {"spec": {"maintenance": {"taintHosts": "Disabled"}}}, "tenant-1")
        seconds_until(stage, [], 30)
