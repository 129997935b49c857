"""What `dpu-operator hosts hand-over` and `take-back` print before and after they run."""

import math
import shlex
from collections.abc import Sequence

from dpu_operator.commands.hosts.options import MoveOptions
from dpu_operator.hosts.command_loop import Rollout
from dpu_operator.hosts.plan.checks.result import grouped
from dpu_operator.hosts.plan.list_entry import describe
from dpu_operator.hosts.transition import Transition
from dpu_operator.model.checks import CheckResult
from dpu_operator.model.kinds import Obj
from dpu_operator.model.prose import listed
from dpu_operator.model.shell import quoted
from dpu_shared import console


class HostsOutput:
    """The output of one command line. With one host named, messages are about that host and not about a list."""

    def __init__(self, options: MoveOptions) -> None:
        self._options = options
        self._direction = options.direction
        self._hands_over = options.direction == "hand-over"
        self.several = len(options.hosts) != 1
        self.json = options.output == "json"
        self.show = console.warn if self.json else console.show
        """Prints lines for people. They go to standard error if standard output is for JSON."""

    def dry_run(self, transitions: Sequence[Transition]) -> None:
        """Print every check and the steps that remain."""
        if self.json:
            reports = [self._dry_run_report(each) for each in transitions]
            console.show_json({"direction": self._direction, "hosts": reports} if self.several else reports[0])
            return
        for transition in transitions:
            if self.several and (transition.checks or transition.phases):
                console.show(f"Host {transition.name}")
            if transition.checks:
                width = max(len(each.name) for each in transition.checks)
                console.show(
                    "Checks:", *(f"  {e.result:<7}  {e.name:<{width}}  {e.message}" for e in transition.checks)
                )
            console.show("Steps:" if transition.phases else f"{transition.name} needs no change.")
            console.show(*(f"  {number}. {phase.summary}." for number, phase in enumerate(transition.phases, 1)))

    def _dry_run_report(self, transition: Transition) -> Obj:
        return {
            "host": transition.name,
            "direction": self._direction,
            "checks": [{"name": e.name, "result": e.result, "message": e.message} for e in transition.checks],
            "steps": [each.summary for each in transition.phases],
        }

    def rejected(self, transitions: Sequence[Transition]) -> None:
        """Print the failed checks of a command that has changed nothing."""
        unchanged = "No host was changed" if self.several else f"{transitions[0].name} was not changed"
        console.warn(*_grouped(transitions, CheckResult.FAILED), f"{unchanged}. --dry-run shows all checks.")

    def intention(self, tenant: str, transitions: Sequence[Transition], max_unavailable: int) -> None:
        """Print what the command is about to do, and the warnings that an administrator should read first."""
        names = [each.name for each in transitions]
        if len(names) == 1:
            aim = "the network of its DPU" if self._hands_over else "its own network back"
            what = f"{names[0]} gets {aim}. Its pods are evicted, their emptyDir volumes are lost, and it reboots."
        else:
            aim = "the network of their DPUs" if self._hands_over else "their own network back"
            pace = f"one first, then up to {max_unavailable} at a time" if max_unavailable > 1 else "one at a time"
            what = (
                f"{len(names)} hosts get {aim}, {pace}: {listed(names, 10)}. Their pods are evicted, emptyDir volumes "
                "are lost, and each reboots."
            )
        self.show(f"In the tenant {tenant}, {what} You can interrupt this command and run it again.")
        self.show(*(f"Warning: {line}" for line in _grouped(transitions, CheckResult.WARNING)))

    def stopped(self, cause: Sequence[str], unfinished: Sequence[Transition], *, fresh: bool) -> None:
        """Print why the command stops, the state that hosts are left in, and how to continue or go back."""
        opposite = "take-back" if self._hands_over else "hand-over"
        stale = "" if fresh else " The tenant does not respond, so this may be out of date."
        console.warn(*cause, *(describe(each.host) + stale for each in unfinished))
        console.warn(f"To continue: {self._command(self._direction, self._selection())}")
        if unfinished:
            console.warn(f"To go back:  {self._command(opposite, [quoted(each.name) for each in unfinished])}")

    def result(self, rollout: Rollout) -> None:
        """Print the result of each host, if JSON was requested."""
        if self.json:
            hosts = [
                {"host": e.name, "result": rollout.status(e), "message": " ".join(e.lines)} for e in rollout.transitions
            ]
            console.show_json({"direction": self._direction, "hosts": hosts})

    def _selection(self) -> list[str]:
        options = self._options
        words = [*map(quoted, options.hosts), *(["--all"] if options.all else [])]
        if options.selector:
            words.append(shlex.quote(f"--selector={options.selector}"))
        if options.max_unavailable:
            words.append(f"--max-unavailable={options.max_unavailable}")
        if options.timeout:
            words.append(f"--timeout={math.ceil(options.timeout)}s")
        words += [shlex.quote(f"--allow-stranded={each}") for each in options.allow_stranded]
        words += [f"--verify-label={key}={value}" for key, value in options.verify_label]
        if options.verify is not None:
            words.append("--verify" if options.verify else "--no-verify")
        return words

    def _command(self, verb: str, selection: Sequence[str]) -> str:
        options = self._options
        given = {
            "-f": options.filename,
            "--tenant": options.tenant,
            "--tenant-kubeconfig": options.tenant_kubeconfig,
            "--tenant-context": options.tenant_context,
            "--infra-kubeconfig": options.infra_kubeconfig,
            "--infra-context": options.infra_context,
        }
        words = [word for option, value in given.items() if value for word in (option, value)]
        words += ["--yes"] if options.yes else []
        return " ".join(["dpu-operator hosts", verb, shlex.join(words), *selection])


def _grouped(transitions: Sequence[Transition], result: CheckResult) -> list[str]:
    """Return the messages of the checks with this result. Those that differ only in the host's name appear once."""
    groups = grouped(((each.name, line) for each in transitions for line in each.checks), result)
    return [group.message if len(transitions) == 1 else str(group) for group in groups]
