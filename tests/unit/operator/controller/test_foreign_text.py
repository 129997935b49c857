"""Text from a tenant cannot inject anything into suggested commands, conditions or the environment of pods."""

import ast
import copy
import dataclasses
import re
import subprocess

import pytest

from dpu_operator.model.clusters import TenantKey
from dpu_operator.model.shell import PLACEHOLDER, quoted
from dpu_operator.plan.nodes.host_label import HandOver
from tests.unit.docpages import ROOT
from tests.unit.operator.example_world import central, example_tenant, healthy

COMMAND = re.compile(
    r"(?:kubectl|oc|dpu-operator|dpu-agent|ovn-\w+|ovs-\w+|systemctl|journalctl|helm) [a-z-]|\{\w+\} --"
)
QUOTED = re.compile(r"quoted\(.*\)|' '\.join\(map\(quoted, \w+\)\)|[A-Z_]+")
"""What a command may contain: a quoted value, several of them, or a constant."""


def unquoted(source):
    """Return the expressions that f-strings put into commands without `quoted`."""
    found = []
    for node in ast.walk(ast.parse(source)):
        if not isinstance(node, ast.JoinedStr):
            continue
        values = [ast.unparse(each.value) for each in node.values if isinstance(each, ast.FormattedValue)]
        numbers = iter(range(len(values)))
        text = "".join(each.value if isinstance(each, ast.Constant) else f"{{{next(numbers)}}}" for each in node.values)
        commands = text.split("`")[1::2] if "`" in text else [text] if text.startswith(("kubectl ", "oc ")) else []
        for command in filter(COMMAND.match, commands):
            found += [values[int(number)] for number in re.findall(r"\{([0-9]+)\}", command)]
    return [each for each in found if not QUOTED.fullmatch(each)]


def test_every_value_in_a_suggested_command_is_quoted():
    paths = (ROOT / "operator/dpu_operator").rglob("*.py")
    assert {str(path): found for path in paths if (found := unquoted(path.read_text(encoding="utf-8")))} == {}


@pytest.mark.parametrize(
    "source",
    ['f"On {host}, run `kubectl drain {name}`."', 'f"oc get pod {quoted(a)} {name}"', 'f"`{_HOSTS} --node {name}`"'],
)
def test_an_unquoted_value_is_noticed(source):
    assert unquoted(source) == ["name"]


@pytest.mark.parametrize("value", ["$(echo MARK)", "a'; echo MARK #", '"$HOME"', "a b", "*", "~", "a\\", "{a,b}", ""])
def test_a_shell_reads_a_quoted_value_as_one_word(value):
    done = subprocess.run(["bash", "-c", f"printf '[%s]' {quoted(value)}"], capture_output=True, text=True, check=True)
    assert done.stdout == f"[{value}]"


@pytest.mark.parametrize("value", ["--all", "-A", "a`b", "a\nb", "a\x1b", "x" * 513])
def test_a_value_that_quotes_cannot_protect_is_replaced(value):
    assert quoted(value) == PLACEHOLDER


@pytest.mark.parametrize("value", ["dpu-host-0.example.com", "network.operator.openshift.io/dpu-host="])
def test_ordinary_values_are_not_quoted(value):
    assert quoted(value) == value


def test_the_tenants_host_label_is_quoted():
    world = healthy(central())
    expression = {"key": "a", "operator": "In", "values": ["$(echo MARK)"]}
    required = {"nodeSelectorTerms": [{"matchExpressions": [expression]}]}
    pod = {"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}}}
    world.tenant_object(TenantKey.DPU_HOST_DAEMON_SET, {"spec": {"template": {"spec": pod}}})
    remedy = HandOver(world.tenant).remedy({"metadata": {"name": "--all"}})
    assert f"`kubectl label node {PLACEHOLDER} 'a=$(echo MARK)'`" in remedy


def strings(tree):
    """Yield the container and key of every string."""
    for key, value in tree.items() if isinstance(tree, dict) else enumerate(tree):
        if isinstance(value, str):
            yield tree, key
        elif isinstance(value, dict | list):
            yield from strings(value)


@pytest.mark.exhaustive
@pytest.mark.parametrize("tenant", [example_tenant, central])
def test_text_planted_in_each_field_of_a_tenant_stays_text(tenant):
    planted = '$(MARK)"\x1b\n\u202e\ud800'
    world = healthy(tenant())
    objects, nodes = copy.deepcopy((dict(world.tenant.objects), world.tenant.nodes))
    # Without labels a host is not handed over, so the conditions suggest commands for it.
    next(node for node in nodes if node["metadata"]["name"] == "dpu-host-0")["metadata"]["labels"] = {}
    for container, key in list(strings([[each.object for each in objects.values()], list(nodes)])):
        if key in ("kind", "apiVersion"):
            continue
        original = container[key]
        container[key] += planted
        world.tenant = dataclasses.replace(world.tenant, objects=objects, nodes=(*nodes,))
        plan = world.plan()
        container[key] = original
        for message in (each.message for each in (*plan.conditions, *plan.node_notes)):
            assert message.isprintable(), (key, message)
            for command in re.findall(r"`([^`]*)`", message):
                assert "MARK" not in re.sub(r"'[^']*'", "", command), (key, message)
        for pod in (obj["spec"]["template"]["spec"] for obj in plan.desired if obj["kind"] == "DaemonSet"):
            passed = [[each.get("env", []), each.get("args", [])] for each in pod["containers"] + pod["initContainers"]]
            assert not any(planted in parent[name] for parent, name in strings(passed)), key
