"""Server-side apply and deletion of a plan's steps, inputs before what uses them."""

import asyncio
import dataclasses
import logging
from collections.abc import Callable

from dpu_operator.kinds import DAEMON_SET, DISRUPTION_BUDGET, MACHINE_CONFIG, REPLICA_SET, SECRET, Obj
from dpu_operator.kube.client import ApiError, Cluster, ClusterError
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Apply, Step

logger = logging.getLogger(__name__)

WRITES_AT_ONCE = 5
"""Concurrent writes of one resource. Each needs a connection, which a watch reuses later."""
_USERS = (DAEMON_SET, MACHINE_CONFIG, DISRUPTION_BUDGET, REPLICA_SET)
"""What uses the other objects: written last, and not at all when one of its inputs could not be written."""


@dataclasses.dataclass(frozen=True, slots=True)
class Failure:
    """A step whose outcome is an error, or unknown (a timeout); the next observation tells which."""

    step: Step
    error: ClusterError

    @property
    def sentence(self) -> str:
        """What could not be written and why. An API server's message may quote the object: for a Secret it is left out."""
        if isinstance(self.error, ApiError):
            quiet = self.step.ref.kind == SECRET
            why = f"HTTP {self.error.status} {self.error.reason}" + ("" if quiet else f": {self.error.message}")
        else:
            why = str(self.error)
        done = "written" if isinstance(self.step, Apply) else "deleted"
        return f"{self.step.ref} could not be {done} ({why.rstrip('.')})."


class Executor:
    """Does the steps of one resource's plans.

    Args:
        cluster: the infra API server.
        wrote: told of each answer, before anybody else can know of it.
        outdated: whether the world behind a step has changed since it was planned; such a step is left to the next plan.

    """

    def __init__(
        self, cluster: Cluster, *, wrote: Callable[[Ref, Obj | None], None], outdated: Callable[[Step], bool]
    ) -> None:
        self._cluster = cluster
        self._wrote = wrote
        self._outdated = outdated
        self._places = asyncio.Semaphore(WRITES_AT_ONCE)

    async def execute(self, steps: tuple[Step, ...]) -> tuple[Failure, ...]:
        """Do the steps of one plan; those that do not depend on each other at once."""
        inputs = [step for step in steps if step.ref.kind not in _USERS]
        users = [step for step in steps if step.ref.kind in _USERS]
        for wave in (inputs, users):
            if failures := tuple(filter(None, await asyncio.gather(*map(self._do, wave)))):
                return failures
        return ()

    async def _do(self, step: Step) -> Failure | None:
        async with self._places:
            if self._outdated(step):
                return None
            try:
                if isinstance(step, Apply):
                    self._wrote(step.ref, await apply(step, self._cluster))
                else:
                    await _delete(step.ref, step.uid, self._cluster)
                    self._wrote(step.ref, None)
            except ClusterError as error:
                logger.warning("%s", Failure(step, error).sentence)
                return Failure(step, error)
        logger.info("%s: %s", step.ref, step.why)
        return None


async def apply(step: Apply, cluster: Cluster) -> Obj:
    """One server-side apply.

    Force is for fields of our own objects that somebody else took over. An object that we believe absent is applied
    without it: had somebody made it meanwhile, the API server answers 409 and it stays as it is.
    """
    if step.recreate:
        # Killed in between, the next plan finds it absent and makes it.
        await _delete(step.ref, step.uid, cluster)
        return await cluster.apply(step.ref, step.object, force=False)
    if step.drop_keys:
        fields = ("data",) if step.ref.kind == SECRET else ("data", "binaryData")
        nulls: Obj = {field: dict.fromkeys(step.drop_keys) for field in fields}
        await cluster.merge_patch(step.ref, {**nulls, "metadata": {"uid": step.uid}} if step.uid else nulls)
    obj = step.object
    if step.uid:
        obj = {**obj, "metadata": {**obj["metadata"], "uid": step.uid}}
    return await cluster.apply(step.ref, obj, force=step.replaces)


async def _delete(ref: Ref, uid: str, cluster: Cluster) -> None:
    try:
        await cluster.delete(ref, uid=uid)
    except ApiError as error:
        if error.status != 404:
            raise
