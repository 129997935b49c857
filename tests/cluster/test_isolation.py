"""The claims in SECURITY.md that need a real API server to verify."""

import contextlib
import copy
import json

import pytest

from dpu_operator.kube import budget
from dpu_operator.model.objects import DPU_LABEL
from dpu_operator.plan.ovnkube.namespace_objects import possible_objects
from dpu_operator.plan.ovnkube.script_map import scripts_name
from dpu_shared.node_report import HOST_DRAINED
from tests.cluster import health, spaces
from tools import yamlfiles
from tools.lab import operator_run
from tools.lab.cluster import audit, mco
from tools.lab.cluster.client import ApiError, Client
from tools.lab.lab import DPUS
from tools.lab.stage import CHARTS, CONFIG, config
from tools.lab.tenant.credentials import NAMESPACE, OPERATOR

RBAC = "rbac.authorization.k8s.io"
ROLE = "machineconfiguration.openshift.io/role"
SPACE = "tenant-1"


@pytest.fixture
def token(stage):
    """A client with the operator's token."""
    with contextlib.closing(Client(stage.account.access())) as client:
        yield client


def live(stage, kind, name, namespace=SPACE):
    """Return one of the operator's objects in a form that can be applied again."""
    item = copy.deepcopy(stage.lab.infra.admin.get(kind, name, namespace))
    item["metadata"] = {
        key: item["metadata"][key] for key in ("name", "namespace", "labels") if key in item["metadata"]
    }
    item.pop("status", None)
    return item


def denied(reason):
    return pytest.raises(ApiError, match=f"ValidatingAdmissionPolicy .* {reason}")


def test_token_writes_only_its_own_names(token):
    for kind in ("ConfigMap", "Secret", "ServiceAccount"):
        with denied("its own names"):
            token.apply({"apiVersion": "v1", "kind": kind, "metadata": {"name": "other", "namespace": SPACE}})
    with denied("its own names"):
        token.delete("v1/Secret", "tenant-kubeconfig", SPACE)


def test_token_changes_only_the_kubeconfig_in_other_secrets(token):
    def patch(**fields):
        path = f"/api/v1/namespaces/{SPACE}/secrets/tenant-kubeconfig"
        token.request("PATCH", path, fields, query="dryRun=All", content_type="application/merge-patch+json")

    patch(data={"config": "eA=="})
    for fields in (
        {"data": {"other": "eA=="}},
        {"data": None},
        {"immutable": True},
        {"metadata": {"labels": {"a": ""}}},
    ):
        with denied("its own names"):
            patch(**fields)


def test_policy_names_every_object_of_the_plan():
    policy = yamlfiles.everything(CHARTS / "policies/admission.yaml")[0]
    (names,) = [each["expression"] for each in policy["spec"]["variables"] if each["name"] == "names"]
    assert [ref.name for ref in possible_objects(SPACE) if f"'{ref.name}'" not in names] == [scripts_name()]


def test_token_writes_scripts_only_under_a_hash(token):
    def create(name):
        path = f"/api/v1/namespaces/{SPACE}/configmaps"
        token.request("POST", path, {"metadata": {"name": name}}, query="dryRun=All")

    create("ovnkube-node-scripts-0123456789")
    with denied("its own names"):
        create("ovnkube-node-scripts-other")


@pytest.mark.parametrize(
    ("name", "role"), [("99-master-dpu-network-operator", "master"), (health.OURS, "worker"), ("50-other", "dpu")]
)
def test_token_writes_no_machine_config_for_built_in_pools(stage, token, name, role):
    item = live(stage, mco.CONFIG, health.OURS, None)
    item["metadata"] |= {"name": name, "labels": {ROLE: role}}
    with denied("its own MachineConfigs"):
        token.apply(item)


def test_token_changes_only_its_annotations_on_nodes(stage, token):
    for patch in (
        {"metadata": {"labels": {DPU_LABEL: None}}},
        {"metadata": {"annotations": {"machineconfiguration.openshift.io/desiredConfig": "other"}}},
        {"metadata": {"annotations": {"dpu.openshift.io/tenant-node": None}}},
        {"spec": {"unschedulable": True}},
    ):
        with denied("its own annotations"):
            token.patch("v1/Node", DPUS[0], patch)
    for value in ("yes", None):
        token.patch("v1/Node", DPUS[0], {"metadata": {"annotations": {HOST_DRAINED: value}}})


def test_token_cannot_make_itself_privileged(stage, token):
    binding = live(stage, f"{RBAC}/v1/RoleBinding", "ovn-kubernetes-node-privileged")
    binding["subjects"] = [{"kind": "ServiceAccount", "name": stage.account.name, "namespace": stage.account.namespace}]
    with denied("only to the account of those pods"):
        token.apply(binding)
    metadata = {
        "name": "ovn-cert",
        "namespace": SPACE,
        "annotations": {"kubernetes.io/service-account.name": "default"},
    }
    with denied("token of a ServiceAccount"):
        token.apply(
            {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "type": "kubernetes.io/service-account-token"}
        )


def test_token_runs_pods_only_on_dpus(stage, token):
    with denied("restricted to DPUs"):
        token.patch("apps/v1/DaemonSet", "ovnkube-node", {"spec": {"template": {"spec": {"affinity": None}}}}, SPACE)
    agent = live(stage, "apps/v1/DaemonSet", "ovnkube-node")
    agent["metadata"]["name"] = "dpu-agent"
    agent["spec"]["template"]["spec"] |= {"affinity": {}, "nodeSelector": {"node-role.kubernetes.io/master": ""}}
    with denied("restricted to DPUs"):
        token.apply(agent)
    pod = stage.lab.infra.admin.list("v1/Pod", SPACE)[0]["metadata"]["name"]
    with denied("drain gate pods"):
        token.patch("v1/Pod", pod, {"metadata": {"labels": {"app": "dpu-drain-gate"}}}, SPACE)
    with denied("spec of an OVNKubeConfig"):
        token.patch(CONFIG, "cluster", {"spec": {"ovnKubeImage": "registry.example.com/other:v1"}}, SPACE)


def test_token_deletes_only_ovnkube_pods(stage, token):
    admin = stage.lab.infra.admin
    own = admin.list("v1/Pod", SPACE, labels="app=ovnkube-node")[0]
    spec = {"containers": [{"name": "other", "image": "other"}], "serviceAccountName": "ovn-kubernetes-node"}
    admin.create({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "other", "namespace": SPACE}, "spec": spec})
    try:
        with denied("only its ovnkube-node pods"):
            token.delete("v1/Pod", "other", SPACE)
    finally:
        admin.delete("v1/Pod", "other", SPACE, grace=0)
    assert token.delete("v1/Pod", own["metadata"]["name"], SPACE)


def test_large_annotation_does_not_stop_the_copies(stage):
    admin = stage.lab.tenant.admin
    gateway = json.dumps({"default": {"ip-addresses": ["192.0.2.7"] * 9000, "next-hops": ["192.0.2.1"] * 9000}})
    metadata = {"name": "large", "annotations": {"k8s.ovn.org/l3-gateway-config": gateway}}
    admin.create({"apiVersion": "v1", "kind": "Node", "metadata": metadata})
    try:
        health.new_generation(stage, stage.resource())
        stage.wait(lambda: spaces.is_observed(stage.resource()), "a plan with that Node")
        stage.wait_condition("TenantObjectsSynced", "True")
    finally:
        admin.delete("v1/Node", "large")


@pytest.mark.long
def test_tenant_over_budget_keeps_its_pods_and_recovers(stage):
    admin = stage.lab.tenant.admin
    before = stage.lab.infra.admin.get("apps/v1/DaemonSet", "ovnkube-node", SPACE)["metadata"]["generation"]
    names = [f"large-{number}" for number in range(budget.MEMORY // 250_000 + 1)]
    try:
        for name in names:
            metadata = {"name": name, "annotations": {"k8s.ovn.org/l3-gateway-config": "x" * 250_000}}
            admin.create({"apiVersion": "v1", "kind": "Node", "metadata": metadata})
        stage.wait_condition("TenantObjectsSynced", "False", reason="OverBudget", contains="nodes")
        assert stage.conditions()["OvnKubeReady"]["status"] == "True"
    finally:
        for name in names:
            admin.delete("v1/Node", name)
    health.put_kubeconfig(stage, health.good_kubeconfig(stage) + "\n")  # a changed kubeconfig is tried at once
    stage.wait_condition("TenantObjectsSynced", "True")
    assert stage.lab.infra.admin.get("apps/v1/DaemonSet", "ovnkube-node", SPACE)["metadata"]["generation"] == before


def test_many_networks_do_not_suspend_a_tenant(stage):
    admin = stage.lab.tenant.admin
    names = [f"large-{number}" for number in range(budget.MEMORY // 250_000 + 1)]
    try:
        for name in names:
            metadata = {"name": name, "annotations": {"k8s.ovn.org/node-subnets": "x" * 250_000}}
            admin.create({"apiVersion": "v1", "kind": "Node", "metadata": metadata})
        # This change reaches the operator after all of those Nodes.
        admin.patch("v1/Node", names[-1], {"metadata": {"labels": {"network.operator.openshift.io/dpu-host": ""}}})
        stage.wait_condition("Degraded", "True", reason="HostWithoutDpu", contains=names[-1])
    finally:
        for name in names:
            admin.delete("v1/Node", name)


def test_large_pending_pods_do_not_suspend_a_tenant(stage):
    tenant, names = stage.lab.tenant, [f"large-{number}" for number in range(budget.MESSAGE_BYTES // 1_000_000 + 1)]
    container = {"name": "large", "image": "registry.example.com/large", "args": ["x" * 1_000_000]}
    spec = {"nodeName": "worker-0", "containers": [container], "terminationGracePeriodSeconds": 0}
    spec["serviceAccountName"] = OPERATOR  # the lab creates no default accounts

    def has_polled():
        requests = audit.requests(tenant.audit_log, user=stage.lab.credentials.operator_user, since=began)
        return any(each.resource == "pods" and "Pending" in each.uri for each in requests)

    def is_copied():
        return "after" in stage.lab.infra.admin.get("v1/ConfigMap", "ovnkube-config", SPACE)["data"]

    def suspensions():
        return stage.lab.infra.admin.list("v1/Event", SPACE, fields="reason=OverBudget")

    earlier = suspensions()  # a long test leaves its Events
    try:
        for name in names:
            metadata = {"name": name, "namespace": NAMESPACE}
            tenant.admin.create({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
        stage.process.terminate()
        began = audit.now()
        stage.process.start()
        stage.wait(has_polled, "the operator's first poll of Pending pods")
        tenant.admin.patch("v1/ConfigMap", "ovnkube-config", {"data": {"after": "poll"}}, "openshift-ovn-kubernetes")
        stage.wait(is_copied, "the tenant's change to be copied")
        assert suspensions() == earlier
    finally:
        for name in names:
            tenant.admin.delete("v1/Pod", name, NAMESPACE)


def test_resource_without_permissions_does_not_block_a_pool(stage):
    admin = stage.lab.infra.admin
    operator_run.namespace(admin, "unbound")
    with spaces.spaces(stage, ["bound"]):
        admin.create(config("unbound", poolName="bound"))
        try:
            stage.wait_condition("TenantCredentialsValid", "False", reason="SecretForbidden", namespace="unbound")
            admin.create(spaces.resource("bound"))
            stage.wait(lambda: spaces.settled(stage, "bound"), "the newer resource to be served")
            stage.wait_condition("Degraded", "True", reason="PoolConflict", namespace="unbound")
        finally:
            admin.delete(CONFIG, "cluster", "unbound")
        stage.wait(lambda: not admin.find(CONFIG, "cluster", "unbound"), "the older resource to be gone")
        assert admin.find(mco.CONFIG, spaces.machine_config("bound"))
