"""No transition leaves a workload without a node or a network, unless the administrator has accepted that."""

import pytest

from dpu_operator.hosts import transition
from dpu_operator.hosts.plan.virtual_functions import NAMESPACE_LABEL, TOLERATION
from dpu_operator.kube.errors import ApiError
from dpu_operator.model.kinds import (
    CRON_JOB,
    DAEMON_SET,
    DEPLOYMENT,
    DISRUPTION_BUDGET,
    INFRASTRUCTURE,
    MACHINE_CONFIG,
    NAMESPACE,
    NETWORK_ATTACHMENT,
    NETWORK_CONFIG_POLICY,
    NETWORK_STATE,
    REPLICA_SET,
    VOLUME,
    VOLUME_CLAIM,
)
from tests.unit.exhaustive_cases import exhaustive_except
from tests.unit.operator.hosts.check_findings import findings
from tests.unit.operator.hosts.hand_over_world import HOST, SHOP, pod
from tests.unit.operator.hosts.unprepared_clusters import HOSTS, obj
from tests.unit.operator.hosts.web_workload import deploy, leave_pending, replica, workload
from tools.lab.hosts.workers import NETWORK_LABEL

ALL = ("hand-over", "--all")
HOSTNAME = "kubernetes.io/hostname"
HERE = {HOSTNAME: HOST}
EVERYTHING = [{"operator": "Exists"}]
APART = {
    "podAntiAffinity": {
        "requiredDuringSchedulingIgnoredDuringExecution": [
            {"labelSelector": {"matchLabels": {"app": "web"}}, "topologyKey": HOSTNAME}
        ]
    }
}


def requesting(resource):
    return [{"name": "web", "resources": {"limits": {resource: "1"}}}]


def prepared(**selector):
    selector |= {NETWORK_LABEL: ""}
    return {"containers": requesting("openshift.io/podvf"), "tolerations": [TOLERATION], "nodeSelector": selector}


def local_volume(world):
    term = {"matchExpressions": [{"key": HOSTNAME, "operator": "In", "values": [HOST]}]}
    world.tenant.put(obj(VOLUME, "disk-0", spec={"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}))
    world.tenant.put(obj(VOLUME_CLAIM, "data", SHOP, spec={"volumeName": "disk-0"}))
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    world.tenant.put(pod("db", owner="StatefulSet", volumes=volumes))


def static_pod(world, **spec):
    made = pod("proxy", owner="Node", **spec)
    made["metadata"]["annotations"] = {"kubernetes.io/config.mirror": "1"}
    world.tenant.put(made)


def offer(world, nodes, resource):
    for node in nodes:
        world.api.patch("v1/Node", node, {"status": {"allocatable": {resource: "1"}}})


def budget(world, name="keep", *, expected, desired, healthy):
    status = {"expectedPods": expected, "desiredHealthy": desired, "currentHealthy": healthy}
    world.tenant.put(
        obj(DISRUPTION_BUDGET, name, SHOP, spec={"selector": {"matchLabels": {"app": "web"}}}, status=status)
    )


def label_namespace(world, **labels):
    world.tenant.put(obj(NAMESPACE, SHOP) | {"metadata": {"name": SHOP, "labels": labels}})


def pin_namespace(world):
    metadata = {"name": SHOP, "annotations": {"openshift.io/node-selector": f"{HOSTNAME}={HOST}"}}
    world.tenant.put(obj(NAMESPACE, SHOP) | {"metadata": metadata})


def tight_fit(world):
    offer(world, HOSTS, "cpu")
    for name, cpu in zip("abcd", ("300m", "300m", "600m", "600m"), strict=True):
        world.tenant.put(pod(name, containers=[{"resources": {"requests": {"cpu": cpu}}}]))


FAILED, WARNING = "failed", "warning"
HOST_PATH = [{"name": "data", "hostPath": {"path": "/var/data"}}]
FINDINGS = {
    "node selector": (lambda w: deploy(w, nodeSelector=HERE), FAILED, "workload shop/deployment/web --tenant"),
    "nodeName": (lambda w: deploy(w, nodeName=HOST), FAILED, "Remove the nodeName"),
    "local volume": (local_volume, FAILED, "shop/statefulset/db (pod shop/db) would have no node to run on"),
    "static pod": (static_pod, FAILED, "Give this static pod the host's network"),
    "pinned and tolerant": (
        lambda w: deploy(w, nodeSelector=HERE, tolerations=EVERYTHING), FAILED, "lack of a virtual function"
    ),
    "CronJob": (lambda w: w.tenant.put(workload(CRON_JOB, nodeSelector=HERE)), FAILED, "shop/cronjob/web would"),
    "CronJob on a cordoned host": (
        lambda w: (w.spec(HOST, unschedulable=True), w.tenant.put(workload(CRON_JOB, nodeSelector=HERE))),
        FAILED, "shop/cronjob/web would",
    ),
    "namespace's selector": (lambda w: (pin_namespace(w), w.tenant.put(workload(CRON_JOB))), FAILED, "node selector"),
    "DaemonSet": (lambda w: w.tenant.put(workload(DAEMON_SET, nodeSelector=HERE)), FAILED, "shop/daemonset/web would"),
    "device in use elsewhere": (
        lambda w: (
            offer(w, (HOST, "worker-0"), "example.com/gpu"),
            w.tenant.put(pod("other", node="worker-0", containers=requesting("example.com/gpu"))),
            deploy(w, containers=requesting("example.com/gpu")),
        ),
        FAILED, "a lack of example.com/gpu",
    ),
    "one replica too many": (lambda w: deploy(w, (*HOSTS, "worker-0"), affinity=APART), WARNING, "would lose replicas"),
    "tolerant elsewhere": (lambda w: deploy(w, ["worker-0"], tolerations=EVERYTHING), WARNING, "get no network there"),
    "pinned and prepared": (
        lambda w: (deploy(w, nodeSelector=HERE), w.tenant.put(workload(DEPLOYMENT, **prepared(**HERE)))),
        WARNING, "is down until that host is back",
    ),
    "hostPath": (
        lambda w: deploy(w, volumes=HOST_PATH, containers=[{"volumeMounts": [{"name": "data"}]}]), WARNING, "hostPath"
    ),
    "device claim": (lambda w: deploy(w, resourceClaims=[{"name": "gpu"}]), WARNING, "claim devices"),
    "other scheduler": (lambda w: deploy(w, schedulerName="batch"), WARNING, "another scheduler"),
    "budget without slack": (
        lambda w: (deploy(w), budget(w, expected=1, desired=1, healthy=1)),
        WARNING, "shop/keep would block the eviction of pod shop/web-dpu-host-0: it needs 1 of 1 pods",
    ),
    "budget used up": (lambda w: (deploy(w), budget(w, expected=2, desired=1, healthy=1)), WARNING, "has 1 healthy"),
    "two budgets": (
        lambda w: (deploy(w), *(budget(w, name, expected=2, desired=1, healthy=2) for name in "ab")),
        WARNING, "select it: shop/a and shop/b",
    ),
}  # fmt: skip
HARMLESS = {
    "unconstrained": deploy,
    "tight fit": tight_fit,
    "pod that follows another": lambda w: w.tenant.put(pod("hp-volume", owner="Pod", nodeSelector=HERE)),
    "room to stay apart": lambda w: deploy(w, HOSTS, affinity=APART),
    "static pod in the host's network": lambda w: static_pod(w, hostNetwork=True),
    "tolerant in the host's network": lambda w: deploy(w, tolerations=EVERYTHING, hostNetwork=True),
    "CronJob that had no node before": lambda w: w.tenant.put(workload(CRON_JOB, nodeSelector={"rack": "none"})),
    "prepared beforehand": lambda w: (deploy(w), w.tenant.put(workload(DEPLOYMENT, **prepared()))),
    "read-only hostPath": lambda w: deploy(
        w, volumes=HOST_PATH, containers=[{"volumeMounts": [{"name": "data", "readOnly": True}]}]
    ),
    "budget with slack": lambda w: (deploy(w), budget(w, expected=2, desired=1, healthy=2)),
}


def set_topology(world, topology):
    world.tenant.put(obj(INFRASTRUCTURE, "cluster", status={"infrastructureTopology": topology}))


@pytest.fixture(autouse=True)
def single_worker(world):
    set_topology(world, "SingleReplica")
    for number in range(3):
        world.spec(f"master-{number}", taints=[{"key": "node-role.kubernetes.io/master", "effect": "NoSchedule"}])


@pytest.mark.parametrize("case", FINDINGS)
def test_workload_at_risk_is_named(world, command, case):
    arrange, expected, text = FINDINGS[case]
    arrange(world)
    ((result, message),) = findings(command)
    assert result == expected
    assert text in message


@pytest.mark.parametrize(
    "case",
    exhaustive_except(
        HARMLESS, "tight fit", "CronJob that had no node before", "read-only hostPath", "budget with slack"
    ),
)
def test_workload_with_a_place_passes(world, command, case):
    HARMLESS[case](world)
    assert findings(command) == []


def test_whole_selection_is_checked_before_the_first_eviction(world, command):
    offer(world, HOSTS, "example.com/gpu")
    deploy(world, containers=requesting("example.com/gpu"))
    assert findings(command) == []
    assert "shop/deployment/web" in command.confirmed(*ALL, code=3).err
    assert world.tenant.writes == []


def test_highly_available_tenant_keeps_two_nodes(world, command):
    set_topology(world, "HighlyAvailable")
    assert findings(command) == [], "the other hosts still run ordinary pods"
    assert "has only worker-0 left for its own pods" in command.confirmed(*ALL, code=3).err
    assert world.tenant.writes == []
    command(*ALL, "--dry-run", "--allow-stranded", "all", code=0)
    world.spec("master-0", taints=None)
    command(*ALL, "--dry-run", code=0)


@pytest.mark.parametrize(("namespace", "code"), [("openshift-monitoring", 3), (SHOP, 0)])
def test_pair_of_openshift_needs_another_worker(world, command, namespace, code):
    for node in (HOST, "worker-0"):
        each = replica(f"web-{node}", node, affinity=APART)
        each["metadata"]["namespace"] = namespace
        world.tenant.put(each)
    output = command(*ALL, "--dry-run", code=code).out
    (line,) = (line for line in output.splitlines() if "would lose replicas" in line)
    assert line.endswith("Add a worker without a DPU on which it can run.") == bool(code)
    assert ("--allow-stranded" in line) != bool(code)


@pytest.mark.parametrize(("namespace", "warnings"), [("openshift-dns", 0), ("openshift-logging", 1)])
def test_daemon_set_of_openshift_is_not_to_be_patched(world, command, namespace, warnings):
    each = pod("agent", owner="DaemonSet")
    each["metadata"]["namespace"] = namespace
    world.tenant.put(each)
    found = findings(command)
    assert len(found) == warnings
    assert "hosts workload" not in str(found)


def test_budget_that_a_later_host_cannot_meet_is_named(world, command):
    deploy(world, HOSTS, affinity=APART)
    budget(world, expected=3, desired=2, healthy=3)
    assert findings(command) == []
    assert "it needs 2 of 3 pods, and 2 would find no node" in command(*ALL, "--dry-run", code=0).out


@pytest.mark.parametrize(
    ("value", "code"),
    [pytest.param("shop/Deployment/web", 0, marks=pytest.mark.exhaustive), ("all", 0), ("shop/deployment/db", 3)],
)
def test_option_accepts_only_the_named_workloads(world, command, value, code):
    deploy(world, nodeSelector=HERE)
    outcome = command.hand_over("--allow-stranded", value, code=code)
    assert "would have no node to run on" in (outcome.err if code else outcome.out)


def test_workload_that_appears_during_the_rollout_stops_it(world, command):
    command.traffic = lambda host: deploy(world, [HOSTS[1]], nodeSelector={HOSTNAME: HOSTS[1]}) or []
    command.confirmed(*ALL, code=3)
    assert world.states() == ["HandedOver", None, None]


@pytest.mark.exhaustive
def test_label_of_the_namespace_decides_about_replacements(world, command):
    world.set_release("4.23.1")
    world.prepare()
    deploy(world, nodeSelector=HERE)
    command.hand_over(code=3)
    label_namespace(world, **{NAMESPACE_LABEL: ""})
    command.hand_over()
    world.tenant.put(replica("web-1", HOST, **prepared(**HERE)))
    assert "by its namespace's label" in command.take_back(code=3).err
    label_namespace(world)
    command.take_back()


@pytest.mark.parametrize(("host", "blocks"), [(HOSTS[0], True), (HOSTS[1], False)])
def test_pods_of_the_first_host_have_no_served_host_yet(world, command, host, blocks):
    world.set_release("4.23.1")
    world.prepare()
    label_namespace(world, **{NAMESPACE_LABEL: ""})
    deploy(world, [host])
    world.tenant.put(replica("web-2", host))
    budget(world, expected=2, desired=1, healthy=2)
    out = command(*ALL, "--dry-run", code=0).out
    assert ("is down until" in out, "2 would find no node" in out) == (blocks, blocks)


@pytest.mark.exhaustive
def test_take_back_needs_another_served_host(world, command):
    command.confirmed("hand-over", *HOSTS[:2], code=0)
    deploy(world, **prepared())
    assert findings(command, "take-back") == []
    assert (
        "workload shop/deployment/web --undo --tenant-kubeconfig ADMIN`"
        in command.confirmed("take-back", "--all", code=3).err
    )


def test_replica_set_gets_no_command_that_rejects_it(world, command):
    command.confirmed("hand-over", HOST, code=0)
    world.tenant.put(workload(REPLICA_SET, **prepared()))
    world.tenant.put(replica("web-0", HOST, **prepared()))
    err = command.confirmed("take-back", HOST, code=3).err
    assert ("shop/replicaset/" in err, "from its pods' resources" in err, "--undo" in err) == (True, True, False)


@pytest.mark.exhaustive
def test_patch_without_the_node_selector_is_reported(world, command):
    command.confirmed("hand-over", *HOSTS[:2], code=0)
    deploy(world, **prepared() | {"nodeSelector": {}})
    assert f"may be scheduled to {HOST}, and get no network there" in command.take_back().out


@pytest.mark.exhaustive
def test_workload_that_is_down_does_not_block_a_take_back(world, command):
    command.hand_over()
    deploy(world, **prepared())
    world.break_dpu_pod("no uplink")
    world.api.patch("v1/Pod", f"web-{HOST}", {"status": {"conditions": []}}, SHOP)
    assert "Warning: shop/deployment/web" in command.take_back().out


@pytest.mark.parametrize(("kind", "code"), [pytest.param(DEPLOYMENT, 0, marks=pytest.mark.exhaustive), (CRON_JOB, 3)])
def test_workload_without_pods_blocks_a_take_back_only_as_a_cron_job(world, command, kind, code):
    command.hand_over()
    world.tenant.put(workload(kind, **prepared()))
    command.take_back(code=code)


@pytest.mark.parametrize("remedy", ["repair", pytest.param("accept", marks=pytest.mark.exhaustive)])
def test_pending_replacement_stops_the_rollout(world, command, monkeypatch, remedy):
    leave_pending(world, {"type": "PodScheduled", "status": "False", "message": "0/7 nodes are available"})
    assert "Waiting for shop/deployment/web to run again." in command.confirmed(*ALL, code=130).last_line
    monkeypatch.setattr(transition, "REPLACEMENT_TIMEOUT", 0.0)
    assert "0/7 nodes are available" in command.confirmed(*ALL, code=3).err
    assert world.states() == ["HandedOver", None, None]
    world.assert_served()
    if remedy == "repair":
        world.tenant.put(replica("web-new", "worker-0"))
    command.confirmed(*ALL, *(["--allow-stranded=shop/deployment/web"] if remedy == "accept" else []), code=0)
    assert "dpu.openshift.io/evicted" not in world.annotations()
    assert command.verified == list(HOSTS)


def test_replacement_may_wait_for_another_host_under_way(world, command, monkeypatch):
    monkeypatch.setattr(transition, "REPLACEMENT_TIMEOUT", 0.0)
    world.set_pool("dpu-host", maxUnavailable=2)
    leave_pending(world)
    world.break_dpu_pod("no uplink", number=2)
    assert "Failed" not in command.confirmed("hand-over", *HOSTS[1:], HOST, "--max-unavailable=2", code=130).err
    assert world.states() == ["HandedOver", "HandedOver", "HandingOver"]


def test_image_pulls_and_other_workloads_stop_nothing(world, command):
    leave_pending(world, {"type": "PodReadyToStartContainers", "status": "True"})
    world.tenant.put(pod("queued", node="") | {"status": {"phase": "Pending"}})
    command.hand_over()


@pytest.mark.parametrize("status", [403, 429])
@pytest.mark.parametrize(
    "kind",
    exhaustive_except([NETWORK_ATTACHMENT, NETWORK_CONFIG_POLICY, VOLUME, REPLICA_SET, DISRUPTION_BUDGET], REPLICA_SET),
    ids=lambda kind: kind.kind,
)
def test_check_without_its_input_fails(world, command, kind, status):
    error = ApiError(status, "Rejected", "no")
    world.tenant.refuse = lambda _, ref: error if (ref.kind, ref.name) == (kind, "") else None
    ((result, message),) = findings(command)
    assert (result, kind.plural in message) == (FAILED, True)


@pytest.mark.parametrize(("name", "results"), [(HOST, [FAILED]), ("rendered-", [WARNING] * 3)])
def test_check_without_the_hosts_own_objects_is_not_ok(world, command, name, results):
    error, kinds = ApiError(403, "Forbidden", "no"), (NETWORK_STATE, MACHINE_CONFIG)
    world.tenant.refuse = lambda _, ref: error if ref.kind in kinds and ref.name.startswith(name) else None
    assert [result for result, _ in findings(command)] == results


@pytest.mark.exhaustive
def test_take_back_goes_on_without_the_input(world, command):
    command.hand_over()
    world.tenant.refuse = lambda _, ref: ApiError(403, "Forbidden", "no") if ref.kind == VOLUME else None
    assert "Warning: This account may not list persistentvolumes." in command.take_back().out
