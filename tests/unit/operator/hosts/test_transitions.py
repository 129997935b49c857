"""A host is handed over and taken back, whatever interrupts the command."""

import datetime as dt
from itertools import product

import pytest

from dpu_operator.hosts.plan.changes import changes
from dpu_operator.hosts.plan.names import HOSTS_REF
from dpu_operator.kube.errors import Unreachable
from dpu_operator.model.kinds import DISRUPTION_BUDGET
from dpu_operator.plan.maintenance import taints
from tests.unit.exhaustive_cases import exhaustive_except
from tests.unit.operator.cli_runner import CONFIG
from tests.unit.operator.hosts.hand_over_world import HOST, SHOP, pod
from tests.unit.operator.hosts.unprepared_clusters import obj
from tools.lab.cluster import mco_rules
from tools.lab.hosts import workers

STATE = "dpu.openshift.io/host-state"
EVERY_TAINT = [{"operator": "Exists"}]
WITH_FUNCTION = [{"name": "web", "resources": {"requests": {"openshift.io/podvf": "1"}}}]


def actions(outcome):
    return [line for line in outcome.out.splitlines()[1:] if not line.startswith(("Waiting", "Warning"))]


def test_round_trip(world, command):
    world.tenant.put(pod("web"))
    assert actions(command.hand_over()) == [
        "Cordon and taint dpu-host-0.",
        "Evict 1 pod from dpu-host-0.",
        "Move dpu-host-0 into MachineConfigPool dpu-host, which reboots it without Open vSwitch.",
        "Cordon dpu-host-0 again.",
        f"Label dpu-host-0 {workers.NETWORK_LABEL}=, which leaves its network to dpu-0.",
        "Uncordon dpu-host-0.",
        "dpu-0 provides the network of dpu-host-0.",
    ]
    world.assert_served()
    assert world.annotations()[STATE] == "HandedOver"
    assert actions(command.take_back()) == [
        "Cordon and taint dpu-host-0.",
        f"Remove the label {workers.NETWORK_LABEL} and the annotations for its DPU from dpu-host-0.",
        "Move dpu-host-0 into MachineConfigPool worker, which reboots it with Open vSwitch.",
        "Cordon dpu-host-0 again.",
        "Uncordon dpu-host-0. Remove its taint.",
        "dpu-host-0 has its own network.",
    ]
    world.assert_own_network()
    assert world.annotations()[STATE] == "TakenBack"
    assert world.reboots == ["dpu-host", "worker"]


def test_take_back_needs_no_operator_to_remove_the_taint_of_a_failed_dpu(world, command):
    command.hand_over()
    node = world.api.get("v1/Node", HOST)
    world.api.patch(
        "v1/Node", HOST, taints.patch_body(node, {"NoExecute": dt.datetime.now(dt.UTC)}, "tenant-1/cluster")
    )
    command.take_back()
    node = world.api.get("v1/Node", HOST)
    assert (node["spec"].get("taints") or [], taints.tainted_by(node)) == ([], "")


def test_host_has_the_bgp_label_while_it_uses_its_dpu(world, command):
    def label():
        return world.api.get("v1/Node", HOST)["metadata"]["labels"].get("k8s.ovn.org/dpu-host")

    assert label() is None
    command.hand_over()
    assert label() == ""
    command.take_back()
    assert label() is None


@pytest.mark.exhaustive
def test_chassis_id_never_changes(world, command):
    seen = set()
    command.meanwhile = lambda: seen.add(world.annotations().get(workers.CHASSIS_ID))
    command.hand_over()
    command.take_back()
    assert seen == {workers.system_id(HOST)}


@pytest.mark.parametrize(
    ("release", "address"),
    [("4.20.3", '{"ipv4":"192.0.2.31/24"}'), pytest.param("4.21.0", None, marks=pytest.mark.exhaustive)],
)
def test_address_is_preset_only_for_the_old_webhook(world, command, release, address):
    world.set_release(release)
    command.hand_over()
    (patch,) = [body for _, _, body in world.tenant.writes if workers.NETWORK_LABEL in body["metadata"]["labels"]]
    assert patch["metadata"]["annotations"].get(workers.DPU_HOST_ADDR) == address


def test_take_back_needs_no_infra_cluster(served, command):
    served.operator_runs = False
    served.infra.cut(Unreachable("connection refused"))
    command.take_back("-f", CONFIG)
    served.assert_own_network()


def test_take_back_of_a_host_that_is_not_ready(served, command):
    served.tenant.remove(next(ref for ref in served.tenant.objects if ref.name.startswith("dpu-management")))
    served.settle()
    assert not mco_rules.node_ready(served.node())
    served.spec("worker-0", unschedulable=True)
    command.take_back()
    served.assert_own_network()


@pytest.mark.parametrize("writes", exhaustive_except(range(1, 6), 3))
@pytest.mark.parametrize("then", ["resume", pytest.param("reverse", marks=pytest.mark.exhaustive)])
def test_interrupted_hand_over(world, command, writes, then):
    world.tenant.put(pod("web"))
    command.interrupt_after(writes)
    command.hand_over(code=130)
    assert world.annotations()[STATE] == "HandingOver"
    world.settle()
    (command.hand_over if then == "resume" else command.take_back)()
    (world.assert_served if then == "resume" else world.assert_own_network)()


@pytest.mark.parametrize(
    ("then", "writes"),
    exhaustive_except(product(["resume", "reverse"], range(1, 5)), ("resume", 3), ("resume", 4), ("reverse", 1)),
)
def test_interrupted_take_back(served, command, writes, then):
    command.interrupt_after(writes)
    command.take_back(code=130)
    assert served.annotations()[STATE] == "TakingBack"
    served.settle()
    (command.take_back if then == "resume" else command.hand_over)()
    (served.assert_own_network if then == "resume" else served.assert_served)()


@pytest.mark.exhaustive
def test_host_with_a_pool_label_set_by_hand_is_still_drained(world, command):
    world.spec(HOST, unschedulable=True)
    world.label(HOST, **{workers.POOL_LABEL: ""})
    world.tenant.put(pod("web"))
    command.hand_over()
    assert world.evicted() == ["web"]


def test_reversal_during_the_reboot(world, command):
    command.interrupt_after(2)
    command.hand_over(code=130)
    assert world.annotations()[mco_rules.STATE] == "Working"
    command.take_back()
    world.assert_own_network()


@pytest.mark.parametrize("way", ["hand-over", pytest.param("take-back", marks=pytest.mark.exhaustive)])
def test_finished_command_changes_nothing(served, command, way):
    command.confirmed(way, HOST, code=0)
    served.spec(HOST, unschedulable=True)
    served.tenant.writes.clear()
    assert "It is still cordoned" in command.confirmed(way, HOST, code=0).out
    assert served.tenant.writes == []


def test_administrators_cordon_outlasts_both_reboots(world, command):
    world.spec(HOST, unschedulable=True)
    command.hand_over()
    world.assert_served(cordoned=True)
    command.take_back()
    world.assert_own_network(cordoned=True)


@pytest.mark.parametrize("cordoned_before", [False, pytest.param(True, marks=pytest.mark.exhaustive)])
def test_take_back_of_a_host_that_the_operator_has_drained(served, command, cordoned_before):
    served.spec(HOST, unschedulable=True)
    marks = {"drained-for": "tenant-1/cluster dpu-0", "cordoned-before": str(cordoned_before).lower()}
    served.annotate(HOST, {f"dpu.openshift.io/{name}": value for name, value in marks.items()})
    command.take_back()
    served.assert_own_network(cordoned=cordoned_before)


def test_older_command_yields_to_an_opposite_one(world, command):
    def take_over():
        if world.annotations().get(STATE) == "HandingOver":
            world.annotate(HOST, {STATE: "TakingBack"})

    command.meanwhile = take_over
    world.tenant.put(pod("web"))
    assert "Another command has reversed the direction" in command.hand_over(code=3).err
    assert world.annotations()[STATE] == "TakingBack"
    assert world.reboots == []


def test_newer_command_continues_if_the_older_one_finishes_first(served, command):
    served.annotate(HOST, {STATE: "HandingOver"})

    def finish():
        if command.observations and served.annotations()[STATE] == "HandingOver":
            served.annotate(HOST, {STATE: "HandedOver"})

    command.meanwhile = finish
    command.take_back()
    served.assert_own_network()


@pytest.mark.exhaustive
def test_max_unavailable_is_left_alone(world, command):
    world.set_pool("dpu-host", maxUnavailable=10)
    assert "up to date" in command.confirmed("prepare", code=0).out
    command.hand_over()
    assert world.api.get(f"{mco_rules.PREFIX}/v1/MachineConfigPool", "dpu-host")["spec"]["maxUnavailable"] == 10


def test_daemon_set_pods_are_evicted_last(world, command):
    for each in (
        pod("virt-handler", owner="DaemonSet"),
        pod("virt-launcher", owner="VirtualMachineInstance"),
        pod("tuned", owner="DaemonSet", hostNetwork=True),
        pod("tolerant", owner="DaemonSet", tolerations=EVERY_TAINT),
    ):
        world.tenant.put(each)
    world.tenant.put(obj(DISRUPTION_BUDGET, "vm", SHOP, spec={"selector": {"matchLabels": {"app": "virt-launcher"}}}))
    assert "permission to evict pod shop/virt-launcher" in command.waits("hand-over")
    assert set(world.evicted()) == {"virt-launcher"}
    world.api.delete("policy/v1/PodDisruptionBudget", "vm", SHOP)
    command.hand_over()
    assert world.workloads() == {"tuned", "tolerant"}


def test_take_back_evicts_pods_while_they_have_a_network(served, command):
    served.tenant.put(pod("web", containers=WITH_FUNCTION))

    def check():
        assert workers.NETWORK_LABEL in served.labels() or not served.workloads()

    command.meanwhile = check
    command.take_back("--allow-stranded", "all")


def test_daemon_set_pods_are_recreated_for_the_admission_policy(bare, command):
    bare.set_release("4.23.1")
    bare.prepare()
    bare.tenant.put(pod("tolerant", owner="DaemonSet", tolerations=EVERY_TAINT))
    command.hand_over()
    assert list(bare.tenant.objects[HOSTS_REF]["data"]) == [HOST]
    assert changes(bare.plan().objects, bare.observe()[1].live) == ()
    assert bare.evicted() == ["tolerant"]
    bare.tenant.put(pod("with-function", owner="DaemonSet", tolerations=EVERY_TAINT, containers=WITH_FUNCTION))
    command.take_back()
    assert "data" not in bare.tenant.objects[HOSTS_REF]
    assert bare.evicted() == ["tolerant", "with-function"]
