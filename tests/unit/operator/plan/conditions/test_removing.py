"""The finalizer waits until no machine runs our MachineConfig, and always reports what it waits for."""

import copy
import dataclasses

import pytest

from dpu_operator.model.clusters import Seen, Visibility
from dpu_operator.plan.conditions.removing import removal
from dpu_operator.plan.maintenance.host_drains import SKIP_WAIT_ANNOTATION
from tests.unit.operator.plan.delivery.healthy_infra import (
    OLD,
    TARGET,
    config,
    configuration,
    edited,
    healthy_infra,
    node,
    ours,
    with_live,
)

CLEAN = "rendered-dpu-2"
OWN_MACHINE_CONFIG = "99-dpu-dpu-network-operator"
SKIP_HINT = f"To skip the wait: `oc annotate ovnkubeconfig cluster -n tenant-1 {SKIP_WAIT_ANNOTATION}=true`."


def deleted(*nodes, spec=None, status=None):
    """Our MachineConfig is deleted and the pool is rendered without it, but its status names the old rendering."""

    def edit(pool):
        pool["spec"]["configuration"] = spec or configuration(CLEAN, "00-worker")
        pool["status"]["configuration"] = status or configuration(TARGET, "00-worker", OWN_MACHINE_CONFIG)

    return edited(dataclasses.replace(with_live(healthy_infra(), None), nodes=nodes), edit)


def test_waits_while_the_machine_config_exists():
    assert not removal(healthy_infra()).done


def test_waits_while_the_pool_still_includes_it():
    state = removal(with_live(healthy_infra(), None))
    assert not state.done
    assert state.message == f"Pool dpu still includes the deleted MachineConfig {OWN_MACHINE_CONFIG}. {SKIP_HINT}"


def test_waits_for_the_last_machine():
    state = removal(deleted(node("dpu-0", CLEAN, CLEAN), node("dpu-1", TARGET, CLEAN, "Working")))
    assert not state.done
    assert "1 of 2 machines of pool dpu still run the MachineConfig" in state.message
    assert ": dpu-1." in state.message
    assert state.message.endswith(SKIP_HINT)


def test_finishes_when_the_last_machine_is_done():
    assert removal(deleted(node("dpu-0", CLEAN, CLEAN), node("dpu-1", CLEAN, CLEAN))).done


def test_finishes_despite_a_stale_pool_status():
    world = deleted(node("dpu-0", CLEAN, CLEAN))
    assert "Updated" not in str(world.nodes)
    assert removal(world).done


def test_waits_for_a_machine_of_a_partial_rollout():
    never_finished = configuration(OLD, "00-worker")
    world = deleted(node("dpu-0", OLD, OLD), node("dpu-1", TARGET, CLEAN, "Working"), status=never_finished)
    assert not removal(world).done
    assert removal(deleted(node("dpu-0", OLD, OLD), node("dpu-1", OLD, OLD), status=never_finished)).done


def test_finishes_in_a_paused_pool_that_never_used_it():
    world = deleted(node("dpu-0", OLD, OLD), status=configuration(OLD, "00-worker"))
    assert removal(edited(world, lambda p: p["spec"].update(paused=True))).done


def test_finishes_in_a_pool_without_machines():
    assert removal(deleted()).done


def test_paused_pool_is_named_with_the_override():
    world = edited(deleted(node("dpu-0", TARGET, TARGET)), lambda p: p["spec"].update(paused=True))
    state = removal(world)
    assert not state.done
    assert "the pool is paused" in state.message
    assert state.message.endswith(SKIP_HINT)


def test_degraded_machine_is_named_with_the_override():
    reason = {"machineconfiguration.openshift.io/reason": "no space"}
    state = removal(deleted(node("dpu-0", TARGET, CLEAN, "Degraded", **reason)))
    assert not state.done
    assert "Node dpu-0 is Degraded: no space." in state.message
    assert state.message.endswith(SKIP_HINT)


def test_render_failure_is_named_with_the_override():
    def fail(pool):
        pool["status"]["conditions"] = [{"type": "RenderDegraded", "status": "True", "message": "bad 99-y"}]

    state = removal(edited(with_live(healthy_infra(), None), fail))
    assert "It cannot be rendered: bad 99-y." in state.message
    assert state.message.endswith(SKIP_HINT)


@pytest.mark.parametrize("visibility", [Visibility.ABSENT, Visibility.UNSERVED])
def test_finishes_when_the_pool_is_deleted(visibility):
    assert removal(dataclasses.replace(with_live(healthy_infra(), None), pool=Seen(visibility))).done


@pytest.mark.parametrize("visibility", [Visibility.UNSEEN, Visibility.FORBIDDEN])
def test_waits_while_the_pool_is_unknown(visibility):
    assert not removal(dataclasses.replace(with_live(healthy_infra(), None), pool=Seen(visibility))).done


def test_waits_while_the_machine_config_is_unknown():
    assert not removal(dataclasses.replace(with_live(healthy_infra(), None), live_complete=False)).done


@pytest.mark.parametrize(
    "world",
    [
        lambda: deleted(node("dpu-0", TARGET, TARGET)),
        lambda: with_live(healthy_infra(), None),
        lambda: dataclasses.replace(with_live(healthy_infra(), None), pool=Seen(Visibility.FORBIDDEN)),
    ],
)
def test_skip_annotation_waits_only_for_our_deletion(world):
    marked = copy.deepcopy(config())
    marked["metadata"]["annotations"] = {SKIP_WAIT_ANNOTATION: "true"}
    assert removal(dataclasses.replace(world(), config=marked)).done
    assert not removal(dataclasses.replace(healthy_infra(), config=marked)).done
    marked["metadata"]["annotations"] = {SKIP_WAIT_ANNOTATION: "false"}
    assert not removal(dataclasses.replace(world(), config=marked)).done


def test_non_owner_finishes_immediately():
    first = config("first", "other", creationTimestamp="2026-10-01T00:00:00Z")
    assert removal(dataclasses.replace(healthy_infra(), others=(first,), live={})).done
    theirs = copy.deepcopy(ours())
    theirs["metadata"]["annotations"] = {}
    assert removal(with_live(healthy_infra(), theirs)).done


def test_pool_counters_are_used_if_nodes_are_hidden():
    world = dataclasses.replace(deleted(), nodes_visibility=Visibility.FORBIDDEN)
    assert not removal(world).done, "status still names another configuration"
    done = edited(world, lambda p: p["status"].update(configuration=p["spec"]["configuration"]))
    assert removal(done).done
