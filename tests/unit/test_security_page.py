"""SECURITY.md names tests that exist, and docs/limits.md states the limits that the code has."""

import pkgutil
import re

import pytest

from tests.unit.docpages import ROOT, page, section

PAGE = (ROOT / "SECURITY.md").read_text()
UNITS = {"": 1, " s": 1, " KiB": 1 << 10, " MiB": 1 << 20, " %": 0.01}
LIMITS = {
    "Memory of stored objects": "kube.budget:MEMORY kube.budget:MEMORY_PER_HOST",
    "Stored objects": "kube.budget:OBJECTS",
    "One response or watch event": "kube.budget:MESSAGE_BYTES kube.budget:MESSAGE_MEMORY",
    "Watch events": "kube.budget:EVENT_BURST kube.budget:EVENT_RATE kube.budget:SMALLEST_READ",
    "Reads": "kube.budget:READ_BURST kube.budget:READ_RATE kube.budget:SMALLEST_READ",
    "Writes into infra": "kube.throttle:WRITE_BURST kube.throttle:WRITE_RATE kube.throttle:SMALLEST_WRITE",
    "Planning": "kube.throttle:PLANNING_BURST kube.throttle:PLANNING_SHARE",
    "Events on Nodes": "report.node_events:PACE report.node_events:BACKLOG",
    "One list": "kube.client:PAGE_LIMIT kube.budget:PAGE",
    "Nesting of a response": "",
    "An object's name": "kube.responses:NAME_LIMIT",
    "Pending pods": "observe.watches.starting_pods:LIMIT",
    "Finished pods": "observe.watches.starting_pods:FINISHED_LIMIT",
    "Kubeconfig": "dpu_shared.kubeconfig:SIZE_LIMIT dpu_shared.kubeconfig:DEPTH_LIMIT",
    "Start script": "plan.tenant.start_script:SIZE_LIMIT plan.tenant.start_script:STATEMENT_LIMIT "
    "plan.tenant.start_script:DEPTH_LIMIT plan.tenant.start_script:EXPANSION_LIMIT",
    "`ovnkube.conf`": "plan.tenant.ovnkube_conf:LONGEST plan.tenant.ovnkube_conf:LINE_LIMIT "
    "plan.tenant.ovnkube_conf:DIGIT_LIMIT",
    "A value for the pods' environment": "plan.ovnkube.settings:POD_VALUE_LIMIT",
    "A tenant Node's JSON annotation": (
        "plan.nodes.mac_addresses:ANNOTATION_LIMIT plan.nodes.host_gateway:ADDRESS_LIMIT"
    ),
    "The hosts' label": "plan.nodes.mapping:LABEL_LIMIT plan.nodes.mapping:LABEL_VALUE_LIMIT",
    "Nodes with one MAC address": "plan.nodes.mac_addresses:CLAIMANT_LIMIT",
    "A DPU's annotation": "dpu_shared.node_report:LENGTH_LIMIT dpu_shared.node_report:CLOCK_OFFSET_LIMIT",
    "A container's last output": "plan.pods.symptoms:OUTPUT_LIMIT",
    "An image's manifest or configuration": "registry.client:MANIFEST_LIMIT registry.transport:HOPS "
    "registry.resolver:IMAGE_LIMIT",
    "A release image": "registry.release:LAYERS registry.release:LAYER_LIMIT registry.release:UNPACKED_LIMIT "
    "registry.release:COMPONENT_LIMIT registry.resolver:RELEASE_LIMIT",
    "A registry's `Retry-After`": "registry.transport:RETRY_AFTER_LIMIT",
    "A condition's message": "model.planned:MESSAGE_LIMIT",
    "A metric's label": "report.metrics:LABEL_LIMIT",
    "A value in a suggested command": "model.shell:VALUE_LIMIT",
    "Commands: one response or watch event": "kube.transport:BODY_LIMIT kube.responses:LINE_LIMIT",
    "Commands: YAML files": "commands.files.resource_file:LIMIT commands.render.folder:LIMIT "
    "commands.files.yaml_limits:DEPTH_LIMIT commands.files.yaml_limits:ALIAS_LIMIT",
}


def table_rows(text):
    """Return the cells of each row, without the headers."""
    tables = re.findall(r"^\| --- .*\n((?:\|.*\n?)+)", text, re.MULTILINE)
    return [line.strip("| ").split(" | ") for table in tables for line in table.splitlines()]


STATED = {row[0]: row[1] for row in table_rows(section(page("limits.md"), "## Budgets"))}


def test_every_claim_names_an_existing_test():
    sources = "".join(path.read_text() for path in (ROOT / "tests").rglob("test_*.py"))
    claims = table_rows(PAGE.partition("## Limits")[0])
    assert claims
    for claim in claims:
        names = re.findall(r"`(test_\w+)`", claim[-1])
        assert names, claim[0]
        assert [name for name in names if f"def {name}(" not in sources] == []


def test_every_stated_limit_is_checked():
    assert list(STATED) == list(LIMITS)


@pytest.mark.parametrize("row", LIMITS)
def test_stated_limit_is_the_constant(row):
    numbers = re.findall(r"(\d[\d,]*(?:\.\d+)?)( s\b| KiB| MiB| %|)", STATED[row])
    stated = [float(number.replace(",", "")) * UNITS[unit] for number, unit in numbers]
    names = [name if name.startswith("dpu_") else f"dpu_operator.{name}" for name in LIMITS[row].split()]
    assert stated == pytest.approx([pkgutil.resolve_name(name) for name in names])
