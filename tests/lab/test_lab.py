"""The lab features that other tests rely on, checked on the real clusters."""

import http.client
import signal
import subprocess
import sys
import threading
import time

import pytest

from tools.lab import operator_run
from tools.lab.cluster import audit
from tools.lab.cluster.client import ApiError, Client, name_of
from tools.lab.cluster.kubeconfig import Access
from tools.lab.cluster.writegate import WriteGate
from tools.lab.kubelets import faults
from tools.lab.kubelets.simulated_nodes import DPU_TAINT
from tools.lab.lab import DPUS
from tools.lab.tenant.tenant import NAMESPACE
from tools.programs import binaries, directories, ports, processes, workstation
from tools.programs.waiting import eventually


def daemon_set(name, **template):
    """Return a DaemonSet for the DPUs, shaped like ovnkube-node."""
    affinity = {
        "nodeAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": {
                "nodeSelectorTerms": [
                    {"matchExpressions": [{"key": "node-role.kubernetes.io/dpu-worker", "operator": "Exists"}]}
                ]
            }
        }
    }
    pod = {
        "hostNetwork": True,
        "tolerations": [DPU_TAINT],
        "affinity": affinity,
        "terminationGracePeriodSeconds": 1,
        "initContainers": [{"name": "wait", "image": "example.invalid/wait"}],
        "containers": [{"name": "main", "image": "example.invalid/main"}],
    }
    return {
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "metadata": {"name": name, "namespace": "lab-test"},
        "spec": {
            "selector": {"matchLabels": {"app": name}},
            "template": {"metadata": {"labels": {"app": name}, **template}, "spec": pod},
        },
    }


@pytest.fixture
def space(lab):
    """An admin client, with the namespace `lab-test`, whose DaemonSets are deleted afterwards."""
    admin = lab.infra.admin
    operator_run.namespace(admin, "lab-test")
    eventually(lambda: admin.find("v1/ServiceAccount", "default", "lab-test"), "its default ServiceAccount")
    yield admin
    for item in admin.list("apps/v1/DaemonSet", "lab-test"):
        admin.delete("apps/v1/DaemonSet", name_of(item), "lab-test")


def ready_count(admin, name):
    status = admin.get("apps/v1/DaemonSet", name, "lab-test")["status"]
    return int(status.get("numberReady", 0)) if status.get("updatedNumberScheduled") else 0


def test_daemon_set_becomes_ready_on_every_dpu(space):
    space.create(daemon_set("plain"))
    eventually(lambda: ready_count(space, "plain") == 3, "3 of 3 ready")
    pods = space.list("v1/Pod", "lab-test", labels="app=plain")
    assert {pod["spec"]["nodeName"] for pod in pods} == set(DPUS)
    assert {pod["status"]["hostIP"] for pod in pods} == {"198.51.100.31", "198.51.100.32", "198.51.100.33"}


def test_pods_are_held_unready_and_released(space):
    space.create(daemon_set("held"))
    eventually(lambda: ready_count(space, "held") == 3, "3 of 3 ready")
    faults.hold(space, "lab-test", "held")
    eventually(lambda: ready_count(space, "held") == 0, "none ready")
    space.patch(
        "apps/v1/DaemonSet", "held", {"spec": {"template": {"metadata": {"annotations": {"a": "b"}}}}}, "lab-test"
    )

    def replaced():
        pods = space.list("v1/Pod", "lab-test", labels="app=held")
        return any("b" in (pod["metadata"].get("annotations") or {}).values() for pod in pods)

    eventually(replaced, "a pod of the new revision")
    assert ready_count(space, "held") == 0
    faults.release(space, "lab-test", "held")
    eventually(lambda: ready_count(space, "held") == 3, "3 of 3 ready again")


def test_repair_undoes_the_faults_of_new_pods(lab, space):
    faults.fail(space, "lab-test", "failing", "out of cheese")
    space.create(daemon_set("failing"))

    def last_words():
        pods = space.list("v1/Pod", "lab-test", labels="app=failing")
        statuses = [status for pod in pods for status in pod["status"].get("containerStatuses", ())]
        return [status["lastState"]["terminated"]["message"] for status in statuses]

    eventually(lambda: last_words() == ["out of cheese"] * 3, "three crashing pods")
    lab.repair()
    eventually(lambda: ready_count(space, "failing") == 3, "3 of 3 ready")


def test_kubectl_gets_a_commands_output_and_exit_code(lab, space):
    space.create(daemon_set("shell"))
    eventually(lambda: ready_count(space, "shell") == 3, "3 of 3 ready")
    kubectl = [binaries.path("kubectl"), f"--kubeconfig={lab.infra.admin_kubeconfig}", "-n", "lab-test"]
    command = ["exec", "daemonset/shell", "-c", "main", "--", "sh", "-c", "echo out; echo error >&2; exit 7"]
    done = subprocess.run([*kubectl, *command], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout, done.stderr.splitlines()[0]) == (7, "out\n", "error")


def test_kubelets_reject_a_client_without_a_certificate(lab):
    anonymous = Client(Access(f"https://127.0.0.1:{lab.infra.ports.kubelets}", lab.infra.authority.cert))
    with pytest.raises(OSError, match=r"(?i)certificate|reset|EOF|pipe"):
        anonymous.request("GET", "/containerLogs/lab-test/pod/main")


def test_kubelet_can_write_only_its_own_node(lab):
    kubelet = Client(lab.infra.node_access("dpu-0"))
    note = {"metadata": {"annotations": {"dpu.openshift.io/lab": "was here"}}}
    response = kubelet.patch("v1/Node", "dpu-0", note)
    assert response["metadata"]["annotations"]["dpu.openshift.io/lab"] == "was here"
    with pytest.raises(ApiError, match="not allowed to modify") as refused:
        kubelet.patch("v1/Node", "dpu-1", note)
    assert refused.value.status == 403
    kubelet.close()


def test_proxy_injects_and_clears_faults(lab):
    proxy = lab.tenant.network()
    client = Client(lab.tenant.access("dpu-test", ("system:masters",)), timeout=1)
    client.get("v1/ConfigMap", "ovnkube-config", NAMESPACE)
    proxy.set("cut")
    assert proxy.state().open == 0
    with pytest.raises(ConnectionRefusedError):
        client.get("v1/ConfigMap", "ovnkube-config", NAMESPACE)
    proxy.set("pass")
    client.get("v1/ConfigMap", "ovnkube-config", NAMESPACE)
    proxy.set("freeze")
    with pytest.raises(TimeoutError):
        client.get("v1/ConfigMap", "ovnkube-config", NAMESPACE)
    assert proxy.state().open >= 1
    proxy.set("slow", 100)
    client.timeout = 10
    started = time.monotonic()
    client.get("v1/ConfigMap", "ovnkube-config", NAMESPACE)
    assert time.monotonic() - started > 0.2
    client.close()


def test_api_server_restart_keeps_data(lab):
    uid = lab.infra.admin.get("v1/Node", "dpu-0")["metadata"]["uid"]
    lab.infra.restart_api()
    assert lab.infra.admin.get("v1/Node", "dpu-0")["metadata"]["uid"] == uid
    lab.wait_pool()


def test_write_gate_allows_exactly_n_writes(lab, space):
    account = operator_run.Account(lab.infra, "lab-test", "writer")
    space.apply({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "writer", "namespace": "lab-test"}})
    space.apply(
        {
            "apiVersion": "rbac.authorization.k8s.io/v1",
            "kind": "RoleBinding",
            "metadata": {"name": "writer", "namespace": "lab-test"},
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "edit"},
            "subjects": [{"kind": "ServiceAccount", "name": "writer", "namespace": "lab-test"}],
        }
    )
    for number in range(4):
        space.delete("v1/ConfigMap", f"gated-{number}", "lab-test")
    may_watch = Client(account.access())
    eventually(lambda: may_watch.list("v1/ConfigMap", "lab-test"), "its permissions", retry=(ApiError,))
    may_watch.close()
    since = audit.now()
    with WriteGate(lab.infra, account.token(), allowed=2) as gate:
        client = Client(gate.access(), timeout=5)
        seen = []

        def watch():
            watcher = Client(gate.access())
            events = watcher.watch("v1/ConfigMap", "lab-test", seconds=3)
            seen.extend(name_of(event["object"]) for event in events if event["type"] != "BOOKMARK")
            watcher.close()

        def write():
            for number in range(4):
                config = {"name": f"gated-{number}", "namespace": "lab-test"}
                client.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": config})

        def writer():
            with pytest.raises((OSError, http.client.HTTPException)):
                write()

        watching, writing = threading.Thread(target=watch), threading.Thread(target=writer)
        watching.start()
        writing.start()
        assert gate.reached.wait(5)
        assert gate.holding.wait(5)
        eventually(lambda: "gated-1" in seen, "the watch to stream through the gate")
        assert gate.writes == [("POST", "/api/v1/namespaces/lab-test/configmaps")] * 2
        reader = Client(gate.access())
        assert {name_of(item) for item in reader.list("v1/ConfigMap", "lab-test")} >= {"gated-0", "gated-1"}
        reader.close()
        watching.join(10)
    writing.join(10)
    client.close()
    names = {name_of(item) for item in space.list("v1/ConfigMap", "lab-test")}
    assert {"gated-0", "gated-1"} <= names
    assert not {"gated-2", "gated-3"} & names
    assert len(audit.writes(lab.infra.audit_log, user=account.user, since=since)) == 2


def test_audit_log_has_each_request_immediately(lab):
    since = audit.now()
    client = Client(lab.credentials.access())
    client.list("v1/ConfigMap", NAMESPACE, fields="metadata.name=ovnkube-config")
    found = audit.requests(lab.tenant.audit_log, user=lab.credentials.operator_user, since=since)
    assert [(each.verb, each.resource) for each in found if each.resource] == [("list", "configmaps")]
    client.close()


def test_operator_process_can_be_killed_and_stopped(tmp_path):
    program = operator_run.OperatorProcess([sys.executable, "-c", "import time; print('up'); time.sleep(60)"], tmp_path)
    first = program.start()
    eventually(lambda: "up" in program.text(), "its first line")
    assert program.resident_mib() > 1
    program.kill()
    assert not program.alive()
    second = program.restart()
    assert second.pid != first.pid
    assert program.terminate() == -signal.SIGTERM


def test_children_die_with_a_killed_test_run(tmp_path):
    code = (
        "import sys, time; from pathlib import Path; from tools.programs import processes\n"
        "process = processes.start('sleeper', ['sleep', '60'], Path(sys.argv[1])); print(process.pid, flush=True)\n"
        "time.sleep(60)"
    )
    run = subprocess.Popen([sys.executable, "-c", code, str(tmp_path)], stdout=subprocess.PIPE, text=True)
    assert run.stdout is not None
    pid = int(run.stdout.readline())
    assert processes.start_time(pid) is not None
    run.kill()
    run.wait()
    run.stdout.close()
    eventually(lambda: processes.start_time(pid) is None, "the sleeper to be gone", timeout=5)


def test_concurrent_runs_get_different_ports(monkeypatch):
    """Each run searches independently, and a port looks free until its program listens."""
    monkeypatch.setattr(ports, "_LOWEST", 29000)
    monkeypatch.setattr(ports, "_HIGHEST", 29040)
    code = (
        "import sys; from tools.programs import ports; ports._LOWEST, ports._HIGHEST = 29000, 29040\n"
        "print(*(ports.free_port() for _ in range(10)), flush=True); sys.stdin.read()"
    )
    with subprocess.Popen(
        [sys.executable, "-c", code],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        cwd=directories.REPOSITORY,
    ) as other:
        assert other.stdout is not None
        theirs = {int(port) for port in other.stdout.readline().split()}
        ours = {ports.free_port() for _ in range(10)}
        other.communicate()
    assert len(theirs) == len(ours) == 10
    assert not theirs & ours


def test_port_is_given_once_across_networks():
    """Each site of real nodes moves the test's thread into a new network namespace."""
    code = """
import ctypes, random
from pyroute2 import netns
from tools.programs import ports
for _ in range(2):
    assert ctypes.CDLL(None).unshare(netns.CLONE_NEWNET) == 0
    random.seed(0)
    print(ports.free_port())
"""
    command = [*workstation.unshare("--net"), sys.executable, "-c", code]
    first, second = subprocess.check_output(command, cwd=directories.REPOSITORY).split()
    assert first != second


def test_orphaned_command_is_not_started(tmp_path):
    command = processes.tied(["touch", str(tmp_path / "started")])
    assert subprocess.run(["sh", "-c", '"$@"; true', "another parent", *command], check=False).returncode == 0
    assert not (tmp_path / "started").exists()
    assert subprocess.run(command, check=False).returncode == 0
    assert (tmp_path / "started").exists()


def test_process_with_reused_pid_is_not_signalled(tmp_path):
    own_process = processes.start("sleeper", ["sleep", "60"], tmp_path)
    stranger = processes.Process(
        "stranger", own_process.pid, own_process.started - 1, own_process.log, tmp_path / "other.pid.json"
    )
    stranger.stop()
    assert own_process.alive()
    own_process.stop()
    assert not own_process.alive()
