"""The typed spec follows the CRD."""

import dataclasses
import datetime as dt

import pytest

from dpu_operator.commands.files import crd_schema
from dpu_operator.model.spec import MaintenanceSettings, ResourceSpec
from dpu_shared.errors import UserError


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ({}, MaintenanceSettings()),
        ({"maintenance": None}, MaintenanceSettings()),
        ({"maintenance": {}}, MaintenanceSettings()),
        ({"maintenance": {"drainHosts": "Disabled", "maxUnavailable": 3}}, MaintenanceSettings(max_unavailable=3)),
        ({"maintenance": {"drainHosts": "Enabled"}}, MaintenanceSettings(drain_hosts=True)),
        ({"maintenance": {"recreatePods": "Enabled"}}, MaintenanceSettings(recreate_pods=True)),
        (
            {"maintenance": {"drainHosts": "Enabled", "maxUnavailable": 1000}},
            MaintenanceSettings(drain_hosts=True, max_unavailable=1000),
        ),
        (
            {"maintenance": {"taintHosts": "Enabled", "evictAfterSeconds": 120, "maxEvictedHosts": 2}},
            MaintenanceSettings(taint_hosts=True, evict_after=dt.timedelta(minutes=2), max_evicted_hosts=2),
        ),
    ],
)
def test_omitted_fields_get_their_defaults(given, expected):
    assert ResourceSpec.of({"spec": given}).maintenance == expected


def parse(**spec):
    return ResourceSpec.of({"spec": spec})


def other_value(schema):
    """Return a value of the schema's type that differs from the field's default."""
    if "enum" in schema:
        return next(value for value in schema["enum"] if value != schema.get("default"))
    return {"string": "x", "integer": 7, "boolean": True, "array": ["x"], "object": {"x": "y"}}[schema["type"]]


def test_every_field_of_the_crd_is_parsed():
    for name, schema in crd_schema.load_spec()["properties"].items():
        if "properties" not in schema:
            assert parse(**{name: other_value(schema)}) != parse(), name
        for key, nested in schema.get("properties", {}).items():
            assert parse(**{name: {key: other_value(nested)}}) != parse(**{name: {}}), f"{name}.{key}"


def test_defaults_are_those_of_the_crd():
    sections = {"maintenance": {}, "hosts": {}}
    bare = parse(**sections)
    stored = parse(**crd_schema.with_defaults(sections, crd_schema.load_spec()))
    assert stored.host_config == bare.host_config
    assert dataclasses.replace(stored, _host_config={}) == bare


def test_dpus_use_the_operators_secret_unless_they_have_their_own():
    assert parse(kubeConfigFile="a").dpus_secret == "a"
    assert parse(kubeConfigFile="a", nodeKubeConfigFile="b").dpus_secret == "b"


def test_empty_hosts_differ_from_none():
    assert parse(hosts={}).has_hosts
    assert parse(hosts={}).hosts.verify is True
    assert not parse().has_hosts
    assert parse().hosts.verify is None


def test_unknown_host_setting_leaves_the_rest_readable():
    spec = parse(poolName="dpu", hostConfig={"newer": 1})
    assert spec.pool_name == "dpu"
    with pytest.raises(UserError, match="unknown field newer"):
        spec.host_config.config_hash()
