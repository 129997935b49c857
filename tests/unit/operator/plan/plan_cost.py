"""Measures the cost of a plan in executed lines."""

from dpu_operator.plan.compose import plan
from tests.unit.operator.example_world import TREE
from tests.unit.operator.lines import counted_lines


def lines_run(work, infra, tenant):
    work(infra, tenant)  # keeps one-time setup, such as the index, out of the count
    with counted_lines() as lines:
        work(infra, tenant)
    return lines.total()


def planned(infra, tenant):
    return plan(infra, tenant, tree=TREE)
