"""The start script and ovnkube.conf are read with bounded work, and rejected past their limits."""

import contextlib
import tracemalloc

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dpu_operator.model.clusters import TenantKey
from dpu_operator.model.planned import Truth
from dpu_operator.plan.pods.underlay import tenant_mtu
from dpu_operator.plan.tenant import ovnkube_conf, start_script
from dpu_operator.plan.tenant.ovnkube_conf import DIGIT_LIMIT
from dpu_operator.plan.tenant.start_script import passed_flags, tenant_flags
from dpu_shared.errors import UserError
from tests.unit.operator.example_world import healthy
from tests.unit.operator.lines import counted_lines
from tests.unit.operator.plan.ovnkube import release_tenants
from tests.unit.operator.plan.plan_inputs import changed

CALL = "exec ovnkube --a"
SCRIPTS = {
    "characters": (start_script.SIZE_LIMIT, lambda count: f"{CALL}\n".ljust(count, "#")),
    "statements": (start_script.STATEMENT_LIMIT, lambda count: "true\n" * (count - 1) + CALL),
    "levels": (start_script.DEPTH_LIMIT, lambda count: "if x\n" * count + CALL),
    "expand": (start_script.EXPANSION_LIMIT, lambda count: f"a={'x' * count}\n{CALL} $a"),
}
SHELL = ("if x\n", "if [[ ", " ]]\n", "fi\n", "a=", "$a", "${a:-", "}", "$(", '"', "'", "\\", "\n", " ", "&&", "--b")
CONF = ("[a]\n", "[a ", "]", "k", "=", '"', "\\", "\n", " ", ";", "\r")


@pytest.mark.parametrize("word", SCRIPTS)
def test_script_is_read_up_to_each_limit(word):
    limit, script = SCRIPTS[word]
    assert "a" in passed_flags(script(limit), {})
    with pytest.raises(UserError, match=f"ConfigMap ovnkube-script-lib .*more than {limit} ") as caught:
        passed_flags(script(limit + 1), {})
    assert word in caught.value.message


def test_script_in_a_container_names_the_daemonset():
    tenant, daemon_set = changed(release_tenants.tenant_at_release("4.13"), TenantKey.NODE_DAEMON_SET)
    for container in daemon_set["spec"]["template"]["spec"]["containers"]:
        container["args"] = ["if x\n" * 100]
    with pytest.raises(UserError, match="DaemonSet ovnkube-node"):
        tenant_flags(tenant)


def test_script_over_a_limit_is_reported_and_pods_keep_running():
    world = healthy()
    world.tenant_object(TenantKey.SCRIPT_LIB, {"data": {start_script.LIB_KEY: "if x\n" * 100}})
    ready = world.condition("OvnKubeReady")
    assert ready.reason == "TenantSettingsMalformed"
    assert "ConfigMap ovnkube-script-lib" in ready.message
    assert world.plan().steps == ()
    assert [world.condition(kind).status for kind in ("Available", "Degraded")] == [Truth.TRUE, Truth.TRUE]


def test_rejected_settings_do_not_hide_pods_that_are_not_ready():
    world = healthy()
    world.daemon_set_controller(ready=2)
    reason = world.condition("OvnKubeReady").reason
    world.tenant_object(TenantKey.SCRIPT_LIB, {"data": {start_script.LIB_KEY: "if x\n" * 100}})
    assert world.condition("OvnKubeReady").reason is reason
    assert "ConfigMap ovnkube-script-lib" in world.condition("OvnKubeReady").message


@pytest.mark.parametrize(
    "script", ["a=x\n" + "a=$a$a\n" * 60, f'a="{"x " * 9000}"\novnkube {"$a " * 300}'], ids=["doubled", "repeated"]
)
def test_expansion_needs_bounded_memory(script):
    tracemalloc.start()
    try:
        with pytest.raises(UserError):
            passed_flags(script, {})
        assert tracemalloc.get_traced_memory()[1] < 20 * 2**20
    finally:
        tracemalloc.stop()


def test_unclosed_quote_extends_to_the_end():
    """Otherwise the search restarts at each escaped quote, which takes quadratic time."""
    assert passed_flags(CALL + ' "x \\" --b', {}).keys() == {"a"}


def lines_per_character(parse, text):
    with counted_lines() as lines, contextlib.suppress(UserError):
        parse(text)
    return lines.total() / len(text)


def repeated(pieces):
    """Return a strategy for a prefix followed by many copies of a short string."""
    short = st.lists(st.sampled_from(pieces), min_size=1, max_size=5).map("".join)
    return st.builds(lambda prefix, unit: prefix + unit * (1000 // len(unit)), short, short)


@given(st.sampled_from(["", "ovnkube ", "a="]), repeated(SHELL))
def test_script_work_is_linear(prefix, text):
    assert lines_per_character(lambda text: passed_flags(text, {}), prefix + text) < 100


@given(repeated(CONF))
def test_conf_work_is_linear(text):
    assert lines_per_character(ovnkube_conf.parse, "[a]\n" + text) < 50


@pytest.mark.parametrize(("limit", "character"), [(ovnkube_conf.LINE_LIMIT, "\n"), (ovnkube_conf.LONGEST, "#")])
def test_conf_is_read_up_to_each_limit(limit, character):
    assert ovnkube_conf.parse(character * limit)
    with pytest.raises(UserError, match=f"more than {limit} .*ConfigMap ovnkube-config"):
        ovnkube_conf.parse(character * (limit + 1))


@pytest.mark.parametrize(("digits", "read"), [(DIGIT_LIMIT, True), (DIGIT_LIMIT + 1, False), (5000, False)])
def test_numbers_are_read_up_to_the_digit_limit(digits, read):
    world = healthy()

    def set_mtu(config_map):
        config_map["data"]["ovnkube.conf"] += f"\n[default]\nmtu={'1' * digits}\n"

    world.edit_tenant(TenantKey.OVNKUBE_CONFIG, set_mtu)
    assert (tenant_mtu(world.tenant) is not None) is read
    assert (world.condition("OvnKubeReady").reason != "TenantSettingsMalformed") is read
