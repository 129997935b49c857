"""A verification under the real API server's admission. The test plays the kubelets of a healthy network."""

import dataclasses
import json
import secrets

import pytest
import pytest_asyncio

from dpu_operator.hosts.verify import admission, probe_objects, traffic
from dpu_operator.hosts.verify.diagnosis import traffic_lines
from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.kube.kubeconfig.admin_access import admin_access
from dpu_operator.model.kinds import NAMESPACE, POD
from dpu_operator.model.objects import ref_of
from tools.lab.cluster import client
from tools.programs.waiting import eventually

POLICIES = "admissionregistration.k8s.io/v1"
LAYOUT = probe_objects.Participants(
    "host", "192.0.2.1", "", "worker", "192.0.2.2", "other", frozenset({"host", "other"}), "ovnkube"
)


def kubelet_status(pod):
    """Sidecars keep running, and a node selector does not match."""
    if "nodeSelector" in pod["spec"]:
        return {"phase": "Failed", "message": "Predicate NodeAffinity failed"}
    statuses = []
    for container in pod["spec"]["containers"]:
        state = {"running": {}}
        if "check" in container.get("command", ()):
            results = {check: {} for check in json.loads(container["command"][4])}
            state = {"terminated": {"exitCode": 0, "message": json.dumps(results)}}
        statuses.append({"name": container["name"], "state": state})
    running = any("running" in each["state"] for each in statuses)
    return {"phase": "Running" if running else "Succeeded", "podIP": "10.128.0.9", "containerStatuses": statuses}


class Tenant(Cluster):
    """The command's client, with policies that apply only to this test's namespace."""

    def __init__(self, cluster):
        super().__init__(admin_access(str(cluster.admin_kubeconfig)), request_timeout=60)
        self.admin, self.name = cluster.admin, f"policy-{secrets.token_hex(4)}"
        self.space, self.created, self._generated = "", [], []

    async def create(self, kind, namespace, obj):
        try:
            made = await super().create(kind, namespace, obj)
        except ApiError as error:
            if "status unknown for quota" in error.message:
                self._count_quota()
            raise
        self.created.append(made)
        if kind == NAMESPACE:
            self.space = made["metadata"]["name"]
            for each in self._generated:
                self.admin.create(each | {"metadata": {"name": "default", "namespace": self.space}})
                if each["kind"] == "ResourceQuota":
                    self._start_quota()
        if kind == POD:
            return await self.merge_patch(ref_of(made), {"status": kubelet_status(made)}, subresource="status")
        return made

    def _start_quota(self):
        """Give the quota its limits, but no usage yet. Without a status it would not be enforced."""
        quota = self.admin.get("v1/ResourceQuota", "default", self.space)
        self.admin.replace(quota | {"status": {"hard": quota["spec"]["hard"] | {"configmaps": "0"}}}, "status")
        eventually(lambda: "quota" in self._rejection(self.space), "the quota to be enforced")

    def _count_quota(self):
        """Play a quota controller that is slower than the command."""
        quota = self.admin.get("v1/ResourceQuota", "default", self.space)
        hard = quota["spec"]["hard"]
        self.admin.replace(quota | {"status": {"hard": hard, "used": dict.fromkeys(hard, "0")}}, "status")

    def generate(self, kind, **fields):
        self._generated.append({"apiVersion": "v1", "kind": kind, **fields})

    def require(self, resources, *expressions):
        validations = [{"expression": f"object.kind != 'ConfigMap' && ({each})"} for each in expressions]
        self._install("Validating", resources, {"validations": validations}, {"validationActions": ["Deny"]})

    def add_to_pods(self, path, value):
        """Install a MutatingAdmissionPolicy, which only the newest Kubernetes serves."""
        patch = {"expression": f"[JSONPatch{{op: 'add', path: '{path}', value: {value}}}]"}
        spec = {"mutations": [{"patchType": "JSONPatch", "jsonPatch": patch}], "reinvocationPolicy": "Never"}
        self._install("Mutating", ["pods"], spec, {})

    def _install(self, kind, resources, spec, binding):
        rule = {
            "apiGroups": ["*"],
            "apiVersions": ["*"],
            "operations": ["CREATE"],
            "resources": [*resources, "configmaps"],
        }
        spec["matchConstraints"] = {"resourceRules": [rule], "objectSelector": {"matchLabels": {"test": self.name}}}
        for suffix, each in (("", spec), ("Binding", binding | {"policyName": self.name})):
            head = {"apiVersion": POLICIES, "kind": f"{kind}AdmissionPolicy{suffix}", "metadata": {"name": self.name}}
            self.created.append(self.admin.create(head | {"spec": each}))
        eventually(lambda: "denied request" in self._rejection("default"), "the policy to be enforced")

    def _rejection(self, namespace):
        """Try to create a ConfigMap, which each policy and quota here rejects once it is enforced."""
        metadata = {"name": self.name, "namespace": namespace, "labels": {"test": self.name}}
        try:
            self.admin.create({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata})
        except client.ApiError as error:
            return str(error)
        self.admin.delete("v1/ConfigMap", self.name, namespace)
        return ""

    async def verify(self, **labels):
        """Return the lines that are not `ok`."""
        layout = dataclasses.replace(LAYOUT, labels={"test": self.name, **labels})
        async with traffic.temporary_namespace(self, layout) as space:
            found = await traffic.send(self, space, layout, timeout=3600)
        return [line for line in traffic_lines(layout, found) if line.result != "ok"]


@pytest_asyncio.fixture
async def tenant(lab):
    async with Tenant(lab.tenant) as made:
        yield made
    for each in made.created:  # the lab's tenant has no namespace controller
        if each["kind"] != "Namespace":
            meta = each["metadata"]
            made.admin.delete(f"{each['apiVersion']}/{each['kind']}", meta["name"], meta.get("namespace"), grace=0)


@pytest.mark.parametrize(
    "limit",
    [
        {"type": "Container", "min": {"cpu": "250m", "memory": "1Gi"}, "maxLimitRequestRatio": {"cpu": "1"}},
        {"type": "Pod", "max": {"cpu": "50m", "memory": "60M", "ephemeral-storage": "1Gi"}},
    ],
)
async def test_pods_fit_a_limit_range(tenant, limit):
    tenant.generate("LimitRange", spec={"limits": [limit]})
    assert await tenant.verify() == []


async def test_quota_without_node_ports_is_a_warning(tenant):
    tenant.generate("ResourceQuota", spec={"hard": {"limits.cpu": "500m", "services.nodeports": "0"}})
    (line,) = await tenant.verify()
    assert (line.name, line.result, "exceeded quota: default" in line.message) == ("NodePort", "warning", True)


async def test_small_quota_is_named(tenant):
    tenant.generate("ResourceQuota", spec={"hard": {"pods": "1"}})
    with pytest.raises(admission.RejectedError, match="exceeded quota: default"):
        await tenant.verify()


async def test_pods_satisfy_common_requirements(tenant):
    tenant.require(
        ["pods"],
        "'app.kubernetes.io/name' in object.metadata.labels",
        "object.spec.serviceAccountName != 'default'",
        "object.spec.securityContext.runAsGroup > 0 && object.spec.securityContext.fsGroup > 0",
        "object.spec.tolerations.all(each, has(each.key))",
        "object.spec.containers.all(each, each.livenessProbe != each.readinessProbe)",
        "object.spec.containers.all(each, each.securityContext.readOnlyRootFilesystem)",
        "object.spec.containers.all(each, 'ephemeral-storage' in each.resources.limits)",
    )
    assert await tenant.verify() == []


async def test_required_label_is_named_and_can_be_given(tenant):
    tenant.require(["namespaces", "pods", "services", "serviceaccounts"], "'owner' in object.metadata.labels")
    with pytest.raises(admission.RejectedError, match=tenant.name) as caught:
        await tenant.verify()
    assert "--label" in caught.value.hint
    assert await tenant.verify(owner="network") == []


async def test_own_account_and_network_policy_are_optional(tenant):
    tenant.require(["serviceaccounts", "networkpolicies"], "false")
    tenant.generate("ServiceAccount")
    assert await tenant.verify() == []


@pytest.mark.long
@pytest.mark.newest_kubernetes
async def test_lasting_403_is_reported(tenant, monkeypatch):
    monkeypatch.setattr(admission, "SETUP_SECONDS", 0)
    tenant.add_to_pods("/spec/hostPID", "true")
    with pytest.raises(admission.RejectedError, match="violates PodSecurity"):
        await tenant.verify()


@pytest.mark.long
@pytest.mark.newest_kubernetes
async def test_sidecar_does_not_hide_the_results(tenant):
    tenant.add_to_pods("/spec/containers/0", "{'name': 'agent', 'image': 'agent'}")
    assert await tenant.verify(**{"pod-security.kubernetes.io/enforce": "baseline"}) == []


@pytest.mark.long
@pytest.mark.newest_kubernetes
async def test_added_node_selector_is_named(tenant):
    tenant.add_to_pods("/spec/nodeSelector", "{'zone': 'a'}")
    (line,) = await tenant.verify()
    assert "A policy of the tenant gave it the node selector zone=a" in line.message
