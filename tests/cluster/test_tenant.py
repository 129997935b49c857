"""The operator's use of the tenant cluster: credentials, requests and topology."""

import base64
import time

import pytest
import yaml

from tests.cluster import health
from tools.lab.cluster import audit
from tools.lab.cluster.client import ApiError, Client
from tools.lab.stage import CONFIG, config
from tools.lab.tenant.credentials import PODS, user_name
from tools.lab.tenant.tenant import CENTRAL, INTERCONNECT, NAMESPACE
from tools.programs.waiting import slowness

pytestmark = pytest.mark.core

DOCUMENTED_SECONDS = 5.0
VALID, UNREACHABLE, SYNCED = "TenantCredentialsValid", "TenantClusterApiServerUnreachable", "TenantObjectsSynced"
DAEMON_SET = "apps/v1/DaemonSet"
RELEASE = "release.openshift.io/version"


def versions(stage):
    """Return the resourceVersion of each copied or rendered ConfigMap, and the DaemonSet's generation."""
    admin = stage.lab.infra.admin
    found = {"DaemonSet": str(admin.get(DAEMON_SET, "ovnkube-node", "tenant-1")["metadata"]["generation"])}
    for name in ("ovnkube-config", "tenant-cluster-ca.crt", "ovnkube-node-env", "ovnkube-conf"):
        if item := admin.find("v1/ConfigMap", name, "tenant-1"):
            found[name] = item["metadata"]["resourceVersion"]
    return found


def calls(stage, user, since):
    """Return a user's requests to the tenant since the given time."""
    return audit.requests(stage.lab.tenant.audit_log, user=user, since=since)


# -- the credential ---------------------------------------------------------------------------------------------------


def test_new_kubeconfig_is_used_without_writes(stage):
    before, credentials, mark = versions(stage), stage.lab.credentials, audit.now()
    text = credentials.certificate_kubeconfig(seconds=90 * 86400)
    began = time.monotonic()
    health.put_kubeconfig(stage, text)
    stage.wait(lambda: calls(stage, credentials.operator_user, mark), "the new kubeconfig to be used")
    found = stage.wait_condition(VALID, "True")
    stage.wait(lambda: "certificate" in stage.conditions()[VALID]["message"], "the condition to report it")
    assert time.monotonic() - began < DOCUMENTED_SECONDS * slowness(), found
    stage.wait_condition(SYNCED, "True")
    assert versions(stage) == before


def with_exec_plugin(kubeconfig):
    """Return the kubeconfig with its credentials replaced by an exec plugin."""
    tree = yaml.safe_load(kubeconfig)
    command = {"apiVersion": "client.authentication.k8s.io/v1", "command": "/bin/s3cr3t-word"}
    tree["users"][0]["user"] = {"exec": command}
    return str(yaml.safe_dump(tree))


@pytest.mark.parametrize(
    ("broken", "expected"),
    [
        (with_exec_plugin, "exec"),
        (lambda _: "s3cr3t-word: [", "YAML"),
        (lambda text: text.replace("https:", "s3cr3t-word:"), "https"),
        (lambda _: "", "is empty"),
    ],
    ids=["one that runs a program", "invalid YAML", "not https", "nothing"],
)
def test_invalid_kubeconfig_keeps_the_copies(stage, broken, expected):
    before, admin = versions(stage), stage.lab.infra.admin
    health.put_kubeconfig(stage, broken(health.good_kubeconfig(stage)))
    found = stage.wait_condition(VALID, "False", reason="KubeconfigRefused")
    assert expected in found["message"]
    stage.wait_condition(UNREACHABLE, "Unknown", reason="NoCredential")
    assert stage.wait_condition("Degraded", "True")["reason"] == "KubeconfigRefused"
    assert stage.conditions()["OvnKubeReady"]["status"] == "True"
    assert versions(stage) == before
    published = str(stage.resource()["status"]) + str(admin.list("v1/Event", "tenant-1")) + stage.process.text()
    assert "s3cr3t-word" not in published
    began = time.monotonic()
    health.put_kubeconfig(stage, health.good_kubeconfig(stage))
    stage.wait_condition(VALID, "True")
    assert time.monotonic() - began < DOCUMENTED_SECONDS * slowness()
    stage.wait_condition(UNREACHABLE, "False")
    assert versions(stage) == before


@pytest.mark.parametrize("way", ["deleted", "another name"])
def test_missing_kubeconfig_keeps_the_copies(stage, way):
    before, admin = versions(stage), stage.lab.infra.admin
    if way == "deleted":
        admin.delete("v1/Secret", health.SECRET, "tenant-1")
    else:
        admin.patch(CONFIG, "cluster", {"spec": {"kubeConfigFile": "not-there"}}, "tenant-1")
    found = stage.wait_condition(VALID, "False", reason="SecretNotFound")
    assert found["message"].startswith(f"There is no Secret {health.SECRET if way == 'deleted' else 'not-there'} in ")
    stage.wait_condition(SYNCED, "Unknown", reason="TenantNotAnswering")
    # The pods must not be pointed at a Secret that they cannot mount.
    assert versions(stage) == before
    if way == "deleted":
        health.put_kubeconfig(stage, health.good_kubeconfig(stage))
    else:
        admin.patch(CONFIG, "cluster", {"spec": {"kubeConfigFile": health.SECRET}}, "tenant-1")
    health.wait_healthy(stage)
    assert versions(stage) == before


def test_expiry_is_reported_before_and_after(stage):
    before = versions(stage)
    health.put_kubeconfig(stage, stage.lab.credentials.certificate_kubeconfig(seconds=6))
    found = stage.wait_condition(VALID, "False", reason="ExpiresSoon")
    assert "The client certificate in Secret tenant-1/tenant-kubeconfig expires on " in found["message"]
    found = stage.wait_condition(VALID, "False", reason="Expired")
    assert " expired on " in found["message"]
    assert versions(stage) == before
    health.put_kubeconfig(stage, health.good_kubeconfig(stage))
    health.wait_healthy(stage)
    assert versions(stage) == before


def test_revoked_token_is_reported_until_replaced(stage):
    before = versions(stage)
    # Open watches keep working, and the API server caches the token for 10 s. The operator must still notice.
    stage.lab.credentials.revoke()
    found = stage.wait_condition(VALID, "False", reason="Unauthorized")
    assert "is rejected by the tenant's API server. Run `dpu-operator add-tenant" in found["message"]
    assert stage.conditions()[UNREACHABLE]["status"] == "False"
    assert versions(stage) == before
    began = time.monotonic()
    health.put_kubeconfig(stage, stage.lab.credentials.restore())
    stage.wait_condition(VALID, "True")
    assert time.monotonic() - began < DOCUMENTED_SECONDS * slowness()
    health.wait_healthy(stage)


@pytest.mark.exhaustive
def test_tenant_with_unknown_ca_is_not_trusted(stage):
    before = versions(stage)
    stage.lab.credentials.swap_ca()
    found = stage.wait_condition(UNREACHABLE, "True")
    stage.wait(lambda: "certificate" in stage.conditions()[UNREACHABLE]["message"], "the message about TLS")
    assert "127.0.0.1" in found["message"]
    health.put_kubeconfig(stage, stage.lab.credentials.kubeconfig_for_swapped_ca())
    stage.wait_condition(UNREACHABLE, "False")
    stage.wait_condition(VALID, "True")
    stage.lab.credentials.swap_ca_back()
    health.put_kubeconfig(stage, health.good_kubeconfig(stage))
    health.wait_healthy(stage)
    assert versions(stage) == before


# -- permissions and requests -----------------------------------------------------------------------------------------


def test_account_can_read_only_named_objects(stage):
    account = Client(stage.lab.credentials.access())
    assert account.list("v1/ConfigMap", NAMESPACE, fields="metadata.name=ovnkube-config")
    for attempt in (
        lambda: account.list("v1/ConfigMap", NAMESPACE),
        lambda: account.list("v1/Secret", NAMESPACE),
        lambda: account.get("v1/Secret", "ovn-ca", NAMESPACE),
        lambda: account.patch("v1/ConfigMap", "ovnkube-config", {"data": {"a": "b"}}, NAMESPACE),
    ):
        with pytest.raises(ApiError) as refused:
            attempt()
        assert refused.value.status == 403
    account.close()


def is_account_recheck(request):
    """Return whether this is the watch that is reopened to recheck the account, since open watches outlive it."""
    return request.verb == "watch" and "ovnkube-config" in request.uri


def is_poll(request):
    """Leases and starting pods change too often to be watched."""
    lists_pods_by_phase = (request.verb, request.resource) == ("list", "pods") and "status.phase" in request.uri
    return request.resource == "leases" or lists_pods_by_phase


def test_no_denied_requests_tenant_writes_or_polls(stage):
    health.delete_resource(stage)
    mark = audit.now()
    health.start_and_wait(stage)
    tenant = calls(stage, stage.lab.credentials.operator_user, mark)
    infra = audit.requests(stage.lab.infra.audit_log, user=stage.account.user, since=mark)
    assert [str(each) for each in tenant + infra if each.code == 403] == []
    # The DPUs' permissions are checked with access reviews, whose number does not depend on the hosts.
    permission_check = calls(stage, user_name(PODS), mark)
    assert {each.resource for each in permission_check if each.resource} == {
        "selfsubjectaccessreviews",
        "selfsubjectrulesreviews",
    }
    assert len(permission_check) <= 2
    tenant = [each for each in tenant if not is_poll(each)]
    assert {each.verb for each in tenant} == {"list", "watch"}
    unnamed = {each.resource for each in tenant if "fieldSelector=metadata.name" not in each.uri}
    assert unnamed <= {"nodes", "network-attachment-definitions"}
    # Expect one list and one long watch per object; a repeated request would be polling. Confirming that an object is
    # absent needs a consistent list, which has a different URI from the cached one.
    requests = [(each.verb, each.uri.partition("&timeout")[0]) for each in tenant if not is_account_recheck(each)]
    assert len(requests) == len(set(requests)), [str(each) for each in tenant]
    lengths = [
        int(each.uri.partition("timeoutSeconds=")[2].partition("&")[0])
        for each in tenant
        if each.verb == "watch" and not is_account_recheck(each)
    ]
    assert min(lengths) > 60
    lists = [(each.resource, each.namespace) for each in infra if each.verb == "list"]
    assert len(lists) == len(set(lists)), [str(each) for each in infra]
    assert {each.resource for each in infra if each.verb == "get"} <= {"machineconfigs"}
    quiet = audit.now()
    time.sleep(3)  # the idle period to examine
    idle_requests = calls(stage, stage.lab.credentials.operator_user, quiet)
    idle_requests += audit.requests(stage.lab.infra.audit_log, user=stage.account.user, since=quiet)
    # The leader renews its Lease once a minute, possibly within this period.
    others = [each for each in idle_requests if not is_poll(each) and not is_account_recheck(each)]
    assert [str(each) for each in others] == []


# -- the topology -----------------------------------------------------------------------------------------------------


def infra_release(stage, release):
    """Set the infra cluster's release."""
    annotation = {"metadata": {"annotations": {RELEASE: release}}}
    stage.lab.infra.admin.patch(DAEMON_SET, "ovnkube-node", annotation, "openshift-ovn-kubernetes")


def certificates(stage):
    """Return the ConfigMap ovn-ca and the Secret ovn-cert in the resource's namespace."""
    admin = stage.lab.infra.admin
    return admin.find("v1/ConfigMap", "ovn-ca", "tenant-1"), admin.find("v1/Secret", "ovn-cert", "tenant-1")


@pytest.mark.exhaustive
def test_certificates_are_copied_only_for_central(stage):
    tenant, admin = stage.lab.tenant.admin, stage.lab.infra.admin
    assert certificates(stage) == (None, None)
    infra_release(stage, "4.13.42")
    stage.lab.refill_tenant(CENTRAL)
    stage.wait(lambda: stage.resource()["status"]["topology"] == "central", "the topology to be found")
    health.wait_healthy(stage)
    ca, cert = certificates(stage)
    assert ca
    assert cert
    assert ca["data"] == tenant.get("v1/ConfigMap", "ovn-ca", NAMESPACE)["data"]
    assert cert["data"] == tenant.get("v1/Secret", "ovn-cert", NAMESPACE)["data"]
    assert admin.find("v1/Secret", "ovn-ca", "tenant-1") is None  # the CA's key must stay in the tenant
    operand = admin.get(DAEMON_SET, "ovnkube-node", "tenant-1")
    assert "nbdb" not in [each["name"] for each in operand["spec"]["template"]["spec"]["containers"]]
    mounted = [each.get("secret", each.get("configMap", {})) for each in operand["spec"]["template"]["spec"]["volumes"]]
    assert {"ovn-ca", "ovn-cert"} <= {each.get("name", each.get("secretName")) for each in mounted}
    # A renewed certificate is copied.
    renewed = {"data": {"tls.crt": base64.b64encode(b"renewed").decode()}}
    tenant.patch("v1/Secret", "ovn-cert", renewed, NAMESPACE)

    def arrived():
        now = certificates(stage)[1]
        return now is not None and now["data"]["tls.crt"] == renewed["data"]["tls.crt"]

    stage.wait(arrived, "the new certificate")
    # Recreate the Secret with another type. The type is immutable, so the copy must be recreated too.
    recreated = tenant.get("v1/Secret", "ovn-cert", NAMESPACE)
    tenant.delete("v1/Secret", "ovn-cert", NAMESPACE)
    kept = {key: recreated[key] for key in ("apiVersion", "kind")} | {
        "metadata": {"name": "ovn-cert", "namespace": NAMESPACE}
    }
    tls = {"tls.crt": recreated["data"]["tls.crt"], "tls.key": recreated["data"]["tls.crt"]}
    tenant.create(kept | {"type": "kubernetes.io/tls", "data": tls})
    stage.wait(lambda: (certificates(stage)[1] or {}).get("type") == "kubernetes.io/tls", "the new type")
    health.wait_healthy(stage)

    infra_release(stage, "4.20.3")
    stage.lab.refill_tenant(INTERCONNECT)
    stage.wait(lambda: stage.resource()["status"]["topology"] == "interconnect", "the topology to be found")
    health.wait_healthy(stage)
    stage.wait(lambda: certificates(stage) == (None, None), "the certificates to be deleted")
    operand = admin.get(DAEMON_SET, "ovnkube-node", "tenant-1")
    assert "nbdb" in [each["name"] for each in operand["spec"]["template"]["spec"]["containers"]]


def tenant_release(stage, release):
    """Set the release of the tenant's OVN-Kubernetes."""
    for name in ("ovnkube-node-dpu-host", "ovnkube-node"):
        stage.lab.tenant.admin.patch(DAEMON_SET, name, {"metadata": {"annotations": {RELEASE: release}}}, NAMESPACE)


@pytest.mark.exhaustive
def test_unsupported_release_rolls_out_nothing(stage):
    admin = stage.lab.infra.admin
    health.delete_resource(stage)
    tenant_release(stage, "4.16.21")
    admin.create(config())
    found = stage.wait_condition(SYNCED, "False", reason="UnsupportedRelease")
    assert "release 4.16.21 with topology interconnect" in found["message"]
    assert "Upgrade the tenant" in found["message"]
    stage.wait_condition("Degraded", "True")
    stage.wait_condition("Available", "False")
    assert stage.conditions()["MachineConfigApplied"]["status"] == "False"
    assert health.created_objects(stage, "tenant-1") == []
    assert admin.find(health.MACHINE_CONFIG, health.OURS) is None
    tenant_release(stage, "4.20.3")
    health.wait_healthy(stage)


@pytest.mark.exhaustive
def test_change_to_unsupported_release_keeps_pods(stage):
    before = versions(stage)
    tenant_release(stage, "4.16.21")
    stage.wait_condition(SYNCED, "False", reason="UnsupportedRelease")
    assert versions(stage) == before
    assert stage.conditions()["OvnKubeReady"]["status"] == "True"
    tenant_release(stage, "4.20.3")
    health.wait_healthy(stage)
    assert versions(stage) == before
