"""Tests for pacing a rollout: one DPU goes first, and others follow only while the updated ones serve their hosts."""

import copy
import dataclasses

import pytest

from dpu_operator.model.clusters import TenantKey, Visibility
from dpu_operator.model.pod_waits import StuckPod
from dpu_operator.plan.pods import serving
from tests.unit.exhaustive_cases import exhaustive_except
from tests.unit.operator.example_world import OPERAND
from tests.unit.operator.plan.pods.rollout_simulation import Fleet, condition, image

BROKEN = {
    "pod": "is not ready yet",
    "crash": "container ovnkube-controller exited with code 1",
    "flaps": "is not ready yet",
    "host": "its pod is ready, but its host {host} is not Ready in the tenant",
    "lease": "its pod is ready, but has not renewed its host's lease; its lease expired at",
}
"""The ways in which a release can fail, and the expected message for each."""


def strategy(fleet):
    found = fleet.world.live(OPERAND)["spec"]["updateStrategy"]
    return found["type"], found["rollingUpdate"]["maxUnavailable"]


def without_release_fields(fleet):
    """Return the DaemonSet without the fields that a new release changes."""
    live = copy.deepcopy(fleet.world.live(OPERAND))
    del live["spec"]["template"], live["status"]
    meta = live["metadata"]
    changing = (
        "dpu.openshift.io/content-hash",
        "dpu.openshift.io/image-origin",
        "deprecated.daemonset.template.generation",
    )
    meta["annotations"] = {k: v for k, v in meta["annotations"].items() if k not in changing}
    del meta["generation"], meta["resourceVersion"]
    return live


def finish(fleet, number=1):
    fleet.run(9000, until=lambda: len(fleet.on(number)) == len(fleet.dpus))
    assert len(fleet.on(number)) == len(fleet.dpus)
    plan = fleet.run(120)
    assert plan.steps == ()
    return plan


@pytest.mark.parametrize(
    ("allowed", "every", "counts_old"),
    exhaustive_except([(1, 5, True), (2, 5, False), (2, 35, True), (9, 5, True)], (2, 35, True)),
)
def test_one_dpu_goes_first_then_max_unavailable_applies(allowed, every, counts_old):
    fleet = Fleet(4, allowed, counts_old=counts_old)
    before = without_release_fields(fleet)
    fleet.release(1)

    def first_serves():
        unavailable = [dpu for dpu in fleet.dpus if dpu.ready_since(fleet.now) is None]
        served = any(dpu.image == image(1) and fleet.serves(dpu) for dpu in fleet.dpus)
        assert served or len(unavailable) <= 1
        return served

    fleet.run(600, until=first_serves, every=every)
    assert fleet.changed == fleet.on(1)
    assert len(fleet.changed) == 1
    fleet.most_away = 0
    assert condition(finish(fleet))[0] == "Ready"
    assert fleet.most_away == min(allowed, 3)
    assert len(fleet.changed) == 4, "no pod restarts for anything else"
    assert without_release_fields(fleet) == before


@pytest.mark.parametrize(
    ("breaks", "allowed", "every"),
    exhaustive_except(
        [("pod", 1, 5), ("crash", 2, 35), ("flaps", 1, 5), ("host", 2, 35), ("lease", 2, 5)],
        ("crash", 2, 35),
        ("host", 2, 35),
    ),
)
def test_broken_release_affects_one_dpu_and_names_it(breaks, allowed, every):
    fleet = Fleet(3, allowed, seed=allowed)
    fleet.release(1, breaks)
    plan = fleet.run(800, every=every)
    (taken,) = fleet.changed
    reason, message = condition(plan)
    host = taken.replace("dpu", "dpu-host")
    assert reason == "RolloutStopped"
    assert f"has stopped at 1 of 3 DPUs, since {taken} does not" in message
    assert host in message
    assert BROKEN[breaks].format(host=host) in message
    assert plan.steps == ()
    assert plan.counts.unwell == {taken: "OvnKubeNotReady"}
    assert condition(plan, "Available")[0] == "RolloutStopped"
    fleet.repair()
    assert condition(finish(fleet))[0] == "Ready"
    assert fleet.changed.count(taken) == 1


@pytest.mark.exhaustive
@pytest.mark.parametrize("counts_old", [True, False])
def test_fixed_release_resumes_and_bad_one_takes_one_more(
    counts_old,
):
    fleet = Fleet(3, 2, counts_old=counts_old)
    fleet.release(1, "crash")
    fleet.run(600)
    fleet.release(2, "host")
    fleet.run(800)
    assert len({*fleet.changed}) <= 2
    fleet.release(3)
    finish(fleet, 3)


@pytest.mark.parametrize(
    ("allowed", "breaks", "follow"),
    exhaustive_except([(1, "", 3), (3, "", 3), (1, "host", 1), (3, "host", 1)], (3, "", 3)),
)
def test_already_dead_dpus_neither_block_nor_mask_faults(allowed, breaks, follow):
    fleet = Fleet(5, allowed, seed=allowed)
    fleet.dpus[1].host_dead = True
    fleet.dpus[4].died = -3000
    fleet.run(5)
    fleet.release(1, breaks)
    fleet.run(1200, until=lambda: len(fleet.on(1)) == 4)
    assert len({*fleet.changed} - {"dpu-1"}) == follow


@pytest.mark.parametrize(("breaks", "updated"), exhaustive_except([("", 3), ("host", 2)], ("", 3)))
def test_dpu_that_waits_for_its_hand_over_neither_delays_nor_proves_a_rollout(breaks, updated):
    fleet = Fleet(3)
    fleet.dpus[1].own_network = True
    fleet.run(5)
    fleet.release(1, breaks)
    fleet.run(300)
    assert len(fleet.on(1)) == updated


@pytest.mark.exhaustive
def test_dpu_that_dies_after_serving_does_not_block():
    fleet = Fleet(4)
    fleet.release(1)
    fleet.run(600, until=lambda: len(fleet.changed) == 2)
    first = next(dpu for dpu in fleet.dpus if dpu.name == fleet.changed[0])
    first.died = fleet.now
    fleet.run(3000, until=lambda: len(fleet.on(1)) == 4)
    assert len(fleet.on(1)) == 4


@pytest.mark.parametrize("every", exhaustive_except([5, 65], 65))
def test_host_reboot_after_its_dpu_served_does_not_block(every):
    """This also applies if the operator observed the DPU serving only once."""
    fleet = Fleet(4)
    fleet.release(1)
    fleet.run(600, until=lambda: len(fleet.changed) == 2, every=every)
    first = next(dpu for dpu in fleet.dpus if dpu.name == fleet.changed[0])
    first.renewed, first.breaks = 0, "host"
    fleet.run(600, until=lambda: len(fleet.on(1)) == 4)
    assert len(fleet.on(1)) == 4


def test_rollout_pauses_if_the_operator_is_killed():
    fleet = Fleet(5, 3)
    fleet.release(1, "host")
    fleet.run(60)
    assert strategy(fleet) == ("OnDelete", 1)
    fleet.run(5000, every=10**9)
    assert len(fleet.changed) == 1


def test_rollout_stops_while_the_tenant_is_unreachable():
    fleet = Fleet(4, 3)
    fleet.release(1)
    fleet.run(30)
    link = fleet.world.tenant.link
    fleet.world.tenant = dataclasses.replace(fleet.world.tenant, link=type(link)())
    plan = fleet.run(600)
    assert len(fleet.changed) == 1
    reason, message = condition(plan)
    assert reason == "RolloutStopped"
    assert "is unknown because the tenant is unreachable" in message
    fleet.world.tenant = dataclasses.replace(fleet.world.tenant, link=link)
    finish(fleet)


def test_settings_change_is_paced_like_a_release():
    fleet = Fleet(4, 3)
    fleet.world.edit_tenant(
        TenantKey.OVNKUBE_CONFIG,
        lambda obj: obj["data"].update({"ovnkube.conf": obj["data"]["ovnkube.conf"].replace("1400", "1300")}),
    )
    fleet.run(60)
    assert len(fleet.changed) == 1
    assert strategy(fleet) == ("OnDelete", 1)


def test_lease_of_an_updated_dpu_is_read_at_once():
    fleet = Fleet(4)
    assert fleet.run(60).wanted_leases == ()
    fleet.release(1)
    fleet.run(300, until=lambda: bool(fleet.changed))
    (first,) = fleet.changed
    dpu = next(dpu for dpu in fleet.dpus if dpu.name == first)
    dpu.breaks = "lease"
    plan = fleet.run(80)
    assert plan.wanted_leases == (dpu.host,)
    dpu.breaks = ""
    finish(fleet)
    assert fleet.run(60).wanted_leases == ()


def test_joining_dpu_is_not_a_rollout():
    fleet = Fleet(4, 3)
    fleet.release(1)
    finish(fleet)
    fleet.world.daemon_set_controller(wanted=4, updated=3, ready=3)
    assert fleet.world.plan().steps == ()


def test_forbidden_pods_fall_back_to_one_at_a_time():
    fleet = Fleet(4, 3)
    fleet.release(1)
    fleet.run(30)
    assert strategy(fleet) == ("OnDelete", 1)
    fleet.world.infra_changes["pods_visibility"] = Visibility.UNSEEN
    assert fleet.world.plan().steps == ()
    fleet.world.infra_changes |= {"pods": (), "pods_visibility": Visibility.FORBIDDEN}
    fleet.world.converge()
    assert strategy(fleet) == ("RollingUpdate", 1)


@pytest.mark.parametrize("text", ["", "{", "[]", "3", '{"since": 3, "unwell": 4}', '{"unwell": [3, {}]}'])
def test_corrupt_rollout_notes_are_ignored(text):
    notes = serving.notes_of({"metadata": {"annotations": {serving.NOTES_ANNOTATION: text}}})
    assert notes in (None, serving.Notes())
    again = serving.Notes("2026-05-20T12:00:00Z", frozenset({"dpu-1", "dpu-0"}))
    assert serving.notes_of({"metadata": {"annotations": {serving.NOTES_ANNOTATION: again.text}}}) == again


def stick_pods(fleet, dpus):
    hosts = [dpu.host for dpu in fleet.dpus if dpu.name in dpus]
    pods = (StuckPod(host, "shop", name, name, lacks_default_network=True) for host in hosts for name in ("web", "db"))
    fleet.world.tenant = dataclasses.replace(fleet.world.tenant, stuck_pods=tuple(pods))


@pytest.mark.parametrize("remedy", ["pods start", "next release"])
def test_stuck_pods_of_an_earlier_batch_stop_the_rollout(remedy):
    fleet = Fleet(3)
    fleet.release(1)
    fleet.run(600, until=lambda: len(fleet.changed) == 2)
    first = fleet.changed[0]
    stick_pods(fleet, [first])
    reason, message = condition(fleet.run(150))
    assert reason == "RolloutStopped"
    assert f"at 2 of 3 DPUs, since {first} does" in message
    assert "does not connect the new pods" in message
    assert fleet.world.plan().counts.unwell == {first: "PodsStuck"}
    if remedy == "pods start":
        stick_pods(fleet, [])
        finish(fleet)
    else:
        fleet.release(2)
        finish(fleet, 2)


def test_hosts_that_were_stuck_before_do_not_stop_the_rollout():
    fleet = Fleet(3)
    stick_pods(fleet, fleet.on(0))
    fleet.release(1)
    assert condition(finish(fleet))[0] == "Ready"
