"""Tests for the Upgradeable condition, which stops OLM from upgrading the operator while DPUs are being changed."""

import asyncio

import pytest
import pytest_asyncio

from dpu_operator.kube.errors import ApiError
from dpu_operator.model.kinds import OPERATOR_CONDITION
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Condition, TenantPlan, Truth
from dpu_operator.report import upgradeable
from dpu_operator.report.metrics import Record
from dpu_operator.report.upgradeable import Upgradeable, evaluate
from tests.unit.operator.api_server import ApiServer
from tests.unit.operator.example_world import NOW
from tools.programs.waiting import until

PLACE = Ref(OPERATOR_CONDITION, "dpu-network-operator", "dpu-network-operator.v1")


def record(reason, kind="MachineConfigApplied"):
    return Record(TenantPlan((), (Condition(kind, Truth.FALSE, reason, "It is so."),)))


@pytest.mark.parametrize(
    ("records", "status"),
    [
        ({}, "True"),
        ({"a/b": record("Applied")}, "True"),
        ({"a/b": record("NodeDegraded"), "c/d": record("PoolPaused")}, "True"),
        ({"a/b": record("Applied"), "c/d": record("Updating")}, "False"),
        ({"a/b": record("WaitingForRender")}, "False"),
        ({"a/b": record("RollingOut", "OvnKubeReady"), "c/d": Record()}, "False"),
        ({"a/b": record("RolloutStopped", "OvnKubeReady")}, "True"),
        ({"a/b": record("Applied"), "c/d": Record()}, None),
    ],
)
def test_upgrade_waits_for_progress_but_not_for_failures(records, status):
    condition = evaluate(records)
    assert (condition and str(condition.status)) == status


class Harness:
    """The Upgradeable writer, with two resources."""

    def __init__(self):
        self.api = ApiServer([{"apiVersion": "operators.coreos.com/v2", "kind": "OperatorCondition",
                               "metadata": {"namespace": PLACE.namespace, "name": PLACE.name}}])  # fmt: skip
        self.records = {"a/b": record("Applied"), "c/d": Record()}
        self.wakeup = asyncio.Event()
        self.writer = Upgradeable(
            self.api, PLACE, lambda: self.records, news=self.wakeup, clock=lambda: NOW
        )  # fmt: skip

    async def say(self, reason):
        self.records["c/d"] = record(reason)
        self.wakeup.set()
        await until(lambda: not self.wakeup.is_set())  # the writer clears it when it has evaluated

    def written(self):
        conditions = [body["spec"]["conditions"] for _, _, body in self.api.writes]
        return [(each["status"], each["reason"]) for (each,) in conditions]


@pytest_asyncio.fixture
async def harness(monkeypatch):
    monkeypatch.setattr(upgradeable, "AGAIN", 0.01)
    made = Harness()
    task = asyncio.create_task(made.writer.run())
    yield made
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)


async def test_condition_is_written_only_when_it_changes(harness):
    await asyncio.sleep(0.02)
    assert harness.written() == [], "a restart during a rollout writes nothing before the first observation"
    for reason in ("Updating", "Updating", "Applied", "NodeDegraded"):
        await harness.say(reason)
    await until(lambda: len(harness.written()) > 1)
    await asyncio.sleep(0.02)
    assert harness.written() == [("False", "RolloutUnderWay"), ("True", "NoRollout")]


async def test_forbidden_write_is_retried(harness):
    harness.api.refuse = lambda _verb, _ref: ApiError(403, "Forbidden", "not yet")
    await harness.say("Updating")
    assert "spec" not in harness.api.objects[PLACE]
    harness.api.repair()
    await until(lambda: "spec" in harness.api.objects[PLACE])
