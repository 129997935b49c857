"""Decides whether planned work may take another host of a tenant out of service.

| work on a host | may start if |
| --- | --- |
| any, if the host is out of service already | always |
| a drain or a hand-over | fewer than `limit` other hosts are unavailable, for any reason |
| a take-back | the same, or as the one host beyond the limit while no other host is on its way back |
| an update of its DPU's ovnkube | fewer than `limit` hosts were emptied within the last minutes |

A take-back may be the only way to repair a host. An update leaves running pods their traffic, and may be the repair of
the unavailable hosts, so it waits only for those that are about to return.

Hosts whose DPUs have the same fault do not count against each other until work on them begins. So a repair of the whole
fleet reaches `limit` hosts at a time, and the pods of the others keep what traffic they have.
"""

import itertools
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Self

from dpu_operator.model.prose import listed
from dpu_operator.model.service import EMPTYING, DpuService, Evidence, HostService, Services, Work

_DESCRIBED = 3


@dataclass(frozen=True)
class Budget:
    """How many hosts may be unavailable, and those that are, of all resources of the tenant."""

    limit: int
    unavailable: Services

    @classmethod
    def of(cls, services: Iterable[HostService], limit: int) -> Self:
        return cls(limit, {each.host: each for each in services if not each.is_available})

    def room(self, work: Work, host: str = "") -> int:
        """Return on how many hosts this work may start now, beginning with `host`."""
        if work is Work.UPDATE:
            return max(0, self.limit - len(self.expected_back))
        own = self.unavailable.get(host)
        if own is not None and own.is_out_of_service:
            return 1
        others = len(self.unavailable) - (own is not None)
        alike = self._faults[own.fault] - 1 if own is not None and own.fault else 0
        counted = others - alike
        if counted < self.limit:
            return self.limit - counted
        return 1 if work is Work.TAKE_BACK and self._has_spare_slot(counted) else 0

    @cached_property
    def _faults(self) -> Counter[Evidence | None]:
        return Counter(each.fault for each in self.unavailable.values() if not each.is_out_of_service)

    def _has_spare_slot(self, others: int) -> bool:
        emptied = [each for each in self.unavailable.values() if each.work in EMPTYING]
        if not all(each.has_failed for each in emptied):
            return False
        is_taken = others > self.limit and any(each.work is Work.TAKE_BACK for each in emptied)
        return not is_taken

    @property
    def expected_back(self) -> list[str]:
        return [each.host for each in self.unavailable.values() if each.expected_by]

    def with_work(self, host: str, work: Work, *, has_failed: bool = False) -> Self:
        """Return the budget after this work has started."""
        before = self.unavailable.get(host) or HostService(host, DpuService(Evidence.NODE_ONLY))
        started = before._replace(work=work, is_cordoned=True, has_failed=has_failed)
        return replace(self, unavailable={**self.unavailable, host: started})

    def describe(self, host: str) -> str:
        """Name the unavailable hosts other than `host`, with their causes."""
        others = (each for each in self.unavailable.values() if each.host != host)
        parts = [f"{each.host} ({each.cause})" for each in itertools.islice(others, _DESCRIBED)]
        if more := len(self.unavailable) - (host in self.unavailable) - len(parts):
            parts.append(f"{more} more")
        return listed(parts, len(parts))
