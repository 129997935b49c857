"""`dpu-agent apply`: apply the configuration once, or show the plan with `--dry-run`."""

import argparse
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, TextIO

from dpu_agent.commands.printing import exit_code, show
from dpu_agent.commands.wiring import Pipeline, open_machine, resolve_root
from dpu_agent.dpu import early
from dpu_agent.machine import Machine, MachineError
from dpu_agent.model.decision import Blocks, DpuPlan, DpuVerdict, Failure, Stage
from dpu_agent.model.observation import Observation
from dpu_agent.model.steps import Step
from dpu_agent.plan.defaults import with_defaults
from dpu_shared import console

if TYPE_CHECKING:
    from dpu_agent.loop.once import Result


def main(arguments: argparse.Namespace) -> int:
    """Run the command. See `--help` for the exit codes."""
    stage = Stage(arguments.stage)
    root = resolve_root(arguments)
    with open_machine(root) as (machine, observe):
        if not arguments.dry_run:
            return _apply(arguments, machine, root, Pipeline(stage))
        observation = with_defaults(observe())
    return _show_plan(observation, stage, output=arguments.output)


def _show_plan(observation: Observation, stage: Stage, *, output: str) -> int:
    from dpu_agent.output.console import plan_text  # noqa: PLC0415 - a successful early stage needs neither
    from dpu_agent.output.documents import plan_document  # noqa: PLC0415

    document = plan_document(Pipeline(stage).plan(observation), observation, stage=stage)
    show(document, output=output, text=plan_text)
    return exit_code(document)


def _apply(arguments: argparse.Namespace, machine: Machine, root: Path, pipeline: Pipeline) -> int:
    from dpu_agent.loop.once import apply_once  # noqa: PLC0415 - keeps a dry run fast

    as_json = arguments.output == "json"
    progress = Progress(sys.stderr if as_json else sys.stdout)
    at_boot = pipeline.stage is Stage.EARLY
    if at_boot and arguments.retry_for:
        # udev loads the driver and names its netdevs. Waiting here, not in the unit, lets the imports run meanwhile.
        with suppress(MachineError):  # a mode change waits for udev again, and reports this
            machine.udev.settle()
    result = apply_once(
        root=root,
        machine=machine,
        pipeline=pipeline,
        retry_for=arguments.retry_for,
        observer=progress,
        clock=time.monotonic,
        at_boot=at_boot,
    )
    if at_boot:
        early.finish(result.failures, result.plan, uplink=result.uplink)
    verdict = pipeline.verdict(result.plan, result.failures)
    if at_boot and verdict.as_configured and not as_json:
        # The late stage does the rest, and the network cannot start until this command exits.
        console.show("The eswitches and udev rules are as configured.")
        return 0
    _show_result(result, verdict, as_json=as_json, quiet=progress.quiet)
    return code(result, verdict)


def _show_result(result: "Result", verdict: DpuVerdict, *, as_json: bool, quiet: bool) -> None:
    from dpu_agent.output.console import status_text  # noqa: PLC0415 - a successful early stage needs neither
    from dpu_agent.output.documents import status_document, step_document  # noqa: PLC0415

    status = status_document(result.plan, result.observation, verdict, result.failures)
    if as_json:
        done = [step_document(step) for step in result.done]
        console.show_json({**status, "kind": "Result", "done": done})
    else:
        console.show_document("" if quiet else "\n")
        console.show_document(status_text({**status, "source": "apply"}))


def code(result: "Result", verdict: DpuVerdict) -> int:
    """Return 0 if the DPU is as configured, 2 if only held or postponed steps remain, and 1 otherwise."""
    if verdict.as_configured:
        return 0
    # If the unit failed, systemd would keep the network waiting for the thread that is blocked in the kernel.
    return 2 if result.postponed or _only_held(result.plan, result.failures) else 1


def _only_held(plan: DpuPlan, failures: tuple[Failure, ...]) -> bool:
    # A bridge problem may be a consequence of a held step. A problem that blocks everything is not.
    blocked = any(problem.blocks is Blocks.ALL for problem in plan.problems)
    return bool(plan.held) and not plan.steps and not failures and not blocked


class Progress:
    """Prints a line for each step. On a terminal, it also prints periodic updates during a long step.

    Args:
        out: standard output, or standard error if standard output carries JSON.
        every: seconds between updates.

    """

    def __init__(self, out: TextIO, *, every: float = 2.0) -> None:
        self.quiet = True
        """True until something has been printed."""
        self._out = out
        self._every = every
        self._start_time = 0.0
        self._ended: threading.Event | None = None

    def started(self, step: Step) -> None:
        self._print(f"- {step.action.what} …")
        self._start_time = time.monotonic()
        if self._out.isatty():
            self._ended = threading.Event()
            threading.Thread(target=self._print_updates, args=(self._ended,), daemon=True).start()

    def done(self, step: Step) -> None:  # noqa: ARG002 - always the step that was started last
        self._print(f"  done after {self._end():.1f} s")

    def failed(self, failure: Failure) -> None:
        self._end()
        self._print(f"  failed: {failure.message} {failure.hint}")

    def waiting(self, why: str, seconds: float) -> None:
        self._print(f"- waiting up to {seconds:.0f} s: {why}")

    def _print_updates(self, ended: threading.Event) -> None:
        while not ended.wait(self._every):
            self._print(f"  still running after {time.monotonic() - self._start_time:.0f} s")

    def _end(self) -> float:
        if self._ended:
            self._ended.set()
        return time.monotonic() - self._start_time

    def _print(self, line: str) -> None:
        self.quiet = False
        console.show(line, file=self._out)
