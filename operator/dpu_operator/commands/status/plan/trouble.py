"""What keeps a whole tenant from being well: the first cause, in the words of its OVNKubeConfig.

The operator has judged it already, with all that it sees and a person at a terminal does not. So `status`, `explain`, `check` and the
page of `gather` repeat its sentence instead of finding one of their own.
"""

import datetime as dt
import functools
from collections.abc import Sequence
from dataclasses import dataclass

from dpu_operator.kinds import Obj
from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.fields import list_at, text_at
from dpu_operator.model.planned import Condition, Truth
from dpu_operator.plan.conditions.summary import WARNINGS, in_order, passes
from dpu_operator.reasons import Reason, known_reason

NO_OPERATOR = (
    "No operator is running in this cluster, so nothing follows the tenant, and what is said here may be old. "
    "Install one by OLM or by Helm, or see why its pod does not run."
)
_OF_SINGLE_DPUS = frozenset({
    Reason.UPDATING, Reason.NODE_DEGRADED, Reason.MACHINES_LEFT_OUT, Reason.POOL_PAUSED,
    Reason.ROLLING_OUT, Reason.OVN_KUBE_FAILING, Reason.DPU_AWAY, Reason.WAITING_FOR_HOST,
    Reason.WAITING_FOR_CLUSTER_MANAGER, Reason.WAITING_FOR_AGENT, Reason.WAITING_FOR_MAPPING, Reason.NO_POD_READY,
    Reason.SOME_PODS_NOT_READY, Reason.STARTING,
    Reason.NOT_MAPPED, Reason.TENANT_NODE_UNKNOWN, Reason.TENANT_NODE_NOT_LABELLED, Reason.TENANT_NODE_NEEDED, Reason.TENANT_NODE_LABEL_VALUE,
    Reason.TENANT_NODE_SHARED, Reason.MAC_ADDRESS_AMBIGUOUS, Reason.TENANT_NODE_CHANGED, Reason.DPU_LABEL_MISSING,
    Reason.DPU_LABEL_VALUE, Reason.NODE_VARIABLE_UNKNOWN, Reason.NODE_VARIABLE_REFUSED,
    Reason.NOT_REPORTED, Reason.STALE_REPORT, Reason.PROGRESSING, Reason.BLOCKED, Reason.REBOOT_REQUIRED, Reason.DEGRADED,
    Reason.GATE_MISSING, Reason.EVICTION_REFUSED, Reason.OTHER_HOSTS_AWAY, Reason.HOST_DRAINING, Reason.HOST_DRAINED,
    Reason.NETWORK_LOST, Reason.NO_VIRTUAL_FUNCTION, Reason.RECREATING_PODS, Reason.WAITING_FOR_DPU,
})  # fmt: skip
"""Each DPU shows by itself whether it is concerned."""
_UNDER_WAY = (Reason.HOST_DRAINING, Reason.HOST_DRAINED)
"""What conditions that are as they should be tell of hosts that take no pods meanwhile."""


@dataclass(frozen=True, slots=True)
class Trouble:
    """Why a tenant is not Ready: one word, and the sentences that say what is wrong and what to do."""

    reason: str
    message: str
    moves: bool = False
    """Whether it passes by itself."""
    of_single_dpus: bool = False
    condition: str = ""
    """The type of the condition that says so; '' where it is none."""

    @property
    def comes_first(self) -> bool:
        """Whether it explains a DPU that does not serve its host, whatever else is wrong with that DPU."""
        return not self.moves and self.reason not in (*WARNINGS, Reason.ROLLOUT_STOPPED)


def troubles(infra: InfraCluster) -> tuple[Trouble, ...]:
    """All that is wrong with a tenant by its conditions, the first cause first; none where it is Ready."""
    found = []
    if infra.operator_running is False:
        found.append(Trouble(Reason.NO_OPERATOR, NO_OPERATOR))
    said = list_at(infra.config, "status", "conditions")
    if not said and not found:
        waits = "The operator has not looked at this OVNKubeConfig yet. Wait a moment."
        found.append(Trouble(Reason.NOT_OBSERVED_YET, waits, moves=True))
    drains = [
        Trouble(reason, text_at(each, "message"), moves=True, of_single_dpus=True, condition=text_at(each, "type"))
        for each in said
        if (reason := text_at(each, "reason")) in _UNDER_WAY
    ]
    return (*found, *by_conditions(said, infra.now), *drains)


def by_conditions(said: Sequence[Obj], now: dt.datetime) -> tuple[Trouble, ...]:
    """What the conditions of a status tell, the first cause first."""
    words = {text_at(condition, "type"): text_at(condition, "reason") for condition in said}
    return tuple(
        Trouble(
            words[condition.type],  # perhaps one that only another release of the operator gives
            condition.message,
            # of another release's word nothing is known
            moves=passes(condition, said, now) and words[condition.type] == condition.reason,
            of_single_dpus=condition.reason in _OF_SINGLE_DPUS,
            condition=condition.type,
        )
        for condition in in_order([_told(condition) for condition in said], said, now)
    )


def reason_of(condition: Obj) -> Reason:
    """The reason of a condition, as far as this release knows it."""
    return _known(text_at(condition, "reason"))


_known = functools.lru_cache(maxsize=256)(known_reason)
"""The conditions of all tenants have the same few, and each is sought among more than a hundred."""


def _told(condition: Obj) -> Condition:
    status = text_at(condition, "status")
    return Condition(
        text_at(condition, "type"),
        Truth(status) if status in set(Truth) else Truth.UNKNOWN,
        reason_of(condition),
        text_at(condition, "message"),
    )
