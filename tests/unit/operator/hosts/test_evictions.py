"""A transition treats the responses to its evictions as `kubectl drain` does."""

import pytest

from dpu_operator.kube.errors import ApiError
from dpu_operator.model.kinds import DISRUPTION_BUDGET, NAMESPACE
from tests.unit.operator.hosts.hand_over_world import SHOP, pod
from tests.unit.operator.hosts.unprepared_clusters import obj


@pytest.mark.exhaustive
def test_terminating_namespace_is_waited_for(world, command):
    world.tenant.put(pod("web"))
    world.tenant.put(obj(NAMESPACE, SHOP, status={"phase": "Terminating"}))
    assert command.waits("hand-over").startswith("Waiting for pod shop/web to leave.")
    world.api.delete("v1/Pod", "web", SHOP)
    command.hand_over()


def test_blocking_budget_is_named(world, command):
    world.tenant.put(pod("web"))
    world.tenant.put(obj(DISRUPTION_BUDGET, "keep-one", SHOP, spec={"selector": {"matchLabels": {"app": "web"}}}))
    assert "budget keep-one needs 1 healthy pods" in command.waits("hand-over")


def test_eviction_respects_retry_after(world, command):
    attempts = []

    async def throttle(ref, uid):
        attempts.append(ref.name)
        raise ApiError(429, "TooManyRequests", "too many requests", retry_after=3600)

    world.tenant.put(pod("web"))
    world.tenant.evict = throttle
    assert "too many requests" in command.waits("hand-over")
    assert attempts == ["web"]


def test_owner_that_is_not_a_controller_recreates_nothing(world, command):
    owned = pod("web")
    owned["metadata"]["ownerReferences"] = [{"kind": "ConfigMap", "name": "settings"}]
    world.tenant.put(owned)
    assert "No controller would recreate pod shop/web" in command.hand_over(code=3).err
