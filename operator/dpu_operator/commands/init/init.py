"""The entry point of `dpu-operator init`: plan, show the changes, and make them."""

import asyncio
from pathlib import Path

from dpu_operator.commands.common.access import infra_access
from dpu_operator.commands.common.prompt import require_confirmation
from dpu_operator.commands.files.resource_file import read_config
from dpu_operator.commands.files.yaml_text import as_yaml
from dpu_operator.commands.init import apply, observe
from dpu_operator.commands.init.options import InitOptions
from dpu_operator.commands.init.plan import compose
from dpu_operator.commands.init.plan.compose import InitPlan
from dpu_operator.commands.init.plan.model import InitRequest
from dpu_operator.kube.access import Access
from dpu_operator.kube.client import Cluster
from dpu_operator.kube.user_errors import user_errors
from dpu_operator.model.kinds import Obj
from dpu_operator.model.shell import quoted
from dpu_operator.model.spec import ResourceSpec
from dpu_shared import console
from dpu_shared.errors import UserError

_MANAGER = "dpu-operator-init"
_PERMISSIONS = "patch nodes, evict pods, create machineconfigpools and list ovnkubeconfigs"


def main(options: InitOptions) -> int:
    """Run the command. Return 3 if there is an obstacle, and 4 if pods are left on the DPUs."""
    request = _request(options)
    infra = infra_access(options)
    plan = asyncio.run(_plan(infra, request))
    as_json = options.output == "json"
    code = _run(options, request, infra, plan)
    if as_json:
        console.show_json(_as_json(plan, request, applied=not (code or options.dry_run)))
    elif options.dry_run and not code:
        _print_objects(plan)
    return code


def _run(options: InitOptions, request: InitRequest, infra: Access, plan: InitPlan) -> int:
    if plan.obstacles:
        console.warn(*plan.obstacles, "Nothing was changed.")
        return 3
    # Standard output is kept for the JSON or the objects, if there are any.
    show = console.warn if options.output == "json" or options.dry_run else console.show
    console.warn(*(f"warning: {each}" for each in plan.warnings))
    if plan.changes_cluster:
        show(f"In the infra cluster {infra.host} this", *(f"  {line}" for line in compose.describe(plan, request)))
    else:
        show(f"The DPUs in the infra cluster {infra.host} need no change.")
    if plan.new_resource:
        show(f"It writes the OVNKubeConfig to {request.file}.")
    if options.dry_run or not (plan.changes_cluster or plan.new_resource):
        return 0
    require_confirmation("Apply?", yes=options.yes)
    if not options.yes:
        _require_no_new_obstacle(asyncio.run(_plan(infra, request)))
    if plan.new_resource:
        _write_file(options.path, plan.new_resource)
    if left := asyncio.run(_apply(infra, plan, request, options.timeout)):
        console.warn(
            *left,
            "--timeout has expired. The DPUs are tainted, but no label was added, so these pods keep their network.",
            "If a disruption budget blocks, add a node on which the evicted pods can run. Then run this command again.",
        )
        return 4
    resource = plan.new_resource or request.in_file
    consent = " --grant-consent" if ResourceSpec.of(resource).has_hosts else ""
    command = f"dpu-operator add-tenant -f {quoted(request.file)}{consent}"
    show("Applied. When the operator is installed, run:", f"  {command}")
    return 0


def _request(options: InitOptions) -> InitRequest:
    in_file = read_config(options.path)[0] if options.path.exists() else None
    return InitRequest(
        hosts=dict(options.pairs),
        namespace=options.namespace,
        pool=options.pool,
        file=str(options.path),
        in_file=in_file,
    )


async def _plan(infra: Access, request: InitRequest) -> InitPlan:
    with user_errors(infra, _PERMISSIONS):
        async with Cluster(infra) as cluster:
            return compose.plan(request, await observe.read_site(cluster, request.hosts))


def _require_no_new_obstacle(plan: InitPlan) -> None:
    if plan.obstacles:
        raise UserError("Nothing was changed, because the cluster changed during the prompt.", plan.obstacles[0])


def _write_file(path: Path, resource: Obj) -> None:
    try:
        with path.open("x", encoding="utf-8") as file:
            file.write(as_yaml(resource))
    except OSError as error:
        raise UserError(
            f"{path} can't be written: {error.strerror}. The cluster was not changed.", "Name another file with -f."
        ) from None


async def _apply(infra: Access, plan: InitPlan, request: InitRequest, seconds: int) -> list[str]:
    with user_errors(infra, _PERMISSIONS):
        async with Cluster(infra, manager=_MANAGER) as cluster:
            return await apply.apply(cluster, plan, list(request.hosts), seconds=seconds)


def _print_objects(plan: InitPlan) -> None:
    console.show("# First prepare the DPUs' Nodes:", *(f"#   {command}" for command in plan.commands))
    console.show("# The OVNKubeConfig needs its namespace and Secrets, which add-tenant creates.")
    console.show_document("".join(map(as_yaml, plan.objects)))


def _as_json(plan: InitPlan, request: InitRequest, *, applied: bool) -> Obj:
    return {
        "applied": applied,
        "file": request.file,
        "obstacles": list(plan.obstacles),
        "warnings": list(plan.warnings),
        "changes": [line.strip() for line in compose.describe(plan, request)],
        "objects": list(plan.objects),
        "commands": list(plan.commands),
    }
