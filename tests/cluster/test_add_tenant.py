"""`dpu-operator add-tenant` against both real API servers, with the operator running."""

import base64
import contextlib
import itertools
import json

import pytest
import yaml

from dpu_operator.kube.client import Cluster, Unreachable
from tests.cluster import health
from tests.cluster.added_tenant import ROLE, SPACE, add_tenant, added, bare, map_dpu, rejoin, status_of
from tests.cluster.spaces import is_observed
from tools.lab.cluster.client import Client
from tools.lab.cluster.kubeconfig import Access
from tools.lab.lab import DPUS
from tools.lab.stage import CONFIG, PODS_SECRET, SECRET
from tools.lab.tenant.credentials import HOSTS, VERSION
from tools.lab.tenant.credentials import NAMESPACE as ACCOUNTS
from tools.lab.tenant.tenant import NAMESPACE as OVN
from tools.programs.ports import free_port

__all__ = ["add_tenant", "added", "bare"]


def stored(stage):
    secrets = (stage.lab.infra.admin.get("v1/Secret", name, SPACE) for name in (SECRET, PODS_SECRET))
    return [yaml.safe_load(base64.b64decode(each["data"]["config"])) for each in secrets]


def tokens(stage):
    return [each["users"][0]["user"]["token"] for each in stored(stage)]


def admitted(stage):
    return [
        name.removeprefix("system:node:") for name in stage.lab.tenant.admin.get(*ROLE)["rules"][0]["resourceNames"]
    ]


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
    code, _, err = add_tenant(kubeconfig=stage.lab.infra.admin_kubeconfig)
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
    assert f"add --admit {HOSTS[2]}" in add_tenant()[2]
    assert admitted(stage) == list(HOSTS[:2])
    assert f"1 new host: {HOSTS[2]}" in add_tenant("--admit", HOSTS[2])[1]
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
        assert (code, "could not connect" in err or "new token does not work" in err) == (1, True)
    assert tokens(stage) == before


def test_renewal_keeps_the_ca_while_it_works(added, add_tenant, tmp_path, monkeypatch):
    tenant, before = added.lab.tenant, [each["clusters"] for each in stored(added)]
    bundle = tmp_path / "bundle.crt"
    bundle.write_text(tenant.other_authority.cert + tenant.authority.cert)
    monkeypatch.setenv("SSL_CERT_FILE", str(bundle))
    document = yaml.safe_load(tenant.admin_kubeconfig.read_text())
    for ca in ({}, {"certificate-authority": str(bundle)}):
        document["clusters"][0]["cluster"] = {"server": document["clusters"][0]["cluster"]["server"], **ca}
        (tmp_path / "admin").write_text(yaml.safe_dump(document))
        code, out, _ = add_tenant(kubeconfig=tmp_path / "admin")
        assert (code, "restarts" in out, [each["clusters"] for each in stored(added)]) == (0, False, before)

    for content, message in (("garbage", "no CA certificate"), (tenant.other_authority.cert, "could not connect")):
        (tmp_path / "wrong.crt").write_text(content)
        code, _, err = add_tenant("--certificate-authority", str(tmp_path / "wrong.crt"))
        assert (code, message in err, [each["clusters"] for each in stored(added)]) == (1, True, before)

    code, out, _ = add_tenant("--certificate-authority", str(bundle))
    assert (code, "replaces the DPUs' pods in a rollout, because their CA will change" in out) == (0, True)
    assert [each["clusters"] for each in stored(added)] != before


def test_other_cluster_is_used_only_after_it_is_accepted(added, add_tenant):
    infra, tenant = added.lab.infra.admin, added.lab.tenant.admin
    old, new = tenant.get(VERSION, "version")["spec"]["clusterID"], "11111111-1111-4111-8111-111111111111"
    assert added.resource(SPACE)["status"]["tenantID"] == old
    before = tokens(added)

    def is_copied():
        return "other" in infra.get("v1/ConfigMap", "ovnkube-config", SPACE)["data"]

    tenant.patch(VERSION, "version", {"spec": {"clusterID": new}})
    added.wait_condition("TenantCredentialsValid", "False", namespace=SPACE, contains=f"points to cluster {new}")
    tenant.patch("v1/ConfigMap", "kube-root-ca.crt", {"data": {"ca.crt": added.lab.tenant.other_authority.cert}}, OVN)
    tenant.patch("v1/ConfigMap", "ovnkube-config", {"data": {"other": "cluster"}}, OVN)
    code, _, err = add_tenant()
    assert (code, "add-tenant --rebuilt" in err, tokens(added)) == (1, True, before)
    added.process.terminate()
    health.new_generation(added, added.resource(SPACE))
    added.process.start()
    added.wait(lambda: is_observed(added.resource(SPACE)), "the restarted operator's status")
    assert (added.conditions(SPACE)["TenantCredentialsValid"]["reason"], is_copied()) == ("WrongTenant", False)

    code, out, _ = add_tenant("--rebuilt")
    assert (code, f"in place of {old}, whose hosts lose their network: {HOSTS[0]}, " in out) == (0, True)
    added.wait(lambda: added.resource(SPACE)["status"]["tenantID"] == new and is_copied(), "the new tenant")


def mounted_token(stage):
    pod = stage.lab.infra.admin.get("apps/v1/DaemonSet", "ovnkube-node", SPACE)["spec"]["template"]["spec"]
    (name,) = (each["secret"]["secretName"] for each in pod["volumes"] if "secret" in each)
    return base64.b64decode(stage.lab.infra.admin.get("v1/Secret", name, SPACE)["data"]["token"]).decode()


@pytest.mark.parametrize("added", [("--dpu-credential=token", "--token-renewal=off")], indirect=True, ids=["token"])
def test_stolen_dpu_is_shut_out(added, add_tenant):
    infra, tenant = added.lab.infra, added.lab.tenant
    thief = Access(infra.url, infra.authority.cert, infra.authority.node(DPUS[2]))
    secret = f"/api/v1/namespaces/{SPACE}/secrets/ovnkube-node-bootstrap"
    added.wait(lambda: status_of(thief, secret) == 200, "the DPU's access to its token")
    old, node = tokens(added), infra.admin.get("v1/Node", DPUS[2])

    def statuses(these):
        return {status_of(Access(tenant.url, tenant.authority.cert, token=each), "/api") for each in these}

    map_dpu(added, DPUS[2], "master-0")
    assert "it is a control plane node" in add_tenant()[2]
    assert (admitted(added), statuses(old)) == (list(HOSTS), {200})
    map_dpu(added, DPUS[2], HOSTS[2])
    added.wait_condition("NodesMapped", "True", namespace=SPACE)
    old += tokens(added)
    with contextlib.closing(Client(thief)) as client:
        watch = client.watch("v1/Secret", SPACE, fields="metadata.name=ovnkube-node-bootstrap")
        assert next(watch)["type"] == "ADDED"
        client.patch("v1/Node", DPUS[2], {"metadata": {"finalizers": ["example.com/keep"]}})
    try:
        for _ in range(2):  # as after an interruption
            assert add_tenant("--shut-out", DPUS[2])[0] == 0
            assert (admitted(added), status_of(thief, secret)) == (list(HOSTS[:2]), 403)
            assert infra.admin.find("v1/Node", DPUS[2]) is None
        added.wait(lambda: statuses(old) == {401}, "the end of the API server's token cache")
        assert statuses(tokens(added)) == {200}
        added.wait_condition("TenantCredentialsValid", "True", namespace=SPACE)
        assert "serviceaccounts/token" not in str(tenant.admin.list("rbac.authorization.k8s.io/v1/Role", ACCOUNTS))

        added.wait(lambda: mounted_token(added) == tokens(added)[1], "the other DPUs to get the new token")
        infra.admin.delete("v1/Secret", "ovnkube-node-bootstrap", SPACE)
        events = itertools.takewhile(lambda event: event["type"] != "DELETED", watch)
        received = {event["object"]["data"]["token"] for event in events if event["type"] == "MODIFIED"}
        assert {base64.b64decode(each).decode() for each in received} <= set(old)
    finally:
        watch.close()
        rejoin(added, node)
