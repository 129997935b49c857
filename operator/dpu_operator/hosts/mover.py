"""What differs between a command and the operator when they move hosts."""

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import TypeVar

from dpu_operator.hosts.plan.steps import Wait
from dpu_operator.kube.client import Cluster
from dpu_operator.model.kinds import Obj

Result = TypeVar("Result")


class Mover:
    """A command. It moves any host that it is given, and takes over from the operator."""

    name = ""
    """The value of the annotation `MOVED_BY` on the hosts that it moves."""

    def may_move(self, node: Obj) -> bool:
        """Return whether to start or continue the transition of this Node."""
        del node
        return True

    @asynccontextmanager
    async def turn(self, tenant: Cluster, host: str) -> AsyncIterator[Wait | None]:
        """Guard the step that cordons a host. Yield what to wait for instead, if anything."""
        del tenant, host
        yield None

    async def compute(self, function: Callable[[], Result]) -> Result:
        """Call a pure function that can take seconds in a large tenant."""
        return function()


COMMAND = Mover()
