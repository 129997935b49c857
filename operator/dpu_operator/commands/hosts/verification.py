"""Verifies each host of a rollout with real traffic, in the background, before the host counts as done."""

import asyncio

from dpu_operator.commands.common.infra_cluster import user_errors
from dpu_operator.commands.hosts.observer import Observer
from dpu_operator.commands.hosts.plan.names import UNVERIFIED
from dpu_operator.commands.hosts.plan.observation import Observation
from dpu_operator.commands.hosts.transition import REJECTED, Failure, Transition
from dpu_operator.commands.hosts.verify.diagnosis import Line, Outcome
from dpu_operator.kinds import NODE
from dpu_operator.model.fields import map_at
from dpu_operator.model.objects import Ref


def is_unverified(transition: Transition) -> bool:
    return UNVERIFIED in map_at(transition.host.node, "metadata", "annotations")


class Verifications:
    """The running verifications of one rollout."""

    def __init__(self) -> None:
        self._tasks: dict[str, asyncio.Task[list[Line]]] = {}

    async def require(self, transition: Transition, clusters: Observer) -> None:
        """Record on the Node that the host must be verified, in case this command is interrupted before that."""
        await _mark(clusters, transition.name, "")

    async def poll(self, transition: Transition, clusters: Observer, seen: Observation) -> list[str] | None:
        """Start or check on a host's verification. Return its warnings once it has passed, otherwise None.

        A failed check fails the transition.

        Raises:
            UserError: the verification could not be carried out. The next call starts it again.

        """
        task = self._tasks.get(transition.name)
        if task is None:
            task = self._tasks[transition.name] = asyncio.create_task(_verify(clusters, seen, transition.name))
        if not task.done():
            transition.lines = [f"Verifying {transition.name} with real traffic."]
            return None
        lines = self._tasks.pop(transition.name).result()
        if failures := _messages(lines, Outcome.FAILED):
            advice = "The host is handed over. Fix the cause and run this again, or take the host back."
            transition.fail(Failure(REJECTED, (*failures, advice)))
            return None
        return _messages(lines, Outcome.WARNING)

    async def cancel(self) -> None:
        """Stop the verifications, and wait until they have deleted their namespaces."""
        for task in self._tasks.values():
            task.cancel()
        await asyncio.gather(*self._tasks.values(), return_exceptions=True)


async def _verify(clusters: Observer, seen: Observation, host: str) -> list[Line]:
    lines = await clusters.verify(seen, host)
    if not _messages(lines, Outcome.FAILED):
        await _mark(clusters, host, None)
    return lines


async def _mark(clusters: Observer, host: str, value: str | None) -> None:
    with user_errors(clusters.tenant.access, "change nodes", which="tenant"):
        await clusters.tenant.merge_patch(Ref(NODE, None, host), {"metadata": {"annotations": {UNVERIFIED: value}}})


def _messages(lines: list[Line], outcome: Outcome) -> list[str]:
    return [f"Check {line.check}: {line.message}" for line in lines if line.outcome is outcome]
