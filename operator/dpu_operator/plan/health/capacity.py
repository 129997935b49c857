"""The virtual functions of hosts, which limit how many pods each can run.

The agent counts those in use, because otherwise all pods of the tenant would have to be read.
"""

import datetime as dt
from collections.abc import Collection, Mapping
from typing import NamedTuple

from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.fields import name_of, text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import POD_FUNCTIONS
from dpu_operator.plan.node_index import indexed
from dpu_operator.plan.pods import underlay
from dpu_operator.plan.reports import is_recent
from dpu_operator.plan.tenant.ovnkube_conf import is_number


class Capacity(NamedTuple):
    """The functions for the pods of one host. A number is None if it is not known."""

    used: int | None = None
    total: int | None = None


def of_host(dpu: Obj | None, host: Obj | None, now: dt.datetime) -> Capacity:
    """Return the capacity from the Nodes of a DPU and its host."""
    report = underlay.report_of(dpu) if dpu and is_recent(dpu, now) else None
    total = text_at(host, "status", "allocatable", POD_FUNCTIONS)
    return Capacity(
        report.card.pod_functions if report and report.card else None, int(total) if is_number(total) else None
    )


def by_dpu(infra: InfraCluster, tenant: TenantCluster, hosts: Mapping[str, str]) -> dict[str, Capacity]:
    """Return the capacity of each DPU's host. `hosts` has their names."""
    dpus = indexed(infra.nodes)
    nodes = {name_of(node): node for node in tenant.nodes}
    return {dpu: of_host(dpus.named(dpu), nodes.get(host), infra.now) for dpu, host in hosts.items()}


def spare(hosts: Collection[Capacity]) -> int | None:
    """Return the free functions if the largest host were drained onto the others, or None if a number is missing.

    The pods of DaemonSets count too, although they stay. So a shortage shows a little early.
    """
    used = [each.used or 0 for each in hosts]
    totals = [each.total or 0 for each in hosts]
    return sum(totals) - max(totals) - sum(used) if hosts and not any(None in each for each in hosts) else None
