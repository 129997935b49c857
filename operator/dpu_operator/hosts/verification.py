"""Verifies each host of a rollout with real traffic, in the background, while the host is still cordoned."""

import asyncio
from collections.abc import Mapping

from dpu_operator.hosts.observer import Observer
from dpu_operator.hosts.plan import hand_over
from dpu_operator.hosts.plan.names import UNVERIFIED
from dpu_operator.hosts.plan.observation import Observation
from dpu_operator.hosts.transition import ERROR, REJECTED, HostFailure, Transition, patch_node
from dpu_operator.kube.concurrency import cancel_and_wait
from dpu_operator.kube.user_errors import ClusterUnreachableError, user_errors
from dpu_operator.model.checks import CheckLine, CheckResult
from dpu_operator.model.kinds import Obj
from dpu_operator.plan.nodes.host_label import FAILED_CHECKS
from dpu_shared.errors import UserError

_ADVICE = "The host stays cordoned. Fix the cause and run this again, add --no-verify to accept it, or take it back."


class Verifications:
    """The running verifications of one rollout."""

    def __init__(self, labels: Mapping[str, str]) -> None:
        self._labels = labels
        self._tasks: dict[str, asyncio.Task[list[CheckLine]]] = {}

    async def require(self, transition: Transition, clusters: Observer) -> None:
        """Record on the Node that the host must be verified, in case this command is interrupted before that."""
        await _patch(clusters, transition, {"metadata": {"annotations": {UNVERIFIED: ""}}})

    async def poll(self, transition: Transition, clusters: Observer, seen: Observation) -> None:
        """Start or check on a host's verification, and record its result on the Node.

        Raises:
            ClusterUnreachableError: the next call tries again.

        """
        task = self._tasks.get(transition.name)
        if task is None:
            task = self._tasks[transition.name] = asyncio.create_task(
                clusters.verify(seen, transition.name, self._labels)
            )
        if not task.done():
            transition.lines = [f"Verifying {transition.name} with real traffic."]
            return
        try:
            lines = task.result()
        except ClusterUnreachableError:
            del self._tasks[transition.name]
            raise
        except UserError as error:
            failure = HostFailure(ERROR, (f"error: {error.message}", error.hint, _ADVICE), cause=(error.message,))
            await _fail(clusters, transition, "it could not run", failure)
            return
        if checks := ", ".join(line.name for line in lines if line.result is CheckResult.FAILED):
            cause = tuple(_messages(lines, CheckResult.FAILED))
            await _fail(clusters, transition, checks, HostFailure(REJECTED, (*cause, _ADVICE), cause=cause))
            return
        transition.warnings = _messages(lines, CheckResult.WARNING)
        await _patch(clusters, transition, {"metadata": {"annotations": {UNVERIFIED: None, FAILED_CHECKS: None}}})

    async def cancel(self) -> None:
        """Stop the verifications, and wait until they have deleted their namespaces."""
        await cancel_and_wait(*self._tasks.values())


async def _fail(clusters: Observer, transition: Transition, checks: str, failure: HostFailure) -> None:
    """Fail a transition once its Node shows that. After a conflict, the next poll tries again."""
    if await _patch(clusters, transition, hand_over.failure_record(transition.host, checks)):
        transition.fail(failure)


async def _patch(clusters: Observer, transition: Transition, patch: Obj) -> bool:
    with user_errors(clusters.tenant.access, "change nodes", which="tenant"):
        return await patch_node(clusters.tenant, transition.name, patch)


def _messages(lines: list[CheckLine], result: CheckResult) -> list[str]:
    return [f"Check {line.name}: {line.message}" for line in lines if line.result is result]
