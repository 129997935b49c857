"""The agent's Prometheus metrics. They are computed from memory on each scrape."""

from collections.abc import Iterable

from prometheus_client import CollectorRegistry, ProcessCollector
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily
from prometheus_client.exposition import CONTENT_TYPE_LATEST, generate_latest
from prometheus_client.metrics_core import Metric
from prometheus_client.registry import Collector

from dpu_agent import __version__
from dpu_agent.model.observation import EswitchMode
from dpu_agent.model.snapshot import Agent
from dpu_shared.node_report import State

_PREFIX = "dpu_agent_"


class Metrics:
    """The agent's metrics, in their own registry."""

    content_type = CONTENT_TYPE_LATEST

    def __init__(self, agent: Agent) -> None:
        self._registry = CollectorRegistry()
        self._registry.register(_AgentCollector(agent))
        ProcessCollector(registry=self._registry)  # memory and CPU time, under the standard names

    def text(self) -> bytes:
        """Return the current metrics in the Prometheus text format."""
        return generate_latest(self._registry)


class _AgentCollector(Collector):
    def __init__(self, agent: Agent) -> None:
        self._agent = agent

    def collect(self) -> Iterable[Metric]:
        yield from self._state()
        yield from self._counters()
        yield from self._machine()
        yield from self._flows()

    def _state(self) -> Iterable[Metric]:
        verdict = self._agent.verdict()
        about = GaugeMetricFamily(_PREFIX + "info", "The agent's version.", labels=["version"])
        about.add_metric([__version__], 1)
        yield about
        state = GaugeMetricFamily(_PREFIX + "state", "1 for the state that the DPU is in.", labels=["state"])
        for one in State:
            state.add_metric([str(one)], float(one is verdict.state))
        yield state
        yield GaugeMetricFamily(
            _PREFIX + "heartbeat_age_seconds",
            "Time since the reconcile loop last made progress.",
            value=self._agent.age(),
        )
        report_age = self._agent.report_age
        if report_age is not None:
            yield GaugeMetricFamily(
                _PREFIX + "report_age_seconds", "Time since the report was last written to the Node.", value=report_age
            )
        watched = GaugeMetricFamily(_PREFIX + "watching", "1 if the event source is being watched.", labels=["source"])
        for source, alive in sorted(self._agent.watching.items()):
            watched.add_metric([source], float(alive))
        yield watched

    def _counters(self) -> Iterable[Metric]:
        counters = self._agent.counters
        yield _counter("steps_done", "Steps completed and verified.", "step", counters.done)
        yield _counter("steps_failed", "Failed attempts to run a step.", "step", counters.failed)
        yield _counter("events", "Events that woke the reconcile loop.", "source", counters.events)
        yield CounterMetricFamily(_PREFIX + "turns", "Iterations of the reconcile loop.", value=counters.turns)
        yield CounterMetricFamily(_PREFIX + "turn_seconds", "Total time spent in iterations.", value=counters.seconds)
        yield CounterMetricFamily(
            _PREFIX + "defects", "Iterations aborted by an internal error.", value=counters.defects
        )

    def _machine(self) -> Iterable[Metric]:
        snapshot = self._agent.snapshot
        if snapshot is None:
            return
        modes = GaugeMetricFamily(
            _PREFIX + "eswitch_mode", "1 for the mode that the function's eswitch is in.", labels=["function", "mode"]
        )
        for function in snapshot.observation.functions:
            for mode in EswitchMode:
                modes.add_metric([function.address, str(mode)], float(mode is function.mode))
        yield modes
        steps = GaugeMetricFamily(_PREFIX + "steps", "Steps in the latest plan.", labels=["kind"])
        steps.add_metric(["needed"], len(snapshot.plan.steps))
        steps.add_metric(["held"], len(snapshot.plan.held))
        steps.add_metric(["failing"], len(snapshot.failures))
        yield steps
        yield GaugeMetricFamily(_PREFIX + "problems", "Problems in the latest plan.", value=len(snapshot.plan.problems))

    def _flows(self) -> Iterable[Metric]:
        if flows := self._agent.telemetry().flows:
            yield GaugeMetricFamily(_PREFIX + "flows", "Open vSwitch flows to and from the uplink.", value=flows.total)
            yield GaugeMetricFamily(
                _PREFIX + "flows_offloaded", "Flows of the uplink that the card forwards.", value=flows.offloaded
            )


def _counter(name: str, text: str, label: str, values: dict[str, int]) -> Metric:
    family = CounterMetricFamily(_PREFIX + name, text, labels=[label])
    for key, value in sorted(values.copy().items()):
        family.add_metric([key], value)
    return family
