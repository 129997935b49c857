"""One attempt of the operator to move some hosts in one direction: admit, prepare, check, and roll out."""

import asyncio
import dataclasses
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager

from dpu_operator.apply.drain_worker import others_cordoned
from dpu_operator.hosts import permissions
from dpu_operator.hosts.mover import Mover, Result
from dpu_operator.hosts.observer import Observer
from dpu_operator.hosts.plan import admission, layering, machine_config
from dpu_operator.hosts.plan.changes import changes
from dpu_operator.hosts.plan.names import HOSTS_REF, POOL
from dpu_operator.hosts.plan.observation import Observation
from dpu_operator.hosts.plan.steps import Wait
from dpu_operator.hosts.plan.survey import Direction, Rules
from dpu_operator.hosts.rollout import Rollout
from dpu_operator.hosts.transition import Transition, check_all
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.user_errors import user_errors
from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.fields import name_of, text_at
from dpu_operator.model.kinds import NODE, SRIOV_POLICY, Obj
from dpu_operator.model.prose import listed
from dpu_operator.observe import once
from dpu_operator.observe.scope import tenant_node
from dpu_operator.plan.nodes.host_label import hosts_command, is_in_transition
from dpu_shared.errors import UserError

logger = logging.getLogger(__name__)

_APPLY_MANIFESTS = "The tenant's administrator must apply the output of `dpu-operator hosts manifests -f FILE`."


class OperatorsInfra:
    """The infra cluster as the operator's watches have it, which costs no request."""

    def __init__(self, client: Cluster, read: Callable[[], Awaitable[InfraCluster]]) -> None:
        self.client, self._read = client, read

    async def read(self) -> InfraCluster:
        return dataclasses.replace(await self._read(), operator_running=True)

    async def aclose(self) -> None:
        """Leave the client open for the operator."""


class OperatorMover(Mover):
    """Moves only what `spec.hosts` requests, within its limit. `lock` is the one under which drains cordon hosts."""

    def __init__(self, rules: Rules, direction: Direction, lock: asyncio.Lock) -> None:
        self.name = rules.owner
        self.direction, self.settings = direction, rules.settings
        self._rules, self._lock = rules, lock

    def may_move(self, node: Obj) -> bool:
        return self._rules.permits(node, self.direction)

    @asynccontextmanager
    async def turn(self, tenant: Cluster, host: str) -> AsyncIterator[Wait | None]:
        async with self._lock:
            others, limit = await others_cordoned(host, tenant), self.settings.max_unavailable
            is_full = len(others) >= limit
            yield Wait(f"{listed(others)} to return", f"spec.hosts.maxUnavailable is {limit}.") if is_full else None

    async def compute(self, function: Callable[[], Result]) -> Result:
        """Use a thread, because all tenants share the event loop."""
        return await asyncio.to_thread(function)


async def run(
    clusters: Observer, hosts: Sequence[str], mover: OperatorMover, report: Callable[[Sequence[Transition]], None]
) -> None:
    """Move the hosts until all have finished, or one has failed and none is under way. Call `report` after each step.

    Raises:
        UserError: nothing could be started.

    """
    settings, hands_over = mover.settings, mover.direction is Direction.HAND_OVER
    with user_errors(clusters.tenant.access, "list nodes", which="tenant"):
        nodes, _ = await clusters.tenant.list(NODE, keep=tenant_node)
    wanted = {name_of(node): node for node in nodes if mover.may_move(node)}
    hosts = [name for name in hosts if name in wanted]
    if starting := [name for name in hosts if not is_in_transition(wanted[name])]:
        try:
            await _require_permissions(clusters.tenant, verify=hands_over and bool(settings.verify))
            seen = await clusters.observe()
            starting = [name for name in starting if name in seen.nodes]
            _reject_layered_pools(seen, starting, mover.direction)
            if hands_over:
                await _admit_and_prepare(clusters.tenant, seen, starting)
        except UserError:
            hosts = [name for name in hosts if name not in starting]  # those under way must not wait for the others
            if not hosts:
                raise
    transitions = await check_all(
        clusters, hosts, verify=settings.verify, accepted=settings.allow_stranded, mover=mover
    )
    rollout = Rollout(
        transitions,
        max_unavailable=settings.max_unavailable,
        timeout=settings.timeout,
        accepted=settings.allow_stranded,
        verify_labels=settings.verification_labels,
    )
    report(rollout.transitions)
    await rollout.run(clusters, lambda: report(rollout.transitions))


async def _require_permissions(tenant: Cluster, *, verify: bool) -> None:
    with user_errors(tenant.access, "review its own access", which="tenant"):
        missing = await permissions.missing(tenant, verify=verify)
    if missing:
        raise UserError(f"The operator's account in the tenant may not {listed(missing)}. {_APPLY_MANIFESTS}", "")


def _reject_layered_pools(seen: Observation, hosts: Sequence[str], direction: Direction) -> None:
    """Leave the choice of an OS image to the tenant's administrator. No policy can check whether an image is theirs."""
    for host in map(seen.host, hosts):
        pool = POOL if direction is Direction.HAND_OVER else machine_config.own_pool(host)
        if layering.find(seen.side, host.pool(pool)).config:
            raise UserError(
                f"MachineConfigPool {pool} has a layered OS image, which the operator may not assign to a node. "
                f"Use {hosts_command(direction.verb, host.name)} instead.",
                "",
            )


async def _admit_and_prepare(tenant: Cluster, seen: Observation, hosts: Sequence[str]) -> None:
    """Let the DPUs act for the hosts, and divide their cards. A host with an obstacle is left to its checks."""
    eligible = {name for name, _ in seen.plan.ports}.intersection(hosts)
    if not eligible:
        return
    needed = changes(seen.plan.objects_for(eligible), seen.side.live)
    # A policy must not come before the administrator's settings, or the SR-IOV operator would write the firmware.
    for change in needed:
        if change.ref.kind not in (NODE, SRIOV_POLICY) and change.ref != HOSTS_REF:
            state = "is out of date" if change.fields else "is missing"
            raise UserError(f"{change.ref} {state} in the tenant. {_APPLY_MANIFESTS}", "")
    with user_errors(tenant.access, "prepare hosts", which="tenant"):
        # Admit first: a prepared host that the DPUs may not act for is reported as a fault.
        role = (await once.seen(tenant, admission.ROLE_REF)).object  # there is none without node identity
        admitted = set(admission.admitted_hosts(role))
        if role is not None and (new := sorted(eligible - admitted)):
            unchanged = {"resourceVersion": text_at(role, "metadata", "resourceVersion")}
            rules = admission.impersonation_rules(admitted | eligible)
            await tenant.merge_patch(admission.ROLE_REF, {"metadata": unchanged, "rules": rules})
            logger.info("The DPUs may now act for %s.", listed(new, len(new)))
        for change in needed:
            await tenant.apply(change.ref, change.object)
            logger.info("In the tenant, the operator %s.", change)
