"""The pods on a DPU under a real kubelet: the installation, drains, power cuts, probes and crashes."""

import shlex
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest

from dpu_operator.kube import output
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.kubeconfig.admin_access import admin_access
from dpu_operator.model.kinds import NODE, POD
from dpu_operator.model.objects import Ref
from tests.nodes.agent_standin import HOST_OFF
from tests.nodes.node_images import OVNKUBE_FAULT
from tests.nodes.node_site import DPU, HOST, SPACE, containers
from tools.lab.cluster.client import is_ready, name_of
from tools.lab.nodes import join

OVNKUBE = "ovnkube-controller"
DRAIN = f"kubectl drain {DPU} --ignore-daemonsets --delete-emptydir-data --timeout=10m"
GATE = "dpu-drain-gate"


@pytest.fixture
def dpu(site):
    node = site.lab.nodes[DPU]
    yield node
    if not node.running:
        node.boot()
    node.sh(f"rm -f {HOST_OFF}")


@pytest.fixture
def workload(site):
    """Starts a ReplicaSet `web` with one pod on the host. The DPU is uncordoned afterwards."""

    def start(**spec):
        labels = {"app": "web"}
        pod = {"containers": [{"name": "web", "image": f"{join.REGISTRY}/{join.PAUSE}"}], **spec}
        template = {"metadata": {"labels": labels}, "spec": pod}
        site.shell.run("kubectl --kubeconfig tenant-admin.kubeconfig cordon worker-0")
        site.tenant.create(
            {
                "apiVersion": "apps/v1",
                "kind": "ReplicaSet",
                "metadata": {"name": "web", "namespace": "default"},
                "spec": {"selector": {"matchLabels": labels}, "template": template},
            }
        )
        site.wait(lambda: running_on(site) == [HOST], "the workload to run on the host")
        site.shell.run("kubectl --kubeconfig tenant-admin.kubeconfig uncordon worker-0")

    yield start
    site.tenant.delete("apps/v1/ReplicaSet", "web", "default")
    site.tenant.delete("policy/v1/PodDisruptionBudget", "web", "default")
    site.shell.run(f"kubectl uncordon {DPU}")
    site.wait(lambda: not site.tenant.list("v1/Pod", "default"), "the workload to be gone")


@pytest.fixture
def instead_of_ovnkube(site, dpu):
    """Replaces the DPU's pod by one that runs a shell script instead of ovnkube, and returns the new pod's name."""

    def replace_pod():
        site.shell.run(f"kubectl delete pod -n {SPACE} -l app=ovnkube-node")
        (pod,) = site.wait(lambda: site.pods("ovnkube-node"), "a new pod")
        return name_of(pod)

    def run(script):
        dpu.sh(f"printf %s {shlex.quote(script)} >{OVNKUBE_FAULT}")
        return replace_pod()

    yield run
    dpu.sh(f"rm {OVNKUBE_FAULT}")
    replace_pod()


def running_on(site):
    return [pod["spec"]["nodeName"] for pod in site.tenant.list("v1/Pod", "default") if is_ready(pod)]


def host_is_cordoned(site):
    return site.tenant.get("v1/Node", HOST)["spec"].get("unschedulable", False)


def ovnkube_containers(site):
    (pod,) = site.pods("ovnkube-node")
    return containers(pod)


def reasons(versions, kind):
    """Return the reasons that a condition has had in these versions of the resource."""
    return {each["reason"] for one in versions for each in one["status"]["conditions"] if each["type"] == kind}


def test_installation_is_ready(site):
    print(site.shell.run("kubectl get pods -A -o wide; kubectl get okc -A"))
    pods = site.infra.list("v1/Pod")
    assert len(pods) == 4, "the operator, the agent, ovnkube-node and the drain gate"
    assert all(map(is_ready, pods))
    assert {each["restartCount"] for pod in pods for each in containers(pod).values()} == {0}
    assert [pod["spec"]["nodeName"] for pod in site.operator_pods()] == ["infra-0"]
    checked = site.shell.run("dpu-operator check -f tenant-1.yaml")
    assert {line.split()[0] for line in checked.splitlines()} == {"ok"}, checked


async def test_kubelet_serves_commands_and_logs(site, dpu):
    (pod,) = site.pods("ovnkube-node")
    ref = Ref(POD, SPACE, name_of(pod))
    limits = output.OutputLimits()
    dpu.sh("echo started > /var/log/example")  # only OpenShift's kubelet serves the journal on this route
    async with Cluster(admin_access(str(site.lab.infra.direct_kubeconfig))) as infra:
        async with await infra.output(Ref(NODE, None, DPU), "proxy/logs/example", "") as response:
            assert await response.read() == b"started\n"
        assert await output.run(infra, ref, OVNKUBE, ("echo", "hello"), limits) == b"hello\n"
        assert await output.container_log(infra, ref, OVNKUBE, limits)


def test_drain_waits_until_the_host_is_empty(site, workload):
    workload()
    tenant = "kubectl --kubeconfig tenant-admin.kubeconfig"
    site.shell.run(f"{tenant} create poddisruptionbudget web --selector=app=web --min-available=1")
    with ThreadPoolExecutor(1) as background:
        drain = background.submit(site.shell.run, DRAIN)
        site.wait_condition("HostDrainProceeds", "False", contains="default/web-")
        assert host_is_cordoned(site)
        site.wait(lambda: "Succeeded" in {pod["status"]["phase"] for pod in site.pods(GATE)}, "the gate to exit")
        assert not drain.done(), "the finalizer keeps a gate that has exited"
        version = site.infra.request("GET", site.infra.resource("v1/Pod").path(SPACE))["metadata"]["resourceVersion"]
        site.shell.run(f"{tenant} delete poddisruptionbudget web")
        # kubectl polls once a second, which would hide a gate that opens while the kubelet still cleans up.
        with closing(site.infra.watch("v1/Pod", SPACE, since=version, fields=f"spec.nodeName={DPU}")) as events:
            assert any(event["type"] == "DELETED" for event in events)
        left = site.tenant.list("v1/Pod", "default", fields=f"spec.nodeName={HOST}")
        assert [(name_of(pod), pod["status"]["phase"]) for pod in left] == []
        drain.result()
    site.wait(lambda: running_on(site) == ["worker-0"], "the workload to run on the other node")
    site.shell.run(f"kubectl uncordon {DPU}")
    site.wait(lambda: not host_is_cordoned(site), "the host to be uncordoned")
    site.wait_condition("DrainGateReady", "True")


def test_pinned_workload_does_not_block_a_drain(site, workload):
    workload(nodeName=HOST)
    site.shell.run(DRAIN.replace("10m", "3m"))
    site.wait_condition("HostDrainProceeds", "True", contains="default/web-")


def test_power_cuts_are_not_a_crash_loop(site, dpu):
    with site.history() as versions:
        dpu.cut_power()
        site.wait_condition("Available", "False", reason="DpuAway")
        dpu.boot()
        site.wait_ready()
        dpu.sh(f"touch {HOST_OFF}")
        dpu.cut_power()
        dpu.boot()
        site.wait_condition("OvnKubeReady", "False", reason="WaitingForAgent")
        dpu.sh(f"rm {HOST_OFF}")
        site.wait_ready()
    assert ovnkube_containers(site)[OVNKUBE]["restartCount"] >= 2
    assert "OvnKubeFailing" not in reasons(versions, "OvnKubeReady") | reasons(versions, "Degraded")


def test_probe_passes_only_on_ovnkubes_response(site, dpu, instead_of_ovnkube):
    assert ":10256" in dpu.sh("ss --listening --tcp --numeric --processes | grep kube-proxy")
    # Another process responds with 200 on ovnkube's own port, while ovnkube hangs.
    pod = instead_of_ovnkube(
        'cd /tmp && touch healthz && (python3 -m http.server --bind 127.0.0.1 "$HEALTHZ_PORT" &); exec sleep infinity'
    )

    def failed_probes():
        events = site.infra.list("v1/Event", SPACE, fields=f"involvedObject.name={pod},reason=Unhealthy")
        return sum(each["count"] for each in events if "another program has that port" in each["message"])

    site.wait(lambda: dpu.sh("ss --listening --tcp --numeric --no-header 'sport = 29256'"), "the other listener")
    before = failed_probes()
    site.wait(lambda: failed_probes() >= before + 2, "two more probes to fail")
    assert not ovnkube_containers(site)[OVNKUBE]["ready"]
    assert site.conditions()["OvnKubeReady"]["status"] == "False"


def test_crash_is_explained_by_its_fatal_line(site, instead_of_ovnkube):
    instead_of_ovnkube("""
        for n in $(seq 200); do echo "I1228 08:00:00.000000 7 reflector.go:430] Caches populated for resource $n"; done
        echo "F1228 08:00:01.000000 7 ovnkube.go:137] failed to run ovnkube: invalid encap IP 192.0.2.9: does not exist"
        exit 1
    """)
    site.wait_condition("OvnKubeReady", "False", reason="OvnKubeFailing", contains="invalid encap IP 192.0.2.9")
    assert "NODE_IP" in site.shell.run(f"dpu-operator explain {DPU}", ends=3)


@pytest.mark.long
def test_changed_variables_are_not_a_crash_loop(site):
    def restarted(times):
        nbdb = ovnkube_containers(site)["nbdb"]
        return nbdb["restartCount"] == before + times and nbdb["ready"]

    before = ovnkube_containers(site)["nbdb"]["restartCount"]
    with site.history() as versions:
        site.shell.run(f"kubectl create configmap env-overrides -n {SPACE} --from-literal={DPU}=OVN_LOG_LEVEL=dbg")
        site.wait(lambda: restarted(1), "the database to restart with the variable", timeout=240)
        site.shell.run(f"kubectl delete configmap env-overrides -n {SPACE}")
        site.wait(lambda: restarted(2), "the database to restart without it", timeout=240)
        site.wait_ready()
    assert ovnkube_containers(site)["nbdb"]["lastState"]["terminated"]["exitCode"] == 0
    assert reasons(versions, "Degraded") == {"AsExpected"}


@pytest.mark.long
def test_dpu_that_is_shut_down_is_not_available(site, dpu):
    def gates_with_finalizer():
        return [pod for pod in site.pods(GATE) if pod["metadata"].get("finalizers")]

    with site.history() as versions:
        dpu.shut_down()
        site.wait_condition("Available", "False", reason="DpuAway")
        assert site.conditions()["OvnKubeReady"]["status"] == "False"
        dpu.boot()
        site.wait_ready()
        site.wait(lambda: [is_ready(pod) for pod in gates_with_finalizer()] == [True], "one gate, which runs")
    assert len(site.pods(GATE)) <= 2, "no gate was started during the shutdown"
    assert "OvnKubeFailing" not in reasons(versions, "OvnKubeReady") | reasons(versions, "Degraded")
    assert not host_is_cordoned(site)
