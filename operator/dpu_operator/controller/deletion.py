"""The deletion of one OVNKubeConfig.

kopf stops the reconcile loop, and then calls `Deletion.advance` until nothing is left to wait for. It does so at most
every 30 seconds, which is too slow for drains. So if hosts must be drained before their DPUs reboot, the deletion first
runs the reconcile loop again, with a plan of its own.
"""

import asyncio
import logging

from dpu_operator.apply.drain_worker import open_gates, restore_all_hosts
from dpu_operator.controller.reconcile import ReconcileContext, Reconciler
from dpu_operator.kube.client import ClusterError
from dpu_operator.kube.concurrency import cancel_and_wait
from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.planned import TenantPlan
from dpu_operator.plan import compose
from dpu_operator.plan.maintenance import host_drains
from dpu_operator.plan.removal import drained_removal, removal
from dpu_operator.report import logs

logger = logging.getLogger(__name__)

_STARTING = "Waiting for the infra API server's first responses."


class Deletion:
    """Removes what the operator has created for a resource, with the watches and workers of its reconciler."""

    def __init__(self, controller: ReconcileContext, reconciler: Reconciler) -> None:
        self._controller = controller
        self._reconciler = reconciler
        self._drain_loop: asyncio.Task[None] | None = None
        self._drains_done = asyncio.Event()
        self._drains_wait_for = "Hosts are about to be drained."
        self._hosts_released = False

    async def advance(self) -> str:
        """Do what can be done now. Return what the deletion still waits for, or '' if it is complete."""
        reconciler = self._reconciler
        watches = self._reconciler.watches
        logs.resource.set(reconciler.title)
        if not self._controller.infra.settled:
            return _STARTING
        infra = await watches.infra_cluster()
        if waits_for := await self._drain_hosts(infra):
            return waits_for
        watches.withdraw_claim()  # without the loop it would go stale, while the DPUs reboot

        if watches.wait_for_responses():
            return _STARTING  # without the tenant's kubeconfig, its hosts would stay cordoned
        if not self._hosts_released and (access := watches.tenant_access(infra)):
            async with self._controller.tenant_client(access) as tenant:
                self._hosts_released = await restore_all_hosts(infra.owner, tenant)

        try:
            infra = await watches.infra_cluster(list_gates=True)
        except ClusterError as error:
            return f"The drain gates could not be listed ({str(error).rstrip('.')}). Retrying."
        plan, waits_for = removal(infra, hosts_restored=self._hosts_released)
        failures = tuple(failure.message for failure in await reconciler.execute(plan))
        await open_gates(host_drains.all_gates_opened(infra), self._controller.cluster)

        if waits_for:
            try:
                await reconciler.status.write(compose.with_failures(plan, failures), infra.config)
            except ClusterError as error:
                logger.warning("The status could not be written: %s", error)
        return failures[0] if failures else waits_for

    async def _drain_hosts(self, infra: InfraCluster) -> str:
        """Run the loop while hosts must be drained. Return what that waits for, or '' if no more will be drained."""
        if host_drains.in_removal(infra) and self._drains_wait_for and not self._drains_done.is_set():
            if self._drain_loop is None and not self._reconciler.running:
                loop = self._reconciler.run(self._drains_done.wait(), self._plan_drains)
                self._drain_loop = asyncio.create_task(loop, name=f"deletion of {self._reconciler.title}")
            return self._drains_wait_for
        self._drains_done.set()
        if self._drain_loop is not None:
            await asyncio.wait({self._drain_loop})
        return ""

    def _plan_drains(self, infra: InfraCluster, tenant: TenantCluster) -> TenantPlan:
        plan, self._drains_wait_for = drained_removal(infra, tenant)
        return plan

    async def close(self) -> None:
        await cancel_and_wait(self._drain_loop)
