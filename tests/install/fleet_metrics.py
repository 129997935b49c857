"""Six hours of the operator's metrics for two fleets: a healthy one, and one with known faults.

Run as a program, this module draws the faulty fleet's dashboard for the documentation.
"""

import dataclasses
import datetime as dt
import tempfile
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from dpu_operator.hosts.plan.schedule import Direction
from dpu_operator.hosts.plan.spec_diff import SpecDiff
from dpu_operator.hosts.plan.status_report import StatusBuilder
from dpu_operator.model.clusters import LinkState
from dpu_operator.model.hosts_settings import HostsSettings
from dpu_operator.model.planned import HostWork
from dpu_operator.report.metrics import Metrics, Record
from dpu_shared.card_report import CardReport
from dpu_shared.node_report import State
from tests.unit.card_telemetry import UPDATE, card, node_with
from tests.unit.docpages import ROOT
from tests.unit.operator.example_world import NOW, World, healthy
from tests.unit.operator.plan.conditions.condition_changes import expiring, first_node
from tools.dashboards.fleet import FLEET
from tools.dashboards.picture import QueryResults, svg
from tools.programs.prometheus import Scrape, serving

PICTURE = ROOT / "docs/images/dashboard.svg"
MINUTES = 360
REPLACED = 180


def ago(minutes):
    return NOW - dt.timedelta(minutes=minutes)


@dataclass(frozen=True)
class Tenant:
    """One OVNKubeConfig. Tenant 1 has the DPUs dpu-10, dpu-11 and dpu-12, and so on."""

    number: int
    scenario: Callable[[World], object] = lambda _: None
    since: int = 0
    """When the fault begins, in minutes before the end."""
    silent: Mapping[int, int] = field(default_factory=dict)
    """The minutes for which each DPU's agent has not reported."""
    waiting: Mapping[int, int] = field(default_factory=dict)
    """The minutes for which each DPU has waited for its host."""
    cards: Mapping[int, CardReport] = field(default_factory=dict)
    """The cards that differ from a healthy one once the fault begins."""

    @property
    def name(self):
        return f"tenant-{self.number}/cluster"

    def dpu(self, number):
        return f"dpu-{self.number}{number}"

    def nodes(self, minutes):
        """Return the DPUs' Nodes by name, at a number of minutes before the end."""
        cards = self.cards if minutes <= self.since else {}
        return {
            self.dpu(each): node_with(cards.get(each, card()), ago(max(minutes, self.silent.get(each, 0))))
            for each in range(3)
        }

    def plans(self):
        """Return the plans before and after the fault."""
        world = healthy()
        before = world.plan()
        self.scenario(world)
        return before, world.plan()

    def records(self):
        """Return a function that gives the operator's record at a number of minutes before the end."""
        before, after = self.plans()

        def record(minutes):
            plan = after if minutes <= self.since else before
            last_report = {self.dpu(each): ago(max(minutes, self.silent.get(each, 0))) for each in range(3)}
            unhealthy = {name.replace("dpu-", f"dpu-{self.number}"): why for name, why in plan.counts.unwell.items()}
            waiting = {
                (self.dpu(each), f"host-{self.number}{each}"): ago(long)
                for each, long in self.waiting.items()
                if minutes <= long
            }
            counts = dataclasses.replace(plan.counts, heard=last_report, unwell=unhealthy)
            moved = StatusBuilder(SpecDiff(HostsSettings(), done=dict.fromkeys("abc", Direction.HAND_OVER))).report()
            adjusted = dataclasses.replace(plan, counts=counts, host_work=HostWork(waiting=waiting), hosts=moved)
            done = int(4 * (MINUTES - minutes))
            failed = int(2 * max(0, self.since - minutes)) if plan is after else 0
            return Record(adjusted, done=done, failed=failed, seconds=0.05 * self.number * (done + failed))

        return record


def with_faults(world):
    world.agents(State.BLOCKED)
    world.daemon_set_controller(ready=2)
    first_node(world, **{"dpu.openshift.io/tenant-node": ""})


HEALTHY = (Tenant(1), Tenant(2))
FAULTY = (
    Tenant(1),
    Tenant(2, lambda world: world.link(LinkState.DOWN), since=95),
    Tenant(3, expiring, since=MINUTES, cards={0: card(stored=UPDATE), 1: card(flows=(40, 0))}),
    Tenant(4, with_faults, since=200, silent={2: 40}, cards={1: card(link="no carrier", fatal=True, flows=(0, 0))}),
    Tenant(5, waiting={1: 25}),
)


def scrapes(fleet):
    """Yield one scrape per minute. The operator's pod is replaced once, and both pods appear in one scrape."""
    records = {tenant.name: tenant.records() for tenant in fleet}
    for minutes in range(MINUTES, -1, -1):
        now = {name: record(minutes) for name, record in records.items()}
        at = ago(minutes)
        nodes = {name: node for tenant in fleet for name, node in tenant.nodes(minutes).items()}
        text = Metrics(lambda now=now: now, lambda at=at: at, nodes.get).text().decode()
        for pod, there in (("old", minutes >= REPLACED), ("new", minutes <= REPLACED)):
            if there:
                yield Scrape(at.timestamp(), text, {"namespace": "dpu-network-operator", "pod": pod})


def picture(prometheus):
    """Draw the dashboard from this Prometheus's data."""
    return svg(FLEET, QueryResults(prometheus, NOW.timestamp()))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder, serving(scrapes(FAULTY), Path(folder)) as prometheus:
        PICTURE.write_text(picture(prometheus))
