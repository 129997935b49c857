"""Applies and deletes a plan's objects, dependencies first."""

import asyncio
import dataclasses
import logging
from collections.abc import Callable

from dpu_operator.kube.client import ApiError, Cluster, ClusterError
from dpu_operator.model.kinds import DAEMON_SET, DISRUPTION_BUDGET, MACHINE_CONFIG, POD, REPLICA_SET, SECRET, Obj
from dpu_operator.model.objects import Ref
from dpu_operator.model.planned import Apply, Step

logger = logging.getLogger(__name__)

WRITES_AT_ONCE = 5
"""Concurrent writes of one resource. Each needs a connection, which a watch reuses later."""
_DEPENDENT_KINDS = (DAEMON_SET, MACHINE_CONFIG, DISRUPTION_BUDGET, REPLICA_SET, POD)
"""Kinds that depend on the other objects. They are written last, and skipped if an earlier write failed."""
_OWNER_REFERENCE_DENIED = "cannot set an ownerRef on a resource you can't delete"
"""From the admission plugin OwnerReferencesPermissionEnforcement. No other field distinguishes it from another 403."""
_NAME_DENIED = "The operator may write only objects with its own names"
"""From the chart's policies/admission.yaml. Only the policy of another release rejects one of our names."""


@dataclasses.dataclass(frozen=True, slots=True)
class FailedStep:
    """A step that failed, or timed out with an unknown result. The next observation shows which."""

    step: Step
    error: ClusterError

    @property
    def message(self) -> str:
        """The error message. For a Secret, the server's message is omitted, because it may quote the object."""
        if isinstance(self.error, ApiError):
            if self.error.status == 403 and _OWNER_REFERENCE_DENIED in self.error.message:
                return (
                    f"{self.step.ref} could not be written (HTTP 403 Forbidden), because restoring its owner reference "
                    "requires permission to delete it. Update ClusterRole dpu-network-operator-tenant: upgrade it with "
                    "Helm or OLM, or apply rbac/tenant-role.yaml from the chart of the operator's version."
                )
            if _NAME_DENIED in self.error.message:
                return (
                    f"ValidatingAdmissionPolicy dpu-network-operator is from another release, and rejects "
                    f"{self.step.ref}. The DPUs keep their pods. Apply policies/admission.yaml from the chart of the "
                    "operator's version."
                )
            is_secret = self.step.ref.kind == SECRET
            why = f"HTTP {self.error.status} {self.error.reason}" + ("" if is_secret else f": {self.error.message}")
        else:
            why = str(self.error)
        done = "written" if isinstance(self.step, Apply) else "deleted"
        return f"{self.step.ref} could not be {done} ({why.rstrip('.')})."


class Executor:
    """Executes the steps of one resource's plans.

    Args:
        cluster: the infra API server.
        wrote: called with the result of each write, as soon as it returns.
        outdated: returns whether a step's inputs have changed since it was planned. Such a step is skipped.

    """

    def __init__(
        self, cluster: Cluster, *, wrote: Callable[[Ref, Obj | None], None], outdated: Callable[[Step], bool]
    ) -> None:
        self._cluster = cluster
        self._wrote = wrote
        self._outdated = outdated
        self._slots = asyncio.Semaphore(WRITES_AT_ONCE)

    async def execute(self, steps: tuple[Step, ...]) -> tuple[FailedStep, ...]:
        """Execute the steps of one plan. Independent steps run concurrently."""
        inputs = [step for step in steps if step.ref.kind not in _DEPENDENT_KINDS]
        dependents = [step for step in steps if step.ref.kind in _DEPENDENT_KINDS]
        for wave in (inputs, dependents):
            if failures := tuple(filter(None, await asyncio.gather(*map(self._execute_step, wave)))):
                return failures
        return ()

    async def _execute_step(self, step: Step) -> FailedStep | None:
        async with self._slots:
            if self._outdated(step):
                return None
            try:
                if isinstance(step, Apply):
                    self._wrote(step.ref, await apply(step, self._cluster))
                else:
                    await _delete(step.ref, step.uid, self._cluster)
                    self._wrote(step.ref, None)
            except ClusterError as error:
                logger.warning("%s", FailedStep(step, error).message)
                return FailedStep(step, error)
        logger.info("%s: %s", step.ref, step.why)
        return None


async def apply(step: Apply, cluster: Cluster) -> Obj:
    """Write one object with server-side apply.

    Force is only used to take back fields of our own objects. An object that we believe to be absent is applied without
    force, so that if another actor has just created it, the server returns 409 and leaves it unchanged.
    """
    if step.recreate:
        # If the operator is killed after the deletion, the next plan creates the object.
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
