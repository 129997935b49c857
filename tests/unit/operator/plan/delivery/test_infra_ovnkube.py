"""If the infra cluster's own ovnkube would share a DPU's Open vSwitch with ours, that is always reported."""

import dataclasses

import pytest

from dpu_operator.commands.check.plan.prerequisites import infra_lines
from dpu_operator.model.checks import CheckResult
from dpu_operator.model.clusters import Seen, Visibility
from dpu_operator.model.kinds import DAEMON_SET
from dpu_operator.model.objects import DPU_LABEL, Ref
from dpu_operator.observe.snapshot import Installed
from tests.unit.operator.example_world import healthy
from tests.unit.operator.plan.delivery.daemonset_world import running

INFRAS = Ref(DAEMON_SET, "openshift-ovn-kubernetes", "ovnkube-node")


def affinity(*terms):
    required = {"nodeSelectorTerms": [{"matchExpressions": [term]} for term in terms]}
    return {"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}}}


def with_pods(world, **placed):
    def change(daemon_set):
        pod = daemon_set["spec"]["template"]["spec"]
        pod.pop("affinity", None)
        pod.update(placed)

    world.edit(INFRAS, change)
    return world


def line(world):
    return next(each for each in infra_lines(world.infra(), Installed()) if each.name == "DPUs")


@pytest.mark.parametrize("start", [healthy, running], ids=["OpenShift", "without OpenShift"])
@pytest.mark.parametrize(
    "placed",
    [
        {},
        {"nodeSelector": {"node-role.kubernetes.io/dpu": ""}},
        affinity({"key": DPU_LABEL, "operator": "DoesNotExist"}, {"key": DPU_LABEL, "operator": "Exists"}),
    ],
    ids=["as MicroShift has it", "on the DPUs only", "by another term"],
)
def test_infra_ovnkube_on_a_dpu_is_reported(start, placed):
    world = with_pods(start(), **placed)
    found = line(world)
    assert found.result is CheckResult.MISSING
    assert "dpu-0" in found.message
    condition = world.condition("NodesMapped")
    assert (str(condition.status), condition.reason) == ("False", "InfraOvnKubeOnDpu")
    assert "another network plugin" in condition.message


@pytest.mark.parametrize(
    "placed",
    [
        affinity({"key": DPU_LABEL, "operator": "DoesNotExist"}),
        {"nodeSelector": {"node-role.kubernetes.io/worker-only": ""}},
    ],
    ids=["as OpenShift has it", "on other nodes"],
)
def test_infra_ovnkube_that_avoids_dpus_is_fine(placed):
    world = with_pods(healthy(), **placed)
    assert "does not run there" in line(world).message
    assert str(world.condition("NodesMapped").status) == "True"


def test_unreadable_infra_ovnkube_is_not_reported():
    world = healthy()
    hidden = dataclasses.replace(world.infra(), infra_ovnkube=Seen(Visibility.FORBIDDEN))
    found = next(each for each in infra_lines(hidden, Installed()) if each.name == "DPUs")
    assert (found.result, found.message) == (CheckResult.OK, "3 nodes are DPUs.")
