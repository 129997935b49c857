"""`dpu-operator gather` on two real control planes, with pod logs and exec: it collects everything except secrets."""

import http.server
import itertools
import json
import re
import subprocess
import threading

import pytest

from dpu_operator import cli
from tests.cluster import health
from tests.cluster.agent_reports import report
from tests.unit.operator.commands.gather import planted
from tools.lab.cluster import mco_rules
from tools.lab.cluster.client import name_of
from tools.lab.kubelets import server
from tools.lab.lab import DPUS, POOL
from tools.lab.operator_run import Account
from tools.lab.stage import TENANT_ROLE

OVN = "openshift-ovn-kubernetes"
PROXIED = "The agent's log on dpu-"
"""An expected gap: the API server does not proxy node logs from loopback addresses, so the lab cannot serve them."""


class Secrets:
    """Generates unique secret values and records where each was planted."""

    def __init__(self):
        self.made = {}
        self.where = ""

    def __call__(self):
        secret = f"Hush!{len(self.made):03}+quiet~{len(self.made) * 7919 % 9973}"
        self.made[secret] = self.where
        return secret


class Agent:
    """A fake agent HTTP server whose responses contain secrets."""

    def __init__(self, fields):
        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                body = json.dumps({"path": self.path, **fields}).encode()
                self.send_response(200)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_):
                """Suppress request logging."""

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=self.server.serve_forever, daemon=True).start()


@pytest.fixture
def secret(stage):
    """Plant secrets in both clusters, in the agent's responses and in every log."""
    made, infra, tenant = Secrets(), stage.lab.infra.admin, stage.lab.tenant.admin
    made.where = "a Secret in infra"
    data = {"word": made(), ".dockerconfigjson": planted.pull_secret(made), "config": planted.kubeconfig(made)}
    infra.apply(
        {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "lab", "namespace": "tenant-1"}, "stringData": data}
    )
    opaque = next(iter(made.made))
    made.where = "a ConfigMap in infra"
    files = {f"file-{index}": text for index, text in enumerate(planted.texts(made))}
    notes = {
        "kubectl.kubernetes.io/last-applied-configuration": json.dumps({"data": made()}),
        "example.com/seen": opaque,
    }
    meta = {"name": "lab", "namespace": "tenant-1", "annotations": notes}
    infra.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": meta, "data": files})
    made.where = "a MachineConfig"
    sources = itertools.chain.from_iterable(planted.encoded(text) for text in planted.texts(made))
    storage = {"files": [{"path": f"/etc/{n}", "contents": {"source": source}} for n, source in enumerate(sources)]}
    config = {"ignition": {"version": "3.2.0"}, "storage": storage}
    meta = {"name": f"{health.OTHER}lab-secrets", "labels": {mco_rules.ROLE: POOL}}
    infra.create(
        {"apiVersion": f"{mco_rules.PREFIX}/v1", "kind": "MachineConfig", "metadata": meta, "spec": {"config": config}}
    )
    made.where = "the tenant"
    texts = "\n".join(planted.texts(made))
    tenant.patch("v1/ConfigMap", "ovnkube-config", {"metadata": {"annotations": {"lab": texts}}}, OVN)
    tenant.patch("apps/v1/DaemonSet", "ovnkube-node-dpu-host", {"metadata": {"annotations": {"lab": texts}}}, OVN)
    made.where = "a log"
    lines = "\n".join(planted.texts(made)).splitlines()
    (stage.lab.infra.folder / server.LOG).write_text(
        "".join(f"2026-12-21T00:00:00.000000000Z {line}\n" for line in lines)
    )
    made.where = "a response of the agent"
    agent = Agent({"token": made(), "steps": list(planted.texts(made))})
    (stage.lab.infra.folder / server.SHELL).write_text(f"AGENT_PORT={agent.server.server_port}\n")
    stage.wait(
        lambda: f"{health.OTHER}lab-secrets" in health.rendered_from(stage),
        "the pool's configuration to contain the secrets",
    )
    stage.lab.wait_pool()  # so that reports refer to the boot after the rollout
    yield made
    agent.server.shutdown()
    agent.server.server_close()
    for kind in ("v1/Secret", "v1/ConfigMap"):
        infra.delete(kind, "lab", "tenant-1")


def gather(stage, capsys, *args):
    code = cli.main(["gather", *args, "--kubeconfig", str(stage.lab.infra.admin_kubeconfig)])
    return code, capsys.readouterr().err


def files(folder):
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def rendered(capsys, config, tenant, infra):
    code = cli.main(["render", "-o", "json", "-f", str(config), "--tenant", str(tenant), "--infra", str(infra)])
    return code, json.loads(capsys.readouterr().out)


def rolls(stage):
    """Return whether a rollout is in progress. Its annotation is removed when it finishes."""
    daemon_set = stage.lab.infra.admin.get("apps/v1/DaemonSet", "ovnkube-node", "tenant-1")
    return "dpu.openshift.io/rollout" in daemon_set["metadata"]["annotations"]


def live(stage, folder):
    """Dump both clusters unredacted."""
    kinds = ("v1/Node", "v1/ConfigMap", "v1/Secret", "v1/Namespace", "apps/v1/DaemonSet", "apps/v1/Deployment")
    own = (
        "machineconfiguration.openshift.io/v1/MachineConfigPool",
        "machineconfiguration.openshift.io/v1/MachineConfig",
    )
    theirs = ("operator.openshift.io/v1/Network", "config.openshift.io/v1/ClusterVersion")
    for cluster, more in ((stage.lab.infra, own), (stage.lab.tenant, theirs)):
        place = folder / cluster.name
        place.mkdir()
        for kind in (*kinds, *more):
            items = {"apiVersion": "v1", "kind": "List", "items": cluster.admin.list(kind)}
            (place / f"{kind.replace('/', '-')}.json").write_text(json.dumps(items))


def test_output_has_no_secrets_and_renders_the_same(stage, secret, tmp_path, capsys):
    for dpu in DPUS:
        report(stage, dpu)
    stage.wait_condition("HostsConfigured", "True")
    stage.wait(lambda: not rolls(stage), "ovnkube-node to stop changing")
    to = tmp_path / "gathered"
    code, output = gather(stage, capsys, "--dest", str(to))
    found = files(to)
    assert not planted.leaked(found, secret.made)

    summary = json.loads(found["summary.json"])
    assert (code, [each for each in summary["missing"] if not each.startswith(PROXIED)]) == (3, []), output
    assert [(each["dpu"], each["host"]) for each in summary["dpus"]] == [
        (d, f"dpu-host-{i}") for i, d in enumerate(DPUS)
    ]
    assert summary["tenants"][0]["name"] == "tenant-1/cluster"
    assert json.loads(found["dpus/dpu-0/status.json"])["path"] == "/status"
    assert sum(path.endswith("/ovnkube-controller/ovnkube-controller/logs/current.log") for path in found) == len(DPUS)
    assert b"</html>" in found["index.html"]
    assert b"name: lab\n" in found["infra/namespaces/tenant-1/core/secrets.yaml"]
    definitions = "infra/cluster-scoped-resources/apiextensions.k8s.io/customresourcedefinitions"
    assert f"{definitions}/machineconfigpools.machineconfiguration.openshift.io.yaml" in found

    live(stage, tmp_path)
    config = to / "infra/namespaces/tenant-1/dpu.openshift.io/ovnkubeconfigs/cluster.yaml"
    from_archive = rendered(capsys, config, to / "tenants/tenant-1.cluster", to / "infra")
    assert from_archive == rendered(capsys, config, tmp_path / "tenant", tmp_path / "infra")
    assert from_archive[0] == 0

    code, output = gather(stage, capsys, "--dest", str(to))
    assert (code, files(to)) == (1, found)
    assert "nothing is overwritten" in output


def test_hide_names_removes_nodes_and_addresses(stage, secret, tmp_path, capsys):
    archive = tmp_path / "case.tar.gz"
    gather(stage, capsys, "--dest", str(archive), "--hide-names")
    subprocess.run(["tar", "-xf", archive, "-C", tmp_path], check=True)
    found = files(tmp_path / "case")
    assert not planted.leaked(found, secret.made)
    nodes = (*DPUS, "dpu-host-0", "dpu-host-1", "dpu-host-2", "worker-0", "198.51.100.31", "198.51.100.32")
    named = re.compile("|".join(rf"\b{re.escape(node)}\b" for node in nodes).encode())
    seen = set()
    assert not [
        path for path, raw in found.items() for plain in planted.decoded_layers(raw, seen) if named.search(plain)
    ]
    assert not [path for path in found if named.search(path.encode())]
    infra = tmp_path / "case/infra"
    config = infra / "namespaces/tenant-1/dpu.openshift.io/ovnkubeconfigs/cluster.yaml"
    assert rendered(capsys, config, tmp_path / "case/tenants/tenant-1.cluster", infra)[0] == 0


@pytest.fixture
def reader(stage, tmp_path):
    """A kubeconfig for a user with the same permissions as the operator."""
    admin, account = stage.lab.infra.admin, Account(stage.lab.infra, name="reader")
    rbac = "rbac.authorization.k8s.io"
    subjects = [{"kind": "ServiceAccount", "name": account.name, "namespace": account.namespace}]
    meta = {"name": account.name, "namespace": account.namespace}
    made = [{"apiVersion": "v1", "kind": "ServiceAccount", "metadata": meta}]
    for kind, role, space in (
        ("ClusterRoleBinding", "dpu-network-operator", {}),
        ("ClusterRoleBinding", "dpu-network-operator-openshift", {}),
        ("RoleBinding", TENANT_ROLE, {"namespace": "tenant-1"}),
    ):
        reference = {"apiGroup": rbac, "kind": "ClusterRole", "name": role}
        binding = {"apiVersion": f"{rbac}/v1", "kind": kind, "metadata": {"name": f"reader-{role}", **space}}
        made.append({**binding, "roleRef": reference, "subjects": subjects})
    for item in made:
        admin.apply(item)
    yield account.write_kubeconfig(tmp_path / "reader.kubeconfig")
    for item in made:
        admin.delete(f"{item['apiVersion']}/{item['kind']}", name_of(item), item["metadata"].get("namespace"))


def test_continues_past_outage_and_denied_access(stage, reader, tmp_path):
    stage.lab.tenant.network().set("cut")
    code = cli.main(["gather", "--dest", str(tmp_path / "a"), "--max-dpus", "0", "--kubeconfig", str(reader)])
    summary = json.loads((tmp_path / "a/summary.json").read_text())
    assert code == 3
    assert [each for each in summary["missing"] if "tenant-1/cluster: the tenant's API server" in each]
    assert "infra: leases of tenant-1 may not be read." in summary["missing"]
    assert sorted(each for group in summary["missingGroups"] for each in group["messages"]) == sorted(
        summary["missing"]
    )
    assert [each["dpu"] for each in summary["dpus"]] == list(DPUS)
    assert (tmp_path / "a/infra/namespaces/tenant-1/core/configmaps.yaml").exists()
