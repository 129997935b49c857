"""`dpu-operator add-tenant` against both real API servers, with the operator running."""

import base64
import json

import pytest
import yaml

from dpu_operator import cli
from dpu_operator.kube.client import Cluster, Unreachable
from tools.lab.lab import DPUS
from tools.lab.stage import CONFIG, PODS_SECRET, SECRET, config
from tools.lab.tenant.credentials import HOSTS
from tools.programs.ports import free_port

SPACE = "tenant-added"
ROLE = ("rbac.authorization.k8s.io/v1/ClusterRole", "dpu-ovnkube")


@pytest.fixture
def bare(idle):
    """A running operator, and a tenant without accounts."""
    idle.lab.credentials.remove()
    idle.process.start()
    yield idle
    idle.lab.infra.admin.delete(CONFIG, "cluster", SPACE)
    idle.wait(lambda: idle.lab.infra.admin.find(CONFIG, "cluster", SPACE) is None, "the resource to be deleted")
    idle.lab.infra.admin.delete("v1/Namespace", SPACE)
    idle.lab.credentials.install()
    idle.kubeconfigs()


@pytest.fixture
def add_tenant(bare, tmp_path, capsys):
    """Return a function that runs the command, and returns its exit code, standard output and standard error."""

    def run(*options, tenant=bare.lab.tenant, **spec):
        file = tmp_path / "config.yaml"
        file.write_text(yaml.safe_dump(config(SPACE, **spec)))
        kubeconfigs = ("--kubeconfig", str(tenant.admin_kubeconfig), "--infra", str(bare.lab.infra.admin_kubeconfig))
        code = cli.main(["add-tenant", "-f", str(file), *kubeconfigs, "--yes", *options])
        out, err = capsys.readouterr()
        assert "eyJ" not in out + err, "a token was printed"
        return code, out, err

    return run


def tokens(stage):
    secrets = (stage.lab.infra.admin.get("v1/Secret", name, SPACE) for name in (SECRET, PODS_SECRET))
    return [yaml.safe_load(base64.b64decode(each["data"]["config"]))["users"][0]["user"]["token"] for each in secrets]


def admitted(stage):
    return [
        name.removeprefix("system:node:") for name in stage.lab.tenant.admin.get(*ROLE)["rules"][0]["resourceNames"]
    ]


def map_dpu(stage, dpu, host):
    stage.lab.infra.admin.patch("v1/Node", dpu, {"metadata": {"annotations": {"dpu.openshift.io/tenant-node": host}}})


def test_tenant_is_added_and_renewed(bare, add_tenant, monkeypatch):
    bare.wait(lambda: add_tenant("--dry-run")[0] == 0, "the operator to be active")
    nothing_changes_without_prerequisites(bare, add_tenant)
    interrupted_runs_continue(bare, add_tenant, monkeypatch)
    for condition in ("TenantCredentialsValid", "TenantObjectsSynced", "NodesMapped"):
        bare.wait_condition(condition, "True", namespace=SPACE)
    second_run_only_renews(bare, add_tenant)
    wrong_address_keeps_the_secrets(bare, add_tenant)


def nothing_changes_without_prerequisites(stage, add_tenant):
    _, out, _ = add_tenant("--dry-run")
    assert {obj["kind"] for obj in yaml.safe_load_all(out)} >= {"ClusterRole", "Namespace", "Secret", "OVNKubeConfig"}
    code, _, err = add_tenant(poolName="none")
    assert (code, err.splitlines()[-1]) == (3, "Nothing was changed.")
    code, _, err = add_tenant(tenant=stage.lab.infra)
    assert (code, "points to the infra cluster itself" in err) == (1, True)
    assert stage.lab.infra.admin.find("v1/Namespace", SPACE) is None
    assert stage.lab.tenant.admin.find(*ROLE) is None


def interrupted_runs_continue(stage, add_tenant, monkeypatch):
    """Lose the connection after each object in turn. One host is mapped only after the tenant has been added."""
    apply, written = Cluster.apply, set()

    async def apply_one_new_object(cluster, ref, obj, *, dry_run=False):
        result = await apply(cluster, ref, obj, dry_run=dry_run)
        if not dry_run and ref not in written:
            written.add(ref)
            raise Unreachable("the connection was lost", sent=True)
        return result

    map_dpu(stage, DPUS[2], None)
    with monkeypatch.context() as patch:
        patch.setattr(Cluster, "apply", apply_one_new_object)
        while (result := add_tenant())[0]:
            assert "the connection was lost" in result[2]
    assert len(written) > 10
    assert admitted(stage) == list(HOSTS[:2])
    map_dpu(stage, DPUS[2], HOSTS[2])
    map_dpu(stage, DPUS[0], None)
    assert f"1 new host: {HOSTS[2]}" in add_tenant()[1]
    map_dpu(stage, DPUS[0], HOSTS[0])
    assert admitted(stage) == list(HOSTS)


def second_run_only_renews(stage, add_tenant):
    stage.lab.infra.admin.patch(CONFIG, "cluster", {"spec": {"hostConfig": {"mode": "ReportOnly"}}}, SPACE)
    before = tokens(stage)
    code, out, _ = add_tenant("--days", "30", "-o", "json")
    result = json.loads(out)
    assert (code, result["applied"], result["changes"]["tenant"]) == (0, True, [])
    assert [change.split()[0] for change in result["changes"]["infra"]] == ["renews", "renews"]
    assert not set(before) & set(tokens(stage))
    assert stage.resource(SPACE)["spec"]["hostConfig"]["mode"] == "ReportOnly"
    stage.wait_condition("TenantCredentialsValid", "True", namespace=SPACE, contains=result["tokensExpire"][:10])


def wrong_address_keeps_the_secrets(stage, add_tenant):
    before = tokens(stage)
    for server in (stage.lab.infra.url, f"https://127.0.0.1:{free_port()}"):
        code, _, err = add_tenant("--server", server)
        assert (code, "The new token does not work" in err) == (1, True)
    assert tokens(stage) == before
