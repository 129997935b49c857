"""`dpu-operator hosts preview`: shows which hosts the operator would move for a `spec.hosts`. It changes nothing."""

import asyncio

from dpu_operator.commands.common import resource
from dpu_operator.commands.common.access import infra_access, tenant_access
from dpu_operator.commands.hosts.hosts import read_clusters
from dpu_operator.commands.hosts.options import PreviewOptions
from dpu_operator.hosts.plan.survey import Direction, Move, survey
from dpu_operator.model.prose import counted
from dpu_shared import console


def main(options: PreviewOptions) -> int:
    tenant = tenant_access(options)
    config = resource.find(options, tenant)
    infra, side = asyncio.run(read_clusters(infra_access(options), tenant, config))
    found = survey(infra, side.tenant)
    moves = found.moves
    if options.output == "json":
        hosts = [{"name": e.host, "action": e.direction, "waits": bool(e.held), "message": _describe(e)} for e in moves]
        console.show_json({"done": found.done, "hosts": hosts})
        return 0
    if moves:
        width = max(len("HOST"), *(len(move.host) for move in moves))
        console.show(f"{'HOST':<{width}}  ACTION    MESSAGE")
        console.show(*(f"{move.host:<{width}}  {move.direction}  {_describe(move)}" for move in moves))
    held = sum(bool(move.held) for move in moves)
    console.warn(
        f"{counted(len(moves) - held, 'host')} would move, {held} would wait, and {found.done} need no change."
    )
    return 0


def _describe(move: Move) -> str:
    if move.under_way:
        return "It is under way, and will be finished."
    network = "the network of its DPU" if move.direction is Direction.HAND_OVER else "its own network"
    return move.message or f"It would be drained and rebooted, and get {network}."
