"""The validation of files covers every keyword and rule of the CRD, and names the exact field."""

import pytest
import yaml

from dpu_operator.commands.files import crd_schema
from dpu_operator.commands.files.resource_file import load_config
from dpu_shared.yaml_loader import SafeLoader
from tests.unit.operator.commands.input_files import CRD, MINIMAL, file, refusal

COMMON = {"type", "description", "default", "x-kubernetes-validations"}
IMPLEMENTED = {
    "object": {"properties", "required", "additionalProperties", "maxProperties"},
    "array": {"items", "maxItems"},
    "string": {"enum", "minLength", "maxLength"},
    "integer": {"minimum", "maximum"},
    "boolean": set(),
}
WITHOUT_EFFECT = [("format", "int32"), ("x-kubernetes-list-type", "atomic"), ("x-kubernetes-map-type", "atomic")]


def schemas(schema, name="spec"):
    yield name, schema
    members = {key: schema[key] for key in ("items", "additionalProperties") if key in schema}
    for key, member in (schema.get("properties", {}) | members).items():
        yield from schemas(member, f"{name}.{key}")


def test_schema_is_that_of_the_chart():
    assert crd_schema.CRD.samefile(CRD)


def test_crd_has_no_rules_above_spec():
    root = yaml.load(CRD.read_bytes(), Loader=SafeLoader)["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    assert set(root) <= {"type", "description", "required", "properties"}
    assert root["required"] == ["spec"]
    assert set(root["properties"]) == {"apiVersion", "kind", "metadata", "spec", "status"}
    assert root["properties"]["metadata"] == {"type": "object"}


def test_every_keyword_is_implemented():
    for name, schema in schemas(crd_schema.load_spec()):
        used = {key for key, value in schema.items() if (key, value) not in WITHOUT_EFFECT}
        assert used <= COMMON | IMPLEMENTED[schema["type"]], name
        assert schema["type"] != "integer" or used >= {"minimum", "maximum"}, name
        assert schema["type"] != "object" or used & {"properties", "additionalProperties"}, name


def test_every_cel_rule_is_implemented():
    for name, schema in schemas(crd_schema.load_spec()):
        for rule in schema.get("x-kubernetes-validations", ()):
            assert set(rule) == {"rule", "message"}, name
            assert crd_schema.compile_rule(rule["rule"]), name
            assert rule["message"].split()[0] in (*name.split("."), *schema.get("properties", ())), name


@pytest.mark.parametrize("rule", ["size(self) > 1", "self.matches('^a$') || self.matches('^b$')"])
def test_unknown_cel_rule_is_not_ignored(rule):
    with pytest.raises(KeyError):
        crd_schema.compile_rule(rule)


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("hosts: {names: a}", "spec.hosts.names must be a list."),
        ("hosts: {names: [a, B]}", "spec.hosts.names[1] must list names of the tenant's Nodes."),
        ('hosts: {names: ["a\\n"]}', "spec.hosts.names[0] must list names"),
        ("hosts: {paused: 'true'}", "spec.hosts.paused must be true or false."),
        ("hosts: {attempt: true}", "spec.hosts.attempt must be an integer from 1 to 1000000."),
        ("hosts: {selector: {matchLabels: {}}}", "spec.hosts.selector must not be empty"),
        ("hosts: {selector: {matchLabels: {rack: }}}", "spec.hosts.selector.matchLabels.rack is empty."),
        ("hosts: {selector: {matchExpressions: [{key: a}]}}", "has no spec.hosts.selector.matchExpressions[0].op"),
        ("hosts: {selector: {matchExpressions: [{key: a, operator: In}]}}", "[0].values must be given for In"),
        ("hosts: {selector: {matchExpressions: [{key: '', operator: Exists}]}}", "[0].key is too short."),
        ("hostConfig: {bridge: a-very-long-name}", "spec.hostConfig.bridge has 16 characters."),
        ("maintenance: {evictAfterSeconds: 300, taintHosts: }", "spec.maintenance.evictAfterSeconds has no effect"),
    ],
)
def test_violation_names_its_field(tmp_path, line, message):
    assert message in refusal(load_config, file(tmp_path, f"{MINIMAL}  {line}\n")).message
