"""Sets the Upgradeable condition, which keeps OLM from upgrading the operator during a rollout to the DPUs.

A new version may change the DPUs again, so they would be drained and rebooted twice. A stuck rollout does not block the
upgrade, because the new version may be the fix.
"""

import asyncio
import contextlib
import datetime as dt
import logging
from collections.abc import Callable, Mapping

from dpu_operator.kube.client import Cluster, ClusterError
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Condition, Truth
from dpu_operator.model.prose import listed
from dpu_operator.model.reasons import Reason
from dpu_operator.report.metrics import Record

logger = logging.getLogger(__name__)

ROLLOUTS = frozenset(
    {
        ("MachineConfigApplied", Reason.WAITING_FOR_RENDER),
        ("MachineConfigApplied", Reason.UPDATING),
        ("OvnKubeReady", Reason.ROLLING_OUT),
    }
)
"""The conditions and reasons that indicate a running or imminent rollout."""
FIRST = 60.0
"""Seconds to wait for the first plan after startup. There may be no OVNKubeConfig at all."""
AGAIN = 30.0
"""Seconds until a failed write is retried. OLM may grant the permission after the operator has started."""


def evaluate(records: Mapping[str, Record]) -> Condition | None:
    """Return the Upgradeable condition, or None while some resource has no plan yet."""
    plans = {name: record.plan for name, record in sorted(records.items())}
    busy = [
        name for name, plan in plans.items() if plan and any((c.type, c.reason) in ROLLOUTS for c in plan.conditions)
    ]
    if busy:
        message = f"The DPUs of {listed(busy)} are being updated. Wait until that finishes, or they may reboot twice."
        return Condition("Upgradeable", Truth.FALSE, Reason.ROLLOUT_UNDER_WAY, message)
    if None in plans.values():
        return None
    return Condition("Upgradeable", Truth.TRUE, Reason.NO_ROLLOUT, "No rollout to DPUs is under way.")


class Upgradeable:
    """Maintains the condition in the OperatorCondition `ref`, which OLM creates. `news` signals changed records."""

    def __init__(
        self,
        cluster: Cluster,
        ref: Ref,
        records: Callable[[], Mapping[str, Record]],
        *,
        news: asyncio.Event,
        clock: Callable[[], dt.datetime],
    ) -> None:
        self._cluster = cluster
        self._ref = ref
        self._records = records
        self._news = news
        self._clock = clock
        self._written: Condition | None = None
        self._since = ""

    async def run(self) -> None:
        """Update the condition until cancelled."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(FIRST):
                await self._news.wait()
        while True:
            self._news.clear()
            condition = evaluate(self._records())
            if condition in (None, self._written) or await self._wrote(condition):
                await self._news.wait()
            else:
                await asyncio.sleep(AGAIN)

    async def _wrote(self, condition: Condition) -> bool:
        if self._written is None or self._written.status is not condition.status:
            self._since = self._clock().strftime("%Y-%m-%dT%H:%M:%SZ")
        entry = {
            "type": condition.type,
            "status": str(condition.status),
            "reason": condition.reason,
            "message": condition.message,
            "lastTransitionTime": self._since,
        }
        try:
            await self._cluster.merge_patch(self._ref, {"spec": {"conditions": [entry]}})
        except ClusterError as error:
            logger.warning("%s cannot be written, so OLM may upgrade at any time: %s. Retrying.", self._ref, error)
            return False
        self._written = condition
        logger.info("Upgradeable=%s %s: %s", condition.status, condition.reason, condition.message)
        return True
