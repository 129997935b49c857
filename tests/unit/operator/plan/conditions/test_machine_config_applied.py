"""Tests for each reason of MachineConfigApplied. Every broken state becomes Applied again once it is fixed."""

import copy
import dataclasses
import datetime as dt

import pytest

from dpu_operator.model.clusters import Seen, Visibility
from dpu_operator.model.planned import Condition, Problem, Truth
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.conditions import machine_config_applied
from dpu_operator.plan.conditions.machine_config_applied import refusal, wake_at
from dpu_operator.plan.delivery.conflict import conflict, conflict_problem
from dpu_shared.host_config import HostConfig, Mode
from tests.unit.operator.plan.delivery.healthy_infra import (
    OLD,
    ROLE,
    TARGET,
    config,
    configuration,
    edited,
    healthy_infra,
    node,
    ours,
    rendered,
    with_live,
)

OTHER = HostConfig(mode=Mode.REPORT_ONLY)
ForeignLabels = {"labels": {ROLE: "dpu"}}


def evaluate(infra):
    return machine_config_applied.condition(infra, ours())


def replaced(**changes):
    return lambda infra: dataclasses.replace(infra, **changes)


def pool_edit(edit):
    return lambda infra: edited(infra, edit)


def selector(*values):
    return {"matchExpressions": [{"key": ROLE, "operator": "In", "values": list(values)}]}


def render_failed(pool):
    pool["status"]["conditions"] = [{"type": "RenderDegraded", "status": "True", "message": "parse\n error of 99-x."}]


def half_way(infra):
    nodes = (infra.nodes[0], node("dpu-1", OLD, TARGET, "Working"), node("dpu-2", OLD, OLD))

    def behind(pool):
        pool["status"].update(updatedMachineCount=1, configuration=configuration(OLD, "00-worker"))

    return edited(dataclasses.replace(infra, nodes=nodes), behind)


def paused(infra, by=""):
    def pause(pool):
        pool["spec"]["paused"] = True
        if by:
            pool["metadata"]["annotations"] = {"sriovnetwork.openshift.io/state": by}

    return edited(half_way(infra), pause)


def degraded(infra):
    reason = {"machineconfiguration.openshift.io/reason": "disk full\non /"}
    nodes = (*infra.nodes[:2], node("dpu-2", OLD, TARGET, "Degraded", **reason))
    return dataclasses.replace(half_way(infra), nodes=nodes)


def foreign(infra):
    theirs = copy.deepcopy(ours())
    theirs["metadata"]["annotations"] = {}
    return with_live(infra, theirs)


BROKEN = {
    "the pool is gone": (
        replaced(pool=Seen(Visibility.ABSENT)),
        "PoolNotFound",
        Truth.FALSE,
        "MachineConfigPool dpu does not exist. Create",
    ),
    "the cluster has no pools": (
        replaced(pool=Seen(Visibility.UNSERVED)),
        "PoolNotFound",
        Truth.FALSE,
        "does not serve its type",
    ),
    "the pool is not yet seen": (replaced(pool=Seen()), "NotObservedYet", Truth.UNKNOWN, "has not been read yet"),
    "reading the pool is forbidden": (
        replaced(pool=Seen(Visibility.FORBIDDEN)),
        "Forbidden",
        Truth.UNKNOWN,
        "may not read",
    ),
    "the pool has no node selector": (
        pool_edit(lambda p: p["spec"].pop("nodeSelector")),
        "PoolInvalid",
        Truth.FALSE,
        "has no nodeSelector",
    ),
    "the pool has an empty node selector": (
        pool_edit(lambda p: p["spec"].update(nodeSelector={"matchLabels": {}})),
        "PoolInvalid",
        Truth.FALSE,
        "no nodeSelector",
    ),
    "the pool does not select worker configs": (
        pool_edit(lambda p: p["spec"].update(machineConfigSelector=selector("dpu"))),
        "PoolInvalid",
        Truth.FALSE,
        "of the role worker",
    ),
    "the pool does not select our config": (
        pool_edit(lambda p: p["spec"].update(machineConfigSelector=selector("worker"))),
        "PoolDoesNotSelect",
        Truth.FALSE,
        "of the role dpu",
    ),
    "the pool selects nothing": (
        pool_edit(lambda p: p["spec"].update(machineConfigSelector={})),
        "PoolInvalid",
        Truth.FALSE,
        "role worker",
    ),
    "our MachineConfig is missing": (
        lambda i: with_live(i, None),
        "WaitingForRender",
        Truth.FALSE,
        "does not exist yet",
    ),
    "nothing is listed": (
        lambda i: dataclasses.replace(with_live(i, None), live_complete=False),
        "NotObservedYet",
        Truth.UNKNOWN,
        "not been read",
    ),
    "our MachineConfig is old": (
        lambda i: with_live(i, ours(host=OTHER)),
        "WaitingForRender",
        Truth.FALSE,
        "out of date",
    ),
    "our MachineConfig lost its role": (
        lambda i: with_live(
            i, {**ours(), "metadata": {**ours()["metadata"], "labels": {**ours()["metadata"]["labels"], ROLE: "x"}}}
        ),
        "WaitingForRender",
        Truth.FALSE,
        "out of date",
    ),
    "a foreign MachineConfig has our name": (foreign, "MachineConfigForeign", Truth.FALSE, "Rename or delete it."),
    "the pool cannot be rendered": (pool_edit(render_failed), "RenderFailed", Truth.FALSE, "parse error of 99-x. Fix"),
    "the pool has not rendered our config": (
        pool_edit(lambda p: p["spec"].update(configuration=configuration(TARGET, "00-worker"))),
        "WaitingForRender",
        Truth.FALSE,
        "has not picked up MachineConfig 99-dpu-dpu-network-operator",
    ),
    "the rendered config is outdated but lists ours": (
        replaced(rendered=Seen(Visibility.PRESENT, rendered(ours(host=OTHER)))),
        "WaitingForRender",
        Truth.FALSE,
        "does not have the expected file /etc/dpu-network-operator/host-config.json",
    ),
    "the rendered config differs": (
        replaced(rendered=Seen(Visibility.PRESENT, rendered(ours(), name=OLD))),
        "NotObservedYet",
        Truth.UNKNOWN,
        TARGET,
    ),
    "the rendered config is gone": (
        replaced(rendered=Seen(Visibility.ABSENT)),
        "RenderFailed",
        Truth.FALSE,
        "does not exist",
    ),
    "reading the rendered config is forbidden": (
        replaced(rendered=Seen(Visibility.FORBIDDEN)),
        "Forbidden",
        Truth.UNKNOWN,
        "may not read",
    ),
    "the pool has no machines": (replaced(nodes=()), "NoMachines", Truth.FALSE, "has no machines"),
    "the machines have other labels": (
        replaced(nodes=({"metadata": {"name": "x", "labels": {"a": "b"}}},)),
        "NoMachines",
        Truth.FALSE,
        "has no machines",
    ),
    "the pool updates": (
        half_way,
        "Updating",
        Truth.FALSE,
        "1 of 3 machines of pool dpu run rendered-dpu-1, not yet dpu-1, dpu-2.",
    ),
    "the pool is paused": (
        paused,
        "PoolPaused",
        Truth.FALSE,
        'oc patch machineconfigpool dpu --type merge -p \'{"spec":{"paused":false}}\'',
    ),
    "sriov pauses the pool": (
        lambda i: paused(i, "Paused"),
        "PoolPaused",
        Truth.FALSE,
        "paused by sriov-network-operator. Wait",
    ),
    "an administrator pauses a pool that sriov manages": (
        lambda i: paused(i, "Idle"),
        "PoolPaused",
        Truth.FALSE,
        "resume it: `oc patch",
    ),
    "a node is degraded": (degraded, "NodeDegraded", Truth.FALSE, "Node dpu-2 is Degraded: disk full on /."),
    "a degraded node of a paused pool": (
        lambda i: dataclasses.replace(paused(i), nodes=degraded(i).nodes),
        "NodeDegraded",
        Truth.FALSE,
        "dpu-2",
    ),
    "a node drifted from its config": (
        replaced(nodes=(node("dpu-0", state="Degraded"),)),
        "NodeDegraded",
        Truth.FALSE,
        "Node dpu-0 is Degraded: no reason given.",
    ),
    "a node still reboots": (
        replaced(nodes=(node("dpu-0", OLD, TARGET, "Rebooting"),)),
        "Updating",
        Truth.FALSE,
        "0 of 1",
    ),
    "a node is Done with the old config": (
        replaced(nodes=(node("dpu-0", OLD, OLD),)),
        "Updating",
        Truth.FALSE,
        "0 of 1",
    ),
    "the pool reports Updated while a node is not": (
        lambda i: dataclasses.replace(i, nodes=(*i.nodes, node("dpu-3", OLD, OLD))),
        "Updating",
        Truth.FALSE,
        "3 of 4",
    ),
}


def test_baseline_is_applied():
    assert evaluate(healthy_infra()) == Condition(
        "MachineConfigApplied", Truth.TRUE, "Applied", "All 3 machines of pool dpu run rendered-dpu-1."
    )


@pytest.mark.parametrize("case", BROKEN)
def test_failure_has_its_reason_and_message(case):
    breaks, reason, status, expected = BROKEN[case]
    condition = evaluate(breaks(healthy_infra()))
    assert (condition.reason, condition.status) == (reason, status)
    assert expected in condition.message


@pytest.mark.parametrize("case", BROKEN)
def test_messages_are_capitalized_single_lines(case):
    message = evaluate(BROKEN[case][0](healthy_infra())).message
    assert not message[0].islower()
    assert message.endswith(".")
    assert "\n" not in message


@pytest.mark.parametrize("role", ["infra", "control-plane"])
def test_nodes_left_out_by_the_mco_are_not_updating(role):
    nodes = tuple(node(f"dpu-{number}", OLD, OLD) for number in range(3))
    for each in nodes:
        each["metadata"]["labels"][f"node-role.kubernetes.io/{role}"] = ""
    infra = dataclasses.replace(healthy_infra(), nodes=nodes)
    condition = evaluate(edited(infra, lambda pool: pool["status"].update(machineCount=0, updatedMachineCount=0)))
    assert condition.reason == "MachinesLeftOut"
    assert "ignores 3 of the 3 nodes of pool dpu. " in condition.message
    assert condition.message.endswith(f"Remove label node-role.kubernetes.io/{role} from node dpu-0.")
    assert evaluate(edited(infra, lambda pool: pool["status"].update(machineCount=3))).reason == "Updating"
    # counters are ignored until the machine-config-operator has observed the pool's generation
    assert evaluate(edited(infra, lambda pool: pool["metadata"].update(generation=99))).reason == "Updating"


@pytest.mark.parametrize(
    ("minutes", "reason"), [(None, "Updating"), (1, "Updating"), (5, "MachinesLeftOut"), (60, "MachinesLeftOut")]
)
def test_node_that_is_never_counted_is_reported(minutes, reason):
    """Another pool may select by any label, such as `rack: a`. A new node gets a grace period to be counted."""
    infra = edited(half_way(healthy_infra()), lambda pool: pool["status"].update(machineCount=2))
    since = (infra.now - dt.timedelta(minutes=minutes or 0)).isoformat()
    before = [{"type": "MachineConfigApplied", "status": "False", "lastTransitionTime": since}] if minutes else []
    infra = dataclasses.replace(infra, config={**infra.config, "status": {"conditions": before}})
    condition = evaluate(infra)
    assert condition.reason == reason
    assert ("ignores 1 of the 3 nodes of pool dpu. Its log shows" in condition.message) is (reason != "Updating")
    wakes = wake_at(infra)
    assert wakes == (infra.now + dt.timedelta(minutes=4) if minutes == 1 else None)
    assert wake_at(edited(infra, lambda pool: pool["status"].update(machineCount=3))) is None


def test_failed_os_image_build_is_reported():
    def failed(pool):
        pool["status"]["conditions"] = [{"type": "ImageBuildDegraded", "status": "True", "message": "no space left"}]

    infra = half_way(healthy_infra())
    assert evaluate(infra).reason == "Updating"
    condition = evaluate(edited(infra, failed))
    assert (condition.reason, "no space left" in condition.message) == ("OSImageNotBuilt", True)


def test_updated_machine_counts_even_if_not_ready():
    def behind(pool):
        pool["status"].update(updatedMachineCount=2, configuration=configuration(OLD, "00-worker"))

    assert evaluate(edited(healthy_infra(), behind)).reason == "Applied"


def test_pool_paused_after_the_update_is_applied():
    assert evaluate(edited(healthy_infra(), lambda p: p["spec"].update(paused=True))).status is Truth.TRUE


def test_build_problem_becomes_the_reason():
    problem = Problem(Reason.WAITING_FOR_TENANT, "The tenant is new.", "Wait.")
    condition = machine_config_applied.condition(healthy_infra(), None, problem)
    assert (condition.status, condition.reason) == (Truth.FALSE, problem.reason)
    assert condition.message == "The tenant is new. Wait."


COUNTERS = {
    "all updated": ({}, "Applied"),
    "some not updated": ({"updatedMachineCount": 2}, "Updating"),
    "counted for an older generation": ({"observedGeneration": 2}, "Updating"),
    "another configuration": ({"configuration": configuration(OLD, "00-worker")}, "Updating"),
    "none updated": ({"machineCount": 0, "updatedMachineCount": 0}, "NoMachines"),
    "one degraded": ({"degradedMachineCount": 1, "updatedMachineCount": 2}, "NodeDegraded"),
}


@pytest.mark.parametrize("case", COUNTERS)
def test_pool_counters_are_used_if_nodes_are_hidden(case):
    status, reason = COUNTERS[case]
    blind = dataclasses.replace(healthy_infra(), nodes=(), nodes_visibility=Visibility.FORBIDDEN)
    assert evaluate(edited(blind, lambda p: p["status"].update(status))).reason == reason


@pytest.mark.parametrize("name", ["master", "worker", "arbiter"])
def test_pools_of_other_machines_are_rejected(name):
    infra = dataclasses.replace(healthy_infra(), config=config(pool=name))
    assert evaluate(infra).reason == "PoolInvalid"
    assert f"The pool {name} has machines that are not DPUs" in str(refusal(infra))


def test_unseen_pool_is_not_rejected():
    assert refusal(dataclasses.replace(healthy_infra(), pool=Seen())) == ""
    assert refusal(healthy_infra()) == ""


def test_selector_that_includes_worker_is_accepted():
    everything = {"matchExpressions": [{"key": ROLE, "operator": "Exists"}]}
    assert (
        evaluate(edited(healthy_infra(), lambda p: p["spec"].update(machineConfigSelector=everything))).reason
        == "Applied"
    )


OWN_CONFIG = config()
RIVALS = {
    "older on the same pool": (config("a", "x", creationTimestamp="2026-10-31T00:00:00Z"), True),
    "younger on the same pool": (config("a", "x", creationTimestamp="2026-11-02T00:00:00Z"), False),
    "older in the same namespace": (config("a", pool="other", creationTimestamp="2026-10-31T00:00:00Z"), True),
    "younger in the same namespace": (config("a", pool="other", creationTimestamp="2026-11-02T00:00:00Z"), False),
    "same age, lower uid": (config("a", "x", uid="a"), True),
    "same age, higher uid": (config("a", "x", uid="z"), False),
    "older elsewhere": (config("a", "x", pool="other", creationTimestamp="2026-10-31T00:00:00Z"), False),
    "older and being deleted": (
        config("a", "x", creationTimestamp="2026-10-31T00:00:00Z", deletionTimestamp="2026-11-03T00:00:00Z"),
        True,
    ),
}


@pytest.mark.parametrize("case", RIVALS)
def test_older_of_two_resources_wins(case):
    other, first = RIVALS[case]
    infra = dataclasses.replace(healthy_infra(), others=(other,), live={})
    assert (conflict(infra) == other) is first
    assert bool(conflict_problem(infra)) is first
    turned = dataclasses.replace(healthy_infra(), config=other, others=(OWN_CONFIG,), live={})
    if case != "older elsewhere":
        assert (conflict(turned) is None) is first, "exactly one of the two works"


def test_second_resource_in_a_namespace_must_move():
    infra = dataclasses.replace(healthy_infra(), others=(RIVALS["older in the same namespace"][0],))
    assert conflict_problem(infra).endswith("Put each OVNKubeConfig into its own namespace, or delete one of the two.")


@pytest.mark.parametrize(("late", "named"), [(3, "dpu-0, dpu-1, dpu-2."), (4, "dpu-0, dpu-1, dpu-2 and others.")])
def test_at_most_three_machines_are_named(late, named):
    nodes = tuple(node(f"dpu-{i}", OLD, OLD) for i in range(late))
    assert f"not yet {named}" in evaluate(dataclasses.replace(healthy_infra(), nodes=nodes)).message
