"""Drains hosts before their DPUs go down, and gives them back. It runs beside the reconcile loop: an eviction may be refused for an hour."""

import asyncio
import logging
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import dataclass
from typing import TYPE_CHECKING

from dpu_operator.kinds import NODE, NODE_MAINTENANCE, POD, Obj
from dpu_operator.kube.client import ApiError, Cluster, ClusterError
from dpu_operator.model.fields import dig, name_of
from dpu_operator.model.objects import CORDONED
from dpu_operator.model.planned import Apply, Delete, Evict, HostStep, NodeNote, Patch
from dpu_operator.observe.scope import host_pod, node_maintenance, tenant_node
from dpu_operator.plan.maintenance import steps as planned
from dpu_operator.plan.maintenance.cases import is_held
from dpu_operator.plan.maintenance.pods import to_go

if TYPE_CHECKING:
    from dpu_operator.model.objects import Ref

logger = logging.getLogger(__name__)

AT_ONCE = 10
"""Requests that run at a time: a host may have 250 pods."""
AGAIN = 5.0
"""Seconds until what was refused is tried again, as `kubectl drain` does."""
SETTLING = 0.5
"""Seconds for the watches to tell what has changed, where a step came too late."""
LATE = "late"
"""What a step came to that was planned for another state of the world."""
FAILED = "failed"
"""What a step with a DPU came to that was not done, which the log says."""
TRIES, PAUSE = 10, 1.0
"""How often hosts are tried to be given back, and the seconds between: another operator may have to let go of them first."""


@dataclass(frozen=True, slots=True)
class _Outcome:
    """What became of a step."""

    why: str = ""
    """Why it was not done: LATE, FAILED, or the words of the tenant."""
    subject: str = ""
    """The pod (its uid) or the tenant node that the tenant's words are about."""
    forbidden: bool = False
    """Whether the tenant lacks a right of ours, or somebody there forbids just this."""


Turns = defaultdict[str, asyncio.Lock]
"""By tenant: whose turn it is to take a host. Two OVNKubeConfigs with DPUs of one tenant plan without each other."""


class DrainWorker:
    """Does the steps of one plan, each once. Then the clusters are looked at again, and what is left is planned anew.

    Args:
        infra: the infra API server.
        turns: shared with the workers of the other OVNKubeConfigs.
        on_change: called when steps have been done, and when those that failed are due again.
        say: posts what is to be said on a Node of the tenant.
        wrote: notes the answer to a Patch (None: the object is gone by it), or else the next plan might be made without it.

    """

    def __init__(
        self,
        infra: Cluster,
        turns: Turns,
        *,
        on_change: Callable[[], None],
        say: Callable[[NodeNote, Cluster], Awaitable[None]],
        wrote: Callable[[Patch, Obj | None], None],
    ) -> None:
        self._infra = infra
        self._turns = turns
        self._say = say
        self._wrote = wrote
        self._on_change = on_change
        self._task: asyncio.Task[None] | None = None
        self._closed = False
        self._done: dict[tuple[Ref, str], float] = {}
        """What was done of late and why, and when, in the loop's time."""
        self.refusals: Mapping[str, str] = {}
        """By uid of a pod or name of a node: why the tenant's API server has refused the last step with it."""
        self.forbidden: frozenset[str] = frozenset()
        """Those of them that were forbidden: the rights that were there before may be gone."""

    def offer(self, steps: Iterable[HostStep], tenant: Cluster | None) -> None:
        """Do these now, unless others are still being done: then they are planned again after those.

        Args:
            steps: of one plan.
            tenant: its API server; without it what is to be done there is left.

        """
        steps = tuple(steps)
        if steps and self._task is None and not self._closed:
            self._task = asyncio.create_task(self._work(steps, tenant), name="hosts of DPUs")
        elif not steps:
            self.refusals, self.forbidden = {}, frozenset()

    async def _work(self, steps: tuple[HostStep, ...], tenant: Cluster | None) -> None:
        places = asyncio.Semaphore(AT_ONCE)

        async def in_turn(step: HostStep) -> _Outcome:
            async with places:
                return await self._do(step, tenant)

        now = asyncio.get_running_loop().time()
        self._done = {what: at for what, at in self._done.items() if at + AGAIN > now}
        try:
            if any((step.ref, step.why) in self._done for step in steps):
                await asyncio.sleep(AGAIN)  # somebody undoes it as soon as it is done
            results = await asyncio.gather(*(in_turn(step) for step in steps))
            self._done |= {(step.ref, step.why): now for step, each in zip(steps, results, strict=True) if not each.why}
            refused = {each.subject: each.why for each in results if each.subject}
            news, self.refusals = refused != self.refusals, refused
            self.forbidden = frozenset(each.subject for each in results if each.forbidden)
            if refused and news:
                self._on_change()  # what is said of it; the steps that it plans wait for this task's end
            if refused or any(each.why is FAILED for each in results):
                await asyncio.sleep(AGAIN)
            elif any(each.why is LATE for each in results):
                await asyncio.sleep(SETTLING)
        finally:
            self._task = None
        self._on_change()

    async def _do(self, step: HostStep, tenant: Cluster | None) -> _Outcome:
        in_tenant = not isinstance(step, Patch) or step.in_tenant
        cluster = tenant if in_tenant else self._infra
        if cluster is None:
            return _Outcome(LATE)
        if isinstance(step, Patch) and step.empty_host and (obstacle := await _not_empty(step, tenant)):
            return obstacle
        try:
            async with (
                self._turns[cluster.access.host] if isinstance(step, Patch) and step.most_held else nullcontext()
            ):
                if (
                    isinstance(step, Patch)
                    and step.most_held
                    and await _held_besides(step.ref.name, cluster) >= step.most_held
                ):
                    return _Outcome(LATE)
                answer = await _send(step, cluster)
        except ClusterError as error:
            return _not_done(step, error, _subject(step) if in_tenant else "")
        logger.info("%s%s: %s %s", step.ref, " in the tenant" if in_tenant else "", _done(step), step.why)
        if isinstance(step, Patch) and answer is not None:
            meta = answer["metadata"]
            self._wrote(step, None if meta.get("deletionTimestamp") and not meta.get("finalizers") else answer)
        if isinstance(step, Patch) and step.note:
            await self._say(step.note, cluster)
        return _Outcome()

    async def close(self) -> None:
        """Cancel, and accept no more offers."""
        self._closed = True
        await self.cancel()

    async def cancel(self) -> None:
        """Stop at once. The next plan continues from the state of the clusters."""
        task = self._task
        if task is not None:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)
            self._task = None


async def _held_besides(host: str, tenant: Cluster) -> int:
    """How many other nodes are cordoned for their DPUs now. A tenant may have a thousand that are not: they stay where they are."""
    nodes, _ = await tenant.list(NODE, fields=CORDONED, keep=tenant_node)
    return sum(is_held(node) and name_of(node) != host for node in nodes)


async def _not_empty(step: Patch, tenant: Cluster | None) -> _Outcome | None:
    """What keeps a DPU from being let go; None where its host is empty."""
    try:
        return None if tenant and await is_empty(step.empty_host, tenant) else _Outcome(LATE)
    except ClusterError as error:
        return _not_done(step, error, step.empty_host)


def _not_done(step: HostStep, error: ClusterError, subject: str) -> _Outcome:
    """Log it; `subject` is what the tenant refuses, '' where it was infra."""
    if not isinstance(error, ApiError):
        logger.warning("%s: it is not known whether this was done (%s). %s", step.ref, error, step.why)
        return _Outcome(str(error) if subject else FAILED, subject)
    if error.not_found or error.conflict:
        return _Outcome(LATE)  # it is gone, or another now
    logger.info("%s: %s (%s)", step.ref, "not done now", error)
    return _Outcome(error.message, subject, forbidden=error.status == 403) if subject else _Outcome(FAILED)


async def open_gates(steps: Iterable[HostStep], infra: Cluster) -> None:
    """Let all DPUs go, for a resource that goes."""
    for step in steps:
        try:
            await _send(step, infra)
        except ClusterError as error:
            _not_done(step, error, "")


async def give_all_back(owner: str, tenant: Cluster) -> bool:
    """Leave every host as it was before a drain, for a resource that goes. Returns whether that is so now.

    Args:
        owner: `<namespace>/<name>` of the OVNKubeConfig.
        tenant: its API server.

    """
    why = "another operator there still maintains them"
    try:
        for attempt in range(TRIES):
            nodes, _ = await tenant.list(NODE, keep=tenant_node)
            if not planned.give_all_back(owner, nodes, ()):
                return True
            for step in planned.give_all_back(owner, nodes, await _maintenances(tenant)):
                await _give_back(step, tenant)
            if attempt:
                await asyncio.sleep(PAUSE)
    except ClusterError as error:
        why = str(error)
    logger.warning("Hosts that were cordoned for their DPUs may stay so, as that can't be taken back now (%s).", why)
    return False


async def _give_back(step: HostStep, tenant: Cluster) -> None:
    try:
        await _send(step, tenant)
    except ApiError as error:
        if not (error.not_found or error.conflict):
            raise
    else:
        logger.info("%s in the tenant: %s %s", step.ref, _done(step), step.why)


async def _maintenances(tenant: Cluster) -> Sequence[Obj]:
    try:
        return (await tenant.list(NODE_MAINTENANCE, keep=node_maintenance))[0]
    except ApiError as error:
        if error.status in (403, 404):
            return ()
        raise


async def is_empty(host: str, tenant: Cluster) -> bool:
    """Whether a tenant node is cordoned and none of its pods has to go, by the newest data; also where there is no such node.

    Raises:
        ClusterError: the tenant gives no answer.

    """
    # By a list of one: its account there may list nodes, as it watches them, and not `get` them.
    found, _ = await tenant.list(NODE, name=host, keep=tenant_node)
    if not found:
        return True
    node = found[0]
    pods, _ = await tenant.list(POD, on_node=host, keep=host_pod)
    return bool(dig(node, "spec", "unschedulable")) and not to_go(pods, node)


def _subject(step: HostStep) -> str:
    if isinstance(step, Apply):
        return str(step.object["spec"]["nodeName"])
    return step.uid if isinstance(step, Evict) else step.ref.name


def _done(step: HostStep) -> str:
    if isinstance(step, Evict):
        return "evicted."
    return "deleted." if isinstance(step, Delete) else "changed."


async def _send(step: HostStep, cluster: Cluster) -> Obj | None:
    """Gives what a patched object is now."""
    match step:
        case Patch():
            return await cluster.merge_patch(step.ref, step.body)
        case Evict():
            await cluster.evict(step.ref, uid=step.uid)
        case Apply():
            await cluster.create(step.ref.kind, step.ref.namespace, step.object)
        case Delete():
            await cluster.delete(step.ref, uid=step.uid)
    return None
