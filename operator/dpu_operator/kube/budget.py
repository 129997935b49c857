"""Limits on what one tenant's API server can make the operator read and hold.

All tenants share one process and one event loop. So each tenant's client has a `TenantBudget`, which checks every
response before it is parsed and every object before it is stored. The first violation exhausts the budget: all further
reads fail, and the owner closes the client and tries again later with a new one.
"""

import asyncio
import json
import sys
from collections.abc import Callable
from typing import NoReturn

from dpu_operator.kube.errors import Unreachable
from dpu_operator.kube.token_bucket import TokenBucket
from dpu_operator.model.kinds import Obj

MIB = 1024 * 1024

MEMORY = 32 * MIB
"""The default limit on the estimated memory of a tenant's stored objects. A Node takes about 6 KiB."""
MEMORY_VARIABLE = "TENANT_MEMORY_BUDGET_MIB"
"""The operator's environment variable that replaces the default."""
MEMORY_PER_HOST = 1 * MIB
"""Added for each host whose pods are watched. After a power failure, that is many hosts at once."""
OBJECTS = 25_000
"""Stored objects. Kubernetes supports 5,000 Nodes."""
PAGE = 100
"""Objects in one page of a list. A small page keeps each response far below MESSAGE_BYTES."""
MESSAGE_BYTES = 8 * MIB
"""One response or watch event. etcd limits an object to 1.5 MiB, and a page of Nodes has about 2 MiB."""
MESSAGE_MEMORY = 32 * MIB
"""The estimated memory of one parsed response or watch event. A list of `{}` needs 24 times its length."""
READ_BURST = 256 * MIB
"""Bytes that can be read at full speed. Listing 5,000 Nodes reads about 100 MiB."""
READ_RATE = 2 * MIB
"""Bytes per second after the burst. The heartbeats of 5,000 Nodes are a sixth of it."""
SMALLEST_READ = 16 * 1024
"""What a smaller response or event is charged, so that the rate also limits their number."""
EVENT_BURST = 1 * MIB
"""Bytes of watch events that are handled without a pause."""
EVENT_RATE = 4 * MIB
"""Bytes of watch events per second after that. It is above READ_RATE, so that a lasting flood is still reported."""

# CPython's average overhead for objects like a Node.
_BYTES_PER_VALUE = 45
_BYTES_PER_CONTAINER = 70


class OverBudget(Unreachable):
    """The tenant has exceeded its budget, so its response was discarded."""


class TenantBudget:
    """The budget of one client.

    Args:
        memory: the limit on the estimated memory of stored objects, in bytes.
        on_exceeded: called once, with the violation as a message without a full stop.

    """

    def __init__(self, memory: int = MEMORY, on_exceeded: Callable[[str], None] = lambda _: None) -> None:
        self._on_exceeded = on_exceeded
        self._violation = ""
        self._reads = TokenBucket(burst=READ_BURST, rate=READ_RATE)
        self._events = TokenBucket(burst=EVENT_BURST, rate=EVENT_RATE)
        self.stored = Pool(memory, self._exceed)
        """The objects that the watches hold."""
        self.loading = Pool(memory + MESSAGE_BYTES, self._exceed)
        """Incomplete responses and lists. A list is loaded while the objects that it replaces are still stored."""

    def admit(self, message: bytes, source: str) -> None:
        """Charge a complete response or watch event. Raise `OverBudget` if it must not be parsed."""
        self.check_length(len(message), source)
        if _parsed_size(message.decode(errors="replace")) > MESSAGE_MEMORY:
            self._exceed(f"A response for {source} would need more than {MESSAGE_MEMORY // MIB} MiB of memory")
        self._reads.charge(max(len(message), SMALLEST_READ))
        if self._reads.seconds_until():
            limit = f"{READ_RATE // MIB} MiB or {READ_RATE // SMALLEST_READ} changes per second"
            self._exceed(f"The tenant keeps sending more than {limit}, most recently for {source}")

    async def pause_after(self, event: bytes) -> None:
        """Slow a flood of watch events down. READ_BURST is sized for lists, and would let it occupy the event loop."""
        self._events.charge(max(len(event), SMALLEST_READ))
        if seconds := self._events.seconds_until():
            await asyncio.sleep(seconds)

    def check_length(self, length: int, source: str) -> None:
        """Raise `OverBudget` if a response or watch event, which may be incomplete, is too long."""
        if self._violation:
            raise OverBudget(self._violation, sent=True)
        if length > MESSAGE_BYTES:
            self._exceed(f"A response for {source} is larger than {MESSAGE_BYTES // MIB} MiB")

    def _exceed(self, violation: str) -> NoReturn:
        if not self._violation:
            self._violation = violation
            self._on_exceeded(violation)
        raise OverBudget(self._violation, sent=True)


class Pool:
    """A limit on memory and on the number of objects, which several watches, lists or responses share."""

    def __init__(self, memory: int, exceed: Callable[[str], NoReturn]) -> None:
        self._memory = memory
        self._exceed = exceed
        self.shares: set[Share] = set()

    def check(self) -> None:
        """Raise `OverBudget`, naming the largest share, if all shares together exceed a limit."""
        if sum(share.objects for share in self.shares) > OBJECTS:
            largest = max(self.shares, key=lambda share: share.objects)
            self._exceed(f"The tenant has more than {OBJECTS} objects that the operator reads, mostly {largest.source}")
        limit = self._memory + sum(share.extra_memory for share in self.shares)
        if sum(share.memory for share in self.shares) > limit:
            largest = max(self.shares, key=lambda share: share.memory)
            self._exceed(f"The tenant's objects need more than {limit // MIB} MiB of memory, mostly {largest.source}")


class Share:
    """The part of a memory pool that one watch, list or response uses. It must be closed.

    Args:
        pool: where it is counted.
        source: names the objects, for messages.
        extra_memory: enlarges the pool until the share is closed.

    """

    def __init__(self, pool: Pool, source: str, *, extra_memory: int = 0) -> None:
        self._pool = pool
        self.source = source
        self.extra_memory = extra_memory
        self.objects = 0
        self.memory = 0
        pool.shares.add(self)

    def resize(self, *, memory: int, objects: int = 0) -> None:
        """Set the current usage. Raise `OverBudget` if the pool has no room for it."""
        self.memory = memory
        self.objects = objects
        self._pool.check()

    def close(self) -> None:
        self._pool.shares.discard(self)


class Meter:
    """Charges one response, watch or list to a budget while it is read. It must be closed.

    Args:
        budget: None for a trusted cluster, for which nothing is checked.
        source: names what was requested, for messages.

    """

    def __init__(self, budget: TenantBudget | None, source: str) -> None:
        self._budget = budget
        self._source = source
        self._share = Share(budget.loading, source) if budget else None

    def buffer(self, length: int) -> None:
        """Record how many bytes of an incomplete response or watch event are buffered."""
        if self._budget and self._share:
            self._budget.check_length(length, self._source)
            self._share.resize(memory=length)

    def admit(self, message: bytes) -> None:
        """Charge a complete response or watch event. Raise `OverBudget` if it must not be parsed."""
        if self._budget:
            self._budget.admit(message, self._source)

    async def pause_after(self, event: bytes) -> None:
        """Wait until the next watch event may be read."""
        if self._budget:
            await self._budget.pause_after(event)

    def add_page(self, objects: list[Obj]) -> None:
        """Record one more page of an incomplete list."""
        if share := self._share:
            share.resize(memory=share.memory + estimate_memory(objects), objects=share.objects + len(objects))

    def close(self) -> None:
        if self._share:
            self._share.close()


def estimate_memory(objects: Obj | list[Obj]) -> int:
    """Estimate the memory of parsed JSON, in bytes. Serializing it is several times faster than walking it."""
    try:
        return _parsed_size(json.dumps(objects, ensure_ascii=False, separators=(",", ":"), check_circular=False))
    except RecursionError:
        return sys.maxsize


def _parsed_size(text: str) -> int:
    """Estimate the bytes that JSON takes once parsed. Separators inside strings count too, so it may be too high."""
    values = text.count(",") + text.count('":')
    containers = text.count("{") + text.count("[")
    # getsizeof, because one emoji makes every character of a string take four bytes.
    return sys.getsizeof(text) + values * _BYTES_PER_VALUE + containers * _BYTES_PER_CONTAINER
