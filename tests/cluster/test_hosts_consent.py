"""What the permissions of `dpu-operator hosts manifests` let the operator's account do, on a real API server."""

import pytest
import yaml

from dpu_operator import cli
from dpu_operator.commands.tenant_rbac.identity_policy import SHUT_OUT
from dpu_operator.hosts.plan.impersonation import impersonation_rules
from dpu_operator.hosts.plan.steps import NO_SCALE_DOWN
from dpu_operator.hosts.verify import probe_objects
from tests.cluster.dry_run_writes import NODE, ROLE, create, denial, node
from tests.cluster.spec_hosts_site import GIT
from tools import yamlfiles
from tools.lab.cluster.client import Client, kind_of, name_of, namespace_of
from tools.lab.hosts import workers
from tools.lab.stage import CONFIG, config
from tools.lab.tenant.credentials import HOSTS, PODS
from tools.programs.waiting import eventually

MCO, MASTER = "machineconfiguration.openshift.io/", "consent-master"
PROBES = "dpu-verify-consent"


@pytest.fixture(scope="module")
def account(running_lab):
    admin, granted = running_lab.tenant.admin, yamlfiles.everything(GIT / "tenant" / "hosts.yaml")
    running_lab.credentials.install()
    workers.install(admin, HOSTS)
    labels = {"node-role.kubernetes.io/control-plane": ""}
    admin.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": MASTER, "labels": labels}})
    admin.apply(probe_objects.namespace({}, PROBES))
    for space in (PROBES, "kube-system"):  # this tenant has no controllers
        admin.apply({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default", "namespace": space}})
    for item in granted:
        admin.apply(item)
    client = Client(running_lab.credentials.access())
    for write in (DENIED["an unknown label"], DENIED["a control plane node's kubelet"], DENIED["a pod elsewhere"]):
        eventually(lambda write=write: "The DPU operator may" in denial(client, write), "the policies to apply")
    yield client
    client.close()
    for item in granted:
        admin.delete(kind_of(item), name_of(item), namespace_of(item))
    admin.delete(NODE, MASTER)
    admin.delete("v1/Namespace", PROBES)
    workers.remove(admin)


def role(rules, **more):
    return "PATCH", ROLE, PODS, None, {"rules": rules, **more}


def probes_namespace(name="dpu-verify-1", labels=None):
    return "POST", "v1/Namespace", None, None, probe_objects.namespace(labels or {}, name)


def pod(namespace, **spec):
    context = {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}, "allowPrivilegeEscalation": False}
    container = {"name": "c", "image": "i", "securityContext": context | {"capabilities": {"drop": ["ALL"]}}}
    return create("v1", "Pod", namespace, spec={"containers": [container], **spec})


def card_policy(name="dpu-pods-p0-8", **spec):
    usual = {"nodeSelector": {"dpu.openshift.io/host": "p0-8"}, "nicSelector": {"vendor": "15b3"}, "numVfs": 8}
    spec = usual | {"resourceName": "podvf", "deviceType": "netdevice"} | spec
    kind = ("sriovnetwork.openshift.io/v1", "SriovNetworkNodePolicy")
    return create(*kind, "openshift-sriov-network-operator", name, spec=spec)


def impersonate(resource, *names):
    return [{"apiGroups": [""], "resources": [resource], "resourceNames": list(names), "verbs": ["impersonate"]}]


ALLOWED = {
    "a cordon": node(spec={"unschedulable": True}),
    "the hosts' taint": node(spec={"taints": [{"key": "dpu.openshift.io/host", "effect": "NoSchedule"}]}),
    "the taint of a host that is not served": node(
        spec={"taints": [{"key": "dpu.openshift.io/unserved", "effect": "NoExecute"}]}
    ),
    "the hosts' labels": node(labels={"node-role.kubernetes.io/dpu-host": ""}),
    "the hosts' configuration": node(annotations={f"{MCO}desiredConfig": "rendered-dpu-host-0a"}),
    "a drain's exclusion from remediation": node(labels={"remediation.medik8s.io/exclude-from-remediation": "true"}),
    "an exemption from the autoscaler": node(annotations={NO_SCALE_DOWN: "true"}),
    "a worker's kubelet": role(impersonation_rules(["another-worker"])),
    "a host's card": card_policy(),
    "the verification's namespace": probes_namespace(),
    "a restricted pod there": pod(PROBES),
}  # fmt: skip
DENIED = {
    "a control plane node": node(MASTER, spec={"unschedulable": True}),
    "an unknown label": node(labels={"node-role.kubernetes.io/master": ""}),
    "the removal of a label": node(labels={"kubernetes.io/hostname": None}),
    "an OS image": node(annotations={f"{MCO}desiredImage": "registry.example.com/os"}),
    "the control plane's configuration": node(annotations={f"{MCO}desiredConfig": "rendered-master-0a"}),
    "a taint that evicts": node(spec={"taints": [{"key": "dpu.openshift.io/host", "effect": "NoExecute"}]}),
    "a control plane node's kubelet": role(impersonation_rules([MASTER])),
    "an administrator": role(impersonate("users", "kube:admin")),
    "every user": role(impersonate("users")),
    "the administrators' group": role(impersonate("groups", "system:masters")),
    "another verb": role([{"apiGroups": [""], "resources": ["secrets"], "verbs": ["get"]}]),
    "the hosts that are shut out": role(impersonation_rules(HOSTS), metadata={"annotations": {SHUT_OUT: "none"}}),
    "an aggregated role": role([], aggregationRule={"clusterRoleSelectors": [{}]}),
    "the cards of other nodes": card_policy(nodeSelector={"kubernetes.io/os": "linux"}),
    "the card's mode": card_policy(eSwitchMode="switchdev"),
    "another namespace": probes_namespace("x"),
    "a privileged namespace": probes_namespace(labels={"pod-security.kubernetes.io/enforce": "privileged"}),
    "a namespace without constraints": probes_namespace(labels={"openshift.io/run-level": "0"}),
    "the deletion of another namespace": ("DELETE", "v1/Namespace", "openshift-ovn-kubernetes", None, None),
    "a pod elsewhere": pod("kube-system"),
    "an external address": create("v1", "Service", PROBES, spec={"ports": [{"port": 1}], "externalIPs": ["192.0.2.9"]}),
}


@pytest.mark.parametrize("what", ALLOWED)
def test_consent_allows_what_a_hand_over_needs(account, what):
    assert denial(account, ALLOWED[what]) == ""


@pytest.mark.parametrize("what", DENIED)
def test_consent_allows_nothing_else(account, what):
    assert "The DPU operator may" in denial(account, DENIED[what])


def test_consent_allows_no_owner_for_a_node(account, running_lab):
    """OpenShift's admission rejects this first. Permission to delete the Node gets past that, to our policy."""
    write = node(ownerReferences=[{"apiVersion": "v1", "kind": "Namespace", "name": "x", "uid": "1"}])
    assert "cannot set an ownerRef" in denial(account, write)

    admin, rbac = running_lab.tenant.admin, "rbac.authorization.k8s.io"
    common = {"apiVersion": f"{rbac}/v1", "metadata": {"name": "consent-delete"}}
    rules = [{"apiGroups": [""], "resources": ["nodes"], "resourceNames": [HOSTS[0]], "verbs": ["delete"]}]
    binding = {
        "roleRef": {"apiGroup": rbac, "kind": "ClusterRole", "name": "consent-delete"},
        "subjects": [{"apiGroup": rbac, "kind": "User", "name": running_lab.credentials.operator_user}],
    }
    granted = (common | {"kind": "ClusterRole", "rules": rules}, common | {"kind": "ClusterRoleBinding", **binding})
    try:
        for item in granted:
            admin.apply(item)
        eventually(lambda: "The DPU operator may" in denial(account, write), "the policy to reject the owner")
    finally:
        for item in granted:
            admin.delete(kind_of(item), name_of(item))


def test_verification_cannot_run_a_privileged_pod(account):
    assert "PodSecurity" in denial(account, pod(PROBES, hostPID=True))


def test_existing_namespace_must_be_restricted_too(account, running_lab):
    admin, space = running_lab.tenant.admin, "dpu-verify-unrestricted"
    admin.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": space}})
    admin.apply({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default", "namespace": space}})
    try:
        eventually(lambda: "restricted namespaces" in denial(account, pod(space, hostPID=True)), "the pod's rejection")
    finally:
        admin.delete("v1/Namespace", space)


def test_consent_can_be_limited_to_named_hosts(account, running_lab, tmp_path, capsys):
    admin, file = running_lab.tenant.admin, tmp_path / "config.yaml"
    cordon = {"unschedulable": True}
    others = (node("worker-0", spec=cordon), role(impersonation_rules(["worker-0"])))

    def consent(*options):
        assert cli.main(["hosts", "manifests", "-f", str(file), "--only=permissions", *options]) == 0
        for item in yaml.safe_load_all(capsys.readouterr().out):
            admin.apply(item)

    file.write_text(yaml.safe_dump(config(hosts={"selector": {"matchLabels": {"rack": "7"}}})))
    assert cli.main(["hosts", "manifests", "-f", str(file), "--named-hosts"]) == 1
    file.write_text(yaml.safe_dump(config(hosts={"names": [HOSTS[0], "new-host"]})))
    try:
        consent("--named-hosts")
        eventually(lambda: all("the consent names" in denial(account, each) for each in others), "the limit")
        assert denial(account, node(spec=cordon)) == ""
        assert denial(account, role(impersonation_rules([*HOSTS, "new-host"]))) == ""

        sibling = tmp_path / "sibling.yaml"
        sibling.write_text(yaml.safe_dump(config("tenant-2", poolName="dpu-b", hosts={"names": [HOSTS[1]]})))
        assert "the consent names" in denial(account, node(HOSTS[1]))
        consent("--named-hosts", "-f", str(sibling))
        eventually(lambda: not denial(account, node(HOSTS[1], spec=cordon)), "the shared consent")
        assert denial(account, node(spec=cordon)) == ""
        assert all("the consent names" in denial(account, each) for each in others)
    finally:
        consent()
        eventually(lambda: not any(denial(account, each) for each in others), "the end of the limit")


def test_consent_includes_no_machine_config(account):
    assert "cannot create" in denial(account, create("machineconfiguration.openshift.io/v1", "MachineConfig", None))


INVALID = [
    {"selector": {}},
    {"selector": {"matchLabels": {}}},
    {"selector": {"matchLabels": {"rack": 7}}},
    {"selector": {"matchExpressions": [{"key": "rack", "operator": "In"}]}},
    {"selector": {"matchExpressions": [{"key": "rack", "operator": "Exists", "values": ["r7"]}]}},
    {"names": ["Worker-0"]},
    {"takeBack": "worker-0"},
    {"maxUnavailable": 0},
    {"verification": True},
    {"allowStranded": ["shop/web"]},
    {"paused": "true"},
    {"takeback": ["a"]},
]
VALID = [{}, {"selector": {"matchExpressions": [{"key": "rack", "operator": "Exists"}]}, "allowStranded": ["all"]}]


@pytest.mark.parametrize("hosts", INVALID + VALID, ids=str)
def test_api_server_and_commands_accept_the_same_hosts(installed, hosts, tmp_path, capsys):
    resource = config(name="validated", hosts=hosts)
    (tmp_path / "config.yaml").write_text(yaml.safe_dump(resource))
    by_command = cli.main(["hosts", "manifests", "-f", str(tmp_path / "config.yaml")]) == 0
    error = denial(installed.lab.infra.admin, ("POST", CONFIG, None, "tenant-1", resource))
    assert (by_command, not error) == (hosts in VALID, hosts in VALID), error + capsys.readouterr().err
