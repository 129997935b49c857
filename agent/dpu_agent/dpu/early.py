"""A file in /run that passes the early stage's result to the late stage of the same boot.

Without it, the late stage would request a reboot for a step that has just failed at boot.
"""

import json
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from dpu_agent.model.decision import Blocks, DpuPlan, Failure
from dpu_agent.model.observation import EarlyFailure, EarlyStage
from dpu_agent.model.reasons import Reason
from dpu_agent.model.steps import SetSwitchdev
from dpu_shared.host_config import Mode
from dpu_shared.steps import Disruption

FILE = "dpu-agent/early.json"
"""Relative to /run, which is empty at each boot. `dpu-agent-boot.service` first writes invalid JSON there, so that an
early stage that is killed or hangs in the kernel is recognized as unfinished."""

_IN_USE = (
    "The initramfs brought the network up (for Tang, iSCSI or `rd.neednet=1`). Configure it to take the network down "
    "again, or allow the interruption with spec.hostConfig.maxDisruption: LinkFlap."
)


def finish(failures: Sequence[Failure], plan: DpuPlan, run: Path = Path("/run"), *, uplink: Sequence[str] = ()) -> None:
    """Record the early stage's failures and skipped steps. A failure to write the file is ignored.

    Args:
        failures: the steps that failed.
        plan: the remaining plan.
        run: the machine's /run.
        uplink: see `EarlyStage.uplink`.

    """
    failed = [
        {"function": failure.step.action.function, "message": failure.message, "hint": failure.hint}
        for failure in failures
        if isinstance(failure.step.action, SetSwitchdev)
    ]
    # A silent unused function has not kept the stage from configuring the others.
    unused = [each for each in plan.problems if uplink and each.function and each.function not in uplink]
    for problem in unused:
        if all(each["function"] != problem.function for each in failed):
            failed.append({"function": problem.function, "message": problem.message, "hint": problem.hint})
    rest = replace(plan, problems=tuple(each for each in plan.problems if each not in unused))
    undone = [{"function": each.function, "message": each.message, "hint": each.hint} for each in _undone(rest)]
    path = run / FILE
    with suppress(OSError):
        path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
        path.write_text(
            json.dumps({"failures": failed, "undone": undone, "uplink": list(uplink)}) + "\n", encoding="utf-8"
        )


def read(run: Path) -> EarlyStage | None:
    """Return the result of this boot's early stage, or None if it did not run."""
    try:
        data: Any = json.loads((run / FILE).read_text(encoding="utf-8"))
        return EarlyStage(
            failures=_entries(data["failures"]),
            undone=_entries(data.get("undone", [])),
            uplink=tuple(str(each) for each in data.get("uplink", [])),
        )
    except FileNotFoundError:
        return None
    except (OSError, ValueError, TypeError, KeyError, RecursionError):
        return EarlyStage(ended=False)


def _undone(plan: DpuPlan) -> Iterator[EarlyFailure]:
    """Yield why the early stage skipped the eswitches. `mode: ReportOnly` is the user's choice and is not listed."""
    for problem in plan.problems:
        if problem.blocks is Blocks.ALL or problem.reason is Reason.ESWITCH_UNSEEN:
            yield EarlyFailure("", problem.message, problem.hint)
    if plan.config is None or plan.config.mode is Mode.REPORT_ONLY:
        return
    eswitches = [step for step in plan.held if isinstance(step.action, SetSwitchdev)]
    for step in eswitches[:1]:  # they are held as a group, so one entry covers all
        why = next((each.why for each in eswitches if each.disruption is not Disruption.NONE), step.why)
        yield EarlyFailure("", why, _IN_USE)


def _entries(data: Any) -> tuple[EarlyFailure, ...]:
    return tuple(EarlyFailure(str(each["function"]), str(each["message"]), str(each["hint"])) for each in data)
