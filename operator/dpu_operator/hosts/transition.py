"""The hand-over or take-back of one host: its checks, and one step for each observation.

The next step is planned from a fresh observation each time. All state that matters is on the host's Node, so a command
or the operator can be stopped at any point, and either of them can continue.
"""

import asyncio
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import TypeVar

from dpu_operator.apply.eviction import Eviction, EvictionState, evict
from dpu_operator.hosts.model import Readiness
from dpu_operator.hosts.observer import Observer
from dpu_operator.hosts.plan import hand_over, steps, take_back
from dpu_operator.hosts.plan.checks import preflight
from dpu_operator.hosts.plan.checks.placement import Placement, is_accepted, remedy_for_pending
from dpu_operator.hosts.plan.host_state import HostState
from dpu_operator.hosts.plan.observation import Observation
from dpu_operator.hosts.plan.placement import replacements
from dpu_operator.hosts.plan.refused_evictions import RefusedEvictions
from dpu_operator.hosts.plan.schedule import recorded_time
from dpu_operator.hosts.plan.status_report import MESSAGE_LIMIT
from dpu_operator.hosts.plan.steps import Action, Phase, Step, Verify, Wait, pod_name, remaining
from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.kube.concurrency import cancel_and_wait, map_concurrently
from dpu_operator.kube.user_errors import ClusterUnreachableError, LoginError, user_errors
from dpu_operator.model.checks import CheckLine, CheckResult
from dpu_operator.model.fields import text_at
from dpu_operator.model.hosts_settings import HostsSettings
from dpu_operator.model.kinds import NODE, POD, Obj
from dpu_operator.model.objects import Ref, ref_of
from dpu_operator.plan.nodes.host_label import (
    ATTEMPT,
    EVICTED,
    FAILED_CHECKS,
    FAILURE,
    MOVED_BY,
    PROGRESS,
    SINCE,
    UNVERIFIED,
    WARNINGS,
    is_in_transition,
)
from dpu_shared.errors import UserError
from dpu_shared.safe_text import bounded

# Exit codes.
ERROR = 1
REJECTED = 3
TIMED_OUT = 4
INTERRUPTED = 130

REPLACEMENT_TIMEOUT = 120.0
"""Seconds for which evicted workloads may stay Pending after the last host is back."""
_SHOWN = 10
"""The most node names in one message, and the most warnings on one Node."""
_ADVICE = "The host stays cordoned. Fix the cause and run this again, add --no-verify to accept it, or take it back."
_Result = TypeVar("_Result")


@dataclass(frozen=True, slots=True)
class HostFailure:
    """Why a host has failed."""

    code: int
    lines: tuple[str, ...]
    by_check: bool = False
    """Whether a check failed, in which case the host was not changed."""
    cause: tuple[str, ...] = ()
    """`lines` without the advice that applies only to a command, if they have any."""
    error: UserError | None = field(default=None, compare=False)
    """The exception behind the failure, for `--debug`."""

    @property
    def summary(self) -> str:
        return bounded(" ".join(self.cause or self.lines), MESSAGE_LIMIT)


class Transition:
    """Moves one host to its DPU, or back to its own network if the observations have no infra cluster.

    Args:
        name: the host.
        seen: the first observation.
        settings: those of `spec.hosts`, or the options of a command. They may be replaced at any time.
        owner: the OVNKubeConfig for which the operator moves the host. Empty for a command.

    """

    host: HostState
    phases: Sequence[Phase]
    """The phases that remain."""

    def __init__(self, name: str, seen: Observation, settings: HostsSettings, owner: str = "") -> None:
        self.name = name
        self.settings = settings
        self._owner = owner
        self.lines: Sequence[str] = ()
        """What it is doing or waiting for."""
        self.failure: HostFailure | None = None
        self.checks: list[CheckLine] = []
        self.warnings: list[str] = []
        """Those of its verification and its steps."""
        self.written: set[str] = set()
        """The annotations that it has written to the Node."""
        self._verification: asyncio.Task[list[CheckLine]] | None = None
        self._retry_at = 0.0
        """The monotonic time before which no eviction is repeated, because of a Retry-After."""
        self._refused = RefusedEvictions((), seen.now)
        self._is_drain_blocked = False
        self.plan(seen)

    @property
    def is_under_way(self) -> bool:
        """Whether the Node shows an unfinished transition in either direction, which may have left it no network."""
        return is_in_transition(self.host.node)

    @property
    def changes_host(self) -> bool:
        """Whether more than waiting remains."""
        return any(isinstance(each.step, Action) for each in self.phases)

    @property
    def next_step(self) -> Step | None:
        return self.phases[0].step if self.phases else None

    @property
    def needs_administrator(self) -> bool:
        """Whether the next step is known not to end on its own."""
        step = self.next_step
        if isinstance(step, Action) and step.evict:
            return self._is_drain_blocked
        return isinstance(step, Wait) and step.needs_administrator

    def messages(self, result: CheckResult) -> tuple[str, ...]:
        """Return the messages of the last checks that had this result."""
        return tuple(each.message for each in self.checks if each.result is result)

    def plan(self, seen: Observation) -> None:
        """Update the host's state and its remaining phases.

        Raises:
            UserError: the tenant has no such node.

        """
        if self.name not in seen.pods:
            known = ", ".join(sorted(seen.nodes)[:_SHOWN])
            raise UserError(f"The tenant has no node {self.name}.", f"Use the name of a Node, such as: {known}.")
        self._seen = seen
        self.host = seen.host(self.name)
        verify = self.host.is_unverified if self.settings.verify is None else self.settings.verify
        self._verifies = verify and seen.infra is not None
        if seen.infra is None:
            self.phases = remaining(take_back.phases(self.host))
        elif dpu := seen.dpus.get(self.name):
            record = seen.services.get(self.name)
            phases = hand_over.phases(self.host, dpu, record, verify=verify, unprepared=self._unprepared())
            self.phases = remaining(phases)
        else:
            wait = Wait(f"a DPU to be mapped to {self.name}", f"See NodesMapped of OVNKubeConfig {seen.infra.owner}.")
            self.phases = [Phase(f"Map a DPU to {self.name}", wait)]

    def _unprepared(self) -> Iterator[Wait]:
        for each in preflight.preparation(self.host, self._seen.dpus[self.name], self._seen.plan):
            yield Wait(f"{self.name} to be prepared", each.message)

    async def check(self, clusters: Observer, placement: Placement) -> None:
        """Run the checks, and fail if one does. A host that needs no change is not checked."""
        seen = self._seen
        dpu = self._seen.dpus.get(self.name)
        readiness = Readiness()
        if seen.infra is None:
            self.checks = await _compute(seen, partial(preflight.before_take_back, self.host, placement))
        elif dpu and self.host.is_handed_over:
            self.checks = []
        else:
            if dpu:
                dpu, readiness = await clusters.readiness(self.host, dpu, placement.inventory)
            checks = partial(preflight.before_hand_over, self.host, dpu, seen.plan, readiness, placement)
            self.checks = await _compute(seen, checks)
        if failures := self.messages(CheckResult.FAILED):
            self.fail(HostFailure(REJECTED, failures, by_check=True))

    async def passes_checks(self, clusters: Observer) -> bool:
        """Run the checks just before the start, and return whether none fails or is pending."""
        inventory = await clusters.inventory.read(partial=False)
        # In a large tenant the forecast takes seconds, so it is left out until the host no longer has to wait.
        was_waiting = bool(self.messages(CheckResult.PENDING))
        forecasts = ([], [self.name]) if was_waiting else ([self.name],)
        for hosts in forecasts:
            forecast = partial(Placement, self._seen, hosts, inventory, self.settings.allow_stranded)
            await self.check(clusters, await _compute(self._seen, forecast))
            if self.failure or self.messages(CheckResult.PENDING):
                self.lines = self.failure.lines if self.failure else self.messages(CheckResult.PENDING)
                return False
        return True

    async def advance(self, clusters: Observer, *, others_return: bool = False) -> bool:
        """Carry out the next step. Return whether the host is finished, and the workloads that it has lost run again.

        Args:
            clusters: both clusters.
            others_return: whether other hosts are under way. Pending workloads may be waiting for their room.

        """
        step = self.next_step
        api = clusters.tenant
        try:
            with user_errors(api.access, "change nodes and evict pods", which="tenant"):
                if self._needs_claim() and not (isinstance(step, Action) and step.begins):
                    self.lines = ()
                    await self.record(api, self._claim())
                elif isinstance(step, Action):
                    await self._execute(clusters, step)
                elif isinstance(step, Wait):
                    self.lines = [step.message]
                elif isinstance(step, Verify):
                    await self._verify(clusters)
                else:
                    return await self._replacements_run(clusters, others_return=others_return)
        except UserError as error:
            self.report(error)
        return False

    def report(self, error: UserError) -> None:
        """Wait for a cluster that is unreachable, and fail for any other error."""
        if isinstance(error, ClusterUnreachableError):
            subject = "you to log in again in another terminal" if isinstance(error, LoginError) else "the API server"
            self.lines = [Wait(subject, error.message).message]
        else:
            self.fail(HostFailure(ERROR, (f"error: {error.message}", error.hint), cause=(error.message,), error=error))

    def fail(self, failure: HostFailure) -> None:
        self.failure = failure
        self.lines = failure.lines

    async def record(self, api: Cluster, annotations: Obj, patch: Obj | None = None) -> bool:
        """Annotate the Node, alone or as part of a patch. Return False if it has changed since it was observed."""
        patch = patch or steps.node_patch(self.host)
        annotations = annotations | patch["metadata"]["annotations"]
        if PROGRESS in annotations:
            annotations[SINCE] = self._seen.now.isoformat()
        try:
            metadata = patch["metadata"] | {"annotations": annotations}
            await api.merge_patch(Ref(NODE, None, self.name), patch | {"metadata": metadata})
        except ApiError as error:
            if error.conflict or error.not_found:
                return False
            raise
        self.written.update(annotations)
        return True

    async def aclose(self) -> None:
        """Stop the verification, and wait until it has deleted its namespace."""
        task = self._verification
        self._verification = None
        await cancel_and_wait(task)

    def _needs_claim(self) -> bool:
        """Return whether the Node does not show this attempt yet. Each run of a command is a new one."""
        notes = self.host.annotations
        if self._owner:
            return (notes.get(MOVED_BY), notes.get(ATTEMPT)) != (self._owner, str(self.settings.attempt))
        has_state = self.is_under_way or self.host.evicted or (self._verifies and self.phases)
        return bool(has_state) and (MOVED_BY in notes or SINCE not in self.written)

    def _claim(self) -> Obj:
        """Return the annotations that record who moves the host, and since when."""
        claim = {MOVED_BY: self._owner or None, ATTEMPT: str(self.settings.attempt) if self._owner else None}
        claim |= {SINCE: self._seen.now.isoformat(), FAILURE: None, FAILED_CHECKS: None}
        return claim | ({UNVERIFIED: ""} if self._verifies and self.phases else {})

    def _with_warnings(self, warnings: Sequence[str], *, keep: bool = True) -> Obj:
        """Return the annotation that keeps warnings for the status. A command prints them instead."""
        earlier = text_at(self.host.annotations, WARNINGS).splitlines() if keep else []
        lines = list(dict.fromkeys([*earlier, *(bounded(each, MESSAGE_LIMIT) for each in warnings)]))
        return {WARNINGS: "\n".join(lines[-_SHOWN:]) if lines and self._owner else None}

    async def _execute(self, clusters: Observer, action: Action) -> None:
        api = clusters.tenant
        if action.evict and time.monotonic() < self._retry_at:
            return
        if waits := await self._evict_all(clusters, action.evict):
            shows_action = not (action.patch or self._is_drain_blocked)
            self.lines = [action.message, *waits] if shows_action else waits
            return
        if action.apply:
            await api.apply(ref_of(action.apply), action.apply)
        if action.patch and not await self._patch(api, action):
            self.lines = ()
            return
        self.warnings += action.warnings
        self.lines = [action.message]

    async def _patch(self, api: Cluster, action: Action) -> bool:
        annotations = self._with_warnings(action.warnings) if action.warnings else {}
        if action.begins:
            annotations = self._claim() | self._with_warnings(self.messages(CheckResult.WARNING), keep=False)
        try:
            return await self.record(api, annotations | (action.optional or {}), action.patch)
        except ApiError as error:
            if not action.optional or error.status not in (403, 422):
                raise
        return await self.record(api, annotations, action.patch)

    async def _evict_all(self, clusters: Observer, pods: Sequence[Obj]) -> list[str]:
        """Evict the pods. Return why that has to be repeated; what an administrator has to do comes first."""
        now = self._seen.now
        results = [(pod, await self._evict(clusters.tenant, pod)) for pod in pods]
        refused = tuple(pod for pod, result in results if result.state is EvictionState.BLOCKED)
        self._refused = self._refused.after(refused, now)
        blockers = []
        if self._refused.is_lasting(now):
            blockers = self._refused.blockers(await clusters.inventory.read(partial=True), now)
        self._is_drain_blocked = bool(blockers)
        waits = [_eviction_wait(pod, result) for pod, result in results]
        return [*blockers, *filter(None, waits)]

    async def _evict(self, api: Cluster, pod: Obj) -> Eviction:
        meta = pod["metadata"]
        result = await evict(api, Ref(POD, meta["namespace"], meta["name"]), uid=meta["uid"])
        self._retry_at = max(self._retry_at, time.monotonic() + result.retry_after)
        return result

    async def _verify(self, clusters: Observer) -> None:
        """Start or poll the verification, which runs in the background, and record its result on the Node."""
        if self._verification is None:
            labels = self.settings.verification_labels
            self._verification = asyncio.create_task(clusters.verify(self._seen, self.name, labels))
        if not self._verification.done():
            self.lines = [f"Verifying {self.name} with real traffic."]
            return
        try:
            lines = self._verification.result()
        except ClusterUnreachableError:
            self._verification = None  # an outage proves nothing about the host, so the next step starts again
            raise
        except UserError as error:
            cause = (error.message, error.hint)
            failure = HostFailure(ERROR, (f"error: {error.message}", error.hint, _ADVICE), cause=cause, error=error)
            await self._record_failed_verification(clusters.tenant, failure, "it could not run")
            return

        self.warnings = list(_messages(lines, CheckResult.WARNING))
        if checks := ", ".join(line.name for line in lines if line.result is CheckResult.FAILED):
            failed = _messages(lines, CheckResult.FAILED)
            failure = HostFailure(REJECTED, (*failed, _ADVICE), cause=failed)
            await self._record_failed_verification(clusters.tenant, failure, checks)
            return
        passed = self._with_warnings(self.warnings) | {UNVERIFIED: None}
        # After a conflict the finished task stays, so that the next step records the same result.
        if await self.record(clusters.tenant, passed):
            self._verification = None

    async def _record_failed_verification(self, api: Cluster, failure: HostFailure, checks: str) -> None:
        if await self.record(api, {FAILURE: failure.summary}, hand_over.failure_record(self.host, checks)):
            self._verification = None
            self.fail(failure)

    async def _replacements_run(self, clusters: Observer, *, others_return: bool) -> bool:
        """Return whether the evicted workloads have started again. Fail if one takes too long."""
        if not self.host.evicted:
            return True
        found = replacements.pending(self.host, await clusters.inventory.read(partial=False))
        accepted = self.settings.allow_stranded
        pending = {name: pod for name, pod in sorted(found.items()) if not is_accepted(name, accepted)}
        if not pending:
            return await self.record(clusters.tenant, {EVICTED: None, FAILURE: None})
        details = {name: f"Pod {pod_name(pod)} is Pending. {steps.pod_status(pod)}" for name, pod in pending.items()}
        self.lines = [Wait(f"{name} to run again", detail).message for name, detail in details.items()]
        returns = (recorded_time(node) for node in self._seen.nodes.values() if not is_in_transition(node))
        last_return = max(filter(None, returns), default=self._seen.now)
        if not others_return and (self._seen.now - last_return).total_seconds() >= REPLACEMENT_TIMEOUT:
            lines = [f"{name} lacks a replica after its eviction. {detail}" for name, detail in details.items()]
            self.fail(HostFailure(REJECTED, (*lines, remedy_for_pending(self.host, pending))))
        return False


async def check_all(
    clusters: Observer, seen: Observation, names: Sequence[str], settings: HostsSettings, moving: Sequence[str] = ()
) -> list[Transition]:
    """Return the checked transitions of these hosts. The forecast is for them and for those in `moving`, together."""
    transitions = [Transition(name, seen, settings) for name in names]
    moving = list(dict.fromkeys([*moving, *(each.name for each in transitions if each.changes_host)]))
    inventory = await clusters.inventory.read(partial=True)
    placement = await _compute(seen, partial(Placement, seen, moving, inventory, settings.allow_stranded))
    await map_concurrently(lambda each: each.check(clusters, placement), transitions)
    return transitions


async def _compute(seen: Observation, function: Callable[[], _Result]) -> _Result:
    """Call a pure function that can take seconds. In the operator, all tenants share the event loop."""
    return await asyncio.to_thread(function) if seen.by_operator else function()


def _eviction_wait(pod: Obj, result: Eviction) -> str:
    """Return a message if the eviction has to be repeated."""
    subject = {
        EvictionState.LEAVING: f"pod {pod_name(pod)} to leave",
        EvictionState.BLOCKED: f"permission to evict pod {pod_name(pod)}",
    }.get(result.state)
    return Wait(subject, f"The tenant says{steps.quoted(result.message)}.").message if subject else ""


def _messages(lines: list[CheckLine], result: CheckResult) -> tuple[str, ...]:
    return tuple(f"Check {line.name}: {line.message}" for line in lines if line.result is result)
