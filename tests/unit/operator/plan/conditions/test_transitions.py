"""Every condition can turn bad and then good again, through changes to the clusters alone."""

import copy
import dataclasses
import datetime as dt
from collections.abc import Callable

import pytest

from dpu_operator.model.clusters import Credential, Visibility
from dpu_operator.model.planned import Truth
from tests.unit.operator.example_world import GOOD, NAMESPACE, NOW, World, config_map, healthy
from tests.unit.operator.plan.conditions.condition_changes import (
    TRANSITIONS,
    broken,
    credential,
    first_node,
)

Break = Callable[[World], object]


def get_condition(world, kind):
    return next(c for c in world.plan().conditions if c.type == kind)


def test_in_a_healthy_world_every_condition_is_good():
    assert healthy().report() == GOOD


@pytest.mark.parametrize(
    ("kind", "status", "reason", "change"), TRANSITIONS, ids=lambda value: value if isinstance(value, str) else ""
)
def test_condition_fails_and_recovers(kind, status, reason, change):
    """The previous status stays in the resource throughout, and nothing stale is carried over from it."""
    world = healthy()
    server, tenant = world.server.clone(), world.tenant
    change(world)
    world.report()
    (found,) = (c for c in world.config["status"]["conditions"] if c["type"] == kind)
    assert (found["status"], found["reason"]) == (status, reason)
    world.server, world.tenant, world.infra_changes = server, tenant, {}
    assert world.report() == GOOD


@pytest.mark.parametrize("number", range(len(TRANSITIONS)))
def test_every_message_and_reason_is_well_formed(number):
    """Every condition, even a healthy one, has a bounded one-line message and a reason that the API accepts."""
    for c in broken(number).conditions:
        assert c.message.endswith((".", "…")), c
        assert c.message == " ".join(c.message.split()), c
        assert 0 < len(c.message) < 1024, c
        assert c.reason.isascii(), c
        assert c.reason.isalnum(), c
        assert c.reason[0].isalpha(), c


def test_each_type_is_evaluated_exactly_once():
    for number in range(len(TRANSITIONS)):
        assert sorted(c.type for c in broken(number).conditions) == sorted(GOOD)


def test_every_condition_has_a_failure_case():
    assert {kind for kind, *_ in TRANSITIONS} == set(GOOD)


def test_transient_reason_degrades_if_it_persists():
    world = healthy()
    world.daemon_set_controller(ready=2)
    assert world.report()["Degraded"] == "False"
    wake = world.plan().wake_at
    assert wake is not None
    assert wake > NOW
    for condition in world.config["status"]["conditions"]:
        condition["lastTransitionTime"] = "2026-05-20T11:00:00Z"
    assert world.report()["Degraded"] == "True"
    world.daemon_set_controller()
    assert world.report() == GOOD


def test_only_the_topology_in_the_status_affects_plans():
    """A status that was edited by hand changes no step."""
    world = healthy()
    world.server.remove(config_map("ovnkube-config"))
    steps = world.plan().steps
    world.report()
    status = copy.deepcopy(world.config["status"])
    for condition in status["conditions"]:
        condition |= {"status": "True", "reason": "Painted", "message": "All is well."}
    world.config["status"] = status | {"image": "painted", "tenantVersion": "9.9.9"}
    assert world.plan().steps == steps
    assert str(get_condition(world, "TenantObjectsSynced").status) == "False"


def test_status_names_at_most_twenty_unhealthy_dpus():
    world = healthy()
    assert (world.plan().counts.total, world.plan().counts.mapped, world.plan().counts.configured) == (3, 3, 3)
    first_node(world, **{"dpu.openshift.io/tenant-node": "", "dpu.openshift.io/agent-state": "Blocked"})
    counts = world.plan().counts
    assert (counts.total, counts.mapped, counts.configured, counts.unwell) == (3, 2, 2, {"dpu-0": "NotMapped"})
    template = world.live(world.nodes()[0])
    for number in range(30):
        node = copy.deepcopy(template)
        node["metadata"] |= {"name": f"more-{number}"}
        world.server.put(node)
    assert len(world.plan().counts.unwell) == 31
    world.report()
    assert len(world.config["status"]["dpus"]["unwell"]) == 20


def test_report_is_reread_before_it_counts_as_stale():
    """An unchanged report wakes no reconciler, and an alert fires for agents that are silent for five minutes."""
    world = healthy()
    first_node(world, **{"dpu.openshift.io/agent-time": "2026-05-20T11:59:30Z"})
    last_heard = world.plan().counts.last_heard
    assert last_heard is not None
    assert world.plan().wake_at == last_heard + dt.timedelta(minutes=4)
    world.infra_changes["now"] = late = last_heard + dt.timedelta(minutes=10)
    assert world.plan().wake_at == late + dt.timedelta(minutes=1), "it may report again"


def test_plan_wakes_when_time_will_change_a_condition():
    world = healthy()
    for ref in world.nodes():
        world.edit(ref, lambda node: node["metadata"]["annotations"].pop("dpu.openshift.io/agent-time"))
    assert world.plan().wake_at is None
    end = NOW + dt.timedelta(days=60)
    world.tenant = dataclasses.replace(
        world.tenant, credential=Credential(seen=Visibility.PRESENT, what="token", expires=end)
    )
    wake = world.plan().wake_at
    assert wake is not None
    assert NOW < wake < end
    world.infra_changes["now"] = wake
    assert get_condition(world, "TenantCredentialsValid").reason == "ExpiresSoon"
    assert world.plan().wake_at == end
    world.infra_changes["now"] = end
    assert get_condition(world, "TenantCredentialsValid").reason == "Expired"
    assert world.plan().wake_at is None


def test_messages_name_the_resources_namespace():
    world = healthy()
    credential(world, seen=Visibility.FORBIDDEN)
    assert f"Secret {NAMESPACE}/tenant-kubeconfig" in get_condition(world, "TenantCredentialsValid").message
    assert get_condition(world, "TenantCredentialsValid").status is Truth.FALSE
