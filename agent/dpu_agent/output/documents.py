"""The JSON output of `apply`, `plan` and `status`, and of /plan and /status. Keys are added but never removed."""

from collections.abc import Sequence
from typing import cast

from dpu_agent import __version__
from dpu_agent.model.decision import DpuPlan, DpuProblem, DpuVerdict, Failure, Stage
from dpu_agent.model.observation import Observation, Unseen
from dpu_agent.model.steps import Step
from dpu_agent.model.telemetry import Telemetry
from dpu_agent.output.schema import (
    CardAnswer,
    Contents,
    PlanAnswer,
    ProblemAnswer,
    StatusAnswer,
    StepAnswer,
    UnseenAnswer,
)
from dpu_shared.host_config import HostConfig, Mode

SCHEMA_VERSION = 1
"""Adding a key keeps the version. Removing a key or changing its meaning increments it."""


def plan_document(plan: DpuPlan, observation: Observation, *, stage: Stage) -> PlanAnswer:
    """Build the JSON document for a plan."""
    return {
        "schemaVersion": SCHEMA_VERSION,
        "kind": "Plan",
        "version": __version__,
        "stage": str(stage),
        "bootId": observation.boot_id,
        "configHash": _config_hash(plan, observation),
        "defaultsAssumed": observation.configuration.assumed,
        "configuration": _configuration(plan.config),
        "changesNeeded": bool(plan.steps or plan.held),
        **_contents(plan),
        "unseen": _unseen(observation.unseen),
    }


def status_document(
    plan: DpuPlan,
    observation: Observation,
    verdict: DpuVerdict,
    failures: Sequence[Failure],
    *,
    age: float | None = None,
    report_error: str = "",
    report_age: float | None = None,
    telemetry: Telemetry | None = None,
) -> StatusAnswer:
    """Build the JSON document for the DPU's status.

    Args:
        plan: the latest plan.
        observation: the observation that the plan is based on.
        verdict: the resulting verdict.
        failures: the plan's failed steps.
        age: seconds since the agent's loop last made progress, or None if no agent is running.
        report_error: why the report could not be written to the Node.
        report_age: seconds since the report was last written, or None if this agent has not written one.
        telemetry: the latest readings of the card.

    """
    telemetry = telemetry or Telemetry()
    flows = telemetry.flows
    card = telemetry.card.to_document()
    return {
        "schemaVersion": SCHEMA_VERSION,
        "kind": "Status",
        "version": __version__,
        "source": "observation" if age is None else "agent",
        "state": str(verdict.state),
        "reason": verdict.reason,
        "message": verdict.message,
        "ready": verdict.ready,
        "heartbeatAgeSeconds": _seconds(age),
        "reportError": report_error,
        "reportAgeSeconds": _seconds(report_age),
        "cardAgeSeconds": _seconds(telemetry.card_age),
        "hardwareOffloadAgeSeconds": _seconds(telemetry.flows_age),
        "settingsAgeSeconds": _seconds(telemetry.settings_age),
        "readingSettings": telemetry.reading_settings,
        "bootId": observation.boot_id,
        "configHash": _config_hash(plan, observation),
        "defaultsAssumed": observation.configuration.assumed,
        "hostPfMacs": list(plan.host_pf_macs),
        "hardwareOffload": {"flows": flows.total, "offloaded": flows.offloaded} if flows else None,
        "card": cast("CardAnswer", {**card, "unseen": _unseen(telemetry.unseen)}),
        **_contents(plan),
        "failures": [
            {
                "step": step_document(failure.step),
                "message": failure.message,
                "hint": failure.hint,
                "terminal": failure.terminal,
                "attempts": failure.attempts,
            }
            for failure in failures
        ],
        "unseen": _unseen(observation.unseen),
    }


def held_because(step: Step, config: HostConfig | None) -> str:
    """Explain why a step in `DpuPlan.held` is held back."""
    if config is not None and config.mode is Mode.REPORT_ONLY:
        return "The mode is ReportOnly, so nothing is changed."
    if config is not None and step.disruption.exceeds(config.max_disruption):
        return f"It needs maxDisruption {step.disruption}, but the configuration allows {config.max_disruption}." + (
            " A reboot also applies it." if step.at_boot else ""
        )
    return "It depends on a step that is held back."


def _config_hash(plan: DpuPlan, observation: Observation) -> str:
    """Assumed defaults have no hash, because it would claim that this configuration has reached the DPU."""
    return plan.config.config_hash() if plan.config and not observation.configuration.assumed else ""


def _seconds(age: float | None) -> float | None:
    return None if age is None else round(age, 3)


def _unseen(items: Sequence[Unseen]) -> list[UnseenAnswer]:
    return [{"what": item.what, "message": item.message, "hint": item.hint} for item in items]


def _contents(plan: DpuPlan) -> Contents:
    return {
        "problems": [_problem(problem) for problem in plan.problems],
        "steps": [step_document(step) for step in plan.steps],
        "held": [{**step_document(step), "heldBecause": held_because(step, plan.config)} for step in plan.held],
    }


def _configuration(config: HostConfig | None) -> dict[str, str] | None:
    if config is None:
        return None
    return {
        "bridge": config.bridge,
        "hardwareOffload": str(config.hardware_offload),
        "maxDisruption": str(config.max_disruption),
        "mode": str(config.mode),
    }


def _problem(problem: DpuProblem) -> ProblemAnswer:
    return {
        "reason": problem.reason,
        "message": problem.message,
        "hint": problem.hint,
        "state": str(problem.state),
        "blocks": str(problem.blocks),
    }


def step_document(step: Step) -> StepAnswer:
    """Build the JSON object for one step."""
    return {
        "name": step.name,
        "arguments": {name: getattr(step.action, name) for name in step.action.__match_args__},
        "what": step.action.what,
        "why": step.why,
        "disruption": str(step.disruption),
        "atBoot": step.at_boot,
    }
