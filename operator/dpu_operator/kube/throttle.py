"""Limits on the writes into infra and on the planning time that one OVNKubeConfig can cause.

A tenant can change its objects as often as it likes. Each change would be a write to infra's etcd and a plan in the
event loop that all tenants share. After a burst, the resource's next reconcile is delayed until it has paid for both.
Nothing is lost: a reconcile always writes the newest state.
"""

import json

from dpu_operator.kube.token_bucket import TokenBucket
from dpu_operator.model.kinds import Obj

WRITE_BURST = 16 * 1024 * 1024
"""Bytes that can be written at full speed. A new resource writes less than 1 % of it."""
WRITE_RATE = 32 * 1024
"""Bytes per second after the burst."""
SMALLEST_WRITE = 4 * 1024
"""What a smaller write is charged, so that the rate also limits their number."""
WRITE_RESERVE = 4 * 1024 * 1024
"""A resource counts as throttled below this balance, while it can still afford to report that."""
PLANNING_BURST = 5.0
"""Seconds of planning at full speed."""
PLANNING_SHARE = 0.2
"""The share of the time that one resource may spend planning after the burst."""


class Throttle:
    """Tracks how many bytes one resource may still write, and how much time it may still spend planning."""

    def __init__(self) -> None:
        self._writes = TokenBucket(burst=WRITE_BURST + WRITE_RESERVE, rate=WRITE_RATE)
        self._planning = TokenBucket(burst=PLANNING_BURST, rate=PLANNING_SHARE)

    def charge_write(self, body: Obj) -> None:
        """Charge a write, whether or not it succeeds."""
        self._writes.charge(max(len(json.dumps(body)), SMALLEST_WRITE))

    def charge_planning(self, seconds: float) -> None:
        self._planning.charge(seconds)

    @property
    def throttled_for(self) -> float:
        """The seconds until the resource no longer counts as throttled, if it writes nothing more."""
        return self._writes.seconds_until(WRITE_RESERVE)

    @property
    def delay(self) -> float:
        """The seconds that the next reconcile must wait."""
        return max(self._writes.seconds_until(), self._planning.seconds_until())
