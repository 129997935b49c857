"""A primary user-defined network in the tenant, as the running operator and `check` see it."""

import json

import pytest
import yaml

from dpu_operator import cli
from tests.cluster import health
from tests.unit.operator.operator_stage import network_attachment
from tools.lab.cluster.client import ApiError, Client
from tools.lab.hosts.workers import ATTACHMENT
from tools.lab.stage import config
from tools.lab.tenant.tenant import NAMESPACE

SYNCED = "TenantObjectsSynced"
ROLE = "rbac.authorization.k8s.io/v1/ClusterRole"
NETWORK = network_attachment() | {"metadata": {"name": "blue", "namespace": "default"}}


@pytest.fixture
def tenant(stage):
    """The tenant's administrator. Afterwards, the tenant is as it was."""
    admin = stage.lab.tenant.admin
    before = admin.get("v1/ConfigMap", "ovnkube-config", NAMESPACE)["data"]
    yield admin
    for name in ("red", "blue"):
        admin.delete(ATTACHMENT, name, "default")
    admin.patch("v1/ConfigMap", "ovnkube-config", {"data": before}, NAMESPACE)
    stage.lab.credentials.install()
    health.put_kubeconfig(stage, health.good_kubeconfig(stage))


def change_mtu(stage):
    """Change a setting that rolls the pods, and wait until its copy has arrived."""
    admin = stage.lab.tenant.admin
    text = admin.get("v1/ConfigMap", "ovnkube-config", NAMESPACE)["data"]["ovnkube.conf"]
    admin.patch("v1/ConfigMap", "ovnkube-config", {"data": {"ovnkube.conf": text.replace("1400", "1300")}}, NAMESPACE)
    stage.wait(lambda: has_new_mtu(stage, "ovnkube-config"), "the copy")


def has_new_mtu(stage, name="ovnkube-config-dpu"):
    return "1300" in stage.lab.infra.admin.get("v1/ConfigMap", name, "tenant-1")["data"]["ovnkube.conf"]


def check(stage, tmp_path, capsys):
    file = tmp_path / "config.yaml"
    file.write_text(yaml.safe_dump(config()))
    cli.main(["check", "-f", str(file), "--infra", str(stage.lab.infra.admin_kubeconfig), "-o", "json"])
    return {each["name"]: each["state"] for each in json.loads(capsys.readouterr().out)["checks"]}


def test_primary_network_holds_a_rollout_until_it_is_deleted(stage, tenant, tmp_path, capsys):
    tenant.create(NETWORK)
    assert (
        "(default/blue) breaks hosts" in stage.wait_condition(SYNCED, "False", reason="FeatureBreaksHosts")["message"]
    )
    lines = check(stage, tmp_path, capsys)
    assert (lines["features"], lines["primary UDN"]) == ("ok", "missing")
    change_mtu(stage)
    # A new process must not write before it has read the networks. Its status names this second one.
    stage.process.terminate()
    tenant.create(NETWORK | {"metadata": {"name": "red", "namespace": "default"}})
    stage.process.start()
    stage.wait(lambda: "default/red" in stage.conditions()[SYNCED]["message"], "the new process to report")
    assert not has_new_mtu(stage)
    for name in ("red", "blue"):
        tenant.delete(ATTACHMENT, name, "default")
    stage.wait(lambda: has_new_mtu(stage), "the held change")
    stage.wait_condition(SYNCED, "True")


def test_account_of_an_earlier_release_keeps_working(stage, tenant, tmp_path, capsys):
    new = ("network-attachment-definitions", "namespaces")
    rules = [rule for rule in tenant.get(ROLE, "dpu-operator")["rules"] if rule["resources"][0] not in new]
    tenant.patch(ROLE, "dpu-operator", {"rules": rules})
    account = Client(stage.lab.credentials.access())

    def is_denied():
        try:
            account.list(ATTACHMENT)
        except ApiError as error:
            return error.status == 403
        return False

    stage.wait(is_denied, "the API server to revoke the permission")
    account.close()
    health.put_kubeconfig(stage, stage.lab.credentials.kubeconfig())  # an open watch would keep working
    stage.wait(lambda: "could not be checked" in stage.conditions()[SYNCED]["message"], "the note")
    health.wait_healthy(stage)
    assert check(stage, tmp_path, capsys)["features"] == "unknown"
    change_mtu(stage)
    stage.wait(lambda: has_new_mtu(stage), "the DPUs' settings to follow")
