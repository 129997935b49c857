"""Renders the last plan of each OVNKubeConfig as Prometheus metrics. A scrape makes no API requests.

The cards' telemetry comes straight from the watched Nodes, because it changes every minute and triggers no plan.
"""

import datetime as dt
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import islice

from prometheus_client import CollectorRegistry, ProcessCollector
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, SummaryMetricFamily
from prometheus_client.exposition import CONTENT_TYPE_LATEST, generate_latest
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from dpu_operator import __version__
from dpu_operator.model.fields import text_at
from dpu_operator.model.kinds import Obj
from dpu_operator.model.planned import Counts, TenantPlan
from dpu_operator.plan.health import capacity
from dpu_operator.plan.reports import REPORT_MAX_AGE, report_on
from dpu_shared.card_report import CardReport, FunctionReport

CONTENT_TYPE = CONTENT_TYPE_LATEST
NAMED = 20
"""The most DPUs or hosts of one resource that get their own series for a problem, to bound cardinality."""
LABEL_LIMIT = 320
"""Characters in a label value. The longest valid one is `namespace/name`, with 317."""
_NOT_IN_LABEL = re.compile(r"[^A-Za-z0-9._/+-]")
_PCI_ADDRESS = re.compile(r"[0-9a-f]{4}:[0-9a-f]{2}:[0-9a-f]{2}\.[0-7]")
"""The only label values that keep their colons."""
_PREFIX = "dpu_operator_"


@dataclass(slots=True)
class Record:
    """The last plan and the reconcile statistics of one OVNKubeConfig."""

    plan: TenantPlan | None = None
    done: int = 0
    failed: int = 0
    seconds: float = 0.0
    host: Callable[[str], Obj | None] = lambda _name: None
    """Returns a Node of the tenant as last seen."""

    def ended(self, seconds: float, *, failed: bool) -> None:
        """Count a finished reconcile."""
        self.seconds += seconds
        if failed:
            self.failed += 1
        else:
            self.done += 1


class Metrics:
    """The operator's metrics, in their own registry.

    Args:
        records: returns the records by `namespace/name`.
        clock: returns the current time.
        node: returns the infra Node of this name, or None.

    """

    def __init__(
        self,
        records: Callable[[], Mapping[str, Record]],
        clock: Callable[[], dt.datetime],
        node: Callable[[str], Obj | None] = lambda _name: None,
    ) -> None:
        self._registry = CollectorRegistry()
        self._registry.register(_Resources(records, clock, node))
        ProcessCollector(registry=self._registry)  # its resident set and CPU time, under their usual names

    def text(self) -> bytes:
        return generate_latest(self._registry)


class _Resources(Collector):
    def __init__(
        self,
        records: Callable[[], Mapping[str, Record]],
        clock: Callable[[], dt.datetime],
        node: Callable[[str], Obj | None],
    ) -> None:
        self._records = records
        self._node = node
        self._clock = clock

    def collect(self) -> Iterable[Metric]:
        records = self._records()
        yield _gauge("info", "The version of the operator.", ("version",), {(__version__,): 1})
        yield from _reconciles(records)
        plans = {name: record.plan for name, record in records.items() if record.plan is not None}
        yield from _plans(plans)
        since = self._clock() - REPORT_MAX_AGE
        yield from _silent(plans, since)
        yield from _capacity(records, self._node, self._clock())
        dpus = ((name, dpu) for name, plan in plans.items() for dpu in plan.counts.heard)
        yield from _cards({(name, dpu): card for name, dpu in dpus if (card := _current_card(self._node(dpu), since))})


def _reconciles(records: Mapping[str, Record]) -> Iterable[Metric]:
    ended = CounterMetricFamily(
        _PREFIX + "reconciles", "Number of reconciles that are done or failed.", labels=["resource", "result"]
    )
    took = SummaryMetricFamily(_PREFIX + "reconcile_seconds", "Duration of reconciles.", labels=["resource"])
    for name, record in records.items():
        ended.add_metric(_labels(name, "done"), record.done)
        ended.add_metric(_labels(name, "failed"), record.failed)
        took.add_metric(_labels(name), count_value=record.done + record.failed, sum_value=record.seconds)
    return ended, took


def _plans(plans: Mapping[str, TenantPlan]) -> Iterable[Metric]:
    yield _gauge(
        "tenant_info",
        "The version of the tenant cluster, if known.",
        ("resource", "version"),
        {(name, version): 1 for name, plan in plans.items() if (version := plan.facts.get("tenantVersion"))},
    )
    yield _gauge(
        "condition",
        "1 for the current status and reason of each condition. See docs/troubleshooting.md for the reasons.",
        ("resource", "type", "status", "reason"),
        {(name, c.type, str(c.status), c.reason): 1 for name, plan in plans.items() for c in plan.conditions},
    )
    yield _gauge(
        "credential_expiry_timestamp_seconds",
        "Expiry time of the credential in a tenant kubeconfig, if known.",
        ("resource", "secret"),
        {
            (name, secret): end.timestamp()
            for name, plan in plans.items()
            for secret, end in plan.credentials_end.items()
        },
    )
    counts = {name: plan.counts for name, plan in plans.items()}
    yield from _counts(counts)
    yield from _progress(plans)


def _counts(counts: Mapping[str, Counts]) -> Iterable[Metric]:
    yield _gauge(
        "dpus",
        "Number of DPUs in the pool, by the state that their agent reports, or else AgentSilent or NotReported.",
        ("resource", "state"),
        {(name, state): number for name, each in counts.items() for state, number in each.agents.items()},
    )
    yield _gauge(
        "dpus_mapped",
        "Number of DPUs that are mapped to a tenant node.",
        ("resource",),
        {(name,): each.mapped for name, each in counts.items()},
    )
    yield _gauge(
        "dpus_serving",
        "Number of DPUs whose ovnkube-node is ready.",
        ("resource",),
        {(name,): each.serving for name, each in counts.items()},
    )
    yield _gauge(
        "dpus_unwell",
        "Number of unhealthy DPUs that need an administrator.",
        ("resource",),
        {(name,): len(each.unwell) for name, each in counts.items()},
    )
    yield _gauge(
        "dpu_unwell",
        "1 for each unhealthy DPU that needs an administrator, at most 20 for each resource.",
        ("resource", "dpu", "reason"),
        {(name, dpu, why): 1 for name, each in counts.items() for dpu, why in islice(each.unwell.items(), NAMED)},
    )
    yield _gauge(
        "host_without_dpu",
        "1 for each host that no DPU serves, at most 20 for each resource.",
        ("resource", "host"),
        {(name, host): 1 for name, each in counts.items() for host in each.without_dpu[:NAMED]},
    )
    yield _gauge(
        "hosts_unserved",
        "Number of hosts whose DPU does not serve them now, or is silent. It has no grace period.",
        ("resource",),
        {(name,): each.unserved for name, each in counts.items()},
    )
    yield _gauge(
        "host_tainted",
        "1 for each host that is tainted because it is not served, with its strongest effect; at most 20 per resource.",
        ("resource", "host", "effect"),
        {(name, *taint): 1 for name, each in counts.items() for taint in islice(each.tainted.items(), NAMED)},
    )


def _progress(plans: Mapping[str, TenantPlan]) -> Iterable[Metric]:
    yield _gauge(
        "rollout_hosts",
        "Number of hosts in spec.hosts, by state: done, in_progress or waiting.",
        ("resource", "state"),
        {(name, state): n for name, plan in plans.items() if plan.hosts for state, n in plan.hosts.counts.items()},
    )
    yield _gauge(
        "dpu_waits_for_host_timestamp_seconds",
        "Time since which the drain of a DPU has been waiting for the drain of its host.",
        ("resource", "dpu", "host"),
        {
            (name, dpu, host): since.timestamp()
            for name, plan in plans.items()
            if plan.host_work
            for (dpu, host), since in plan.host_work.waiting.items()
        },
    )
    yield _gauge(
        "agent_oldest_report_timestamp_seconds",
        "Time of the last report of the agent that has been silent the longest. Agents report every minute.",
        ("resource",),
        {(name,): plan.counts.last_heard.timestamp() for name, plan in plans.items() if plan.counts.last_heard},
    )


def _silent(plans: Mapping[str, TenantPlan], since: dt.datetime) -> Iterable[Metric]:
    """Yield the metrics for agents with no report after `since`."""
    silent = {
        name: sorted((time, dpu) for dpu, time in plan.counts.heard.items() if time < since)
        for name, plan in plans.items()
    }
    yield _gauge(
        "agents_silent",
        "Number of agents that have not reported for five minutes, or have never reported.",
        ("resource",),
        {(name,): len(found) for name, found in silent.items()},
    )
    yield _gauge(
        "agent_silent_since_timestamp_seconds",
        "Time of a silent agent's last report, or else of its Node's creation. The 20 oldest for each resource.",
        ("resource", "dpu"),
        {(name, dpu): time.timestamp() for name, found in silent.items() for time, dpu in found[:NAMED]},
    )


def _capacity(records: Mapping[str, Record], node: Callable[[str], Obj | None], now: dt.datetime) -> Iterable[Metric]:
    hosts = {
        name: [capacity.of_host(node(dpu), record.host(host), now) for dpu, host in record.plan.counts.hosts.items()]
        for name, record in records.items()
        if record.plan
    }
    yield _gauge(
        "spare_virtual_functions",
        "The free virtual functions for pods if the largest host were drained. Absent with fewer than two hosts, "
        "or while the functions of one are unknown.",
        ("resource",),
        {(name,): left for name, each in hosts.items() if len(each) > 1 and (left := capacity.spare(each)) is not None},
    )


def _current_card(node: Obj | None, since: dt.datetime) -> CardReport | None:
    """Return the card's telemetry, unless it is older than `since` or from an earlier boot."""
    report = report_on(node)
    if report is None or report.time is None or report.time < since:
        return None
    return report.card if report.boot_id == text_at(node, "status", "nodeInfo", "bootID") else None


def _cards(cards: Mapping[tuple[str, str], CardReport]) -> Iterable[Metric]:
    """Yield the metrics of the cards, which are keyed by resource and DPU."""
    functions = [(key, function) for key, card in cards.items() for function in card.functions]
    yield _gauge(
        "dpu_uplink_up",
        "1 if the uplink of the DPU's bridge has a link, and 0 otherwise.",
        ("resource", "dpu"),
        {key: card.uplink.state == "up" for key, card in cards.items() if card.uplink},
    )
    yield _gauge(
        "dpu_uplink_member_up",
        "1 if this port of the card is in the uplink's bond, with a link and, for LACP, a partner, and 0 otherwise.",
        ("resource", "dpu", "port"),
        {(*key, port.name): port.state == "up" for key, card in cards.items() for port in card.members},
    )
    yield from _functions(functions)
    yield from _flows(cards)


def _functions(functions: Sequence[tuple[tuple[str, str], FunctionReport]]) -> Iterable[Metric]:
    yield _gauge(
        "dpu_firmware_info",
        "The card's running and stored firmware. They differ while an update waits for a reset.",
        ("resource", "dpu", "running", "stored"),
        {(*key, each.firmware.running, each.firmware.stored): 1 for key, each in functions if each.firmware.running},
    )
    yield _gauge(
        "dpu_health_reporter_error",
        "1 for each devlink health reporter that is in error.",
        ("resource", "dpu", "function", "reporter"),
        {(*key, each.address, one.name): 1 for key, each in functions for one in each.health if not one.healthy},
    )
    yield _gauge(
        "dpu_function_silent",
        "1 for each PCI function of the card that does not respond to a health query.",
        ("resource", "dpu", "function"),
        {(*key, each.address): 1 for key, each in functions if each.silent},
    )
    yield _counter(
        "dpu_health_errors",
        "Errors that the function's devlink health reporters have counted, including recovered ones.",
        ("resource", "dpu", "function"),
        {(*key, each.address): sum(one.errors for one in each.health) for key, each in functions if each.health},
    )
    yield _counter(
        "dpu_firmware_errors",
        "Errors that the function's health reporter fw has counted.",
        ("resource", "dpu", "function"),
        {(*key, each.address): one.errors for key, each in functions for one in each.health if one.name == "fw"},
    )


def _flows(cards: Mapping[tuple[str, str], CardReport]) -> Iterable[Metric]:
    of_hosts = {
        (*key, direction): counts
        for key, card in cards.items()
        if card.host_flows
        for direction, counts in card.host_flows.by_direction().items()
    }
    yield _gauge(
        "dpu_host_flows",
        "The host's flows from the uplink (inbound) and to it (outbound), without those of the DPU itself.",
        ("resource", "dpu", "direction"),
        {key: counts.total for key, counts in of_hosts.items()},
    )
    yield _gauge(
        "dpu_host_flows_offloaded",
        "The host's flows that the card forwards in hardware.",
        ("resource", "dpu", "direction"),
        {key: counts.offloaded for key, counts in of_hosts.items()},
    )
    yield _gauge(
        "dpu_flows",
        "Open vSwitch flows to and from the uplink. Absent if hardware offload is disabled, and in legacy mode.",
        ("resource", "dpu"),
        {key: card.flows.total for key, card in cards.items() if card.flows},
    )
    yield _gauge(
        "dpu_flows_offloaded",
        "Flows of the uplink that the card forwards in hardware.",
        ("resource", "dpu"),
        {key: card.flows.offloaded for key, card in cards.items() if card.flows},
    )


def _gauge(name: str, text: str, labels: tuple[str, ...], values: Mapping[tuple[str, ...], float]) -> Metric:
    return _filled(GaugeMetricFamily(_PREFIX + name, text, labels=labels), values)


def _counter(name: str, text: str, labels: tuple[str, ...], values: Mapping[tuple[str, ...], float]) -> Metric:
    return _filled(CounterMetricFamily(_PREFIX + name, text, labels=labels), values)


def _filled(family: GaugeMetricFamily | CounterMetricFamily, values: Mapping[tuple[str, ...], float]) -> Metric:
    # Two keys can become equal, and a series must be listed only once.
    for key, value in {_labels(*key): value for key, value in values.items()}.items():
        family.add_metric(key, value)
    return family


def _labels(*values: str) -> tuple[str, ...]:
    """Limit the length and characters of label values: some come from a tenant, and alerts repeat them."""
    return tuple(
        value if _PCI_ADDRESS.fullmatch(value) else _NOT_IN_LABEL.sub("_", value[:LABEL_LIMIT]) for value in values
    )
