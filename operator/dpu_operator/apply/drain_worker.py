"""Drains hosts before their DPUs go down, taints those that are not served, and restores them afterwards.

This runs outside the reconcile loop, because an eviction may be blocked for an hour.
"""

import asyncio
import logging
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from dpu_operator.apply.eviction import EvictionState, evict
from dpu_operator.kube.client import ApiError, Cluster, ClusterError
from dpu_operator.kube.concurrency import map_concurrently
from dpu_operator.kube.worker import Worker
from dpu_operator.model.fields import is_cordoned, name_of
from dpu_operator.model.kinds import NODE, NODE_MAINTENANCE, POD, Obj
from dpu_operator.model.objects import CORDONED
from dpu_operator.model.planned import Apply, Delete, Evict, HostStep, NodeNote, Patch
from dpu_operator.model.service import Work
from dpu_operator.observe.scope import host_pod, node_maintenance, tenant_node
from dpu_operator.observe.watches.object_store import version_of
from dpu_operator.plan.health.service import recounted
from dpu_operator.plan.maintenance import steps as planned
from dpu_operator.plan.maintenance import taints
from dpu_operator.plan.maintenance.pods import pods_to_evict

if TYPE_CHECKING:
    from dpu_operator.model.objects import Ref

logger = logging.getLogger(__name__)

AT_ONCE = 10
"""Maximum concurrent requests. A host may have 250 pods."""
AGAIN = 5.0
"""Seconds before a rejected step is retried, as in `kubectl drain`."""
SETTLING = 0.5
"""Seconds to let the watches catch up after a step turned out to be stale."""
LATE = "late"
"""The outcome of a step that was planned for a state that no longer exists."""
FAILED = "failed"
"""The outcome of a step that is retried without being reported in the status. The log has the error."""
TRIES = 10
"""Attempts to release hosts. A maintenance operator may have to release them first."""
PAUSE = 1.0
"""Seconds between those attempts."""


@dataclass(frozen=True, slots=True)
class _Outcome:
    """The result of a step."""

    why: str = ""
    """Empty on success. Otherwise LATE, FAILED, or the tenant's error message."""
    subject: str = ""
    """The pod's UID or the node's name that the tenant's error is about."""
    forbidden: bool = False
    """Whether the tenant returned 403, because of a missing permission or an admission policy."""


DrainSlots = defaultdict[str, asyncio.Lock]
"""One lock per tenant, held while a host is cordoned. Two OVNKubeConfigs for the same tenant plan independently."""


class DrainWorker(Worker):
    """Executes each host step of a plan once, then triggers a new plan for whatever remains.

    Args:
        infra: the infra API server.
        locks: shared with the workers of the other OVNKubeConfigs.
        on_change: called when steps have finished, and when failed steps are due for a retry.
        post_event: posts an Event on a tenant Node.
        wrote: called with the result of a Patch, or None if it completed a deletion, so that the next plan sees it.

    """

    def __init__(
        self,
        infra: Cluster,
        locks: DrainSlots,
        *,
        on_change: Callable[[], None],
        post_event: Callable[[NodeNote, Cluster], Awaitable[None]],
        wrote: Callable[[Patch, Obj | None], None],
    ) -> None:
        super().__init__()
        self._infra = infra
        self._locks = locks
        self._post_event = post_event
        self._wrote = wrote
        self._on_change = on_change
        self._done: dict[tuple[Ref, str], float] = {}
        """The event loop time of each recently completed step, by object and reason."""
        self._evicted: set[Evict] = set()
        """Completed evictions of polled pods, which plans repeat until the next poll."""
        self.refusals: Mapping[str, str] = {}
        """The tenant's error message for the last rejected step, by pod UID or node name."""
        self.forbidden: frozenset[str] = frozenset()
        """The keys of `refusals` that got a 403, which suggests that permissions were revoked."""

    def offer(self, steps: Iterable[HostStep], tenant: Cluster | None) -> None:
        """Start these steps, unless earlier ones are still running. In that case a later plan offers them again.

        Args:
            steps: the host steps of one plan.
            tenant: the tenant's API server. If None, steps in the tenant are skipped.

        """
        steps = tuple(steps)
        self._evicted &= {step for step in steps if isinstance(step, Evict)}
        steps = tuple(step for step in steps if not (isinstance(step, Evict) and step in self._evicted))
        if steps:
            self._start("hosts of DPUs", partial(self._work, steps, tenant))
        else:
            self.refusals = {}
            self.forbidden = frozenset()

    async def _work(self, steps: tuple[HostStep, ...], tenant: Cluster | None) -> None:
        """Execute the steps. No offer is accepted until this returns, so its pauses limit the rate of retries."""
        now = asyncio.get_running_loop().time()
        self._done = {what: at for what, at in self._done.items() if at + AGAIN > now}
        if any((step.ref, step.why) in self._done for step in steps):
            await asyncio.sleep(AGAIN)  # another controller keeps reverting this step

        outcomes = await map_concurrently(partial(self._execute_step, tenant=tenant), steps, AT_ONCE)
        for step, outcome in zip(steps, outcomes, strict=True):
            if not outcome.why:
                self._done[step.ref, step.why] = now
        self._record_refusals(outcomes)

        if any(outcome.subject or outcome.why is FAILED for outcome in outcomes):
            await asyncio.sleep(AGAIN)
        elif any(outcome.why is LATE for outcome in outcomes):
            await asyncio.sleep(SETTLING)
        self._on_change()

    def _record_refusals(self, outcomes: Sequence[_Outcome]) -> None:
        before = self.refusals
        self.refusals = {outcome.subject: outcome.why for outcome in outcomes if outcome.subject}
        self.forbidden = frozenset(outcome.subject for outcome in outcomes if outcome.forbidden)
        if self.refusals and self.refusals != before:
            self._on_change()  # the status need not wait for the pause before the retry

    async def _execute_step(self, step: HostStep, tenant: Cluster | None) -> _Outcome:
        cluster = tenant if _is_in_tenant(step) else self._infra
        if cluster is None:
            return _Outcome(LATE)
        if isinstance(step, Evict):
            return await self._evict_once(step, cluster)
        if isinstance(step, Patch):
            obstacle = await _check_preconditions(step, self._infra, tenant)
            return obstacle or await self._patch(step, cluster)
        try:
            await _send(step, cluster)
        except ClusterError as error:
            return _handle_failure(step, error, _subject(step))
        _log_success(step)
        return _Outcome()

    async def _evict_once(self, step: Evict, tenant: Cluster) -> _Outcome:
        outcome = await _evict(step, tenant)
        is_gone = outcome.why in ("", LATE)
        if step.is_polled and is_gone:
            self._evicted.add(step)
        return outcome

    async def _patch(self, step: Patch, cluster: Cluster) -> _Outcome:
        try:
            patched = await self._patch_within_budget(step, cluster)
        except ClusterError as error:
            return _handle_failure(step, error, _subject(step))
        if patched is None:
            return _Outcome(LATE)
        _log_success(step)
        metadata = patched["metadata"]
        is_deleted = metadata.get("deletionTimestamp") and not metadata.get("finalizers")
        self._wrote(step, None if is_deleted else patched)
        if step.note:
            await self._post_event(step.note, cluster)
        return _Outcome()

    async def _patch_within_budget(self, step: Patch, cluster: Cluster) -> Obj | None:
        """Return the patched object, or None if the patch would make one host too many unavailable."""
        if step.budget is None:
            return await cluster.merge_patch(step.ref, step.body)
        # The plan may not have seen another resource's cordon. So count again, and keep the lock until ours is written.
        async with self._locks[cluster.access.host]:
            budget = recounted(step.budget, await cordoned_nodes(cluster))
            if not budget.room(Work.DRAIN, step.ref.name):
                return None
            return await cluster.merge_patch(step.ref, step.body)


async def _evict(step: Evict, tenant: Cluster) -> _Outcome:
    try:
        result = await evict(tenant, step.ref, uid=step.uid)
    except ClusterError as error:
        return _handle_failure(step, error, step.uid)
    if result.state is EvictionState.GONE:
        return _Outcome(LATE)
    if result.state is EvictionState.EVICTED:
        logger.info("%s in the tenant: evicted. %s", step.ref, step.why)
        return _Outcome()
    logger.info("%s: the eviction was rejected and will be retried (%s)", step.ref, result.message)
    return _Outcome(result.message, step.uid) if result.state is EvictionState.BLOCKED else _Outcome(FAILED)


async def cordoned_nodes(tenant: Cluster) -> Sequence[Obj]:
    """Return the cordoned nodes from the API server. They include those that are drained or moved."""
    return (await tenant.list(NODE, fields=CORDONED, keep=tenant_node))[0]


async def _check_preconditions(step: Patch, infra: Cluster, tenant: Cluster | None) -> _Outcome | None:
    """Return the outcome that blocks a DPU's release or a host's eviction, or None if nothing does."""
    try:
        if step.empty_host and not (tenant and await is_empty(step.empty_host, tenant)):
            return _Outcome(LATE)
        if step.unchanged_dpu:
            found, _ = await infra.list(NODE, name=name_of(step.unchanged_dpu))
            return None if list(map(version_of, found)) == [version_of(step.unchanged_dpu)] else _Outcome(LATE)
    except ClusterError as error:
        return _handle_failure(step, error, step.empty_host)
    return None


def _handle_failure(step: HostStep, error: ClusterError, subject: str) -> _Outcome:
    """Log a failed step and return its outcome. `subject` is the tenant's pod or node, or "" for a step in infra."""
    if not isinstance(error, ApiError):
        logger.warning("%s: the result is unknown (%s). %s", step.ref, error, step.why)
        return _Outcome(str(error) if subject else FAILED, subject)
    if error.not_found or error.conflict:
        return _Outcome(LATE)  # the object was deleted or changed
    logger.info("%s: the request was rejected and will be retried (%s)", step.ref, error)
    return _Outcome(error.message, subject, forbidden=error.status == 403) if subject else _Outcome(FAILED)


async def open_gates(steps: Iterable[HostStep], infra: Cluster) -> None:
    """Send the patches that remove the drain gate pods' finalizers. Failures are logged, not raised."""
    for step in steps:
        try:
            await _send(step, infra)
        except ClusterError as error:
            _handle_failure(step, error, "")


async def restore_all_hosts(owner: str, tenant: Cluster) -> bool:
    """Undo all drains and taints of a resource that is being deleted. Return whether every host was restored.

    Args:
        owner: `<namespace>/<name>` of the OVNKubeConfig.
        tenant: the tenant's API server.

    """
    why = "another operator there still maintains them"
    try:
        for attempt in range(TRIES):
            nodes, _ = await tenant.list(NODE, keep=tenant_node)
            untainting = taints.remove_all(owner, nodes)
            is_drained = bool(planned.restore_all_hosts(owner, nodes, ()))
            if not (untainting or is_drained):
                return True
            maintenances = await _maintenances(tenant) if is_drained else ()
            for step in (*untainting, *planned.restore_all_hosts(owner, nodes, maintenances)):
                await _give_back(step, tenant)
            if attempt:
                await asyncio.sleep(PAUSE)
    except ClusterError as error:
        why = str(error)
    logger.warning("Hosts that were cordoned or tainted for their DPUs may stay so: they can't be released (%s).", why)
    return False


async def _give_back(step: HostStep, tenant: Cluster) -> None:
    try:
        await _send(step, tenant)
    except ApiError as error:
        if not (error.not_found or error.conflict):
            raise
    else:
        _log_success(step)


async def _maintenances(tenant: Cluster) -> Sequence[Obj]:
    try:
        return (await tenant.list(NODE_MAINTENANCE, keep=node_maintenance))[0]
    except ApiError as error:
        if error.status in (403, 404):
            return ()
        raise


async def is_empty(host: str, tenant: Cluster) -> bool:
    """Return whether a tenant node is cordoned and has no pods left to evict, or does not exist. Reads live data.

    Raises:
        ClusterError: the request failed.

    """
    # Use a list, because the account may list and watch nodes but not get them.
    found, _ = await tenant.list(NODE, name=host, keep=tenant_node)
    if not found:
        return True
    node = found[0]
    pods, _ = await tenant.list(POD, on_node=host, keep=host_pod)
    return is_cordoned(node) and not pods_to_evict(pods, node)


def _is_in_tenant(step: HostStep) -> bool:
    return step.in_tenant if isinstance(step, Patch) else True


def _subject(step: HostStep) -> str:
    """Return the name under which the status reports a refusal, or an empty string for a step in infra."""
    if not _is_in_tenant(step):
        return ""
    if isinstance(step, Apply):
        return str(step.object["spec"]["nodeName"])
    return step.ref.name


def _log_success(step: HostStep) -> None:
    where = " in the tenant" if _is_in_tenant(step) else ""
    verb = "deleted" if isinstance(step, Delete) else "changed"
    logger.info("%s%s: %s. %s", step.ref, where, verb, step.why)


async def _send(step: HostStep, cluster: Cluster) -> None:
    """Send a step other than an eviction."""
    match step:
        case Patch():
            await cluster.merge_patch(step.ref, step.body)
        case Apply():
            await cluster.create(step.ref.kind, step.ref.namespace, step.object)
        case Delete():
            await cluster.delete(step.ref, uid=step.uid)
