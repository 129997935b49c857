"""Formats the output of `dpu-operator hosts --hand-over` and `--take-back`."""

import argparse
import shlex
from collections.abc import Sequence

from dpu_operator.commands.hosts.plan import take_back
from dpu_operator.commands.hosts.plan.checks.result import Check, Result
from dpu_operator.commands.hosts.plan.state import HostState
from dpu_operator.commands.hosts.plan.steps import Phase
from dpu_operator.model.fields import is_ready
from dpu_operator.model.shell import quoted
from dpu_operator.plan.delivery import pool_state
from dpu_operator.plan.nodes.host_label import Progress
from dpu_shared import console


class ProgressPrinter:
    """Prints progress lines, without repeating the ones that are still current."""

    def __init__(self) -> None:
        self.lines: list[str] = []
        self._repeats = 0

    def show(self, lines: list[str]) -> int:
        """Print the new lines, and return the number of consecutive calls that had none."""
        new = [line for line in lines if line not in self.lines]
        for line in new:
            console.show(line)
        self.lines, self._repeats = lines, 0 if new else self._repeats + 1
        return self._repeats


def print_dry_run(arguments: argparse.Namespace, checks: Sequence[Check], phases: Sequence[Phase]) -> None:
    """Print every check and the steps that remain."""
    name = arguments.hand_over or arguments.take_back
    if arguments.output == "json":
        report = {
            "host": name,
            "direction": "hand-over" if arguments.hand_over else "take-back",
            "checks": [{"name": each.name, "result": each.result, "message": each.message} for each in checks],
            "steps": [each.summary for each in phases],
        }
        console.show_json(report)
        return
    if checks:
        width = max(len(each.name) for each in checks)
        console.show("Checks:")
        for each in checks:
            console.show(f"  {each.result:<7}  {each.name:<{width}}  {each.message}")
    console.show("Steps:" if phases else f"{name} needs no change.")
    for number, phase in enumerate(phases, 1):
        console.show(f"  {number}. {phase.summary}.")


def print_failures(failures: Sequence[Check], name: str) -> None:
    for each in failures:
        console.warn(each.message)
    console.warn(f"{name} was not changed. --dry-run shows all checks.")


def print_intention(arguments: argparse.Namespace, tenant: str, checks: Sequence[Check]) -> None:
    """Print what the command is about to do, and the warnings that an administrator should read before agreeing."""
    aim = "the network of its DPU" if arguments.hand_over else "its own network back"
    console.show(
        f"In the tenant {tenant}, {arguments.hand_over or arguments.take_back} gets {aim}. Its pods are evicted, their "
        "emptyDir volumes are lost, and it reboots. You can interrupt this command and run it again.",
    )
    for each in checks:
        if each.result is Result.WARNING:
            console.show(f"Warning: {each.message}")


def print_stopped(arguments: argparse.Namespace, cause: Sequence[str], host: HostState, *, fresh: bool) -> None:
    """Print why the command stops, the state that the host is left in, and how to continue or go back."""
    own, opposite = ("--hand-over", "--take-back") if arguments.hand_over else ("--take-back", "--hand-over")
    console.warn(
        *cause,
        describe(host) + ("" if fresh else " The tenant does not respond, so this may be out of date."),
        f"To continue: {_command(arguments, own, host.name)}",
        f"To go back:  {_command(arguments, opposite, host.name)}",
    )


def describe(host: HostState) -> str:
    """Describe the host's progress and the state of its network."""
    stage = {
        Progress.HANDING_OVER.value: "is partly handed over",
        Progress.TAKING_BACK.value: "is partly taken back",
    }.get(host.progress, "is not in a transition")
    marks = [*(["cordoned"] if host.cordoned else []), *(["tainted"] if host.tainted else [])]
    marks.append("Ready" if is_ready(host.node) else "not Ready")
    return f"{host.name} {stage}: it is {', '.join(marks)}. {_network(host)}"


def _network(host: HostState) -> str:
    if pool_state.is_updating(host.node):
        return "Its reboot has been requested, and happens without this command."
    if host.uses_dpu and host.switch_is_off:
        return "Its pod network depends on its DPU."
    if host.uses_dpu or take_back.needs_reboot(host):
        return "It has no pod network until you continue or go back."
    return "It runs its own Open vSwitch and ovnkube."


def cordon_note(host: HostState) -> str:
    """Return a note to append to the result if the host stays cordoned."""
    return (
        f" It is still cordoned; `kubectl uncordon {quoted(host.name)}` in the tenant makes it schedulable."
        if host.cordoned
        else ""
    )


def _command(arguments: argparse.Namespace, option: str, host: str) -> str:
    words = ["dpu-operator", "hosts", "-f", arguments.filename, "--kubeconfig", arguments.kubeconfig]
    for name in ("infra", "context"):
        if value := getattr(arguments, name):
            words += [f"--{name}", value]
    return f"{shlex.join(words)} {option} {quoted(host)}"
