"""`dpu-operator hosts hand-over` and `take-back`: selects and checks the hosts, prompts, and runs the rollout."""

import asyncio
import contextlib
import signal
from collections.abc import Callable, Sequence
from functools import partial

from dpu_operator.commands.common import resource
from dpu_operator.commands.common.access import infra_access, tenant_access
from dpu_operator.commands.common.prompt import require_confirmation
from dpu_operator.commands.hosts import progress
from dpu_operator.commands.hosts.options import MoveOptions
from dpu_operator.commands.hosts.output import HostsOutput
from dpu_operator.hosts import observer
from dpu_operator.hosts.command_loop import Rollout, Status
from dpu_operator.hosts.observer import Observer
from dpu_operator.hosts.transition import ERROR, INTERRUPTED, REJECTED, HostFailure, Transition, check_all
from dpu_operator.model.hosts_settings import HostsSettings
from dpu_operator.model.prose import listed, natural
from dpu_shared import console
from dpu_shared.errors import UserError

_LAST_OBSERVATION_TIMEOUT = 10.0

_Connect = Callable[[], contextlib.AbstractAsyncContextManager[Observer]]


def main(options: MoveOptions) -> int:
    """Check all hosts, prompt for confirmation, and carry out their transitions. Return the exit code."""
    infra = infra_access(options) if options.direction == "hand-over" else None
    tenant = tenant_access(options)
    config = resource.find(options, tenant)
    connect = partial(observer.connect, config, tenant, infra)
    output = HostsOutput(options)
    settings = HostsSettings(
        max_unavailable=options.max_unavailable or 1,
        verify=True if output.several and options.verify is None else options.verify,
        verification_labels=dict(options.verify_label),
        allow_stranded=frozenset(options.allow_stranded),
        timeout=options.timeout or 0,
    )
    rollout = asyncio.run(_check(connect, options, settings))
    transitions = rollout.transitions
    if options.dry_run:
        output.dry_run(transitions)
        return REJECTED if rollout.first_failure else 0
    # A failed check of one host must not keep another, which an interrupted command left under way, without a network.
    planned = rollout.in_flight() if rollout.first_failure else rollout.with_status(Status.NOT_STARTED)
    if rollout.first_failure and not planned:
        output.rejected(transitions)
        output.result(rollout)
        return REJECTED
    if changing := [each for each in planned if each.changes_host]:
        output.intention(tenant.host, changing, settings.max_unavailable)
        require_confirmation("Begin?", yes=options.yes)
    failure = _run(connect, rollout, output)
    if failure:
        _report_failure(partial(observer.connect, config, tenant, None), rollout, output, failure)
        if options.debug and failure.error:
            console.show_traceback(failure.error)
    elif output.several:
        output.show(f"{progress.totals(rollout)}.")
    output.result(rollout)
    return failure.code if failure else 0


async def _check(connect: _Connect, options: MoveOptions, settings: HostsSettings) -> Rollout:
    """Return the rollout of the selected hosts, after their first checks."""
    async with connect() as clusters:
        names = list(dict.fromkeys(options.hosts)) or await _select(clusters, options.selector)
        seen = await clusters.observe(names)
        return Rollout(await check_all(clusters, seen, names, settings), seen, settings)


async def _select(clusters: Observer, selector: str | None) -> list[str]:
    """Return the hosts that match the selector, or all of them. A take-back knows only what the tenant shows."""
    seen = await clusters.observe()
    names = sorted(seen.dpus if seen.infra else seen.marked_hosts, key=natural)
    if selector is None:
        console.warn(*(each.message for each in seen.plan.obstacles if not each.node and seen.plan.objects))
    else:
        matching = await clusters.matching(selector)
        names = [name for name in names if name in matching]
    if not names:
        problem = "The tenant has no hosts." if selector is None else f"No host matches the selector {selector}."
        raise UserError(problem, "`dpu-operator hosts list` shows the hosts.")
    return names


def _run(connect: _Connect, rollout: Rollout, output: HostsOutput) -> HostFailure | None:
    """Run the rollout, and return why it stopped early."""
    live = output.several and not output.json and progress.can_redraw()
    display = progress.LiveTable(rollout) if live else progress.PlainLines(rollout, output.show, several=output.several)

    async def run() -> None:
        # Report the hosts' state also when a script's `timeout` or a CI system stops the command.
        if task := asyncio.current_task():
            asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, task.cancel)
        async with connect() as clusters:
            display.update()
            try:
                await rollout.run(clusters, display.update)
            finally:
                display.update()  # a host may have failed in the round that was interrupted

    try:
        with contextlib.closing(display):
            asyncio.run(run())
    except (KeyboardInterrupt, asyncio.CancelledError):
        return HostFailure(INTERRUPTED, ("Interrupted.",))
    except UserError as error:
        return HostFailure(ERROR, (f"error: {error.message}", error.hint), error=error)
    return rollout.first_failure


def _report_failure(connect: _Connect, rollout: Rollout, output: HostsOutput, failure: HostFailure) -> None:
    if failure.by_check and not output.several:
        output.rejected(rollout.transitions)
        return
    failed = rollout.with_status(Status.FAILED)
    unfinished = [*failed, *rollout.in_flight()] if output.several else list(rollout.transitions)
    fresh = False
    with contextlib.suppress(UserError, TimeoutError, KeyboardInterrupt):
        asyncio.run(asyncio.wait_for(_refresh(connect, unfinished), _LAST_OBSERVATION_TIMEOUT))
        fresh = True
    cause = list(failure.lines)
    if output.several:
        cause = [] if failure is rollout.first_failure else cause
        cause += [f"Failed: {listed([each.name for each in failed], 10)}."] if failed else []
        cause.append(f"{progress.totals(rollout)}.")
        unfinished = [each for each in unfinished if each.is_under_way]
    output.stopped(cause, unfinished, fresh=fresh)


async def _refresh(connect: _Connect, transitions: Sequence[Transition]) -> None:
    async with connect() as clusters:
        seen = await clusters.observe()
    for each in transitions:
        if each.name in seen.nodes:
            each.host = seen.host(each.name)
