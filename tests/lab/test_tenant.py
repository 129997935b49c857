"""The lab's tenant: its objects, the operator's account, and credential faults."""

import pytest
import yaml

from tools.lab.cluster.client import ApiError, Client, is_ready, name_of
from tools.lab.cluster.kubeconfig import Access
from tools.lab.tenant.credentials import OPERATOR, PODS
from tools.lab.tenant.tenant import CENTRAL, INTERCONNECT, NAMESPACE, object_key
from tools.programs.waiting import eventually


def test_account_can_read_only_named_objects(lab):
    client = Client(lab.credentials.access())
    named = client.list("v1/ConfigMap", NAMESPACE, fields="metadata.name=ovnkube-config")
    assert "ovnkube.conf" in named[0]["data"]
    assert len(client.list("v1/Node")) == 7
    for attempt in (
        lambda: client.list("v1/ConfigMap", NAMESPACE),
        lambda: client.get("v1/Secret", "ovn-ca", NAMESPACE),
        lambda: client.list("v1/Secret", NAMESPACE, fields="metadata.name=ovn-cert"),
        lambda: client.patch("v1/ConfigMap", "ovnkube-config", {"data": {"a": "b"}}, NAMESPACE),
    ):
        with pytest.raises(ApiError) as refused:
            attempt()
        assert refused.value.status == 403
    events = client.watch("v1/ConfigMap", NAMESPACE, fields="metadata.name=ovnkube-config", seconds=5)
    assert next(events)["object"]["metadata"]["name"] == "ovnkube-config"
    events.close()
    client.close()


def test_accounts_follow_the_tenant_release(lab):
    admin = lab.tenant.admin

    def roles(account):
        bound = admin.list("rbac.authorization.k8s.io/v1/ClusterRoleBinding")
        return {each["roleRef"]["name"] for each in bound for to in each.get("subjects") or () if to["name"] == account}

    assert (roles(OPERATOR), roles(PODS)) == ({OPERATOR}, {PODS})
    lab.credentials.install(maintenance=True)
    assert roles(OPERATOR) == {OPERATOR, "dpu-operator-maintenance"}
    lab.refill_tenant(CENTRAL)
    assert (roles(OPERATOR), roles(PODS)) == ({OPERATOR}, {"openshift-ovn-kubernetes-node"})
    lab.refill_tenant(INTERCONNECT)


def test_revoked_token_is_rejected_until_replaced(lab):
    client = Client(lab.credentials.access())
    client.list("v1/Node")
    lab.credentials.revoke()

    def refused():
        try:
            client.list("v1/Node")
        except ApiError as error:
            return error.status == 401
        return False

    eventually(refused, "the token to be rejected")
    client.close()
    again = Client(Access.read(yaml.safe_load(lab.credentials.restore())))
    again.list("v1/Node")
    again.close()


def test_client_certificate_expires(lab):
    text = lab.credentials.certificate_kubeconfig(seconds=2)
    client = Client(Access.read(yaml.safe_load(text)))
    client.list("v1/Node")

    def refused():
        try:
            client.list("v1/Node")
        except ApiError as error:
            return error.status == 401
        return False

    eventually(refused, "the certificate to be rejected", timeout=6)
    client.close()


def test_swapped_ca_is_not_trusted(lab):
    access = lab.credentials.access()
    lab.credentials.swap_ca()
    client = Client(access)
    with pytest.raises(OSError, match="CERTIFICATE_VERIFY_FAILED"):
        client.list("v1/Node")
    trusting_client = Client(Access.read(yaml.safe_load(lab.credentials.kubeconfig_for_swapped_ca())))
    trusting_client.list("v1/Node")
    lab.credentials.swap_ca_back()
    client.list("v1/Node")
    client.close()
    trusting_client.close()


@pytest.mark.parametrize("folder", [INTERCONNECT, CENTRAL], ids=lambda path: path.name)
def test_example_tenant_loads_and_restores(lab, folder):
    loaded = lab.contents.load(folder)
    assert loaded.skipped == ()
    admin = lab.tenant.admin
    peer = admin.get("apps/v1/DaemonSet", "ovnkube-node-dpu-host", NAMESPACE)
    assert peer["status"]["numberReady"] == 3
    assert peer["status"]["observedGeneration"] == peer["metadata"]["generation"]
    hosts = admin.list("v1/Node", labels="network.operator.openshift.io/dpu-host=")
    assert sorted(name_of(item) for item in hosts) == ["dpu-host-0", "dpu-host-1", "dpu-host-2"]
    assert all(is_ready(item) and not item["spec"].get("taints") for item in hosts)
    assert (admin.find("v1/Service", "ovnkube-db", NAMESPACE) is not None) == (folder == CENTRAL)
    admin.patch("v1/ConfigMap", "ovnkube-config", {"data": {"extra": "x"}}, NAMESPACE)
    admin.delete("v1/ConfigMap", "ovn-ca", NAMESPACE)
    for _ in range(2):
        admin.patch("apps/v1/DaemonSet", name_of(peer), {"status": {"numberReady": 1}}, NAMESPACE, "status")
        lab.contents.restore()
        assert admin.get("apps/v1/DaemonSet", name_of(peer), NAMESPACE)["status"] == peer["status"]
    assert "extra" not in admin.get("v1/ConfigMap", "ovnkube-config", NAMESPACE)["data"]
    assert admin.find("v1/ConfigMap", "ovn-ca", NAMESPACE)
    lab.contents.load()


def test_reloading_a_folder_changes_nothing(lab):
    def versions():
        loaded = lab.contents.loaded
        assert loaded is not None
        found = [lab.tenant.admin.get(kind, name, space) for kind, space, name in loaded.objects]
        return {object_key(item): item["metadata"]["resourceVersion"] for item in found}

    lab.contents.restore()
    before = versions()
    lab.contents.restore()
    assert versions() == before
    lab.contents.load(lab.contents.loaded.folder)
    assert versions() == before


def test_infra_rejects_tenant_token(lab):
    token = lab.credentials.access(seconds=600).token
    stranger = Client(Access(lab.infra.url, lab.infra.authority.cert, token=token))
    with pytest.raises(ApiError) as refused:
        stranger.list("v1/Node")
    assert refused.value.status == 401
    stranger.close()
