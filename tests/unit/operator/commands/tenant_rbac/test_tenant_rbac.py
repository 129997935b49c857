"""`dpu-operator tenant-rbac` grants only the verbs and objects that are used, for every kind of tenant."""

import dataclasses
import itertools
import json
from pathlib import Path

import pytest

from dpu_operator.commands.files.resource_file import load_config
from dpu_operator.commands.render import folder
from dpu_operator.commands.tenant_rbac import rbac_objects, tenant_rbac
from dpu_operator.kube.access import Access
from dpu_operator.kube.errors import ApiError, Unreachable
from dpu_operator.model.clusters import TenantKey
from dpu_operator.model.kinds import CONFIG_MAP, OVN_KUBE_CONFIG
from dpu_operator.model.objects import SRIOV_NAMESPACE, Ref
from dpu_operator.observe.scope import REQUIRED
from dpu_operator.plan import compose
from dpu_operator.plan.tenant.topology import Topology
from tests import libyaml as yaml
from tests.unit.operator.api_server import ApiServer
from tests.unit.operator.cli_runner import is_error_with_hint, run
from tests.unit.operator.example_world import EXAMPLES, TREE, World, central, example_tenant
from tests.unit.operator.plan.plan_inputs import single_zone_tenant
from tests.unit.operator.plan.tenant.identities import with_identity

Capture = pytest.CaptureFixture[str]
CONFIG = str(EXAMPLES / "ovnkubeconfig.yaml")
NODES = ("--node", "dpu-host-0", "--node", "dpu-host-2")


def printed(capsys, *arguments):
    code, out, err = run(capsys, "tenant-rbac", "-f", CONFIG, *arguments)
    assert (code, err) == (0, "")
    return list(yaml.safe_load_all(out))


def rules(objects, kind, name, namespace=None):
    for obj in objects:
        if (obj["kind"], obj["metadata"]["name"], obj["metadata"].get("namespace")) == (kind, name, namespace):
            yield from obj["rules"]


def granted(found):
    """Return (group, resource, name, verb) for each permission. `*` stands for any name."""
    return {
        (group, resource, name, verb)
        for rule in found
        for group, resource, name, verb in itertools.product(
            rule["apiGroups"], rule["resources"], rule.get("resourceNames", ["*"]), rule["verbs"]
        )
    }


def operator_permissions(objects):
    here = granted(rules(objects, "Role", "dpu-operator", "openshift-ovn-kubernetes"))
    return here | granted(rules(objects, "ClusterRole", "dpu-operator"))


def wanted(keys):
    named = {(k.kind.group, k.kind.plural, k.object_name, verb) for k in keys for verb in ("list", "watch")}
    nodes = {("", kind, "*", verb) for kind in ("nodes", "pods") for verb in ("list", "watch")}
    itself = {("rbac.authorization.k8s.io", "rolebindings", "dpu-operator", verb) for verb in ("list", "watch")}
    features = {("k8s.cni.cncf.io", "network-attachment-definitions", "*", verb) for verb in ("list", "watch")}
    features |= {("", "namespaces", "*", "list")}
    return (
        named | nodes | itself | features | {("coordination.k8s.io", "leases", "*", verb) for verb in ("get", "list")}
    )


def watched_objects(tenant):
    """Return the objects of this tenant that the plan watches."""
    return {*REQUIRED, *compose.plan(World(tenant=tenant).infra(), tenant, tree=TREE).tenant_keys}


@pytest.mark.parametrize(
    ("release", "tenant"),
    [("4.20.3", example_tenant()), ("4.13.42", central()), ("4.14.9", single_zone_tenant())],
    ids=["interconnect", "central", "single-zone"],
)
def test_operator_may_read_everything_it_watches(capsys, release, tenant):
    permissions = operator_permissions(printed(capsys, *NODES, "--release", release))
    assert wanted(watched_objects(tenant)) <= permissions


def test_interconnect_grants_nothing_unused(capsys):
    with_one_worker = {*watched_objects(example_tenant()), TenantKey.INFRASTRUCTURE}
    assert operator_permissions(printed(capsys, *NODES)) == wanted(with_one_worker)


def test_older_tenants_add_only_upgrade_permissions(capsys):
    assert operator_permissions(printed(capsys, "--release", "4.13")) == wanted(set(TenantKey))


@pytest.mark.parametrize("release", ["4.13", "4.14", "4.20", "5.2.0-ec.1"])
@pytest.mark.parametrize("switch", ["on", "off"])
def test_operator_is_read_only_and_cannot_read_ca_key(capsys, release, switch):
    objects = printed(capsys, *NODES, "--release", release, "--node-identity", switch, "--card-macs")
    permissions = operator_permissions(objects)
    assert {verb for *_, verb in permissions} <= {"get", "list", "watch"}
    secrets = {name for _, resource, name, _ in permissions if resource == "secrets"}
    assert secrets <= {"ovn-cert"}, "Secret ovn-ca holds the key that signs everything"
    assert bool(secrets) is (release in ("4.13", "4.14"))
    assert "*" not in {part for group, resource, _, verb in permissions for part in (group, resource, verb)}


def test_node_identity_allows_only_impersonating_hosts(capsys):
    objects = printed(capsys, *NODES, "--node", "dpu-host-0")
    assert granted(rules(objects, "ClusterRole", "dpu-ovnkube")) == {
        ("", "users", "system:node:dpu-host-0", "impersonate"),
        ("", "users", "system:node:dpu-host-2", "impersonate"),
        ("", "groups", "system:nodes", "impersonate"),
        ("", "groups", "system:authenticated", "impersonate"),
    }
    assert bound_roles(objects, "dpu-ovnkube") == {("ClusterRoleBinding", None, "dpu-ovnkube")}


def bound_roles(objects, account):
    return {
        (obj["kind"], obj["metadata"].get("namespace"), obj["roleRef"]["name"])
        for obj in objects
        if obj["kind"].endswith("RoleBinding") and obj["subjects"][0]["name"] == account
    }


@pytest.mark.parametrize(
    ("arguments", "role"),
    [
        (("--node-identity", "off"), "openshift-ovn-kubernetes-node-limited"),
        (("--release", "4.14.9", "--node-identity", "off"), "openshift-ovn-kubernetes-node-limited"),
        (("--release", "4.13"), "openshift-ovn-kubernetes-node"),
    ],
)
def test_without_node_identity_pods_use_ovnkubes_role(capsys, arguments, role):
    objects = printed(capsys, *NODES, *arguments)
    assert bound_roles(objects, "dpu-ovnkube") == {
        ("RoleBinding", "openshift-ovn-kubernetes", role),
        ("ClusterRoleBinding", None, role),
    }
    assert not list(rules(objects, "ClusterRole", "dpu-ovnkube"))


def test_binding_never_changes_its_role(capsys):
    """The API server rejects a changed roleRef, so reapplying the output after an upgrade or switch would fail."""
    role_by_binding = {}
    for release, switch in itertools.product(("4.13", "4.14", "4.20"), ("on", "off")):
        for obj in printed(capsys, *NODES, "--release", release, "--node-identity", switch):
            if obj["kind"].endswith("RoleBinding"):
                key = obj["kind"], obj["metadata"].get("namespace"), obj["metadata"]["name"]
                assert role_by_binding.setdefault(key, obj["roleRef"]["name"]) == obj["roleRef"]["name"]


def test_every_binding_has_its_account_and_role(capsys):
    for arguments in ((), ("--node-identity", "off"), ("--release", "4.13"), ("--card-macs",)):
        objects = printed(capsys, *NODES, *arguments)
        accounts = {
            (o["metadata"]["name"], o["metadata"]["namespace"]) for o in objects if o["kind"] == "ServiceAccount"
        }
        made = {(o["kind"], o["metadata"].get("namespace"), o["metadata"]["name"]) for o in objects}
        for obj in (o for o in objects if o["kind"].endswith("RoleBinding")):
            (subject,) = obj["subjects"]
            assert (subject["name"], subject["namespace"]) in accounts
            role = obj["roleRef"]["kind"], obj["metadata"].get("namespace"), obj["roleRef"]["name"]
            assert role in made or obj["roleRef"]["name"].startswith("openshift-ovn-kubernetes-node")


def test_card_permissions_are_opt_in(capsys):
    """The SR-IOV namespace may not exist in the tenant."""
    assert SRIOV_NAMESPACE not in str(printed(capsys, *NODES))
    objects = printed(capsys, *NODES, "--card-macs")
    assert granted(rules(objects, "Role", "dpu-operator", SRIOV_NAMESPACE)) == {
        ("sriovnetwork.openshift.io", "sriovnetworknodestates", "*", verb) for verb in ("list", "watch")
    }


def test_json_is_a_list_of_the_same_objects(capsys):
    code, out, _ = run(capsys, "tenant-rbac", "-f", CONFIG, *NODES, "-o", "json")
    shown = json.loads(out)
    assert (code, shown["kind"]) == (0, "List")
    assert shown["items"] == printed(capsys, *NODES)


def test_tenant_namespace_comes_from_the_resource(capsys, tmp_path):
    config = yaml.safe_load(Path(CONFIG).read_text())
    config["spec"]["tenantNamespace"] = "ovn-elsewhere"
    file = tmp_path / "config.yaml"
    file.write_text(yaml.safe_dump(config))
    _, out, _ = run(capsys, "tenant-rbac", "-f", str(file), *NODES)
    assert {o["metadata"].get("namespace") for o in yaml.safe_load_all(out)} == {
        None, "dpu-network-operator", "ovn-elsewhere",
    }  # fmt: skip


@pytest.mark.parametrize("switch", ["on", "off"])
def test_no_nodes_means_no_impersonation_rule(capsys, switch):
    code, out, err = run(capsys, "tenant-rbac", "-f", CONFIG, "--node-identity", switch)
    objects = list(yaml.safe_load_all(out))
    assert not list(rules(objects, "ClusterRole", "dpu-ovnkube")), (
        "a rule without resourceNames would apply to every name"
    )
    assert code == (3 if switch == "on" else 0)
    assert ("--node" in err) is (switch == "on")


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        (("-f", "nowhere.yaml"), "nowhere.yaml cannot be read"),
        (("-f", CONFIG, "--release", "newest"), "The release of the tenant can't be read ('newest')"),
        (("-f", CONFIG, "--release", "4.2"), "No DPU can join a tenant of release 4.2."),
        (("-f", CONFIG, "--node", "Dpu Host"), "'Dpu Host' is not a valid node name"),
        (("-f", CONFIG, "--node", "*"), "'*' is not a valid node name"),
    ],
)
def test_invalid_input_is_an_error_with_a_hint(capsys, arguments, expected):
    code, out, err = run(capsys, "tenant-rbac", *arguments)
    assert (code, out) == (1, "")
    assert is_error_with_hint(err)
    assert expected in err


class Infra(ApiServer):
    """The example's infra cluster, plus the objects that a test adds."""

    def __init__(self, _):
        super().__init__([*folder.load(EXAMPLES / "infra").values(), *added])
        self.refuse = lambda _verb, _ref: failure[-1]


added = []
failure = [None]


@pytest.fixture
def infra(monkeypatch):
    monkeypatch.setattr(tenant_rbac, "Cluster", Infra)
    monkeypatch.setattr(tenant_rbac, "infra_access", lambda *_: Access("https://infra.example:6443", ""))
    yield
    added.clear()
    failure[:] = [None]


def put(ref, **fields):
    meta = {"name": ref.name, "namespace": ref.namespace}
    added.append({"apiVersion": ref.kind.api_version, "kind": ref.kind.kind, "metadata": meta, **fields})


@pytest.mark.usefixtures("infra")
def test_claim_alone_is_not_printed(capsys):
    put(Ref(CONFIG_MAP, "tenant-1", "env-overrides"), data={"dpu-1": "TENANT_K8S_NODE=dpu-host-1\n"})
    put(Ref(CONFIG_MAP, "tenant-1", "ovnkube-node-env"), data={"dpu-9": "TENANT_K8S_NODE=dpu-host-9\n"})
    _, out, err = run(capsys, "tenant-rbac", "-f", CONFIG, "--kubeconfig", "x", "--node", "dpu-host-2")
    permissions = granted(rules(list(yaml.safe_load_all(out)), "ClusterRole", "dpu-ovnkube"))
    users = {name for _, resource, name, _ in permissions if resource == "users"}
    # from env-overrides, from --node, and from the DPUs' current configuration
    assert users == {f"system:node:dpu-host-{number}" for number in (1, 2, 9)}
    assert "also mapped to dpu-host-0, but" in err


@pytest.mark.parametrize(("renewal", "accounts"), [("on", {"dpu-operator", "dpu-ovnkube"}), ("off", set())])
def test_tokens_may_be_requested_for_both_accounts_only(capsys, renewal, accounts):
    objects = printed(capsys, "--node", "dpu-host-0", "--token-renewal", renewal)
    found = {
        (obj["metadata"].get("namespace"), name)
        for obj in objects
        for _, resource, name, _ in granted(obj.get("rules", ()))
        if resource == "serviceaccounts/token"
    }
    assert found == {("dpu-network-operator", account) for account in accounts}


@pytest.mark.usefixtures("infra")
def test_release_is_read_from_the_infra_cluster(capsys):
    put(Ref(OVN_KUBE_CONFIG, "tenant-1", "cluster"), status={"tenantVersion": "4.13.42"})
    objects = printed(capsys, "--kubeconfig", "x")
    assert bound_roles(objects, "dpu-ovnkube") == {
        ("RoleBinding", "openshift-ovn-kubernetes", "openshift-ovn-kubernetes-node"),
        ("ClusterRoleBinding", None, "openshift-ovn-kubernetes-node"),
    }


@pytest.mark.usefixtures("infra")
@pytest.mark.parametrize(
    ("error", "expected"),
    [(ApiError(403, "Forbidden", "no"), "rejected the request: "), (Unreachable("gone"), "is unreachable: gone")],
)
def test_infra_failure_is_an_error_with_a_hint(capsys, error, expected):
    failure[:] = [error]
    code, out, err = run(capsys, "tenant-rbac", "-f", CONFIG, "--kubeconfig", "x")
    assert (code, out) == (1, "")
    assert is_error_with_hint(err)
    assert expected in err


def test_granted_permissions_match_the_required_ones(capsys):
    """Compares what the plan requires of the pods' kubeconfig with what is granted to their account."""
    tenant = dataclasses.replace(with_identity(example_tenant()), credential=example_tenant().credential)
    needed = compose.plan(World(tenant=tenant).infra(), tenant, tree=TREE).required_permissions
    assert needed is not None
    assert needed.impersonate
    arguments = [part for node in needed.nodes for part in ("--node", node)]
    found = granted(rules(printed(capsys, *arguments), "ClusterRole", "dpu-ovnkube"))
    assert {name for _, resource, name, _ in found if resource == "users"} == {
        f"system:node:{node}" for node in needed.nodes
    }
    plain = compose.plan(World().infra(), example_tenant(), tree=TREE).required_permissions
    assert plain is not None
    assert not plain.impersonate


def test_every_topology_has_its_keys():
    for topology in Topology:
        keys = tenant_rbac.watched(topology)
        assert len(keys) == len(set(keys))
        assert set(REQUIRED) <= set(keys)


@pytest.mark.parametrize(("labels", "count"), [({"dpu.openshift.io/host": "ens1f0-8"}, 3), ({}, 0)])
def test_permissions_are_checked_once_a_host_is_prepared(labels, count):
    tenant = dataclasses.replace(with_identity(example_tenant()), credential=example_tenant().credential)
    nodes = tuple(node | {"metadata": node["metadata"] | {"labels": labels}} for node in tenant.nodes)
    tenant = dataclasses.replace(tenant, nodes=nodes)
    needed = compose.plan(World(tenant=tenant).infra(), tenant, tree=TREE).required_permissions
    assert needed.nodes == ("dpu-host-0", "dpu-host-1", "dpu-host-2")[:count]


@pytest.mark.parametrize(
    ("taints", "release", "first"),
    [
        ("Disabled", "4.20", []),
        ("Enabled", "4.13", ["ClusterRole"]),
        ("Enabled", "4.20", ["ValidatingAdmissionPolicy"]),
    ],
)
def test_taint_permission_follows_its_policy_where_the_tenant_has_policies(taints, release, first):
    config = load_config(Path(CONFIG))
    config["spec"]["maintenance"] = {"taintHosts": taints}
    objects = rbac_objects.objects(tenant_rbac.build_purpose(config, release, ["dpu-host-0"]))
    assert [obj["kind"] for obj in objects if obj["metadata"]["name"] == rbac_objects.TAINTS][:1] == first
    assert granted(rules(objects, "ClusterRole", rbac_objects.TAINTS)) == (
        {("", "nodes", "*", "patch")} if first else set()
    )
