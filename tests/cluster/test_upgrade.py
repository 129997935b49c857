"""The DPUs follow a tenant from 4.20 to 4.21 to 4.22 and back, in the tenant's order and one at a time."""

import contextlib
import json

import pytest
import yaml

from dpu_operator import cli
from tests.cluster import root_cause
from tests.cluster.agent_reports import report
from tests.cluster.infra_release import OURS, SPACE, images, infra, infra_image
from tools.lab.cluster.client import is_ready, name_of
from tools.lab.cluster.informer import Informer
from tools.lab.cluster.mco import POOL as POOL_KIND
from tools.lab.kubelets import faults
from tools.lab.lab import DPUS, POOL
from tools.lab.operator_run import operator_environment
from tools.lab.stage import config
from tools.lab.tenant.upgrade import DAEMON_SET, NetworkOperator

ROLLOUT = "dpu.openshift.io/rollout"
CRASH_MESSAGE = (
    "F1124 12:00:00.000000 7 ovnkube.go:137] failed to run ovnkube: invalid encap IP 198.51.100.99: does not exist"
)


class Pods:
    """Watches our DaemonSet's pods and records the most DPUs that had no ready pod at the same time."""

    def __init__(self, stage):
        self.most = 0
        self._informer = Informer(stage.lab.infra.admin, "v1/Pod", self._sample, namespace=SPACE)

    def _sample(self):
        self.most = max(self.most, len(set(DPUS) - {str(pod["spec"].get("nodeName")) for pod in self.ready()}))

    def ready(self):
        """Return the pods that are ready and not terminating."""
        pods = self._informer.items().values()
        return [pod for pod in pods if is_ready(pod) and not pod["metadata"].get("deletionTimestamp")]

    @contextlib.contextmanager
    def watched(self):
        """Start watching and reset the count."""
        self._informer.start()
        assert self._informer.synced.wait(10)
        self.most = 0
        try:
            yield self
        finally:
            self._informer.stop()


def ours(stage):
    """Return the operator's DaemonSet."""
    return stage.lab.infra.admin.get(DAEMON_SET, OURS, SPACE)


def all_run(stage, release):
    """Wait until all DPUs run a release and the conditions report it."""
    wanted = dict.fromkeys(DPUS, infra_image(release))
    stage.wait(lambda: images(stage) == wanted, f"all DPUs to run {release}")
    found = stage.wait_condition("VersionAligned", "True", reason="Aligned")
    assert f"run ovnkube {release} " in found["message"]
    stage.wait_condition("OvnKubeReady", "True")


def wait_for_message(stage, expected, kind="VersionAligned"):
    """Wait until a condition's message contains this text."""
    stage.wait(lambda: expected in stage.conditions()[kind]["message"], f"{kind} to say: {expected}")


@pytest.fixture
def tenant(stage):
    """The tenant's network operator, once every DPU runs the infra cluster's image and reports Ready."""
    for dpu in DPUS:
        report(stage, dpu)
    item = stage.lab.infra.admin.get(DAEMON_SET, OURS, "openshift-ovn-kubernetes")
    wanted = dict.fromkeys(DPUS, item["spec"]["template"]["spec"]["containers"][0]["image"])
    stage.wait(lambda: images(stage) == wanted, "all DPUs to run infra's image")
    stage.wait_condition("OvnKubeReady", "True")
    stage.wait_condition("HostsConfigured", "True")
    return NetworkOperator(stage.lab.tenant.admin)


def test_dpus_follow_upgrade_and_rollback_in_order(stage, tenant):
    with Pods(stage).watched() as pods:
        for old, new in (("4.20.3", "4.21.0"), ("4.21.0", "4.22.0")):
            generation = ours(stage)["metadata"]["generation"]
            infra(stage, new)
            tenant.aim(new)
            wait_for_message(stage, f"is about to move from release {old} to {new}, and its nodes have not begun")
            assert ours(stage)["metadata"]["generation"] == generation, "the DPUs are never upgraded before the hosts"
            tenant.hosts(new)
            tenant.nodes(new, done=False)
            all_run(stage, new)
            message = stage.conditions()["VersionAligned"]["message"]
            assert f"from release {old} to {new}: its nodes are being updated (1 of 4)" in message
            tenant.nodes(new)
            wait_for_message(stage, "its nodes are done, and its control plane is next")
            tenant.control_plane(new)
            stage.wait(
                lambda: "is moving from" not in stage.conditions()["VersionAligned"]["message"], "the upgrade to finish"
            )
        for old, new in (("4.22.0", "4.21.0"), ("4.21.0", "4.20.3")):
            generation = ours(stage)["metadata"]["generation"]
            infra(stage, new)
            tenant.aim(new)
            tenant.hosts(new)  # the network operator does not hold these back
            tenant.control_plane(new, done=False)
            found = stage.wait_condition("VersionAligned", "False", reason="WaitingForControlPlane")
            assert f"is downgrading to release {new}" in found["message"]
            assert f"the DPUs keep {old}" in found["message"]
            assert stage.conditions()["Degraded"]["status"] == "False"
            assert ours(stage)["metadata"]["generation"] == generation, "the control plane is upgraded first"
            tenant.control_plane(new)
            all_run(stage, new)
            tenant.nodes(new)
        assert pods.most == 1, "never more than one DPU without ovnkube"


def test_upgrade_check_passes_once_infra_is_ahead(stage, tenant, tmp_path, capsys, monkeypatch):
    monkeypatch.setenv("HTTPS_PROXY", operator_environment()["HTTPS_PROXY"])
    file = tmp_path / "config.yaml"
    file.write_text(yaml.safe_dump(config()))

    def checked():
        capsys.readouterr()
        args = ["check", "-f", str(file), "--infra", str(stage.lab.infra.admin_kubeconfig)]
        code = cli.main([*args, "--upgrade-to", "4.21.0", "-o", "json"])
        return code, {line["name"]: line for line in json.loads(capsys.readouterr().out)["checks"]}

    code, lines = checked()
    assert (code, lines["next image"]["state"]) == (0, "unknown"), lines
    assert "upgrade infra first" in lines["next image"]["message"]
    infra(stage, "4.21.0")
    code, lines = checked()
    assert lines.pop("functions")["state"] == "unknown", "these simulated DPUs report no card"
    assert (code, {line["state"] for line in lines.values()}) == (0, {"ok"}), lines
    assert infra_image("4.21.0") in lines["next image"]["message"]


def releases(stage, capsys):
    """Return each DPU's release according to `dpu-operator status`."""
    capsys.readouterr()
    cli.main(["status", "--kubeconfig", str(stage.lab.infra.admin_kubeconfig), "-o", "json"])
    return {each["dpu"]: each["release"] for each in json.loads(capsys.readouterr().out)["dpus"]}


def test_failed_dpu_stops_the_rollout(stage, tenant, capsys):
    admin = stage.lab.infra.admin
    assert releases(stage, capsys) == dict.fromkeys(DPUS, "4.20.3")
    infra(stage, "4.21.0")
    faults.fail(admin, SPACE, OURS, CRASH_MESSAGE)
    tenant.hosts("4.21.0")
    tenant.nodes("4.21.0")
    found = stage.wait_condition("OvnKubeReady", "False", reason="RolloutStopped")
    (lost,) = [node for node, image in images(stage).items() if image == infra_image("4.21.0")]
    assert f"The rollout has stopped at 1 of 3 DPUs, since {lost} does not come back" in found["message"]
    assert "the address for its tunnels is not one of the DPU's own" in found["message"]
    assert "invalid encap IP 198.51.100.99: does not exist" in found["message"]
    assert "set NODE_IP of that DPU" in found["message"]
    stage.wait_condition("Degraded", "True", reason="RolloutStopped")
    stage.wait_condition("Available", "True")  # the other DPUs still serve
    late = stage.wait_condition("VersionAligned", "False", reason="Following")
    others = [node for node in DPUS if node != lost]
    assert all(node in late["message"] for node in others)
    assert releases(stage, capsys) == {lost: "4.21.0", **dict.fromkeys(others, "4.20.3")}
    root_cause.wait_for_cause(
        stage,
        others[0],
        f"The rollout has stopped at 1 of 3 DPUs, since {lost} does not come back",
        "set NODE_IP of that DPU",
    )

    tenant.control_plane("4.21.0")  # the tenant does not wait for the DPUs
    wait_for_message(stage, "control plane has release 4.21.0 already")
    assert [node for node, image in images(stage).items() if image == infra_image("4.21.0")] == [lost]

    faults.recover(admin, SPACE, OURS)
    all_run(stage, "4.21.0")
    stage.wait_condition("Degraded", "False")


def ready_with(stage, release):
    """Return our ready pods that run a release."""
    pods = stage.lab.infra.admin.list("v1/Pod", SPACE, labels="app=ovnkube-node")
    return [pod for pod in pods if pod["spec"]["containers"][-1]["image"] == infra_image(release) and is_ready(pod)]


def dpus_on_release(stage, release):
    """Return the sorted names of the DPUs that run a release."""
    return sorted(node for node, image in images(stage).items() if image == infra_image(release))


def is_held(stage):
    """Return whether the rollout is paused with the OnDelete strategy."""
    return bool(ours(stage)["spec"]["updateStrategy"]["type"] == "OnDelete")


def test_failed_canary_stops_parallel_rollout(stage, tenant):
    """The real DaemonSet controller would update two pods at once. A change of strategy restarts no pod."""
    admin = stage.lab.infra.admin
    admin.patch(POOL_KIND, POOL, {"spec": {"maxUnavailable": 2}})
    try:
        stage.wait(lambda: max_unavailable(stage) == 2, "the pool's maxUnavailable to apply")
        infra(stage, "4.21.0")
        faults.fail(admin, SPACE, OURS, CRASH_MESSAGE)
        tenant.hosts("4.21.0")
        stage.wait(lambda: is_held(stage), "the rollout to be held")
        (lost,) = dpus_on_release(stage, "4.21.0")
        pods = {name_of(pod) for pod in admin.list("v1/Pod", SPACE, labels="app=ovnkube-node")}
        wait_for_message(
            stage, f"The rollout has stopped at 1 of 3 DPUs, since {lost} does not come back", "OvnKubeReady"
        )
        faults.recover(admin, SPACE, OURS)
        all_run(stage, "4.21.0")
        assert name_of(pod_on(stage, lost)) in pods, "it is not changed again"
        stage.wait(lambda: (is_held(stage), max_unavailable(stage)) == (False, 2), "the idle update strategy")
        assert ROLLOUT not in ours(stage)["metadata"]["annotations"]
    finally:
        admin.patch(POOL_KIND, POOL, {"spec": {"maxUnavailable": None}})


def host_ready(stage, dpu, *, ready):
    """Set the Ready condition of a DPU's host in the tenant."""
    status = {"conditions": [{"type": "Ready", "status": str(ready), "reason": "ByTheLab", "message": ""}]}
    stage.lab.tenant.admin.patch("v1/Node", dpu.replace("dpu", "dpu-host"), {"status": status}, subresource="status")


@pytest.mark.long
def test_unready_host_stops_the_rollout(stage, tenant):
    admin = stage.lab.infra.admin
    infra(stage, "4.21.0")
    faults.report_real_ready_time(admin, SPACE, OURS)
    tenant.hosts("4.21.0")
    stage.wait(lambda: ready_with(stage, "4.21.0"), "the first pod to be ready")
    (first,) = dpus_on_release(stage, "4.21.0")
    host_ready(stage, first, ready=False)
    try:
        faults.report_instant_ready_time(admin, SPACE, OURS)
        expected = (
            f"{first}: its pod is ready, but its host {first.replace('dpu', 'dpu-host')} is not Ready in the tenant"
        )
        stage.wait(lambda: expected in stage.conditions()["OvnKubeReady"]["message"], expected, timeout=70)
        assert dpus_on_release(stage, "4.21.0") == [first]
        assert is_held(stage)
    finally:
        host_ready(stage, first, ready=True)
    all_run(stage, "4.21.0")


@pytest.mark.long
def test_briefly_ready_dpu_stops_the_rollout(stage, tenant):
    admin = stage.lab.infra.admin
    infra(stage, "4.21.0")
    faults.report_real_ready_time(admin, SPACE, OURS)
    tenant.hosts("4.21.0")
    stage.wait(lambda: ready_with(stage, "4.21.0"), "the first pod to be ready")
    (first,) = dpus_on_release(stage, "4.21.0")
    mark(stage, first, annotations={faults.FAIL: CRASH_MESSAGE})
    wait_for_message(stage, f"The rollout has stopped at 1 of 3 DPUs, since {first} does not come back", "OvnKubeReady")
    assert dpus_on_release(stage, "4.21.0") == [first]
    faults.report_instant_ready_time(admin, SPACE, OURS)
    mark(stage, first, annotations={faults.FAIL: None})
    all_run(stage, "4.21.0")


@pytest.mark.long
def test_missing_image_makes_upgrade_overdue(stage, tenant):
    generation = ours(stage)["metadata"]["generation"]
    tenant.hosts("4.21.0")
    tenant.nodes("4.21.0")
    stage.wait_condition("VersionAligned", "False", reason="VersionDiffers")
    tenant.control_plane("4.21.0")
    found = stage.wait_condition("VersionAligned", "False", reason="Overdue")
    assert "keep running 4.20.3" in found["message"]
    assert "control plane has release 4.21.0 already" in found["message"]
    stage.wait_condition("Degraded", "True")
    assert ours(stage)["metadata"]["generation"] == generation
    root_cause.wait_for_cause(stage, DPUS[0], "No ovnkube image of release 4.21.0", "Bring infra to release 4.21.0")
    infra(stage, "4.21.0")
    all_run(stage, "4.21.0")


def pod_on(stage, node):
    """Return our pod on a DPU."""
    pods = stage.lab.infra.admin.list("v1/Pod", SPACE, labels="app=ovnkube-node")
    return next(pod for pod in pods if pod["spec"].get("nodeName") == node)


def mark(stage, node, **metadata):
    """Patch the metadata of our pod on a DPU."""
    stage.lab.infra.admin.patch("v1/Pod", name_of(pod_on(stage, node)), {"metadata": metadata}, SPACE)


def test_unready_dpu_is_updated_first(stage, tenant):
    """The DaemonSet controller updates an unready pod at once, and it blocks the rest.

    Cordoned DPUs are updated too.
    """
    admin = stage.lab.infra.admin
    admin.patch("v1/Node", "dpu-2", {"spec": {"unschedulable": True}})
    try:
        mark(stage, "dpu-1", annotations={faults.HOLD: "true"})
        stage.wait_condition("OvnKubeReady", "False", reason="SomePodsNotReady")
        infra(stage, "4.21.0")
        faults.fail(admin, SPACE, OURS, CRASH_MESSAGE)
        tenant.hosts("4.21.0")
        found = stage.wait_condition("OvnKubeReady", "False", reason="RolloutStopped")
        assert "since dpu-1 does not come back" in found["message"]
        assert [node for node, image in images(stage).items() if image == infra_image("4.21.0")] == ["dpu-1"]
        faults.recover(admin, SPACE, OURS)
        all_run(stage, "4.21.0")
    finally:
        admin.patch("v1/Node", "dpu-2", {"spec": {"unschedulable": None}})


@pytest.mark.long
def test_unreachable_dpu_blocks_the_rollout(stage, tenant):
    """Its old pod is deleted, but no kubelet terminates it, so it keeps counting as unavailable."""
    admin = stage.lab.infra.admin
    infra(stage, "4.21.0")
    faults.set_node_ready(admin, "dpu-2", ready=False)
    mark(stage, "dpu-2", annotations={faults.HOLD: "true"}, finalizers=["dpu-lab.invalid/nobody-there"])
    try:
        found = stage.wait_condition("OvnKubeReady", "False", reason="DpuAway")
        assert "dpu-2: its node is not Ready (held by the lab). Bring the DPU back" in found["message"]
        tenant.hosts("4.21.0")
        stage.wait(lambda: pod_on(stage, "dpu-2")["metadata"].get("deletionTimestamp"), "its old pod to be deleted")
        wait_for_message(stage, "dpu-2: its node is not Ready", "OvnKubeReady")
        assert infra_image("4.21.0") not in images(stage).values()
        assert not any(pod_on(stage, node)["metadata"].get("deletionTimestamp") for node in ("dpu-0", "dpu-1"))
    finally:
        mark(stage, "dpu-2", finalizers=None)
        faults.set_node_ready(admin, "dpu-2", ready=True)
    all_run(stage, "4.21.0")


def max_unavailable(stage):
    """Return our DaemonSet's maxUnavailable."""
    return ours(stage)["spec"]["updateStrategy"]["rollingUpdate"]["maxUnavailable"]


@pytest.mark.parametrize(("given", "allowed"), [(2, 2), ("67%", 2), ("lots", 1), (None, 1)])
def test_max_unavailable_follows_the_pool(stage, given, allowed):
    stage.lab.infra.admin.patch(POOL_KIND, POOL, {"spec": {"maxUnavailable": given}})
    try:
        stage.wait(lambda: max_unavailable(stage) == allowed, f"a maxUnavailable of {allowed}")
        if given == "lots":
            wait_for_message(stage, "maxUnavailable ('lots') is not valid", "OvnKubeReady")
    finally:
        stage.lab.infra.admin.patch(POOL_KIND, POOL, {"spec": {"maxUnavailable": None}})
