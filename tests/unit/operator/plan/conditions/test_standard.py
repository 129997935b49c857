"""The conditions by which Flux evaluates a resource."""

import pytest

from dpu_operator.model.planned import Condition, Truth
from dpu_operator.model.reasons import Reason
from dpu_operator.plan.conditions.summary import standard


@pytest.mark.parametrize(
    ("degraded", "rollout", "expected"),
    [
        (Reason.HAND_OVER_INCOMPLETE, Reason.HANDING_OVER, "Reconciling"),
        (Reason.HAND_OVER_INCOMPLETE, Reason.HOST_MOVE_FAILED, "Stalled"),
        (Reason.LEASE_ENDED, Reason.HANDING_OVER, "Stalled"),
    ],
)
def test_new_host_without_a_network_does_not_stall_its_rollout(degraded, rollout, expected):
    conditions = (
        Condition("HostsRolledOut", Truth.FALSE, rollout, ""),
        Condition("Degraded", Truth.TRUE, degraded, ""),
    )
    assert [each.type for each in standard(conditions)] == [expected]
