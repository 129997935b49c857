"""All metrics of the operator, and the chart's alerting rules."""

import dataclasses
import datetime as dt
import re
from functools import cache

from dpu_operator.hosts.plan.spec_diff import SpecDiff
from dpu_operator.hosts.plan.status_report import StatusBuilder
from dpu_operator.model.hosts_settings import HostsSettings
from dpu_operator.model.planned import HostWork
from dpu_operator.report.metrics import Metrics, Record
from tests import libyaml as yaml
from tests.unit.card_telemetry import card, node_with
from tests.unit.docpages import ROOT
from tests.unit.operator.example_world import NOW, healthy
from tests.unit.operator.plan.conditions.condition_changes import expiring, first_node

RULES = yaml.safe_load((ROOT / "charts/dpu-network-operator/monitoring/prometheusrule.yaml").read_text())


@cache
def families():
    """Return each metric with its labels, from a state in which every metric has a sample."""
    world = healthy()
    expiring(world)
    first_node(world, **{"dpu.openshift.io/tenant-node": "", "dpu.openshift.io/agent-time": "2026-01-01T00:00:00Z"})
    waiting = HostWork(waiting={("dpu-0", "dpu-host-0"): dt.datetime(2026, 1, 1, tzinfo=dt.UTC)})
    plan = dataclasses.replace(world.plan(), host_work=waiting, hosts=StatusBuilder(SpecDiff(HostsSettings())).report())
    faulty = card(fatal=True, outbound=(9, 0), p1="down")
    functions = faulty.functions + card(silent=True).functions
    node = node_with(dataclasses.replace(faulty, functions=functions, pod_functions=1), NOW)
    plan = dataclasses.replace(plan, counts=dataclasses.replace(plan.counts, tainted={"dpu-host-0": "NoSchedule"}))
    record = Record(plan, host=lambda _: {"status": {"allocatable": {"openshift.io/podvf": "7"}}})
    text = Metrics(lambda: {"tenant-1/cluster": record}, lambda: NOW, lambda _: node).text().decode()
    found = re.findall(r"^(dpu_operator_\w+)\{(.*)\} ", text, re.MULTILINE)
    return {name: set(re.findall(r'(\w+)="', labels)) for name, labels in found}
