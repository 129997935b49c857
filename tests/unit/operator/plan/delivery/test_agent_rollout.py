"""Tests for rolling out the agent's DaemonSet while a DPU is down, with a model of Kubernetes' DaemonSet controller."""

import copy
import datetime as dt

import pytest

from dpu_operator.plan.objects import content_hash
from dpu_operator.plan.pods.serving import NOTES_ANNOTATION
from dpu_operator.plan.pods.waiting import GRACE_PERIOD
from tests.unit.operator.example_world import NOW
from tests.unit.operator.plan.delivery.daemonset_world import PODS, running

DPUS = ("dpu-0", "dpu-1", "dpu-2")


class Fleet:
    """Three DPUs with an agent each. A DPU that is powered off keeps its old pod, which cannot terminate.

    `counts_old` is whether the controller counts old unavailable pods, as it does since Kubernetes 1.36.
    """

    def __init__(self, *, counts_old=True):
        self.world = running()
        self.counts_old = counts_old
        self.off, self.cut_off = set(), False
        self.revision = self._template()
        self.pods = dict.fromkeys(DPUS, self.revision)
        self.ending, self.most = set(), 0
        self.at_rest = copy.deepcopy(self.world.live(PODS))

    def power(self, name, *, on, since=NOW):
        (self.off.discard if on else self.off.add)(name)
        turned = since.isoformat().replace("+00:00", "Z")
        ready = {"type": "Ready", "status": "True" if on else "Unknown", "lastTransitionTime": turned}
        ref = next(ref for ref in self.world.nodes() if ref.name == name)
        self.world.edit(ref, lambda node: node["status"].update(conditions=[ready]))

    def change(self, **host_config):
        self.world.config["spec"]["hostConfig"] |= host_config

    def run(self, ticks=20):
        for _ in range(ticks):
            self.world.do(self.world.plan().steps)
            self._controller()
        return self.world.condition("MachineConfigApplied")

    def changed(self):
        return [name for name in DPUS if self.pods[name] == self._template()]

    @property
    def at_once(self):
        return self.world.live(PODS)["spec"]["updateStrategy"]["rollingUpdate"]["maxUnavailable"]

    def _template(self):
        return content_hash(self.world.live(PODS)["spec"]["template"])

    def _controller(self):
        wanted = self._template()
        for name in sorted(self.ending - self.off):  # the old pod has terminated, and a new one is created
            self.pods[name] = wanted
            self.ending.discard(name)
            if self.cut_off:
                self.power(name, on=False)
        old = [name for name in DPUS if self.pods[name] != wanted and name not in self.ending]
        lost = [name for name in old if name in self.off]
        unavailable = len(self.ending) + len([name for name in self.off - self.ending if name not in old])
        unavailable += len(lost) if self.counts_old else 0
        able = [name for name in old if name not in self.off]
        next_ones = able[: max(0, self.at_once - unavailable)]
        self.ending |= {*lost, *next_ones}
        self.most = max(self.most, len(self.ending - self.off))
        updated = sum(self.pods[name] == wanted and name not in self.ending for name in DPUS)
        self.world.daemon_set_controller(PODS, updated=updated, ready=len(set(DPUS) - self.off - self.ending))


@pytest.mark.parametrize("counts_old", [True, pytest.param(False, marks=pytest.mark.exhaustive)])
def test_powered_off_dpu_does_not_block_the_rollout(counts_old):
    fleet = Fleet(counts_old=counts_old)
    fleet.power("dpu-0", on=False)
    fleet.change(maxDisruption="LinkFlap")
    condition = fleet.run()
    assert fleet.changed() == ["dpu-1", "dpu-2"]
    assert fleet.most == 1, "one after the other"
    assert "dpu-0: its node is not Ready" in condition.message
    assert "remove the label node-role.kubernetes.io/dpu" in condition.message
    assert "serve their hosts" not in condition.message, "an agent does not wait for a host"
    fleet.power("dpu-0", on=True)
    assert fleet.run().reason == "AppliedByDaemonSet"
    assert fleet.changed() == list(DPUS)
    live = fleet.world.live(PODS)
    assert live["spec"]["updateStrategy"] == fleet.at_rest["spec"]["updateStrategy"]
    assert NOTES_ANNOTATION not in live["metadata"]["annotations"]


def test_change_that_disconnects_a_dpu_stops_there():
    fleet = Fleet()
    fleet.cut_off = True
    fleet.change(maxDisruption="LinkFlap")
    fleet.run()
    assert len(fleet.changed()) == 1
    fleet.world.infra_changes["now"] = NOW + GRACE_PERIOD
    condition = fleet.run()
    assert condition.reason == "RolloutStopped"
    assert f"since {fleet.changed()[0]} does not come back" in condition.message


def test_unavailable_dpu_changes_nothing_without_rollout():
    fleet = Fleet()
    fleet.power("dpu-1", on=False)
    assert fleet.world.plan().steps == ()
    assert fleet.world.live(PODS) == fleet.at_rest


def test_unavailable_dpu_is_named_after_grace_period():
    fleet = Fleet()
    fleet.power("dpu-1", on=False)
    assert fleet.world.plan().wake_at <= NOW + GRACE_PERIOD
    fleet.power("dpu-1", on=False, since=NOW - GRACE_PERIOD - dt.timedelta(seconds=1))
    condition = fleet.run(1)
    assert (str(condition.status), condition.reason) == ("False", "DpuAway")
    assert "dpu-1" in condition.message
