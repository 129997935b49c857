"""Moves the hosts of `spec.hosts`, beside the reconcile loop of their OVNKubeConfig.

Each reconcile offers its snapshot. The worker starts a session for each direction that has hosts to move, so that a
stuck hand-over never holds up a take-back. A session can be cancelled at any point: the next one continues from the
state of the Nodes.
"""

import asyncio
import logging
import time
from collections.abc import Callable, Sequence
from contextlib import aclosing
from dataclasses import dataclass, field
from functools import partial
from typing import Protocol

from dpu_operator.apply.drain_worker import DrainSlots
from dpu_operator.hosts import session
from dpu_operator.hosts.observer import Observer
from dpu_operator.hosts.plan import agenda, survey
from dpu_operator.hosts.plan.agenda import Agenda, Stop
from dpu_operator.hosts.plan.names import MANAGER
from dpu_operator.hosts.plan.settings import HostsSettings
from dpu_operator.hosts.plan.survey import Direction
from dpu_operator.hosts.session import OperatorMover, OperatorsInfra
from dpu_operator.hosts.transition import TIMED_OUT, Status, Transition
from dpu_operator.kube.access import Access
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.concurrency import cancel_and_wait
from dpu_operator.model.clusters import InfraCluster, LinkState, TenantCluster, TenantKey, Visibility
from dpu_operator.model.kinds import Obj
from dpu_operator.model.planned import Condition, HostsReport, Truth
from dpu_operator.plan.cluster_identity import verified
from dpu_operator.plan.delivery.conflict import conflict
from dpu_shared.errors import UserError

logger = logging.getLogger(__name__)

FIRST_RETRY, LONGEST_RETRY = 2.0, 120.0
"""Seconds until a session is repeated for the same hosts. Each one lists the tenant's workloads."""
MESSAGE_INTERVAL = 2.0
"""The least seconds between two updates of the hosts' messages, each of which writes the status."""


class WorkerContext(Protocol):
    """The state that the controller shares with the workers of all resources."""

    drain_slots: DrainSlots

    def tenant_client(
        self, access: Access, on_over_budget: Callable[[str], None] = ..., *, manager: str = ...
    ) -> Cluster:
        """Return a new client for a tenant's API server, with its own budget."""


@dataclass(slots=True)
class _Lane:
    """The sessions of one direction."""

    task: asyncio.Task[None] | None = None
    hosts: tuple[str, ...] = ()
    """Those of the last session."""
    sessions: int = 0
    """How many have ended for these hosts."""
    failures: int = 0
    """How many sessions in a row have ended with a problem."""
    retry_at: float = 0.0
    problem: str = ""
    messages: dict[str, str] = field(default_factory=dict)
    messages_at: float = 0.0
    statuses: dict[str, Status] = field(default_factory=dict)


class HostsWorker:
    """Runs the sessions of one resource, and calls `on_change` when there is something new to report or to start."""

    def __init__(self, controller: WorkerContext, infra: OperatorsInfra, *, on_change: Callable[[], None]) -> None:
        self._controller = controller
        self._infra = infra
        self._on_change = on_change
        self._lanes = {direction: _Lane() for direction in Direction}
        self._inputs: tuple[HostsSettings, str] | None = None
        self._stops: dict[Direction, Stop] | None = None
        self._notes: list[Condition] = []
        self._closed = False

    def is_needed(self, config: Obj) -> bool:
        """Return whether `offer` has anything to do for this resource."""
        return not self._closed and (agenda.is_used(config) or self._inputs is not None)

    def offer(self, infra: InfraCluster, tenant: TenantCluster, access: Access | None) -> HostsReport | None:
        """Start or cancel sessions as the snapshot requires, and return the progress."""
        settings = HostsSettings.from_spec(infra.spec)
        known = Stop.from_status(infra.config) if self._stops is None else self._stops.values()
        stops = self._stops = {stop.direction: stop for stop in known if stop.attempt == settings.attempt}
        self._restart_on_change((settings, access.fingerprint if access else ""))
        if (why := _why_unknown(infra, tenant)) or access is None:
            return agenda.unknown(infra.config, stops.values(), why or "the tenant's kubeconfig can't be used")
        found = survey.survey(infra, tenant)
        for direction in stops.keys() - {move.direction for move in found.moves}:
            del stops[direction]
        rules, keys = survey.rules_of(infra, tenant), tuple(filter(partial(_is_read, tenant), TenantKey))
        for direction, lane in self._lanes.items():
            if self._is_due(lane, Agenda(settings, found, stops).hosts(direction)):
                mover = OperatorMover(rules, direction, self._controller.drain_slots[access.host])
                work = self._work(lane, mover, access, namespace=infra.spec["tenantNamespace"], keys=keys)
                lane.task = asyncio.create_task(work, name=f"{direction.verb} of hosts")
                lane.task.add_done_callback(partial(self._ended, lane))
        if "hosts" not in infra.spec and not found.moves:
            self._inputs = None
            return None
        # A first problem is often a cache that has not seen the preparation or the admission yet.
        problems = {
            direction: lane.problem for direction, lane in self._lanes.items() if lane.problem and lane.failures > 1
        }
        messages = {host: text for lane in self._lanes.values() for host, text in lane.messages.items()}
        return Agenda(settings, found, stops, problems, messages).report()

    @property
    def retry_in(self) -> float | None:
        """The seconds until another offer may start a session, or None."""
        waiting = (lane.retry_at for lane in self._lanes.values() if lane.hosts and lane.task is None)
        moment = min(waiting, default=None)
        return None if moment is None else max(moment - time.monotonic(), 1.0)

    def take_notes(self) -> list[Condition]:
        """Return the starts and ends of hosts since the last call, for Events."""
        notes, self._notes = self._notes, []
        return notes

    async def close(self) -> None:
        """Cancel, and start no more sessions."""
        self._closed = True
        await self.cancel()

    async def cancel(self) -> None:
        await cancel_and_wait(*(lane.task for lane in self._lanes.values()))
        self._inputs, self._lanes = None, {direction: _Lane() for direction in Direction}

    def _restart_on_change(self, inputs: tuple[HostsSettings, str]) -> None:
        """Cancel the sessions if the settings or the kubeconfig have changed."""
        if inputs != self._inputs:
            self._inputs = inputs
            for lane in self._lanes.values():
                lane.hosts, lane.problem = (), ""
                if lane.task and not lane.task.cancelling():
                    lane.task.cancel()

    @staticmethod
    def _is_due(lane: _Lane, hosts: tuple[str, ...]) -> bool:
        """Return whether to start a session for these hosts now, and record that."""
        if lane.task:
            return False
        if hosts != lane.hosts:
            lane.hosts, lane.sessions, lane.failures, lane.problem = hosts, 0, 0, ""
            return bool(hosts)
        return bool(hosts) and time.monotonic() >= lane.retry_at

    async def _work(
        self, lane: _Lane, mover: OperatorMover, access: Access, *, namespace: str, keys: Sequence[TenantKey]
    ) -> None:
        def over_budget(violation: str) -> None:
            lane.problem = f"{violation}. Raise TENANT_MEMORY_BUDGET_MIB, or use `dpu-operator hosts` instead."
            if lane.task:
                lane.task.cancel()

        tenant = self._controller.tenant_client(access, over_budget, manager=MANAGER)
        infra = self._infra if mover.direction is Direction.HAND_OVER else None
        try:
            async with aclosing(Observer(tenant, infra, namespace=namespace, keys=keys)) as clusters:
                await session.run(clusters, lane.hosts, mover, partial(self._record, lane, mover))
        except UserError as error:
            lane.problem = error.message
        except Exception as error:
            logger.exception("The %s of hosts failed. Retrying. Please report this bug.", mover.direction.verb)
            lane.problem = f"The operator hit a bug ({type(error).__name__}). Its log has the traceback."

    def _ended(self, lane: _Lane, _task: asyncio.Task[None]) -> None:
        lane.task, lane.messages, lane.statuses = None, {}, {}
        lane.retry_at = time.monotonic() + min(FIRST_RETRY * 2 ** min(lane.sessions, 10), LONGEST_RETRY)
        lane.sessions, lane.failures = lane.sessions + 1, lane.failures + 1 if lane.problem else 0
        self._on_change()

    def _record(self, lane: _Lane, mover: OperatorMover, transitions: Sequence[Transition]) -> None:
        """Take over the state of a session after one of its steps."""
        begun = (each for each in transitions if each.is_under_way or each.status is not Status.IN_PROGRESS)
        changed = [each for each in begun if each.status is not lane.statuses.get(each.name, Status.NOT_STARTED)]
        for each in changed:
            lane.statuses[each.name] = each.status
            self._note(each, mover)
        refused = (f"{each.name}: {each.failure.summary}" for each in transitions if each.failure and not _stops(each))
        # The last session's problem stays until this one gets further, or the condition would flap with each retry.
        got_further = any(
            each.is_under_way or (each.lines and each.status is not Status.FAILED) for each in transitions
        )
        problem = next(refused, "" if got_further else lane.problem)
        messages = {each.name: " ".join(each.lines) for each in transitions if each.lines and not each.failure}
        is_due = messages != lane.messages and time.monotonic() >= lane.messages_at + MESSAGE_INTERVAL
        if changed or is_due or problem != lane.problem:
            lane.problem, lane.messages, lane.messages_at = problem, messages, time.monotonic()
            self._on_change()

    def _note(self, transition: Transition, mover: OperatorMover) -> None:
        name, direction = transition.name, mover.direction
        if failure := transition.failure:
            logger.warning("%s: %s", name, failure.summary)
            if _stops(transition) and self._stops is not None:
                self._stops.setdefault(direction, Stop(name, direction, mover.settings.attempt, failure.summary))
            return
        done = transition.status is Status.DONE
        message = " ".join(transition.lines) if done else f"The {direction.verb} of {name} is in progress."
        logger.info("%s", message)
        self._notes.append(Condition(agenda.TYPE, Truth.FALSE, agenda.MOVING[direction], message))


def _stops(transition: Transition) -> bool:
    """Return whether a failure needs an administrator's decision. A refusal before any change is merely retried."""
    failure = transition.failure
    if failure is None or failure.by_check:
        return False
    return transition.is_under_way or bool(transition.host.evicted) or failure.code == TIMED_OUT


def _is_read(tenant: TenantCluster, key: TenantKey) -> bool:
    return tenant.seen(key).visibility not in (Visibility.UNSEEN, Visibility.FORBIDDEN)


def _why_unknown(infra: InfraCluster, tenant: TenantCluster) -> str:
    if conflict(infra):
        return "another OVNKubeConfig has this pool or namespace"
    if verified(tenant, infra) is not tenant:
        return "the kubeconfig is not known to belong to this tenant"
    if tenant.link.state is not LinkState.UP:
        return "the tenant's API server does not respond, or rejects the operator"
    if tenant.nodes_visibility is not Visibility.PRESENT or infra.nodes_visibility is not Visibility.PRESENT:
        return "the Nodes have not been read"
    return ""
