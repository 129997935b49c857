"""The RBAC from `dpu-operator tenant-rbac` on real API servers: it must be sufficient and minimal.

ovnkube's permissions are checked one by one against the requests in its audit log (releases 4.20 to master), along with
a list of requests that must be denied.
"""

import base64
import contextlib
import json
import subprocess

import pytest

from dpu_operator.plan.ovnkube.bootstrap_kubeconfig import BOOTSTRAP, MOUNT
from tests.cluster import health
from tests.cluster.signing_requests import CSR, GROUP, request
from tests.unit.operator.plan.ovnkube.script_box import Box
from tests.unit.operator.plan.plan_inputs import planned
from tests.unit.operator.plan.tenant.identities import decoded, infra_with, with_identity
from tools.lab import operator_run
from tools.lab.cluster import audit
from tools.lab.cluster.client import Client, kind_of, name_of, namespace_of
from tools.lab.cluster.kubeconfig import Access
from tools.lab.cluster.pki import Pair
from tools.lab.stage import PODS_SECRET
from tools.lab.tenant.credentials import HOSTS, PODS, mint, printed, user_name
from tools.lab.tenant.credentials import NAMESPACE as ACCOUNTS
from tools.lab.tenant.tenant import NAMESPACE
from tools.programs import binaries

WEBHOOK = "admissionregistration.k8s.io/v1/ValidatingWebhookConfiguration"


def kubectl(kubeconfig, *arguments, stdin=""):
    return subprocess.run(
        [str(binaries.path("kubectl")), "--kubeconfig", str(kubeconfig), *arguments],
        input=stdin, capture_output=True, text=True, check=False,
    )  # fmt: skip


def may(client, verb, what, namespace="", name=""):
    """Return whether the client is allowed to do something, according to a SelfSubjectAccessReview."""
    path, _, group = what.partition(".")
    resource, _, subresource = path.partition("/")
    attributes = {
        "verb": verb, "group": group, "resource": resource, "subresource": subresource, "namespace": namespace,
        "name": name,
    }  # fmt: skip
    review = {
        "apiVersion": "authorization.k8s.io/v1",
        "kind": "SelfSubjectAccessReview",
        "metadata": {},
        "spec": {"resourceAttributes": attributes},
    }
    return bool(client.create(review)["status"]["allowed"])


def test_cluster_admin_kubeconfig_gets_a_warning(stage):
    health.put_kubeconfig(stage, stage.lab.tenant.admin_kubeconfig.read_text(), name=PODS_SECRET)
    found = stage.wait_condition("TenantCredentialsValid", "True", reason="ClusterAdministrator")
    assert "`dpu-operator tenant-rbac`" in found["message"]
    health.wait_healthy(stage)


# -- the pods' account, with node identity ----------------------------------------------------------------------------


def bootstrap_kubeconfig(folder, access, tenant_node):
    """Return the kubeconfig that ovnkube.sh writes on a DPU from the planned bootstrap Secret."""
    folder.mkdir()
    text = access.kubeconfig("dpu-ovnkube", "tenant")
    plan = planned(with_identity(), infra_with(text, ovnKubeImage="image"))
    secret = folder / "secret"
    secret.mkdir()
    for key, value in decoded(plan.one("Secret", BOOTSTRAP)).items():
        (secret / key).write_text(value, encoding="utf-8")
    box = Box(folder, plan)
    box.maps(tenant_node)
    written = folder / "written"
    places = {"BOOTSTRAP_DIR": str(secret), "BOOTSTRAP_FILE": str(written), "CERT_DIR": str(folder / "certs")}
    box.env |= places
    code, output = box.run()
    assert code == 0, output
    # Replace the pod's mount path with the local directory.
    written.write_text(written.read_text().replace(MOUNT, str(secret)))
    return written


def test_node_identity_requires_impersonation(stage):
    infra, tenant = stage.lab.infra.admin, stage.lab.tenant.admin
    secret = infra.get("v1/Secret", BOOTSTRAP, "tenant-1")
    assert "system:node:@TENANT_K8S_NODE@" in decoded(secret)["kubeconfig"]
    assert "tenant-bootstrap" in volumes(stage)
    assert tenant.find("v1/Secret", BOOTSTRAP, "tenant-1") is None, "nothing is ever written to the tenant"

    force_permission_recheck(stage, HOSTS[:2])
    found = stage.wait_condition("TenantCredentialsValid", "False", reason="MayNotImpersonate")
    assert "dpu-host-2" in found["message"]
    assert "dpu-host-1" not in found["message"]
    force_permission_recheck(stage, HOSTS)
    stage.wait_condition("TenantCredentialsValid", "True", reason="Valid")


def force_permission_recheck(stage, nodes):
    """Let the pods impersonate these nodes, and rotate their token so that the operator rechecks immediately."""
    credentials = stage.lab.credentials
    credentials.install(nodes=nodes)
    access = credentials.access(PODS)
    with contextlib.closing(Client(access)) as dpus:
        # RBAC changes take effect asynchronously.
        wanted = HOSTS[-1] in nodes
        user = f"system:node:{HOSTS[-1]}"
        stage.wait(lambda: may(dpus, "impersonate", "users", name=user) is wanted, "the permissions to take effect")
    health.put_kubeconfig(stage, access.kubeconfig(PODS, "tenant"), name=PODS_SECRET)


def test_pods_use_the_token_itself_without_node_identity(stage):
    stage.lab.credentials.install(node_identity=False)
    stage.lab.tenant.admin.delete(WEBHOOK, "network-node-identity.openshift.io")
    stage.wait(lambda: "tenant-kubeconfig" in volumes(stage), "the pods to have the kubeconfig itself")
    health.wait_healthy(stage)


def volumes(stage):
    pod = stage.lab.infra.admin.get("apps/v1/DaemonSet", "ovnkube-node", "tenant-1")["spec"]["template"]["spec"]
    return {each["name"] for each in pod["volumes"]}


@pytest.fixture
def pods(lab):
    """Credentials for the pods' tenant account, which may impersonate two nodes."""
    lab.credentials.install(nodes=HOSTS[:2])
    yield lab.credentials.access(PODS)
    for name in ("ovn-dpu-host-0", "ovn-dpu-host-2"):
        lab.tenant.admin.delete(CSR, name)


def test_pods_request_certificate_as_mapped_node(lab, pods, tmp_path):
    file = bootstrap_kubeconfig(tmp_path / "dpu", pods, "dpu-host-0")
    who = json.loads(kubectl(file, "auth", "whoami", "-o", "json").stdout)["status"]["userInfo"]
    assert who["username"] == "system:node:dpu-host-0"
    assert set(who["groups"]) == {"system:nodes", "system:authenticated"}
    mark = audit.now()
    _, wanted = request("dpu-host-0")
    created = kubectl(file, "create", "-f", "-", stdin=json.dumps(wanted))
    assert created.returncode == 0, created.stderr
    spec = lab.tenant.admin.get(CSR, "ovn-dpu-host-0")["spec"]
    # The tenant's approver uses these fields to verify that the node itself made the request.
    assert spec["username"] == "system:node:dpu-host-0"
    assert {"system:nodes", "system:authenticated"} <= set(spec["groups"])
    assert kubectl(file, "get", "csr", "ovn-dpu-host-0").returncode == 0
    codes = {each.code for each in audit.requests(lab.tenant.audit_log, user=user_name(PODS), since=mark)}
    assert 403 not in codes
    assert codes, "the audit log records the impersonating account"


def test_the_pods_are_refused_to_act_as_any_other_node(lab, pods, tmp_path):
    file = bootstrap_kubeconfig(tmp_path / "dpu", pods, "dpu-host-2")
    _, wanted = request("dpu-host-2")
    created = kubectl(file, "create", "--validate=false", "-f", "-", stdin=json.dumps(wanted))
    assert created.returncode != 0
    assert 'cannot impersonate resource "users"' in created.stderr
    assert lab.tenant.admin.find(CSR, "ovn-dpu-host-2") is None


@pytest.mark.parametrize(
    "acting",
    [
        ("--as=system:node:dpu-host-0", "--as-group=system:masters"),
        ("--as=system:admin",),
        ("--as=system:ovn-node:dpu-host-0", f"--as-group={GROUP}"),
        (),
    ],
)
def test_pods_account_has_no_other_access(pods, tmp_path, acting):
    file = tmp_path / "plain.kubeconfig"
    file.write_text(pods.kubeconfig(PODS, "tenant"))
    for what in ("nodes", "secrets", "pods"):
        tried = kubectl(file, *acting, "get", what, "-A")
        assert tried.returncode != 0
        assert "Forbidden" in tried.stderr or "forbidden" in tried.stderr


@pytest.fixture
def pods_in_infra(lab):
    """The same account in the infra cluster, whose kube-controller-manager can sign certificates."""
    admin = lab.infra.admin
    operator_run.namespace(admin, ACCOUNTS, {})
    made = [item for item in printed() if name_of(item) == PODS]
    for item in made:
        admin.apply(item)
    yield Access(lab.infra.url, lab.infra.authority.cert, token=mint(admin, ACCOUNTS, PODS))
    for item in made:
        admin.delete(kind_of(item), name_of(item), namespace_of(item))


def test_issued_certificate_identifies_the_node(lab, pods_in_infra, tmp_path):
    """The test acts as the tenant's approver."""
    file = bootstrap_kubeconfig(tmp_path / "dpu", pods_in_infra, "dpu-host-1")
    key, wanted = request("dpu-host-1")
    created = kubectl(file, "create", "-f", "-", stdin=json.dumps(wanted))
    assert created.returncode == 0, created.stderr
    admin = lab.infra.direct_kubeconfig
    try:
        approved = kubectl(admin, "certificate", "approve", "ovn-dpu-host-1")
        assert approved.returncode == 0, approved.stderr
        waited = kubectl(admin, "wait", "csr/ovn-dpu-host-1", "--for=jsonpath={.status.certificate}", "--timeout=30s")
        assert waited.returncode == 0, waited.stderr
        read = kubectl(file, "get", "csr", "ovn-dpu-host-1", "-o", "jsonpath={.status.certificate}")
        certificate = base64.b64decode(read.stdout).decode()
    finally:
        lab.infra.admin.delete(CSR, "ovn-dpu-host-1")
    own = tmp_path / "own.kubeconfig"
    own.write_text(Access(lab.infra.url, lab.infra.authority.cert, Pair(certificate, key)).kubeconfig())
    who = json.loads(kubectl(own, "auth", "whoami", "-o", "json").stdout)["status"]["userInfo"]
    assert who["username"] == "system:ovn-node:dpu-host-1"
    assert GROUP in who["groups"]


# -- ovnkube's permissions, with either identity ----------------------------------------------------------------------

OVN = ("egressips", "egressfirewalls", "egressqoses", "egressservices", "adminpolicybasedexternalroutes",
       "userdefinednetworks", "clusteruserdefinednetworks")  # fmt: skip
POLICIES = ("adminnetworkpolicies", "baselineadminnetworkpolicies")
WATCHED = (
    "namespaces", "nodes", "pods", "services", "endpointslices.discovery.k8s.io", "networkpolicies.networking.k8s.io",
    "network-attachment-definitions.k8s.cni.cncf.io", *(f"{each}.k8s.ovn.org" for each in OVN),
    *(f"{each}.policy.networking.k8s.io" for each in POLICIES),
)  # fmt: skip
DONE = [
    *((verb, what, "") for what in WATCHED for verb in ("list", "watch")),
    ("patch", "nodes/status", ""), ("patch", "pods/status", ""), ("create", "events", ""), ("patch", "events", ""),
    *((verb, "leases.coordination.k8s.io", NAMESPACE) for verb in ("get", "create", "update")),
    ("create", "certificatesigningrequests.certificates.k8s.io", ""),
]  # fmt: skip
"""The verb, resource and namespace of every request that ovnkube in DPU mode sends to the tenant."""
NOT_DONE = [("patch", "nodes", ""), ("get", "secrets", NAMESPACE), ("delete", "pods", ""), ("*", "*", "")]


@pytest.mark.parametrize("way", ["certificate of the node", "account of its own"])
def test_ovnkube_has_only_needed_permissions(lab, way):
    lab.credentials.install(node_identity=False)
    certificate = lab.tenant.access("system:ovn-node:dpu-host-0", (GROUP,))
    client = Client(certificate if way == "certificate of the node" else lab.credentials.access(PODS))
    assert [each for each in DONE if not may(client, *each)] == []
    assert [each for each in NOT_DONE if may(client, *each)] == []
    client.close()
