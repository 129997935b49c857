"""The agent behind the HTTP endpoints in their tests."""

from dpu_agent.model.snapshot import HEARTBEAT_LIMIT, STARTING, Counters, Snapshot, stuck_verdict
from dpu_agent.model.telemetry import Telemetry
from dpu_agent.plan.compose import plan
from dpu_agent.plan.verdict import verdict


class Agent:
    """A fake `snapshot.Agent` whose state the test sets."""

    def __init__(self):
        self.snapshot = None
        self.counters = Counters()
        self.watching = {"devlink": True, "ovsdb": True, "udev": False}
        self.report_error = ""
        self.report_age = None
        self.seconds = 1.25
        self.seen = self.next = Telemetry()

    def telemetry(self):
        return self.seen

    def refresh_telemetry(self):
        self.seen = self.next

    def age(self):
        return self.seconds

    def verdict(self):
        if self.seconds > HEARTBEAT_LIMIT:
            return stuck_verdict(self.seconds)
        return self.snapshot.verdict if self.snapshot else STARTING

    def saw(self, world, *failures):
        found = plan(world)
        self.snapshot = Snapshot(world, found, verdict(found, failures), failures, heartbeat=0.0)
        return found
