"""Summarizes the current plan and its failures as one state, reason and message."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from dpu_agent.model.decision import DpuPlan, DpuProblem, DpuVerdict, Failure
from dpu_agent.model.reasons import Reason
from dpu_agent.model.steps import Step
from dpu_agent.plan.host_network import HARMLESS_PROBLEMS, HARMLESS_STEPS
from dpu_shared.host_config import Mode
from dpu_shared.node_report import State
from dpu_shared.steps import Disruption

LIMIT = 1000
"""Maximum length of a message, which is shown to users in an annotation and a condition."""
_SHOWN = 4
"""Maximum number of steps to list in a message."""
_ORDER = (State.BLOCKED, State.DEGRADED, State.REBOOT_REQUIRED, State.PROGRESSING)
"""States by priority. A held step always ranks below a failure, even if it makes the state Blocked."""


class _Finding(NamedTuple):
    rank: int
    state: State
    reason: Reason
    text: str
    warning: bool
    """Whether the host's network is unaffected."""
    running: bool = False


def verdict(plan: DpuPlan, failures: Sequence[Failure] = (), *, applying: bool = True) -> DpuVerdict:
    """Return the verdict for a plan. It is Ready, with a warning, if nothing that is wrong affects the host.

    Args:
        plan: the current plan.
        failures: the failed steps. Those that are no longer in the plan are ignored.
        applying: whether an agent is running the plan.

    """
    needed = {step.action for step in (*plan.steps, *plan.held)}
    failed = tuple(failure for failure in failures if failure.step.action in needed)
    findings = sorted(_findings(plan, failed, applying=applying), key=lambda finding: (finding.warning, finding.rank))
    if not findings:
        return DpuVerdict(State.READY, Reason.AS_CONFIGURED, "The DPU is as configured.", plan.problems)
    first = findings[0]
    texts = [finding.text for finding in findings]
    if first.warning:
        texts[0] = f"The host's network is ready. Warning: {texts[0]}"
    changing = any(not each.warning and each.running for each in findings)
    return DpuVerdict(
        State.READY if first.warning else first.state,
        first.reason,
        _join_within_limit(texts),
        plan.problems,
        host_connected=plan.host_connected and not changing,
    )


def assumed_verdict(plan: DpuPlan) -> DpuVerdict:
    """Return the verdict for a plan from assumed defaults. Nothing runs its steps, so the DPU is never Ready."""
    texts = [f"{problem.message} {problem.hint}" for problem in plan.problems]
    return DpuVerdict(State.BLOCKED, Reason.CONFIG_MISSING, _join_within_limit(texts), plan.problems)


def _findings(plan: DpuPlan, failed: Sequence[Failure], *, applying: bool) -> Iterator[_Finding]:
    """Yield everything in which the DPU differs from its configuration."""

    def harmless(*steps: Step) -> bool:
        return plan.host_connected and all(isinstance(step.action, HARMLESS_STEPS) for step in steps)

    for problem in plan.problems:
        warning = plan.host_connected and problem.reason in HARMLESS_PROBLEMS
        yield _Finding(_rank(problem), problem.state, problem.reason, f"{problem.message} {problem.hint}", warning)
    for failure in failed:
        rank = _ORDER.index(State.DEGRADED)
        yield _Finding(rank, State.DEGRADED, Reason.STEP_FAILED, _failure(failure), harmless(failure.step))
    if plan.held:
        yield _Finding(_ORDER.index(State.REBOOT_REQUIRED), *_held(plan), harmless(*plan.held))
    failing = {failure.step.action for failure in failed}
    rest = [step for step in plan.steps if step.action not in failing]
    blocked = [step for step in rest if step.blocked_by(failing)]
    running = [step for step in rest if step not in blocked]
    pending = (_ORDER.index(State.PROGRESSING), State.PROGRESSING, Reason.STEPS_PENDING)
    if blocked:
        yield _Finding(*pending, f"Waiting for the failed step: {_list_steps(blocked)}.", harmless(*blocked))
    if running and not applying:
        hint = "Run `systemctl start dpu-agent.service`, or `dpu-agent apply` to make them once."
        text = f"Changes are needed, but no agent is running: {_list_steps(running)}. {hint}"
        yield _Finding(*pending, text, harmless(*running))
    elif running:
        yield _Finding(*pending, f"In progress: {_list_steps(running)}.", harmless(*running), running=True)


def _rank(problem: DpuProblem) -> int:
    return _ORDER.index(problem.state) if problem.state in _ORDER else len(_ORDER)


def _failure(failure: Failure) -> str:
    again = f" ({failure.attempts} attempts)" if failure.attempts > 1 else ""
    return f"Failed to {failure.step.action.what}{again}: {failure.message} {failure.hint}"


def _held(plan: DpuPlan) -> tuple[State, Reason, str]:
    named = _list_steps(plan.held)
    if plan.config is not None and plan.config.mode is Mode.REPORT_ONLY:
        offline = "The host is offline: it has no working port on this card. " if plan.host_offline else ""
        return (
            State.BLOCKED,
            Reason.REPORT_ONLY,
            (
                f"{offline}Changes are needed, but the mode is ReportOnly: {named}. "
                "Set spec.hostConfig.mode to Enforce to apply them."
            ),
        )
    most = _max_disruption(plan.held)
    if all(step.at_boot for step in plan.held):
        return (
            State.REBOOT_REQUIRED,
            Reason.REBOOT_REQUIRED,
            (
                f"Deferred to the next boot: {named}. {_cause(plan.held)} "
                f"Reboot the DPU, or set spec.hostConfig.maxDisruption to {most}."
            ),
        )
    manual = next(step for step in plan.held if not step.at_boot)
    return (
        State.BLOCKED,
        Reason.DISRUPTION_LIMIT,
        (
            f"More disruptive than maxDisruption allows: {named}. {manual.why} "
            f"Set spec.hostConfig.maxDisruption to {most}, or make the change manually at a suitable time."
        ),
    )


def _cause(steps: Sequence[Step]) -> str:
    """Explain the first disruptive step, since the others may be held only because of it."""
    return next((step.why for step in steps if step.disruption is not Disruption.NONE), steps[0].why)


def _max_disruption(steps: Sequence[Step]) -> str:
    disruptions = [step.disruption for step in steps]
    return str(next(one for one in disruptions if not any(other.exceeds(one) for other in disruptions)))


def _list_steps(steps: Sequence[Step]) -> str:
    names = [step.action.what for step in steps[:_SHOWN]]
    more = len(steps) - len(names)
    return "; ".join(names) + (f"; and {more} more" if more else "")


def _join_within_limit(texts: Sequence[str]) -> str:
    """Join as many messages as fit in `LIMIT`. The first is always included, truncated if necessary."""
    rest = "And {} more: `dpu-agent apply --dry-run` shows all."
    room = LIMIT - len(rest)
    kept: list[str] = []
    for text in texts:
        if len(" ".join([*kept, text])) > room:
            break
        kept.append(text)
    if not kept:
        kept = [texts[0][: room - 1] + "…"]
    left = len(texts) - len(kept)
    return " ".join([*kept, rest.format(left)] if left else kept)
