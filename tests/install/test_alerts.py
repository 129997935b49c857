"""Check with promtool whether and when each alert fires, given the operator's metrics for a simulated cluster."""

import dataclasses
import re

import pytest
import yaml
from prometheus_client.parser import text_string_to_metric_families

from dpu_operator.hosts.plan.schedule import Direction, Move
from dpu_operator.hosts.plan.spec_diff import SpecDiff
from dpu_operator.hosts.plan.status_report import StatusBuilder
from dpu_operator.model.clusters import DrainPermissions, LinkState, Seen, TenantKey, Visibility
from dpu_operator.model.fields import name_of
from dpu_operator.model.hosts_settings import HostsSettings
from dpu_operator.plan.compose import with_hosts
from dpu_operator.plan.nodes.host_label import DPU_HOST_LABEL
from dpu_operator.report.metrics import Metrics, Record
from dpu_shared.node_report import CARD, State
from tests.unit.card_telemetry import UPDATE, card
from tests.unit.operator.example_world import NOW, healthy
from tests.unit.operator.plan.conditions.condition_changes import (
    MCO,
    expiring,
    first_node,
    set_release,
    untainted,
    without_machines,
)
from tests.unit.operator.plan.features.tenant_networks import with_network
from tests.unit.operator.plan.health.faults import (
    agent_silent,
    host_not_ready,
    host_ovnkube_crashes,
    patch_dpu,
    patch_host,
    pods_stuck,
    use_functions,
)
from tests.unit.operator.plan.maintenance.rebooted_dpus import pod, rebooted
from tests.unit.operator.plan.partial.fleet_events import CORDON, at
from tests.unit.operator.plan.plan_inputs import with_object
from tools.lab.stage import CHARTS
from tools.programs.promtool import promtool

RULES = yaml.safe_load((CHARTS / "monitoring/prometheusrule.yaml").read_text())["spec"]
ALERTS = {rule["alert"]: rule for group in RULES["groups"] for rule in group["rules"]}
SPACE, NAME = "dpu-network-operator", "tenant-1/cluster"
HOURS = 2
ALL = ("dpu-0", "dpu-1", "dpu-2")


@pytest.fixture
def rules(tmp_path):
    path = tmp_path / "rules.yaml"
    path.write_text(yaml.safe_dump(RULES))
    return path


def series(world, *, firmware_fails, hosts=None):
    """Yield promtool input series for HOURS hours of this state, starting at time 0."""
    nodes = {ref.name: world.live(ref) for ref in world.nodes()}
    record = Record(with_hosts(world.plan(), hosts), host={name_of(node): node for node in world.tenant.nodes}.get)
    text = Metrics(lambda: {NAME: record}, lambda: NOW, nodes.get).text().decode()
    for family in text_string_to_metric_families(text):
        for sample in family.samples:
            labels = ",".join(f'{key}="{value}"' for key, value in {**sample.labels, "namespace": SPACE}.items())
            value = sample.value - NOW.timestamp() if "timestamp" in sample.name else sample.value
            step = int(firmware_fails and sample.name == "dpu_operator_dpu_firmware_errors_total" and value > 0)
            yield {"series": f"{sample.name}{{{labels}}}", "values": f"{value}+{step}x{HOURS * 60}"}


def alerted(name, dpu):
    """Return an expected firing alert, with its annotation templates expanded."""
    labels = {} if name == "DPUOperatorDown" else {"namespace": SPACE, "resource": NAME}
    labels |= {"host" if name == "DPUHostWithoutDPU" else "dpu": dpu} if dpu else {}
    labels |= {"port": "p1"} if name == "DPUUplinkMemberDown" else {}
    literals = {
        key: re.sub(r"\{\{ \$labels\.(\w+) \}\}", lambda found: labels[found[1]], text)
        for key, text in ALERTS[name]["annotations"].items()
    }
    return {"exp_labels": labels | ALERTS[name]["labels"], "exp_annotations": literals}


def minutes(name):
    amount, unit = ALERTS[name]["for"][:-1], ALERTS[name]["for"][-1]
    return int(amount) * {"m": 1, "h": 60}[unit]


def every_node(world, **marks):
    for ref in world.nodes():
        world.edit(ref, lambda node: node["metadata"]["annotations"].update(marks))


def degraded(world):
    first_node(world, **{MCO + "state": "Degraded"})


def stalled(world):
    first_node(world, **{MCO + "currentConfig": "rendered-old", MCO + "desiredConfig": "rendered-old"})
    patch_dpu(world, CORDON, "dpu-1")


def may_not_drain(world):
    world.config["spec"]["maintenance"] = {"drainHosts": "Enabled"}
    world.tenant = dataclasses.replace(world.tenant, drain_permissions=DrainPermissions(("evict pods",)))


def without_settings(world):
    world.tenant = with_object(world.tenant, TenantKey.OVNKUBE_CONFIG, Seen(Visibility.ABSENT))


def registered_again(world):
    metadata = {"labels": {DPU_HOST_LABEL: None}, "annotations": {MCO + "currentConfig": "rendered-dpu-host-5f"}}
    patch_host(world, {"metadata": metadata})


def without_agent(world):
    first_node(world, **{"dpu.openshift.io/agent-state": ""})
    patch_dpu(world, at("metadata creationTimestamp", "2026-05-19T00:00:00Z"))


def silent_during_update(world):
    agent_silent(world)
    patch_dpu(world, at("metadata annotations", {MCO + "currentConfig": "rendered-old"}), "dpu-1")


def first_card(**state):
    return lambda world: first_node(world, **{CARD: card(**state).to_json()})


def host_down_and_nothing_offloaded(world):
    host_not_ready(world)
    first_card(flows=(4, 0))(world)


# Each scenario and its expected alerts, with the DPUs that each names ("" for the whole resource).
CASES = {
    "healthy": (lambda _: None, {}),
    "the operator is gone": (lambda _: None, {"DPUOperatorDown": ("",)}),
    "the tenant's ovnkube.conf is gone": (without_settings, {"DPUTenantDegraded": ("",)}),
    "a hand-over has failed": (lambda _: None, {"DPUHostRolloutStopped": ("",), "DPUTenantDegraded": ("",)}),
    "a hand-over is in progress": (lambda _: None, {}),
    "a host's Node was registered again": (registered_again, {"DPUNotReady": ("dpu-0",)}),
    "the tenant is unreachable": (lambda w: w.link(LinkState.DOWN), {"DPUTenantUnreachable": ("",)}),
    "the kubeconfig expires tomorrow": (expiring, {"DPUTenantCredentialsNotValid": ("",)}),
    "the tenant has a primary network": (with_network, {"DPUTenantFeatureBreaksHosts": ("",)}),
    "a machine is degraded": (degraded, {"DPUMachineConfigNotApplied": ("",)}),
    "a DPU has no taint": (untainted, {"DPUSystemPodsNotPlaced": ("",)}),
    "the pool is being updated": (lambda w: first_node(w, **{MCO + "currentConfig": "rendered-old"}), {}),
    "the pool is empty": (without_machines, {"DPUHostWithoutDPU": ("dpu-host-0", "dpu-host-1", "dpu-host-2")}),
    "a cordoned DPU stalls the pool": (stalled, {"DPUMachineConfigNotApplied": ("",)}),
    "a host waits for its hand-over": (lambda w: patch_host(w, at("metadata labels", {DPU_HOST_LABEL: None})), {}),
    "a host stays NotReady": (host_not_ready, {"DPUNotReady": ("dpu-0",)}),
    "the agents are not allowed to run a step": (lambda w: w.agents(State.BLOCKED), {"DPUNotReady": ALL}),
    "a DPU has no host": (
        lambda w: first_node(w, **{"dpu.openshift.io/tenant-node": ""}),
        {"DPUNotMapped": ("dpu-0",), "DPUHostWithoutDPU": ("dpu-host-0",)},
    ),
    "a DPU has no agent": (without_agent, {"DPUAgentSilent": ("dpu-0",)}),
    "an agent falls silent": (agent_silent, {"DPUAgentSilent": ("dpu-0",)}),
    "an agent falls silent while the pool is updated": (silent_during_update, {"DPUAgentSilent": ("dpu-0",)}),
    "a host's ovnkube crashes": (host_ovnkube_crashes, {"DPUNotReady": ("dpu-0",)}),
    "new pods are stuck": (pods_stuck, {"DPUHostPodsStuck": ("dpu-0",)}),
    "one workload is stuck": (lambda w: pods_stuck(w, ["web"]), {"DPUHostPodsStuck": ("dpu-0",)}),
    "hosts need a drain that is not permitted": (may_not_drain, {"DPUHostDrainStuck": ("",)}),
    "a DPU rebooted while its host had pods": (
        lambda w: rebooted(w, {"dpu-host-0": (pod("web"),), "dpu-host-1": (), "dpu-host-2": ()}),
        {"DPUHostPodsCutOff": ("dpu-0",)},
    ),
    "two hosts can't take the pods of a third": (lambda w: use_functions(w, 5), {"DPUHostsLackSpareFunctions": ("",)}),
    "two hosts can take the pods of a third": (lambda w: use_functions(w, 4), {}),
    "there is no image of the release": (lambda w: set_release(w, "4.20.9"), {"DPUVersionSkew": ("",)}),
    "an uplink is down": (first_card(link="no carrier", flows=(0, 0)), {"DPUUplinkDown": ("dpu-0",)}),
    "a health reporter is in error": (first_card(fatal=True), {"DPUCardUnhealthy": ("dpu-0",)}),
    "a recovery hangs": (first_card(silent=True), {"DPUCardUnhealthy": ("dpu-0",)}),
    "the firmware keeps failing": (first_card(fw_errors=1), {"DPUCardUnhealthy": ("dpu-0",)}),
    "the firmware failed long ago": (first_card(fw_errors=1), {}),
    "a bond has lost a member": (first_card(p1="no carrier"), {"DPUUplinkMemberDown": ("dpu-0",)}),
    "a port has left the bond": (first_card(p1="not in the bond"), {"DPUUplinkMemberDown": ("dpu-0",)}),
    "a member has no LACP partner": (first_card(p1="no LACP partner"), {"DPUUplinkMemberDown": ("dpu-0",)}),
    "a bond has lost both members": (first_card(link="no carrier", p1="no carrier"), {"DPUUplinkDown": ("dpu-0",)}),
    "a bond is whole, and both directions are offloaded": (first_card(p1="up", outbound=(9, 1)), {}),
    "one direction is not offloaded": (first_card(outbound=(9, 0)), {"DPUTrafficNotOffloaded": ("dpu-0",)}),
    "one direction is idle": (first_card(outbound=(0, 0)), {}),
    "an older agent counts no offloaded flow": (first_card(flows=(40, 0)), {"DPUTrafficNotOffloaded": ("dpu-0",)}),
    "only the DPU's own flows are left": (host_down_and_nothing_offloaded, {"DPUNotReady": ("dpu-0",)}),
    "offload is disabled, and a firmware update waits": (first_card(flows=None, stored=UPDATE), {}),
}


ROLLOUTS = {
    case: StatusBuilder(
        SpecDiff(HostsSettings(), (Move("dpu-host-0", Direction.HAND_OVER, under_way=True, failure=failure),))
    ).report()
    for case, failure in (("a hand-over has failed", "No traffic."), ("a hand-over is in progress", ""))
}


@pytest.mark.parametrize("case", CASES)
def test_alert_fires_only_after_its_delay(case, rules, tmp_path):
    scenario, expected = CASES[case]
    world = healthy()
    every_node(world, **{CARD: card().to_json()})
    scenario(world)
    if expected and world.condition("Degraded").status == "True":
        expected = {**expected, "DPUTenantDegraded": ("",)}
    scraped = series(world, firmware_fails=case == "the firmware keeps failing", hosts=ROLLOUTS.get(case))
    evaluations = [
        {"eval_time": f"{minute}m", "alertname": name, "exp_alerts": [alerted(name, dpu) for dpu in dpus]}
        for name in ALERTS
        for minute, dpus in ((minutes(name) - 1, ()), (HOURS * 60, expected.get(name, ())))
        if minute >= 0
    ]
    test = {
        "interval": "1m",
        "input_series": [] if case == "the operator is gone" else list(scraped),
        "alert_rule_test": evaluations,
    }
    (tmp_path / "test.yaml").write_text(yaml.safe_dump({"rule_files": [str(rules)], "tests": [test]}))
    result = promtool("test", "rules", tmp_path / "test.yaml")
    assert result.returncode == 0, result.stdout


def test_every_alert_has_a_firing_case():
    assert {name for _, expected in CASES.values() for name in expected} == set(ALERTS)


def test_rules_pass_promtool_lint(rules):
    result = promtool("check", "rules", "--lint=all", "--lint-fatal", rules)
    assert result.returncode == 0, result.stdout
