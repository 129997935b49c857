"""Tests for parsing a tenant's start script, and for how each of its arguments is handled."""

import json
import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dpu_operator.model.clusters import Seen, TenantKey, Visibility
from dpu_operator.plan.ovnkube.flags import FLAG_RULES, Handling, followed, unknown
from dpu_operator.plan.tenant.start_script import Passed, ovnkube_env, passed_flags, tenant_flags
from tests.unit.operator.plan.ovnkube import release_tenants
from tests.unit.operator.plan.plan_inputs import (
    changed,
    example_infra,
    fixture_folders,
    planned,
    tenant_from,
    with_object,
)

PER_NODE = {
    "init-node",
    "init-ovnkube-controller",
    "zone",
    "loglevel",
    "metrics-bind-address",
    "ovn-metrics-bind-address",
}
"""Flags whose values are variables or parameters of the script."""


def served(tenant):
    return planned(tenant, example_infra(ovnKubeImage="image"))


def read(*lines, **env):
    return dict(passed_flags("\n".join(lines), env))


def sure(value):
    return Passed(value, certain=True)


def test_flags_are_found_in_both_forms_across_lines():
    found = read("exec /usr/bin/ovnkube --a \\", '  --b=1 --c "two" \\', "  --d '3 4'")
    assert found == {"a": sure("true"), "b": sure("1"), "c": sure("two"), "d": sure("3 4")}


def test_only_the_node_function_of_a_library_is_read():
    found = read("start-other()", "{", "exec /usr/bin/ovnkube --other", "}", "start-ovnkube-node()", "{",
                 "exec /usr/bin/ovnkube --a", "}", "exec /usr/bin/ovnkube --later")  # fmt: skip
    assert found == {"a": sure("true")}


@pytest.mark.parametrize(
    ("condition", "there"),
    [
        ('[[ "true" == "true" ]]', True),
        ('[[ "false" == "true" ]]', False),
        ('[ "" == "Global" ]', False),
        ('[[ "169.254.0.0/17" != "" ]]', True),
        ('[[ "false" == "true"&& "${MODE}" != "dpu-host" ]]', False),
        ('[[ "true" == "true" && "${MODE}" != "dpu-host" ]]', True),
        ('[[ "false" == "true" || "${MODE}" == "full" ]]', True),
        ('[[ -n "${MODE}" ]] ', True),
        ('[[ -n "${NOT_SET}" ]] ', False),
        ('[[ -z "${NOT_SET}" ]]', True),
    ],
)
def test_condition_on_known_values_is_evaluated(condition, *, there):
    found = read(f"if {condition}; then", 'flag="--a 1"', "fi", "exec ovnkube ${flag}", MODE="full")
    assert found == ({"a": sure("1")} if there else {})


@pytest.mark.parametrize(
    "condition", ["[ -d /sys/class/net/br-ex1 ]", "ovnkube --help | grep -q x", '[[ "$(date)" == "x" ]]']
)
def test_node_specific_condition_makes_a_flag_uncertain(condition):
    found = read("flag=", f"if {condition}; then", "flag=--a=1", "fi", "exec ovnkube ${flag}")
    assert found == {"a": Passed("1", certain=False)}


def test_only_the_matching_branch_counts():
    arms = ('if [ "local" == "shared" ]; then', "f=--one", 'elif [ "local" == "local" ]; then', "f=--two",
            "else", "f=--three", "fi", "exec ovnkube ${f}")  # fmt: skip
    assert read(*arms) == {"two": sure("true")}


def test_node_specific_value_is_unknown():
    found = read("local level=$1", 'exec ovnkube --level "${level}" --node ${K8S_NODE} --now "$(date)"')
    assert found == dict.fromkeys(("level", "node", "now"), Passed(None, certain=True))


@pytest.mark.parametrize(
    "text", ["", "}", "exec ovnkube", "if", "fi\nelse\nfi", 'x="', "\\", "start-ovnkube-node()", "\x00"]
)
def test_unrelated_text_passes_no_flags(text):
    assert read(text) == {}


@given(st.text(st.sampled_from(list("if then fi else [[ == \"'\\\n$ab{}()-=:`#;&|")), max_size=200))
def test_any_text_can_be_read(text):
    assert all(isinstance(name, str) for name in read("start-ovnkube-node()", text, "exec ovnkube --a " + text))


@pytest.mark.parametrize("minor", release_tenants.RELEASES)
def test_each_releases_own_script_is_understood(minor):
    found = tenant_flags(release_tenants.tenant_at_release(minor))
    assert found["gateway-mode"] == sure("shared")
    assert found["disable-snat-multiple-gws"] == sure("true")
    assert unknown(found) == ()
    if minor in ("4.20", "4.21"):
        assert found["enable-egress-service"] == sure("true")


@pytest.mark.parametrize("folder", fixture_folders(), ids=lambda folder: folder.name)
def test_real_script_is_read_as_bash_runs_it(folder):
    """Skipped without DPU_TENANT_FIXTURES. The fixtures' expected arguments came from running the script."""
    tenant = tenant_from(folder)
    for key in (TenantKey.NODE_DAEMON_SET,):
        expected = json.loads((folder / "_expected-flags.json").read_text(encoding="utf-8"))[key.object_name]
        flag_parts = (flag.removeprefix("--").replace(" ", "=", 1).partition("=") for flag in expected["ovnkubeArgs"])
        wanted = {name: value or "true" for name, _, value in flag_parts}
        found = tenant_flags(tenant)
        assert {name for name, passed in found.items() if passed.certain} <= set(wanted)
        assert set(wanted) <= set(found)
        for name, value in wanted.items():
            if name not in PER_NODE:
                assert found[name].value == value, name
        assert unknown(found) == ()


def test_unknown_flag_is_noted_and_changes_nothing():
    plain = served(release_tenants.tenant_at_release("4.22"))
    tenant, lib = changed(release_tenants.tenant_at_release("4.22"), TenantKey.SCRIPT_LIB)
    lib["data"]["ovnkube-lib.sh"] = release_tenants.library("4.22", more=" --enable-time-travel=true")
    found = served(tenant)
    assert found.daemon_set == plain.daemon_set
    (note,) = set(found.desired.notes) - set(plain.desired.notes)
    assert "--enable-time-travel" in note
    assert note.count(". ") == 1


def test_script_only_setting_reaches_the_dpus():
    tenant, lib = changed(release_tenants.tenant_at_release("4.22"), TenantKey.SCRIPT_LIB)
    more = " --openflow-probe=60 --advertised-udn-isolation-mode=loose --enable-evpn --enable-observability"
    lib["data"]["ovnkube-lib.sh"] = release_tenants.library("4.22", more=more)
    text = served(tenant).one("ConfigMap", "ovnkube-config-dpu")["data"]["ovnkube.conf"]
    assert {
        "openflow-probe=60",
        "advertised-udn-isolation-mode=loose",
        "enable-evpn=true",
        "enable-observability=true",
    } <= set(text.splitlines())


@pytest.mark.parametrize("more", [" --openflow-probe=soon", " --inactivity-probe=$(date)", " --enable-evpn=maybe"])
def test_invalid_value_in_the_script_is_ignored(more):
    tenant, lib = changed(release_tenants.tenant_at_release("4.22"), TenantKey.SCRIPT_LIB)
    lib["data"]["ovnkube-lib.sh"] = release_tenants.library("4.22", more=more)
    assert served(tenant).daemon_set == served(release_tenants.tenant_at_release("4.22")).daemon_set


@pytest.mark.parametrize("visibility", [s for s in Visibility if s is not Visibility.PRESENT])
def test_unreadable_script_does_not_block(visibility):
    tenant = with_object(release_tenants.tenant_at_release("4.22"), TenantKey.SCRIPT_LIB, Seen(visibility))
    found = served(tenant)
    assert found.desired.problems == ()
    assert found.daemon_set == served(release_tenants.tenant_at_release("4.22")).daemon_set


def test_every_flag_rule_is_complete():
    for name, row in FLAG_RULES.items():
        assert re.fullmatch(r"[a-z0-9-]+", name)
        assert bool(row.keys) is (row.how in {Handling.KEY, Handling.OURS}), name
        assert row.why or row.how is Handling.KEY, name


def test_only_certain_flags_with_a_key_are_followed():
    flags = {
        "openflow-probe": sure("7"),
        "enable-evpn": Passed("true", certain=False),
        "gateway-interface": sure("br-x"),
        "zone": sure("z"),
        "acl-logging-rate-limit": Passed(None, certain=True),
        "gateway-mode": sure("two words"),
        "unheard-of": sure("1"),
    }
    assert followed(flags) == {("default", "openflow-probe"): "7"}


def test_only_plain_container_variables_are_read():
    _, host = changed(release_tenants.tenant_at_release("5.2"), TenantKey.DPU_HOST_DAEMON_SET)
    container = host["spec"]["template"]["spec"]["containers"][0]
    container["env"] += [{"name": "A", "valueFrom": {}}, {"name": 7, "value": "x"}, "text", {"name": "B", "value": 8}]
    assert ovnkube_env(host)["OVNKUBE_NODE_LEASE_DURATION"] == "40"
    assert not {"A", "B", 7} & set(ovnkube_env(host))
    assert ovnkube_env(None) == {}
