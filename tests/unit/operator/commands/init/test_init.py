"""`dpu-operator init` against a cluster in memory. tests/install/test_tutorial.py runs it on a real API server."""

import itertools
import json
import shlex
from pathlib import Path

import pytest
import yaml

from dpu_operator.commands.files.resource_file import load_config
from dpu_operator.commands.init import apply, init
from dpu_operator.kube.client import Unreachable
from dpu_operator.kube.errors import ApiError
from dpu_operator.kube.kubeconfig.vetting import vet
from dpu_operator.model.kinds import DISRUPTION_BUDGET, INFRASTRUCTURE, MACHINE_CONFIG_POOL, NODE, OVN_KUBE_CONFIG, POD
from dpu_operator.model.objects import DPU_LABEL, DPU_TAINT, TENANT_NODE_ANNOTATION, Ref
from dpu_operator.plan.conditions.drain_gate_ready import TOPOLOGY
from dpu_operator.plan.delivery.pool_state import of_role
from dpu_operator.plan.maintenance.pods import MIRROR_ANNOTATION
from dpu_shared import console
from tests.unit.operator.api_server import ApiServer
from tests.unit.operator.cli_runner import run
from tests.unit.operator.hosts.unprepared_clusters import obj
from tests.unit.operator.operator_stage import kubeconfig

PAIRS = ("dpu-0=host-0", "dpu-1=host-1")
ROLE = "node-role.kubernetes.io/dpu"
TAINT = {"key": DPU_TAINT, "effect": "NoSchedule"}
POOL = Ref(MACHINE_CONFIG_POOL, None, "dpu")
FILE = Path("tenant-1.yaml")
READY = [{"type": "Ready", "status": "True"}]
TOLERANT = [{"operator": "Exists"}]


def pod(name, owner="ReplicaSet", namespace="apps", **spec):
    made = obj(POD, name, namespace, spec={"nodeName": "dpu-0", **spec}, status={"conditions": READY})
    made["metadata"]["labels"] = {"app": name}
    made["metadata"]["ownerReferences"] = [{"kind": owner, "controller": True}] if owner else []
    return made


def resource(namespace, pool):
    return obj(OVN_KUBE_CONFIG, "cluster", namespace, spec={"poolName": pool, "kubeConfigFile": "a"})


class Infra(ApiServer):
    """Two DPUs and two other workers. An evicted pod is gone at once."""

    def __init__(self, capsys):
        status = {"nodeInfo": {"architecture": "arm64"}, "conditions": READY}
        super().__init__(obj(NODE, name, spec={}, status=status) for name in ("dpu-0", "dpu-1", "arm-0", "arm-1"))
        self._capsys = capsys

    async def evict(self, pod, *, uid):
        await super().evict(pod, uid=uid)
        self.remove(pod)

    def init(self, *arguments, code=0):
        result, out, err = run(self._capsys, "init", *arguments)
        assert result == code, out + err
        return out, err

    def node(self, name):
        return self.objects[Ref(NODE, None, name)]

    def edit(self, name, **patch):
        self.patch_now(Ref(NODE, None, name), patch)

    def pods(self):
        return {ref.name for ref in self.objects if ref.kind == POD}

    def protect(self, name):
        return self.put(obj(DISRUPTION_BUDGET, name, "apps", spec={"selector": {"matchLabels": {"app": name}}}))

    def assert_prepared(self):
        for dpu, host in (pair.split("=") for pair in PAIRS):
            node = self.node(dpu)
            assert node["spec"]["taints"].count(TAINT) == 1
            assert node["metadata"]["labels"].items() >= {ROLE: "", DPU_LABEL: ""}.items()
            assert node["metadata"]["annotations"][TENANT_NODE_ANNOTATION] == host


@pytest.fixture
def infra(monkeypatch, tmp_path, capsys):
    server = Infra(capsys)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(init, "infra_access", lambda _: vet(kubeconfig("https://api.infra.example:6443")))
    monkeypatch.setattr(init, "Cluster", lambda *_, **__: server)
    monkeypatch.setattr(apply, "_POLL_SECONDS", 0.01)
    return server


def at_the_prompt(monkeypatch, action):
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)
    monkeypatch.setattr(console, "confirm", lambda _: action() or True)


def test_dpus_are_prepared_with_all_protections(infra):
    infra.init(*PAIRS, "--yes")
    infra.assert_prepared()
    assert infra.objects[POOL]["spec"] == of_role("dpu")["spec"]
    spec = load_config(FILE)["spec"]
    assert spec["hosts"]["names"] == ["host-0", "host-1"]
    protections = [spec["maintenance"][name] for name in ("drainHosts", "taintHosts", "recreatePods")]
    assert {spec["deletionProtection"], *protections} == {"Enabled"}
    assert "labels" not in infra.node("arm-0")["metadata"]


def test_pods_leave_between_the_taint_and_the_labels(infra):
    infra.put(pod("web"))
    infra.init(PAIRS[0], "--yes")
    writes = [(verb, *body.keys() & {"spec"}) for verb, _, body in infra.writes[1:]]
    assert writes == [("patch", "spec"), ("evict",), ("patch",)]


def test_second_run_writes_nothing(infra):
    infra.init(*PAIRS, "--yes")
    infra.writes.clear()
    assert "need no change" in infra.init(*PAIRS)[0]
    assert infra.writes == []


@pytest.mark.parametrize("done", range(6))
def test_interrupted_run_is_continued(infra, done):
    infra.put(pod("web"))
    count = itertools.count()

    async def lose_connection(_):
        if next(count) == done:
            raise Unreachable("the connection was lost")

    infra.gate = lose_connection
    infra.init(*PAIRS, "--yes", code=1)
    infra.init(*PAIRS, "--yes")
    infra.assert_prepared()
    assert infra.pods() == set()


def test_nothing_changes_without_a_terminal_or_in_a_dry_run(infra):
    assert "Add --yes" in infra.init(*PAIRS, code=1)[1]
    infra.init(*PAIRS, "--dry-run", "--yes")
    assert (infra.writes, FILE.exists()) == ([], False)


def test_dry_run_prints_what_a_run_writes(infra):
    infra.edit("dpu-1", spec={"unschedulable": True})
    out, _ = infra.init(*PAIRS, "--dry-run")
    shown = json.loads(infra.init(*PAIRS, "--dry-run", "-o", "json")[0])
    assert json.loads(infra.init(*PAIRS, "--yes", "-o", "json")[0]) == shown | {"applied": True}
    assert list(yaml.safe_load_all(out)) == shown["objects"] == [of_role("dpu"), yaml.safe_load(FILE.read_text())]
    verbs = [shlex.split(command)[1] for command in shown["commands"]]
    assert verbs == ["taint", "drain", "delete", "delete", "uncordon", "label", "annotate", "annotate"]
    assert "#   kubectl uncordon dpu-0\n" in out


def test_other_taints_and_a_cordon_are_kept(infra):
    other = {"key": "other", "effect": "NoSchedule"}

    async def taint_first(ref):
        if ref.kind == NODE:
            infra.gate = None
            infra.edit("dpu-0", spec={"taints": [other], "unschedulable": True})

    infra.gate = taint_first
    infra.init(*PAIRS, "--yes")
    assert infra.node("dpu-0")["spec"] == {"taints": [other, TAINT], "unschedulable": True}


@pytest.mark.parametrize(
    ("labels", "staying"), [({}, set()), ({DPU_LABEL: ""}, {"gate"})], ids=["new DPU", "DPU in service"]
)
def test_only_pods_that_cannot_work_are_evicted(infra, labels, staying):
    infra.edit("dpu-0", metadata={"labels": labels})
    static = pod("static", "Node")
    static["metadata"]["annotations"] = {MIRROR_ANNOTATION: "x"}
    for each in (
        pod("web"),
        pod("dns", "DaemonSet"),
        pod("router", namespace="openshift-ingress", hostNetwork=True),
        pod("gate", hostNetwork=True),
        pod("daemon", "DaemonSet", hostNetwork=True),
        pod("tolerant", "DaemonSet", tolerations=TOLERANT),
        pod("finished", "") | {"status": {"phase": "Succeeded"}},
        pod("elsewhere", nodeName="arm-0"),
        static,
    ):
        infra.put(each)
    _, err = infra.init(*PAIRS, "--yes")
    assert infra.pods() == {"daemon", "tolerant", "finished", "elsewhere", "static", *staying}
    assert "does not keep apps/tolerant off" in err


@pytest.mark.parametrize(("tolerations", "left"), [([], set()), (TOLERANT, {"late"})])
def test_late_pod_is_evicted_unless_it_would_return(infra, monkeypatch, tolerations, left):
    at_the_prompt(monkeypatch, lambda: infra.put(pod("late", tolerations=tolerations)))
    infra.init(*PAIRS)
    assert infra.pods() == left


def test_blocked_eviction_leaves_the_pod_its_network(infra):
    infra.put(pod("web"))
    infra.protect("web")
    _, err = infra.init(*PAIRS, "--yes", "--timeout=1s", code=4)
    assert "apps/web: The disruption budget web needs" in err
    assert (infra.pods(), "labels" in infra.node("dpu-0")["metadata"]) == ({"web"}, False)
    infra.remove(Ref(DISRUPTION_BUDGET, "apps", "web"))
    infra.init(*PAIRS, "--yes")
    infra.assert_prepared()


@pytest.mark.parametrize(("ready", "code"), [("True", 4), ("Unknown", 0)])
def test_terminating_pod_is_awaited_only_on_a_ready_dpu(infra, ready, code):
    terminating = pod("web")
    terminating["metadata"]["deletionTimestamp"] = "2026-05-20T12:00:00Z"
    infra.put(terminating)
    infra.edit("dpu-0", status={"conditions": [{"type": "Ready", "status": ready}]})
    infra.init(*PAIRS, "--yes", "--timeout=1s", code=code)


def test_obstacle_that_appears_during_the_prompt_stops_it(infra, monkeypatch):
    at_the_prompt(monkeypatch, lambda: infra.put(pod("bare", "")))
    assert "changed during the prompt" in infra.init(*PAIRS, code=1)[1]
    assert (infra.writes, FILE.exists()) == ([], False)


def label(name, key, **annotations):
    return lambda infra: infra.edit(name, metadata={"labels": {key: ""}, "annotations": annotations})


def in_other_pool(infra):
    infra.put(of_role("storage"))
    label("dpu-0", "node-role.kubernetes.io/storage")(infra)


def without_other_nodes(infra):
    infra.put(pod("web"))
    for name in ("arm-0", "arm-1"):
        infra.edit(name, spec={"taints": [{"key": "other", "effect": "NoSchedule"}]})


def with_rival(infra):
    infra.put(of_role("dpu"))
    label("arm-0", ROLE, **{TENANT_NODE_ANNOTATION: "host-0"})(infra)


OBSTACLES = {
    "is a control plane node": label("dpu-0", "node-role.kubernetes.io/control-plane"),
    "is not a BlueField": lambda infra: infra.edit("dpu-0", status={"nodeInfo": {"architecture": "amd64"}}),
    "is in the pool storage": in_other_pool,
    "dpu-0 is mapped to other": label("dpu-0", "a", **{TENANT_NODE_ANNOTATION: "other"}),
    "arm-0 is mapped to host-0": with_rival,
    "would also select arm-0": label("arm-0", ROLE),
    "exists, but does not select": lambda infra: infra.put(of_role("dpu") | {"spec": of_role("other")["spec"]}),
    "No controller would recreate apps/bare": lambda infra: infra.put(pod("bare", "")),
    "could run nowhere else": without_other_nodes,
    "tenant-2/cluster exists, and uses the pool dpu": lambda infra: infra.put(resource("tenant-2", "dpu")),
    "tenant-1/cluster exists, and uses the pool old": lambda infra: infra.put(resource("tenant-1", "old")),
    "Name its file with -f": lambda infra: infra.put(resource("tenant-1", "dpu")),
    "is for the namespace tenant-2": lambda _: FILE.write_text(yaml.safe_dump(resource("tenant-2", "dpu"))),
}


@pytest.mark.parametrize("message", OBSTACLES)
def test_obstacle_changes_nothing(infra, message):
    OBSTACLES[message](infra)
    had_file = FILE.exists()
    assert message in infra.init(*PAIRS, "--yes", code=3)[1]
    assert (infra.writes, FILE.exists()) == ([], had_file)


@pytest.mark.parametrize(
    ("arguments", "code", "message"),
    [
        (("dpu0=host-0",), 3, "Did you mean dpu-0?"),
        (("host-0=dpu-0",), 3, "Write the DPU first, as in dpu-0=host-0."),
        (("x=y",), 3, "kubectl get nodes"),
        ((*PAIRS, "--pool=worker"), 3, "machines that are not DPUs"),
        (("dpu-0",), 2, "not a valid pair"),
        (("dpu-0=a", "dpu-1=a"), 2, "a is in 2 pairs"),
        (("dpu-0=a", "dpu-0=b"), 2, "dpu-0 is in 2 pairs"),
        ((*PAIRS, "-n", "A"), 2, "not a valid name"),
        ((*PAIRS, "-f", "-"), 2, "use --dry-run"),
        ((*PAIRS, "-f", "missing/file.yaml"), 1, "can't be written"),
    ],
)
def test_wrong_argument_changes_nothing(infra, arguments, code, message):
    assert message in infra.init(*arguments, "--yes", code=code)[1]
    assert infra.writes == []


def test_further_dpu_leaves_the_file_and_the_pool_alone(infra):
    assert "warning" not in infra.init(PAIRS[0], "--yes")[1]
    FILE.write_text(edited := f"# edited\n{FILE.read_text()}")
    infra.put(load_config(FILE))
    infra.writes.clear()
    assert "Add host-1 to its spec.hosts.names" in infra.init(PAIRS[1], "--yes")[1]
    infra.assert_prepared()
    assert (FILE.read_text(), {ref.name for _, ref, _ in infra.writes}) == (edited, {"dpu-1"})


def test_second_tenant_gets_its_own_names(infra):
    infra.put(resource("tenant-1", "dpu"))
    infra.init(*PAIRS, "-n", "shop", "--pool", "dpu-shop", "--yes")
    config = load_config(Path("shop.yaml"))
    assert (config["metadata"]["namespace"], config["spec"]["poolName"]) == ("shop", "dpu-shop")
    assert f"{ROLE}-shop" in infra.node("dpu-0")["metadata"]["labels"]


def test_cluster_without_pools_gets_only_labels(infra):
    infra.refuse = lambda _, ref: ApiError(404, "NotFound", "") if ref.kind == MACHINE_CONFIG_POOL else None
    infra.init(*PAIRS, "--yes")
    infra.assert_prepared()
    assert POOL not in infra.objects


def test_drains_stay_off_where_they_cannot_work(infra):
    infra.edit("dpu-0", metadata={"annotations": {TOPOLOGY: "SingleReplica"}})
    assert "drainHosts stays off" in infra.init(*PAIRS, "--yes")[1]
    assert "drainHosts" not in load_config(FILE)["spec"]["maintenance"]


@pytest.mark.parametrize(("topology", "warns"), [("HighlyAvailable", True), ("SingleReplica", False)])
def test_too_few_other_nodes_is_a_warning(infra, topology, warns):
    infra.remove(Ref(NODE, None, "arm-1"))
    infra.put(obj(INFRASTRUCTURE, "cluster", status={"infrastructureTopology": topology}))
    assert ("has only arm-0 left" in infra.init(*PAIRS, "--yes")[1]) == warns
