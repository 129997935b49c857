"""`dpu-operator hosts preview`: shows what the operator would do for a `spec.hosts`, and what its checks find."""

import asyncio
import dataclasses
from collections.abc import AsyncIterator

from dpu_operator.commands.common import resource
from dpu_operator.commands.common.access import infra_access, tenant_access
from dpu_operator.commands.hosts.options import PreviewOptions
from dpu_operator.hosts import observer, operator_checks, operator_pass
from dpu_operator.hosts.plan.account_policies import USER
from dpu_operator.hosts.plan.schedule import Direction, Move
from dpu_operator.hosts.plan.status_report import PassResult, StatusBuilder
from dpu_operator.kube.access import Access
from dpu_operator.kube.client import ApiError, Cluster
from dpu_operator.kube.user_errors import user_errors
from dpu_operator.model.checks import CheckLine, CheckResult
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import ref_of
from dpu_operator.model.prose import counted
from dpu_operator.model.spec import ResourceSpec
from dpu_operator.plan import field_owners
from dpu_shared import console
from dpu_shared.errors import UserError


def main(options: PreviewOptions) -> int:
    tenant = tenant_access(options)
    config = resource.find(options, tenant)
    if problem := ResourceSpec.of(config).hosts.problem:
        raise UserError(problem, "")
    found = asyncio.run(_check(config, tenant, infra_access(options)))
    moves = found.moves
    done = len(found.diff.done)
    if options.output == "json":
        hosts = [{"name": e.host, "action": e.direction, "waits": bool(e.held), "message": _describe(e)} for e in moves]
        checks = [{"result": each.result, "message": each.message, "names": each.hosts} for each in found.checks]
        console.show_json({"done": done, "hosts": hosts, "checks": checks})
        return 0
    if moves:
        width = max(len("HOST"), *(len(move.host) for move in moves))
        console.show(f"{'HOST':<{width}}  ACTION    MESSAGE")
        console.show(*(f"{move.host:<{width}}  {move.direction}  {_describe(move)}" for move in moves))
    console.warn(*(f"{each.result}: {each}" for each in found.checks))
    held = sum(bool(move.held) for move in moves)
    console.warn(f"{counted(len(moves) - held, 'host')} would move, {held} would wait, and {done} need no change.")
    return 0


async def _check(config: Obj, tenant: Access, infra: Access) -> StatusBuilder:
    """Run the checks that the operator runs while it is paused."""
    async with (
        observer.connect(config, tenant, infra, preview=True) as clusters,
        Cluster(dataclasses.replace(tenant, as_user=USER)) as account,
    ):
        seen = await clusters.observe()
        kept = [line async for line in _kept_fields(infra, config)]
        found, needed = operator_pass.plan(seen)
        checked = await operator_checks.run_checks(
            clusters, account, found, operator_checks.checked_moves(found, seen, held=True)
        )
    if unchecked := [e for lines in checked.values() for e in lines if e.name == operator_checks.UNCHECKED]:
        raise UserError(unchecked[0].message, "")
    # What is pending now, such as the admission, would be done by the time that a host starts.
    checks = {host: [e for e in lines if e.result is not CheckResult.PENDING] for host, lines in checked.items()}
    return StatusBuilder(found, PassResult(checks={**needed.drift, **checks, "": [*kept, *needed.drift[""]]}))


async def _kept_fields(infra: Access, config: Obj) -> AsyncIterator[CheckLine]:
    """Warn about fields that the file lacks, but that the operator would still follow."""
    with user_errors(infra, "get ovnkubeconfigs"):
        async with Cluster(infra) as cluster:
            try:
                live = await cluster.get(ref_of(config), managed_fields=True)
            except ApiError as error:
                if not error.not_found:
                    raise
                return
    for field, manager in field_owners.kept_by_others(live, config):
        message = f"{manager} has set {field} in the cluster. It stays in force although the file lacks it."
        yield CheckLine("resource", CheckResult.WARNING, f"{message} This preview ignores it.")


def _describe(move: Move) -> str:
    if not (move.reboots or move.held):
        return "It runs without Open vSwitch already, and would get the network of its DPU without a drain or a reboot."
    if move.under_way:
        return move.failure or "It is under way, and will be finished."
    network = "the network of its DPU" if move.direction is Direction.HAND_OVER else "its own network"
    return move.message or f"It would be drained and rebooted, and get {network}."
