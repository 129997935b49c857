"""An OVNKubeConfig from a file is validated by the CRD's rules, as the API server would validate it."""

import copy
from functools import cache

import pytest
import yaml

from dpu_operator.commands.files.resource_file import LIMIT, load_config
from dpu_operator.commands.render import folder
from dpu_operator.model.hosts_settings import HostsSettings
from dpu_operator.plan import compose
from dpu_shared.host_config import HostConfig
from tests.unit.operator.commands.input_files import CONFIG, CRD, MINIMAL, file, refusal
from tests.unit.operator.example_world import EXAMPLES, NOW, TREE, World


def schema_defaults(schema):
    """Return the defaults that the API server sets on an empty object."""
    found = {}
    for name, field in schema.get("properties", {}).items():
        if "default" in field:
            value = copy.deepcopy(field["default"])
            found[name] = {**schema_defaults(field), **value} if isinstance(value, dict) else value
    return found


@cache
def crd_spec():
    (crd,) = yaml.safe_load_all(CRD.read_text(encoding="utf-8"))
    return crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]


def test_defaults_match_the_crd(tmp_path):
    config = load_config(file(tmp_path, MINIMAL))
    assert config["spec"] == {"kubeConfigFile": "k", "poolName": "dpu", **schema_defaults(crd_spec())}
    host = HostConfig()
    assert HostConfig.from_spec(config["spec"]["hostConfig"]) == host
    assert HostConfig.from_spec({}) == host


def test_values_from_the_file_are_kept(tmp_path):
    text = MINIMAL + "  tenantNamespace: elsewhere\n  hostConfig: {bridge: br-x}\n  ovnKubeImage: r.example/i:1\n"
    config = load_config(file(tmp_path, text))
    assert config["spec"]["tenantNamespace"] == "elsewhere"
    assert config["spec"]["hostConfig"] == {**schema_defaults(crd_spec())["hostConfig"], "bridge": "br-x"}
    assert config["spec"]["ovnKubeImage"] == "r.example/i:1"
    assert config["metadata"]["name"] == "cluster"
    assert config["metadata"]["namespace"] == "default"


def test_objects_for_a_file_have_no_owner_references(tmp_path):
    """If they were applied with a nonexistent owner, the garbage collector would delete them immediately."""
    infra = folder.infra_cluster(
        load_config(file(tmp_path, MINIMAL)), folder.load(EXAMPLES / "infra"), images={}, now=NOW
    )
    made = compose.plan(infra, World().tenant, tree=TREE).desired
    assert made
    assert not [obj for obj in made if "ownerReferences" in obj["metadata"]]


@pytest.mark.parametrize(
    "more", ["  hostConfig: null\n", "  hostConfig: {bridge: null}\n", "  tenantNamespace: null\n"]
)
def test_empty_field_gets_its_default(tmp_path, more):
    assert load_config(file(tmp_path, MINIMAL + more)) == load_config(file(tmp_path, MINIMAL, "other.yaml"))


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("", "is empty"),
        ("# nothing\n---\n", "is empty"),
        (MINIMAL + "---\n" + MINIMAL, "has 2 OVNKubeConfig resources"),
        ("apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n", "has no OVNKubeConfig"),
        (CONFIG.replace("spec:", ""), "has no spec."),
        (CONFIG + "  poolName: dpu\n", "has no spec.kubeConfigFile"),
        (CONFIG + "  kubeConfigFile: k\n", "has no spec.poolName"),
        (CONFIG + "  kubeConfigFile: k\n  poolName: 5\n", "spec.poolName is a number."),
        (CONFIG + "  - a list\n", "has no spec."),
        (MINIMAL + "  tenantNamespace: ''\n", "spec.tenantNamespace must be the name of a namespace."),
        (MINIMAL + "  tenantNamespace: 5\n", "spec.tenantNamespace is a number."),
        (MINIMAL + "  tenantNamespace: 'openshift-ovn '\n", "spec.tenantNamespace must be the name of a namespace."),
        (MINIMAL + "  nodeKubeConfigFile: [a]\n", "spec.nodeKubeConfigFile is not a string."),
        (MINIMAL + "  ovnKubeImage: 5\n", "spec.ovnKubeImage is a number."),
        (MINIMAL.replace("poolName: dpu", "poolName: on"), "spec.poolName is a boolean."),
        (MINIMAL.replace("poolName: dpu", "poolName: worker"), "must not be master, worker or arbiter"),
        (MINIMAL.replace("poolName: dpu", "poolName: DPU"), "spec.poolName must be the name of a MachineConfigPool."),
        (MINIMAL.replace("Config\n", "config\n"), "The kind in "),
        (MINIMAL.replace("apiVersion: dpu.openshift.io/v1\n", ""), "is missing."),
        (MINIMAL.replace("/v1\n", "/v1alpha1\n"), "is dpu.openshift.io/v1alpha1."),
        (MINIMAL.replace("name: cluster", "name: 4711"), "metadata.name is a number."),
        (MINIMAL.replace("name: cluster", "name: cluster, namespace: "), "metadata.namespace is empty."),
        (
            MINIMAL.replace("name: cluster", "name: cluster, namespace: Tenant-1"),
            "metadata.namespace is not a valid namespace.",
        ),
        (CONFIG.replace("metadata: {name: cluster}\n", ""), "has no metadata.name."),
        (MINIMAL.replace("metadata: {name: cluster}\n", ""), "has no metadata.name."),
        (MINIMAL.replace("{name: cluster}", "[name]"), "has no metadata.name."),
        (MINIMAL.replace("name: cluster", "name: cluster, labels: x"), "metadata.labels is not a mapping."),
        (
            MINIMAL.replace("name: cluster", "name: cluster, labels: {a: b c}"),
            "metadata.labels.a has the invalid value 'b c'.",
        ),
        (MINIMAL.replace("name: cluster", "name: cluster, labels: {a b: c}"), "metadata.labels has an invalid key"),
        (
            MINIMAL.replace("name: cluster", "name: cluster, annotations: {a: 5}"),
            "metadata.annotations.a is not a string.",
        ),
        (MINIMAL.replace("kind: OVNKubeConfig\n", ""), "The kind in "),
        (MINIMAL + "  poolName: dpu2\n", "has the duplicate key poolName (line 7)."),
        (MINIMAL + "  hostConfig: text\n", "spec.hostConfig"),
        (MINIMAL + "  hostConfig: [a]\n", "spec.hostConfig"),
    ],
)
def test_invalid_resource_is_rejected_with_a_hint(tmp_path, text, expected):
    assert expected in refusal(load_config, file(tmp_path, text)).message


def test_example_matches_the_crd():
    raw = yaml.safe_load((EXAMPLES / "ovnkubeconfig.yaml").read_text(encoding="utf-8"))
    assert set(raw["spec"]) <= set(crd_spec()["properties"])
    assert set(crd_spec()["required"]) <= set(raw["spec"])


@pytest.mark.parametrize(
    ("now", "written", "suggestion"),
    [
        ("spec:", "spec:\n  tenantNameSpace: x", "tenantNamespace"),
        ("spec:", "spec:\n  nodeKubeconfigFile: x", "nodeKubeConfigFile"),
        ("spec:", "spec:\n  ovnkubeImage: x", "ovnKubeImage"),
        ("spec:", "spec:\n  hostconfig: {}", "hostConfig"),
        ("{name: cluster}", "{name: cluster, nameSpace: x}", "namespace"),
        ("{name: cluster}", "{name: cluster, namspace: x}", "namespace"),
        ("{name: cluster}", "{name: cluster, label: {}}", "labels"),
        ("{name: cluster}", "{Name: cluster}", "name"),
        ("kind:", "Kind:", "kind"),
    ],
)
def test_misspelt_field_gets_a_suggestion(tmp_path, now, written, suggestion):
    error = refusal(load_config, file(tmp_path, MINIMAL.replace(now, written)))
    assert " is not a field of an OVNKubeConfig." in error.message
    assert error.hint == f"The closest valid field is {suggestion}."


@pytest.mark.parametrize(("line", "where"), [("hostConfig: {}\n", "spec"), ("namespace: x\n", "metadata")])
def test_field_at_the_wrong_level_is_reported(tmp_path, line, where):
    error = refusal(load_config, file(tmp_path, MINIMAL + line))
    assert f"{line.partition(':')[0]} is not a field" in error.message
    assert error.hint == f"Indent it: it belongs to {where}."


@pytest.mark.parametrize(
    ("maintenance", "problem"),
    [
        ("{drainHosts: true}", "drainHosts must be Enabled or Disabled"),
        ("{drainHost: Enabled}", "drainHost is not a field"),
        ("{maxUnavailable: 0}", "maxUnavailable must be an integer from 1 to 1000"),
        ("{maxUnavailable: 1001}", "maxUnavailable must be an integer from 1 to 1000"),
        ("{maxUnavailable: 10%}", "maxUnavailable must be an integer from 1 to 1000"),
        ("Enabled", "must be a mapping"),
    ],
)
def test_invalid_maintenance_is_rejected(tmp_path, maintenance, problem):
    assert problem in refusal(load_config, file(tmp_path, MINIMAL + f"  maintenance: {maintenance}\n")).message


def test_maintenance_is_read_unchanged(tmp_path):
    written = {"drainHosts": "Enabled", "maxUnavailable": 3}
    assert load_config(file(tmp_path, f"{MINIMAL}  maintenance: {written}\n"))["spec"]["maintenance"] == written
    assert "maintenance" not in load_config(file(tmp_path, MINIMAL))["spec"]


def test_oversized_file_is_rejected(tmp_path):
    assert "is larger than 1 MiB" in refusal(load_config, file(tmp_path, MINIMAL + "#" * LIMIT)).message


def test_output_of_oc_get_is_accepted(tmp_path):
    saved = (
        MINIMAL.replace("name: cluster", "name: cluster, uid: u, resourceVersion: '5'") + "status: {conditions: []}\n"
    )
    assert load_config(file(tmp_path, "\ufeff" + saved.replace("\n", "\r\n")))["metadata"]["uid"] == "u"
    wrapped = "apiVersion: v1\nkind: List\nitems:\n- " + MINIMAL.replace("\n", "\n  ")
    assert load_config(file(tmp_path, wrapped))["metadata"]["name"] == "cluster"
    full_metadata = (
        "name: cluster, namespace: x, labels: {dpu.openshift.io/a: b-1, c: ''}, annotations: {a: any text}, "
        "generation: 2"
    )
    taken = load_config(file(tmp_path, MINIMAL.replace("name: cluster", full_metadata)))
    assert taken["metadata"] == yaml.safe_load(f"{{{full_metadata}}}")


@pytest.mark.parametrize("value", ["quay.io", "[ocp4]", "[quay.io/a:v1]", "[quay.io/]", "['*']", "[1]"])
def test_invalid_allowed_repositories_are_rejected(tmp_path, value):
    path = file(tmp_path, MINIMAL + f"  allowedImageRepositories: {value}\n")
    assert "spec.allowedImageRepositories" in refusal(load_config, path).message


def test_allowed_repositories_are_read(tmp_path):
    path = file(tmp_path, MINIMAL + "  allowedImageRepositories: [quay.io/a/b, 'mirror:5000']\n")
    assert load_config(path)["spec"]["allowedImageRepositories"] == ["quay.io/a/b", "mirror:5000"]


def test_hosts_defaults_match_the_crd():
    fields = crd_spec()["properties"]["hosts"]
    assert HostsSettings.parse(schema_defaults(fields)) == HostsSettings()
