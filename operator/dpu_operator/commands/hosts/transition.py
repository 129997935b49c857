"""`dpu-operator hosts --hand-over` and `--take-back`: check, then carry out one step after the other.

The next step is planned from a fresh observation each time. The only state that outlives the command is on the host's
Node, so it can be interrupted at any point and resumes when it is run again.
"""

import argparse
import asyncio
import contextlib
import signal
import sys
from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

from dpu_operator.commands.common.infra_cluster import ClusterUnreachableError, asked
from dpu_operator.commands.files.resource_file import config_of
from dpu_operator.commands.hosts import host_readiness, output
from dpu_operator.commands.hosts import observe as observed
from dpu_operator.commands.hosts.hosts import MANAGER, reject_infra
from dpu_operator.commands.hosts.plan import compose, hand_over, take_back
from dpu_operator.commands.hosts.plan.changes import ref_of
from dpu_operator.commands.hosts.plan.checks import preflight
from dpu_operator.commands.hosts.plan.checks.result import Check, Result
from dpu_operator.commands.hosts.plan.mapped import serving_dpu
from dpu_operator.commands.hosts.plan.state import HostState
from dpu_operator.commands.hosts.plan.steps import Action, Phase, Wait, pod_name, quoted, remaining
from dpu_operator.kinds import NODE, POD, Obj
from dpu_operator.kube.access import Access
from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.kube.kubeconfig.admin_access import admin_access
from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.objects import Ref
from dpu_operator.plan.nodes.host_label import Progress
from dpu_shared import console
from dpu_shared.errors import UserError

FIRST_INTERVAL, LONGEST_INTERVAL = 0.2, 2.0
"""Seconds between two observations. The interval doubles while nothing changes."""
REJECTED, TIMED_OUT = 3, 4
"""Exit codes."""
_LAST_OBSERVATION_TIMEOUT = 10.0

_T = TypeVar("_T")


@dataclass(frozen=True, slots=True)
class Snapshot:
    """One observation, and what follows from it."""

    host: HostState
    phases: Sequence[Phase]
    """The remaining phases."""
    result: str
    """The command's last line, once no phase remains."""


class SupersededError(Exception):
    """A command for the opposite direction has taken over the host."""


class Transition:
    """Moves one host to its DPU, or back to its own network if `infra` is None."""

    def __init__(self, name: str, config: Obj, tenant: Access, infra: Access | None) -> None:
        self.name = name
        self.last_seen: HostState | None = None
        self.printer = output.ProgressPrinter()
        self._config = config
        self._tenant = tenant
        self._infra = infra

    async def observe_host(self) -> HostState:
        with asked(self._tenant, "read the whole cluster", which="tenant"):
            async with Cluster(self._tenant) as api:
                namespace = self._config["spec"]["tenantNamespace"]
                self.last_seen = await observed.host_state(api, self.name, namespace=namespace)
        return self.last_seen

    async def check(self) -> tuple[list[Check], Snapshot]:
        """Run the checks. A host that needs no change is not checked."""
        host = await self.observe_host()
        if self._infra is None:
            return preflight.before_take_back(host), self._plan(host, None)
        infra = await self._observe_infra(self._infra, host)
        if hand_over.is_complete(host) and serving_dpu(infra, host):
            return [], self._plan(host, infra)
        with asked(self._infra, "read secrets and leases"):
            async with Cluster(self._infra) as infra_api, Cluster(self._tenant) as tenant_api:
                infra, readiness = await host_readiness.observe(infra_api, tenant_api, infra, host)
        checks = preflight.before_hand_over(host, serving_dpu(infra, host), compose.plan(infra, host.side), readiness)
        return checks, self._plan(host, infra)

    async def run(self, checks: list[Check], first: Snapshot) -> int:
        """Wait for pending checks, then carry out the transition. Return the exit code."""
        while any(each.result is Result.PENDING for each in checks):
            await self._report([each.message for each in checks if each.result is Result.PENDING])
            checks, _ = await self._retried(self.check)
            if failures := [each for each in checks if each.result is Result.FAILED]:
                output.print_failures(failures, self.name)
                return REJECTED
        # Until this command has recorded its own direction, the Node may show the one that it started from.
        initial: str | None = first.host.progress
        while True:
            snapshot = await self._retried(self._snapshot)
            if snapshot.host.progress in self._own_progress:
                initial = None
            elif snapshot.host.progress != initial:
                raise SupersededError
            if not snapshot.phases:
                console.show(snapshot.result)
                return 0
            step = snapshot.phases[0].step
            if isinstance(step, Action) and await self._execute(step) and step.patch:
                initial = None
            elif isinstance(step, Wait):
                await self._report([step.message])

    @property
    def _own_progress(self) -> tuple[Progress, Progress]:
        if self._infra is None:
            return Progress.TAKING_BACK, Progress.TAKEN_BACK
        return Progress.HANDING_OVER, Progress.HANDED_OVER

    async def _snapshot(self) -> Snapshot:
        host = await self.observe_host()
        return self._plan(host, await self._observe_infra(self._infra, host) if self._infra else None)

    async def _observe_infra(self, access: Access, host: HostState) -> InfraCluster:
        with asked(access, "list nodes and ovnkubeconfigs"):
            async with Cluster(access) as api:
                infra = await observed.dpus(api, self._config)
        reject_infra(host.side.tenant, infra)
        return infra

    def _plan(self, host: HostState, infra: InfraCluster | None) -> Snapshot:
        cordon = output.cordon_note(host)
        if infra is None:
            return Snapshot(host, remaining(take_back.phases(host)), f"{host.name} has its own network.{cordon}")
        dpu = serving_dpu(infra, host)
        if dpu is None:
            wait = Wait(f"a DPU to be mapped to {host.name}", f"See NodesMapped of OVNKubeConfig {infra.owner}.")
            return Snapshot(host, [Phase(f"Map a DPU to {host.name}", wait)], "")
        result = f"{dpu.name} provides the network of {host.name}.{cordon}"
        return Snapshot(host, remaining(hand_over.phases(host, dpu)), result)

    async def _retried(self, request: Callable[[], Awaitable[_T]]) -> _T:
        """Repeat a read until the API servers respond."""
        while True:
            try:
                return await request()
            except ClusterUnreachableError as error:
                await self._report([Wait("the API server", error.message).message])

    async def _report(self, lines: list[str]) -> None:
        """Print the lines that are new, and pause before the next observation."""
        repeats = self.printer.show(lines)
        await asyncio.sleep(min(FIRST_INTERVAL * 2 ** min(repeats, 10), LONGEST_INTERVAL))

    async def _execute(self, action: Action) -> bool:
        """Carry out an action and report it. Return False if it has to be planned again."""
        try:
            with asked(self._tenant, "change nodes and evict pods", which="tenant"):
                async with Cluster(self._tenant, manager=MANAGER) as api:
                    if blocked := [line for pod in action.evict if (line := await _evict(api, pod))]:
                        await self._report([*([] if action.patch else [action.message]), *blocked])
                        return False
                    if action.apply:
                        await api.apply(ref_of(action.apply), action.apply)
                    if action.patch and not await _patch(api, self.name, action.patch):
                        return False
        except ClusterUnreachableError as error:
            await self._report([Wait("the API server", error.message).message])
            return False
        # The pause keeps a step that another controller undoes at once from becoming a busy loop.
        await self._report([action.message])
        return True


async def _evict(api: Cluster, pod: Obj) -> str:
    """Evict a pod. Return a message if the tenant does not allow that now."""
    meta = pod["metadata"]
    try:
        await api.evict(Ref(POD, meta["namespace"], meta["name"]), uid=meta["uid"])
    except ApiError as error:
        # 429 is a PodDisruptionBudget or a migration in progress; 500 is a pod that two budgets select.
        if error.status in {429, 500}:
            return Wait(f"permission to evict pod {pod_name(pod)}", f"The tenant says{quoted(error.message)}.").message
        if not (error.not_found or error.conflict):
            raise
    return ""


async def _patch(api: Cluster, node: str, patch: Obj) -> bool:
    """Patch a Node. Return False if it has changed since it was observed."""
    try:
        await api.merge_patch(Ref(NODE, None, node), patch)
    except ApiError as error:
        if error.conflict:
            return False
        raise
    return True


def main(arguments: argparse.Namespace) -> int:
    """Run the checks, prompt for confirmation, and carry out the transition. Return the exit code."""
    infra = None if arguments.take_back else admin_access(arguments.infra, arguments.context or "")
    config, tenant = config_of(Path(arguments.filename)), admin_access(arguments.kubeconfig)
    transition = Transition(arguments.take_back or arguments.hand_over, config, tenant, infra)
    checks, snapshot = asyncio.run(transition.check())
    failures = [each for each in checks if each.result is Result.FAILED]
    if arguments.dry_run:
        output.print_dry_run(arguments, checks, snapshot.phases)
        return REJECTED if failures else 0
    if failures:
        output.print_failures(failures, transition.name)
        return REJECTED
    if any(isinstance(each.step, Action) for each in snapshot.phases):
        output.print_intention(arguments, tenant.host, checks)
        if sys.stdin.isatty() and not arguments.yes:
            _confirm()
    return _run(arguments, transition, checks, snapshot)


def _run(arguments: argparse.Namespace, transition: Transition, checks: list[Check], first: Snapshot) -> int:
    def stopped(code: int, *cause: str) -> int:
        fresh = False
        with contextlib.suppress(UserError, TimeoutError, KeyboardInterrupt):
            fresh = bool(asyncio.run(asyncio.wait_for(transition.observe_host(), _LAST_OBSERVATION_TIMEOUT)))
        output.print_stopped(arguments, cause, transition.last_seen or first.host, fresh=fresh)
        return code

    try:
        with _sigterm_as_interrupt():
            return asyncio.run(asyncio.wait_for(transition.run(checks, first), arguments.timeout or None))
    except KeyboardInterrupt:
        return stopped(130, "Interrupted.")
    except TimeoutError:
        return stopped(TIMED_OUT, " ".join([f"Timed out after {arguments.timeout:g} s.", *transition.printer.lines]))
    except SupersededError:
        return stopped(REJECTED, "Another command has reversed the direction, so this one stops.")
    except UserError as error:
        return stopped(1, f"error: {error.message}", error.hint)


@contextlib.contextmanager
def _sigterm_as_interrupt() -> Iterator[None]:
    """Report the host's state also when a script's `timeout` or a CI system stops the command."""
    previous = signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        yield
    finally:
        signal.signal(signal.SIGTERM, previous)


def _confirm() -> None:
    if not console.confirm("Begin?"):
        raise UserError("Nothing was changed, because you did not confirm.", "Use --yes to skip the prompt.")
