"""Check the keys with which the operator reads objects against the schemas of a real API server and of OpenShift.

`dig`, `text_at` and `dict.get` tolerate a missing key, so a mistyped one would silently give an empty value. The source
does not say which kind an object has. A path is therefore accepted if it exists somewhere in some schema.
"""

import ast
import re
from collections import defaultdict
from pathlib import Path

import pytest

import dpu_operator
from tools.lab.cluster import openshift

SOURCE = Path(dpu_operator.__file__).parent
READERS = {"dig", "text_at", "list_at", "map_at"}
FREE_KEYS = None
"""Stands for a key that the source computes, and in a schema for the keys of a map such as `labels`."""
FIELD = re.compile(r"[a-z][A-Za-z0-9]*")
"""The form of a field's name. Other keys are labels, variables or headers."""
NOT_KUBERNETES = ("registry", "kube/kubeconfig")
MORE_DEFINITIONS = tuple(
    f"payload-manifests/crds/0000_{name}.crd.yaml"
    for name in (
        "80_machine-config_01_machineosconfigs",
        "80_machine-config_01_machineosbuilds",
        "10_config-operator_01_images",
    )
)
WITHOUT_SCHEMA = {
    "SR-IOV": "altNames deviceID disablePlugins featureGates interfaces lastSyncError linkAdminState linkSpeed "
    "linkType mac nicSelector numVfs pciAddress pfNames resourceName rootDevices syncStatus totalvfs vendor "
    "configurationMode",
    "KubeletConfig": "machineConfigPoolSelector",
    "MachineHealthCheck": "timeout unhealthyConditions",
    "NMState": "currentState desiredState ipv4 vlan",
    "NodeMaintenance": "lastError",
    "AdminNetworkPolicy": "pods",
    "Ignition": "append compression contents dropins enabled files ignition mask overwrite passwd storage "
    "systemd units",
    "CNI": "plugins uplink",
    "ovnkube's annotations and ports": "sandbox sandboxId",
    "tokens and their keys": "keys kid serviceaccount",
    "OpenShift's annotations": "temporary",
    "our own data": "agent app cause ovnkube since tested",
}
"""Keys of documents that no available schema describes, by document."""


class Schemas:
    """The fields of many schemas, and what each can contain."""

    def __init__(self, schemas):
        self._named = schemas
        self._fields = defaultdict(list)
        for schema in schemas.values():
            self._index(schema)

    def _index(self, schema):
        for key, field in schema.get("properties", {}).items():
            self._fields[key].append(field)
            self._index(field)
        for inner in (schema.get("items"), schema.get("additionalProperties")):
            if isinstance(inner, dict):
                self._index(inner)

    def _resolved(self, schema):
        reference = schema.get("allOf", [schema])[0].get("$ref")
        return self._named[reference.rpartition("/")[2]] if reference else schema

    def _children(self, schema, key):
        schema = self._resolved(schema)
        fields = schema.get("properties", {})
        if isinstance(values := schema.get("additionalProperties"), dict):
            return [values]
        return list(fields.values()) if key is FREE_KEYS else [fields[key]] if key in fields else []

    def has(self, path):
        first, *rest = path
        found = self._fields[first]
        for key in rest:
            found = [child for schema in found for child in self._children(schema, key)]
        return bool(found)


def path_of(node):
    """Return the keys of a call such as `map_at(pod, "spec").get("nodeName")`, or [] for any other expression."""
    if isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id in READERS:
        tree, *keys = node.args
    elif isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.func.attr == "get" and node.args:
        tree, keys = node.func.value, node.args[:1]
    else:
        return []
    return [*path_of(tree), *(field_of(key) for key in keys)]


def field_of(key):
    return key.value if isinstance(key, ast.Constant) and FIELD.fullmatch(str(key.value)) else FREE_KEYS


def unknown_paths(source, schemas):
    """Yield the line and path of each read that no schema describes."""
    described_elsewhere = {key for keys in WITHOUT_SCHEMA.values() for key in keys.split()}
    for node in ast.walk(ast.parse(source)):
        path = path_of(node)
        while path and path[0] is FREE_KEYS:
            del path[0]
        # If a path leads into a document without a schema, its other keys can only be checked one by one.
        known = [key for key in path if key is not FREE_KEYS and key not in described_elsewhere]
        foreign = described_elsewhere.intersection(path)
        if path and not (all(schemas.has([key]) for key in known) if foreign else schemas.has(path)):
            yield node.lineno, ".".join(str(key or "*") for key in path)


@pytest.fixture(scope="module")
def schemas(installed):
    found = {}
    for admin in (installed.lab.infra.admin, installed.lab.tenant.admin):
        for group in admin.request("GET", "/openapi/v3")["paths"]:
            found |= admin.request("GET", f"/openapi/v3/{group}").get("components", {}).get("schemas", {})
    for definition in openshift.Definitions.read(MORE_DEFINITIONS).items:
        found[definition["metadata"]["name"]] = definition["spec"]["versions"][-1]["schema"]["openAPIV3Schema"]
    return Schemas(found)


def test_every_path_in_the_source_exists_in_a_schema(schemas):
    files = [file for file in SOURCE.rglob("*.py") if not str(file.relative_to(SOURCE)).startswith(NOT_KUBERNETES)]
    unknown = [
        f"{file.relative_to(SOURCE)}:{line}: {path}"
        for file in files
        for line, path in unknown_paths(file.read_text(), schemas)
    ]
    assert not unknown, "\n".join(["Correct these keys, or add them to WITHOUT_SCHEMA:", *unknown])


@pytest.mark.parametrize(
    ("source", "exists"),
    [
        ('text_at(pod, "spec", "nodeName")', True),
        ('text_at(pod, "spec", "nodename")', False),
        ('text_at(pod, "status", "nodeName")', False),
        ('text_at(node, "metadata", "annotations", NAME)', True),
        ('text_at(node, "metadata", "annotation", NAME)', False),
        ('map_at(pool, "spec").get("maxUnavailable")', True),
        ('map_at(pool, "spec").get("maxUnavaliable")', False),
        ('taint.get("efect")', False),
    ],
)
def test_mistyped_key_is_noticed(schemas, source, exists):
    assert (not list(unknown_paths(source, schemas))) is exists
