"""`dpu-operator check` against a live tenant, and `dpu-operator render` compared with what the operator applies."""

import datetime as dt
import json
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from dpu_operator import cli
from dpu_operator.kube import client
from dpu_operator.kube.kubeconfig.vetting import vet
from dpu_operator.model.kinds import NODE
from dpu_operator.model.objects import HASH_ANNOTATION
from tests.cluster import health
from tests.cluster.agent_reports import report
from tools.lab.cluster.client import kind_of, name_of, namespace_of
from tools.lab.cluster.kubeconfig import Access
from tools.lab.lab import DPUS, POOL, Lab
from tools.lab.stage import AGENT_IMAGE, TENANT_ROLE, config
from tools.lab.tenant.credentials import OPERATOR
from tools.lab.tenant.tenant import NAMESPACE
from tools.programs import binaries

CARDS = "sriovnetworknodestates (all)"


@dataclass
class CommandResult:
    """A command's exit code and output."""

    code: int
    out: str
    err: str

    @property
    def error_lines(self):
        """The lines of the error output."""
        return self.err.strip().splitlines()


@dataclass
class Checker:
    """Runs `dpu-operator check` as the operator's account in a 4.13 tenant, which needs the most permissions."""

    lab: Lab
    folder: Path
    capsys: pytest.CaptureFixture[str]

    def grant(self, **resources):
        """Restrict the account to these verbs on the named resources in the tenant's namespace."""
        role = self.lab.tenant.admin.get("rbac.authorization.k8s.io/v1/Role", OPERATOR, NAMESPACE)
        for rule in role["rules"]:
            (plural,) = rule["resources"]
            rule["verbs"] = resources.get(plural, rule["verbs"])
        self.lab.tenant.admin.replace(role)

    def token(self):
        """Return token credentials for the account."""
        return self.lab.credentials.access()

    def certificate(self, lifetime):
        """Return client certificate credentials for the same user."""
        tenant, user = self.lab.tenant, self.lab.credentials.operator_user
        return Access(tenant.url, tenant.authority.cert, tenant.authority.client(user, (), lifetime))

    def check(self, access, *options):
        """Run the command and assert that its output contains no credentials."""
        file = self.folder / "tenant.kubeconfig"
        file.write_text(access.kubeconfig())
        code = cli.main(["check", "--kubeconfig", str(file), *options])
        out, err = self.capsys.readouterr()
        for secret in (access.token, access.pair and access.pair.key):
            assert not secret or secret not in out + err
        return CommandResult(code, out, err)


@pytest.fixture
def checker(lab, tmp_path, capsys):
    """A checker with all permissions except for the SR-IOV operator's objects, which this tenant does not have."""
    lab.credentials.install(release="4.13")
    return Checker(lab, tmp_path, capsys)


def parse_table(result):
    """Parse the output table into the columns of each object."""
    rows = [line.split() for line in result.out.splitlines()]
    return {f"{row[0]} {row[1]}": row[2:] for row in rows[4:] if row}


def test_check_shows_permissions_and_expiry(checker):
    access = checker.token()
    result = checker.check(access)
    assert (result.code, result.err) == (0, "")
    assert f"server       {access.server.removeprefix('https://')} responds, v1." in result.out
    tomorrow = dt.datetime.now(dt.UTC) + dt.timedelta(days=1)
    assert f"token, expires on {tomorrow:%Y-%m-%d}" in result.out
    table = parse_table(result)
    assert table["configmaps ovnkube-config"] == ["yes", "ok", "always"]
    assert table["nodes (all)"] == ["yes", "ok", "always"]
    assert {name for name, row in table.items() if row[1] != "ok"} == {CARDS}
    assert {row[0] for row in table.values() if row[2:] == ["always"]} == {"yes"}


def test_check_lists_only_one_node(checker, monkeypatch):
    monkeypatch.setattr(client, "PAGE_LIMIT", 1)
    result = checker.check(checker.token())
    assert (result.code, result.err) == (0, "")
    assert parse_table(result)["nodes (all)"] == ["yes", "ok", "always"]


async def test_large_initial_list_is_paginated(lab, monkeypatch):
    nodes = lab.tenant.admin.list("v1/Node")
    monkeypatch.setattr(client, "PAGE", 1)
    monkeypatch.setattr("dpu_operator.kube.transport.BODY_LIMIT", len(json.dumps(nodes)) // 2)
    async with client.Cluster(vet(lab.credentials.kubeconfig())) as tenant:
        found, _ = await tenant.list(NODE, cached=True)
    assert list(map(name_of, found)) == list(map(name_of, nodes))


def test_check_prints_json(checker):
    result = checker.check(checker.token(), "-o", "json")
    assert (result.code, result.err) == (0, "")
    document = json.loads(result.out)
    assert document["ok"] is True
    assert document["credential"]["what"] == "token"
    assert dt.datetime.fromisoformat(document["credential"]["expires"]) > dt.datetime.now(dt.UTC)
    config = next(each for each in document["objects"] if each["name"] == "ovnkube-config")
    assert config == {
        "group": "", "resource": "configmaps", "namespace": NAMESPACE, "name": "ovnkube-config",
        "needed": "always", "there": True, "missing": [],
    }  # fmt: skip


def test_check_reports_missing_verb(checker):
    checker.grant(daemonsets=["list"])
    result = checker.check(checker.token())
    assert result.code == 3
    assert parse_table(result)["daemonsets ovnkube-node"] == ["yes", "missing", "watch", "always"]
    assert parse_table(result)["configmaps ovnkube-config"] == ["yes", "ok", "always"]
    assert "daemonsets ovnkube-node (watch); " in result.err
    assert "grant list and watch on each" in result.err
    document = json.loads(checker.check(checker.token(), "-o", "json").out)
    assert document["ok"] is False
    assert {each["name"]: each["missing"] for each in document["objects"] if each["missing"] and each["name"]} == {
        "ovnkube-node": ["watch"], "ovnkube-node-dpu-host": ["watch"], "ovnkube-master": ["watch"],
    }  # fmt: skip


def test_check_reports_missing_object(checker):
    checker.lab.tenant.admin.delete("v1/ConfigMap", "ovnkube-config", NAMESPACE)
    result = checker.check(checker.token())
    assert result.code == 3
    assert parse_table(result)["configmaps ovnkube-config"] == ["no", "ok", "always"]
    assert "configmaps ovnkube-config" in result.err, "the output must make the missing permissions easy to find"
    assert "Grant" not in result.err, "no permission is missing"


def test_check_shows_certificate_expiry(checker):
    result = checker.check(checker.certificate(dt.timedelta(days=3)))
    assert result.code == 0
    assert "client certificate, expires on" in result.out
    assert "(in 3.0 days)" in result.out


def test_check_reports_expired_certificate(checker):
    result = checker.check(checker.certificate(dt.timedelta(minutes=-1)))
    assert (result.code, result.out, len(result.error_lines)) == (1, "", 2)
    assert "expired on" in result.error_lines[0]


def test_check_reports_revoked_token(checker):
    access = checker.token()
    checker.lab.credentials.revoke()
    result = checker.check(access)
    assert (result.code, result.out) == (1, "")
    assert result.error_lines == [
        "error: The tenant's API server rejects this credential (HTTP 401).", "Create a new kubeconfig."
    ]  # fmt: skip


def test_check_reports_unreachable_api_server(checker):
    access = checker.token()
    checker.lab.tenant.network().set("cut")
    result = checker.check(access, "-o", "json")
    assert (result.code, result.out, len(result.error_lines)) == (1, "", 2)
    assert result.error_lines[0] == "error: The tenant's API server does not respond: connection refused."


def test_check_rejects_exec_kubeconfig(checker):
    file = checker.folder / "plugin.kubeconfig"
    config = json.loads(checker.token().kubeconfig())
    config["users"][0]["user"] = {"exec": {"command": "aws"}}
    command = [sys.executable, "-m", "dpu_operator.cli", "check", "--kubeconfig", "-"]
    ended = subprocess.run(command, input=json.dumps(config), capture_output=True, text=True, check=False)
    assert (ended.returncode, ended.stdout, len(ended.stderr.splitlines())) == (1, "", 2)
    assert "(exec)" in ended.stderr
    assert not file.exists()


# --- the checklist ---------------------------------------------------------------------------------------------------


def test_checklist_reports_gaps_with_fixes(stage, tmp_path, capsys):
    admin, lab, file = stage.lab.infra.admin, stage.lab, tmp_path / "config.yaml"
    file.write_text(yaml.safe_dump(config()))
    argv = ["check", "-f", str(file), "--infra", str(lab.infra.admin_kubeconfig)]
    for dpu in DPUS:
        report(stage, dpu)
    stage.wait_condition("HostsConfigured", "True")
    code = cli.main(argv)
    out, err = capsys.readouterr()
    assert (code, err) == (0, ""), out
    assert {line.split()[0] for line in out.splitlines()} == {"ok"}, out
    assert cli.main([*argv, "--upgrade-to", "4.19.1", "-o", "json"]) == 3
    *_, way, image, hosts, functions = json.loads(capsys.readouterr().out)["checks"]
    assert (way["name"], way["state"], image["name"], hosts["name"], functions["name"]) == (
        "upgrade",
        "missing",
        "next image",
        "next hosts",
        "functions",
    )

    def missing():
        assert cli.main([*argv, "-o", "json"]) == 3
        document = json.loads(capsys.readouterr().out)
        assert not document["ok"]
        found = {each["name"]: each["message"] for each in document["checks"] if each["state"] == "missing"}
        return {name: message for name, message in found.items() if name != "status"}  # repeats the conditions

    admin.patch("v1/Node", DPUS[0], {"metadata": {"labels": {"network.operator.openshift.io/dpu": None}}})
    admin.patch("v1/Node", DPUS[1], {"metadata": {"annotations": {"dpu.openshift.io/tenant-node": None}}})
    lab.mco.pause(POOL)
    binding = "rbac.authorization.k8s.io/v1/RoleBinding", TENANT_ROLE, "tenant-1"
    bound = admin.get(*binding)
    admin.delete(*binding)
    try:
        stage.wait(lambda: "rights" in missing(), "the API server to revoke the permissions")
        found = missing()
    finally:
        admin.create({**bound, "metadata": {key: bound["metadata"][key] for key in ("name", "namespace")}})
    assert found.keys() == {"pool", "DPUs", "rights", "hosts"}
    assert "the pool is paused" in found["pool"]
    assert f"kubectl label node {DPUS[0]} " in found["DPUs"]
    assert "kubectl create rolebinding dpu-network-operator-tenant -n tenant-1 " in found["rights"]
    assert DPUS[1] in found["hosts"]

    file.write_text(yaml.safe_dump(config("nowhere", poolName="none")))
    found = missing()
    assert found.keys() == {"pool", "namespace", "rights", "kubeconfig"}
    assert found["namespace"].endswith("`kubectl create namespace nowhere`.")


# --- render ----------------------------------------------------------------------------------------------------------


@pytest.fixture
def dumped(stage, tmp_path):
    """Dump both clusters with kubectl, as an administrator would for a support case."""
    for folder in ("tenant", "infra"):
        (tmp_path / folder).mkdir()
    lab = stage.lab
    dump(lab.tenant, tmp_path / "tenant/namespaced.yaml", "configmaps,daemonsets", "-n", NAMESPACE)
    dump(lab.tenant, tmp_path / "tenant/cluster.yaml", "nodes,networks.operator.openshift.io,clusterversions")
    dump(lab.infra, tmp_path / "infra/cluster.yaml", "nodes,machineconfigpools")
    dump(lab.infra, tmp_path / "infra/ovn.yaml", "daemonsets", "-n", "openshift-ovn-kubernetes")
    dump(lab.infra, tmp_path / "config.yaml", "ovnkubeconfigs", "-n", "tenant-1")
    return stage, tmp_path


def dump(cluster, file, what, *options):
    """`kubectl get … -o yaml`."""
    command = [binaries.path("kubectl"), "--kubeconfig", str(cluster.admin_kubeconfig), "get", what, *options]
    text = subprocess.run([*command, "-o", "yaml"], check=True, capture_output=True, text=True).stdout
    assert "kind: List" in text
    file.write_text(text)


def test_render_of_dump_matches_live_objects(dumped, capsys, monkeypatch):
    stage, folder = dumped
    monkeypatch.setenv("RELATED_IMAGE_AGENT", AGENT_IMAGE)
    monkeypatch.delenv("RELATED_IMAGE_OVNKUBE", raising=False)
    argv = ["render", "-f", str(folder / "config.yaml"), "--tenant", str(folder / "tenant")]
    code = cli.main([*argv, "--infra", str(folder / "infra")])
    out, err = capsys.readouterr()
    assert (code, err) == (0, "")

    rendered = [item for item in yaml.safe_load_all(out) if item]
    places = {(kind_of(item), name_of(item)) for item in rendered}
    assert places == {*health.created_objects(stage, "tenant-1"), (health.MACHINE_CONFIG, health.OURS)}
    for item in rendered:
        if item["kind"] == "Secret":
            continue  # derived from a kubeconfig, which dumps do not include
        live = stage.lab.infra.admin.get(kind_of(item), name_of(item), namespace_of(item))
        if item["kind"] == "DaemonSet":
            # These two hashes cover that Secret.
            del item["metadata"]["annotations"][HASH_ANNOTATION]
            del item["spec"]["template"]["metadata"]["annotations"]["dpu.openshift.io/hash-kubeconfig"]
        assert differing_paths(item, live, kind_of(item)) == []
        if "data" in item:
            assert item["data"] == live["data"]


def differing_paths(want, have, path):
    """Return the paths at which `have` differs from `want`, ignoring fields that the API server adds."""
    if isinstance(want, dict) and isinstance(have, dict):
        return [each for key, value in want.items() for each in differing_paths(value, have.get(key), f"{path}.{key}")]
    if isinstance(want, list) and isinstance(have, list) and len(want) == len(have):
        pairs = enumerate(zip(want, have, strict=True))
        return [each for index, (one, other) in pairs for each in differing_paths(one, other, f"{path}[{index}]")]
    return [] if want == have or (have is None and want in ("", [], {})) else [path]
