"""The hand-over or take-back of one host: its checks, and one step for each observation.

The next step is planned from a fresh observation each time. The only state that outlives the command is on the host's
Node, so it can be interrupted at any point and resumes when it is run again.
"""

import enum
import time
from collections.abc import Collection, Sequence
from contextlib import nullcontext
from dataclasses import dataclass
from functools import partial

from dpu_operator.apply.eviction import EvictionState, evict
from dpu_operator.hosts.model import Readiness
from dpu_operator.hosts.mover import COMMAND, Mover
from dpu_operator.hosts.observer import Observer
from dpu_operator.hosts.plan import hand_over, steps, take_back
from dpu_operator.hosts.plan.checks import preflight
from dpu_operator.hosts.plan.checks.placement import Placement, is_accepted
from dpu_operator.hosts.plan.observation import Observation
from dpu_operator.hosts.plan.placement import replacements
from dpu_operator.hosts.plan.state import HostState
from dpu_operator.hosts.plan.steps import Action, Phase, Verify, Wait, pod_name, remaining
from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.kube.concurrency import map_concurrently
from dpu_operator.kube.user_errors import user_errors
from dpu_operator.model.checks import CheckLine, CheckResult
from dpu_operator.model.kinds import NODE, POD, Obj
from dpu_operator.model.objects import Ref, ref_of
from dpu_operator.model.shell import quoted
from dpu_operator.plan.nodes.host_label import EVICTED, MOVED_BY, HostProgress, is_in_transition
from dpu_shared.errors import UserError

ERROR, REJECTED, TIMED_OUT, INTERRUPTED = 1, 3, 4, 130
"""Exit codes."""
REPLACEMENT_TIMEOUT = 120.0
"""Seconds for which evicted workloads may stay Pending after their host is back."""
_SHOWN = 10
_FINISHED: dict[str | None, str] = {
    HostProgress.HANDING_OVER: HostProgress.HANDED_OVER,
    HostProgress.TAKING_BACK: HostProgress.TAKEN_BACK,
}
"""An earlier move may finish before a command's first write. That reverses nothing."""
"""Maximum number of node names in one message."""


class Status(enum.StrEnum):
    """How far this command has got with a host. The values appear in JSON."""

    NOT_STARTED = "NotStarted"
    IN_PROGRESS = "InProgress"
    DONE = "Done"
    FAILED = "Failed"


@dataclass(frozen=True, slots=True)
class HostFailure:
    """Why the command has given up on a host."""

    code: int
    lines: tuple[str, ...]
    by_check: bool = False
    """Whether a check failed, in which case the command has not changed the host."""
    cause: tuple[str, ...] = ()
    """`lines` without the advice that applies only to a command, if they have any."""

    @property
    def summary(self) -> str:
        return " ".join(self.cause or self.lines)


class Transition:
    """Moves one host to its DPU, or back to its own network if the observations have no infra cluster.

    Args:
        name: the host.
        seen: the first observation.
        verify: whether to verify a hand-over. If None, only a verification that an earlier command began is finished.
        mover: who moves the host.

    """

    host: HostState
    phases: Sequence[Phase]
    """The phases that remain."""

    def __init__(self, name: str, seen: Observation, *, verify: bool | None, mover: Mover = COMMAND) -> None:
        if name not in seen.nodes:
            raise _unknown_node(name, seen)
        self.name = name
        self.mover = mover
        self.verifies = seen.infra is not None and (seen.host(name).is_unverified if verify is None else verify)
        self.status = Status.NOT_STARTED
        self.lines: Sequence[str] = ()
        """What it is doing or waiting for, and its result once it has finished."""
        self.failure: HostFailure | None = None
        self.checks: list[CheckLine] = []
        self.warnings: list[str] = []
        """Shown with its result."""
        self._replacement_deadline: float | None = None
        self._retry_at = 0.0
        """The monotonic time before which no eviction is repeated, because of a Retry-After."""
        self._own_progress = (
            (HostProgress.HANDING_OVER, HostProgress.HANDED_OVER)
            if seen.infra
            else (HostProgress.TAKING_BACK, HostProgress.TAKEN_BACK)
        )
        self.plan(seen)
        self._initial_progress: str | None = self.host.progress
        """What the Node may show until this command has recorded its own direction."""

    @property
    def is_under_way(self) -> bool:
        """Whether the Node shows an unfinished transition in either direction, which may have left it no network."""
        return is_in_transition(self.host.node)

    @property
    def changes_host(self) -> bool:
        """Whether more than waiting remains."""
        return any(isinstance(each.step, Action) for each in self.phases)

    @property
    def awaits_verification(self) -> bool:
        return bool(self.phases) and isinstance(self.phases[0].step, Verify)

    def messages(self, result: CheckResult) -> tuple[str, ...]:
        """Return the messages of the last checks that had this result."""
        return tuple(each.message for each in self.checks if each.result is result)

    def plan(self, seen: Observation) -> None:
        """Update the host's state and its remaining phases.

        Raises:
            UserError: the tenant has no such node.

        """
        if self.name not in seen.pods:
            raise _unknown_node(self.name, seen)
        self.host = seen.host(self.name)
        if seen.infra is None:
            self.phases = remaining(take_back.phases(self.host))
        elif dpu := seen.dpus.get(self.name):
            self.phases = remaining(hand_over.phases(self.host, dpu, verify=self.verifies))
        else:
            wait = Wait(f"a DPU to be mapped to {self.name}", f"See NodesMapped of OVNKubeConfig {seen.infra.owner}.")
            self.phases = [Phase(f"Map a DPU to {self.name}", wait)]

    async def check(self, clusters: Observer, seen: Observation, placement: Placement) -> None:
        """Run the checks, and fail if one does. A host that needs no change is not checked."""
        dpu, readiness = seen.dpus.get(self.name), Readiness()
        if seen.infra is None:
            self.checks = await self.mover.compute(partial(preflight.before_take_back, self.host, placement))
        elif dpu and hand_over.is_complete(self.host):
            self.checks = []
        else:
            if dpu:
                dpu, readiness = await clusters.readiness(self.host, dpu, placement.inventory)
            checks = partial(preflight.before_hand_over, self.host, dpu, seen.plan, readiness, placement)
            self.checks = await self.mover.compute(checks)
        if failures := self.messages(CheckResult.FAILED):
            self.fail(HostFailure(REJECTED, failures, by_check=True))

    async def advance(self, api: Cluster) -> None:
        """Carry out the next step, if one remains."""
        if self.host.progress in self._own_progress:
            self._initial_progress = None
        elif self.host.progress not in (self._initial_progress, _FINISHED.get(self._initial_progress)):
            self.fail(HostFailure(REJECTED, ("Another command has reversed the direction, so this one stops.",)))
            return
        step = self.phases[0].step if self.phases else None
        if self.is_under_way and self._claim and not (isinstance(step, Action) and step.patch and not step.evict):
            step = Action(f"Take over {self.name} from the operator.", steps.node_patch(self.host))
        if isinstance(step, Wait):
            self.lines = [step.message]
        elif isinstance(step, Action):
            turn = nullcontext(None) if self.is_under_way else self.mover.turn(api, self.name)
            with user_errors(api.access, "change nodes and evict pods", which="tenant"):
                async with turn as wait:
                    if wait:
                        self.lines = [wait.message]
                    else:
                        await self._execute(api, step)

    @property
    def _claim(self) -> Obj:
        """The change of the Node's annotations that records who moves the host."""
        return {} if self.host.annotations.get(MOVED_BY, "") == self.mover.name else {MOVED_BY: self.mover.name or None}

    async def poll_replacements(self, clusters: Observer, accepted: Collection[str], *, others_return: bool) -> bool:
        """Return whether the evicted workloads have started again. Fail if one takes too long.

        Args:
            clusters: the tenant.
            accepted: the workloads that may stay Pending.
            others_return: whether other hosts are under way. The time counts only once they offer their room again.

        """
        if not self.host.evicted:
            return True
        found = replacements.pending(self.host, await clusters.inventory.read(partial=False))
        pending = {name: pod for name, pod in sorted(found.items()) if not is_accepted(name, accepted)}
        if not pending:
            with user_errors(clusters.tenant.access, "change nodes", which="tenant"):
                return await patch_node(
                    clusters.tenant, self.name, steps.node_patch(self.host, annotations={EVICTED: None})
                )
        details = {name: f"Pod {pod_name(pod)} is Pending. {steps.pod_status(pod)}" for name, pod in pending.items()}
        self.lines = [Wait(f"{name} to run again", detail).message for name, detail in details.items()]
        if others_return:
            return False
        self._replacement_deadline = self._replacement_deadline or time.monotonic() + REPLACEMENT_TIMEOUT
        if time.monotonic() >= self._replacement_deadline:
            lines = [f"{name} lacks a replica after its eviction. {detail}" for name, detail in details.items()]
            advice = f"Fix the cause and run this again, or add --allow-stranded {' '.join(map(quoted, pending))}."
            self.fail(HostFailure(REJECTED, (*lines, advice), cause=tuple(lines)))
        return False

    def finish(self, seen: Observation) -> None:
        dpu = seen.dpus.get(self.name)
        result = f"{dpu.name} provides the network of {self.name}." if dpu else f"{self.name} has its own network."
        if self.host.cordoned:
            uncordon = f"`kubectl uncordon {quoted(self.name)}`"
            result += f" It is still cordoned; {uncordon} in the tenant makes it schedulable."
        self.status, self.lines = Status.DONE, [*self.warnings, result]

    def fail(self, failure: HostFailure) -> None:
        self.status, self.failure, self.lines = Status.FAILED, failure, failure.lines

    async def _execute(self, api: Cluster, action: Action) -> None:
        if action.evict and time.monotonic() < self._retry_at:
            return
        if blocked := [line for pod in action.evict if (line := await self._evict(api, pod))]:
            self.lines = [*([] if action.patch else [action.message]), *blocked]
            return
        if action.apply:
            await api.apply(ref_of(action.apply), action.apply)
        if action.patch:
            metadata = action.patch["metadata"] | {"annotations": action.patch["metadata"]["annotations"] | self._claim}
            if not await patch_node(api, self.name, action.patch | {"metadata": metadata}):
                self.lines = ()
                return
            self._initial_progress = None
        self.lines = [action.message]

    async def _evict(self, api: Cluster, pod: Obj) -> str:
        """Evict a pod. Return a message if that has to be repeated."""
        meta = pod["metadata"]
        result = await evict(api, Ref(POD, meta["namespace"], meta["name"]), uid=meta["uid"])
        self._retry_at = max(self._retry_at, time.monotonic() + result.retry_after)
        subject = {
            EvictionState.LEAVING: f"pod {pod_name(pod)} to leave",
            EvictionState.BLOCKED: f"permission to evict pod {pod_name(pod)}",
        }.get(result.state)
        return Wait(subject, f"The tenant says{steps.quoted(result.message)}.").message if subject else ""


async def check_all(
    clusters: Observer, names: Sequence[str], *, verify: bool | None, accepted: Collection[str], mover: Mover = COMMAND
) -> list[Transition]:
    """Return the checked transitions of these hosts, in the order in which they start.

    Args:
        clusters: both clusters, or only the tenant for a take-back.
        names: the hosts.
        verify: as for `Transition`.
        accepted: the workloads that may be left without a node.
        mover: who moves the hosts.

    """
    seen = await clusters.observe(names)
    transitions = [Transition(name, seen, verify=verify, mover=mover) for name in names]
    moving = [each.name for each in transitions if each.changes_host]
    placement = Placement(seen, moving, await clusters.inventory.read(partial=True), accepted)
    await map_concurrently(lambda each: each.check(clusters, seen, placement), transitions)
    for each in transitions:
        if not (each.failure or each.phases or each.host.evicted):
            each.finish(seen)
    # A host that has moved but is not finished goes first: whatever is wrong with it may happen to the others too.
    return sorted(transitions, key=lambda each: each.changes_host)


def _unknown_node(name: str, seen: Observation) -> UserError:
    known = ", ".join(sorted(seen.nodes)[:_SHOWN])
    return UserError(f"The tenant has no node {name}.", f"Use the name of a Node, such as: {known}.")


async def patch_node(api: Cluster, node: str, patch: Obj) -> bool:
    """Patch a Node. Return False if it has changed or was deleted since it was observed."""
    try:
        await api.merge_patch(Ref(NODE, None, node), patch)
    except ApiError as error:
        if error.conflict or error.not_found:
            return False
        raise
    return True
