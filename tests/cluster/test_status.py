"""`dpu-operator status` and `explain` on real control planes."""

import datetime as dt
import json

from dpu_operator import cli
from tests.cluster.agent_reports import report
from tools.lab.kubelets import faults
from tools.lab.lab import DPUS


def run_command(stage, capsys, *args):
    code = cli.main([*args, "--kubeconfig", str(stage.lab.infra.admin_kubeconfig)])
    return code, capsys.readouterr().out


def test_status_lists_dpus_and_explain_finds_cause(stage, capsys):
    for dpu in DPUS:
        report(stage, dpu)
    stage.wait_condition("HostsConfigured", "True")
    code, out = run_command(stage, capsys, "status")
    assert code == 0, out
    assert [line.split()[:5] for line in out.splitlines()[1:]] == [
        ["tenant-1/cluster", dpu, f"dpu-host-{index}", "Ready", "Ready"] for index, dpu in enumerate(DPUS)
    ]
    assert run_command(stage, capsys, "-n", "tenant-1", "status", "--wait", "--timeout", "1m") == (0, out)
    faults.set_node_ready(stage.lab.infra.admin, DPUS[1], ready=False)
    try:
        assert run_command(stage, capsys, "status", "--wait", "--timeout", "1s")[0] == 4
        code, out = run_command(stage, capsys, "status", "--unwell", "-o", "json")
        assert code == 3
        assert [each["dpu"] for each in json.loads(out)["dpus"]] == [DPUS[1]]
        for name in (DPUS[1], "dpu-host-1"):
            code, out = run_command(stage, capsys, "explain", name)
            assert code == 3
            assert f"First cause: Node {DPUS[1]} is not Ready: held by the lab." in out
    finally:
        faults.set_node_ready(stage.lab.infra.admin, DPUS[1], ready=True)


def test_pod_without_virtual_function_is_reported(stage, capsys):
    admin, space = stage.lab.tenant.admin, "openshift-dns"
    before = dt.datetime.now(dt.UTC) - dt.timedelta(hours=1)
    for dpu in DPUS:
        report(stage, dpu)
    admin.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": space}})
    admin.apply({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default", "namespace": space}})
    spec = {"nodeName": "dpu-host-0", "containers": [{"name": "dns", "image": "dns"}]}
    admin.create(
        {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "dns-default", "namespace": space}, "spec": spec}
    )
    try:
        scheduled = {"type": "PodScheduled", "status": "True", "lastTransitionTime": f"{before:%Y-%m-%dT%H:%M:%SZ}"}
        admin.patch("v1/Pod", "dns-default", {"status": {"conditions": [scheduled]}}, space, subresource="status")
        code, out = run_command(stage, capsys, "explain", "dpu-host-0")
        assert code == 3
        assert "First cause: Pod openshift-dns/dns-default on dpu-host-0 gets no network" in out
        stage.process.restart()  # it checks at startup, and rarely afterwards
        message = stage.wait_condition("HostPodsConnected", "False", reason="NoVirtualFunction")["message"]
        assert "`kubectl taint node dpu-host-0 dpu.openshift.io/host:NoSchedule`" in message
    finally:
        admin.delete("v1/Pod", "dns-default", space, grace=0)
    stage.process.restart()
    stage.wait(lambda: "HostPodsConnected" not in stage.conditions(), "the pod to be no longer reported")
