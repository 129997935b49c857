"""The `dpu-agent` command line: argument parsing, help text and top-level error handling."""

import argparse
import gc
import os
import sys
from collections.abc import Sequence
from typing import NoReturn

from dpu_agent import INSTALL_LIBRARIES, __version__
from dpu_agent.api import address
from dpu_shared.console import finish, is_full, show_traceback, warn
from dpu_shared.errors import UserError
from dpu_shared.help_text import HelpFormatter

_EPILOG = """\
examples:
  dpu-agent apply --dry-run                 show what would change, why, and how disruptive each step is
  dpu-agent apply --dry-run -o json         the same as JSON
  dpu-agent apply                           apply the configuration once, verifying each step
  dpu-agent status                          query the running agent, or inspect this machine if none is running
  dpu-agent observe -o json > dpu.json      save a DPU's state
  dpu-agent plan --from dpu.json            show the plan for that state, on any machine
  dpu-agent run --log-format json           run as a service

exit codes:
  0    success
  1    error, invalid command line, or the DPU is not ready
  2    changes are needed (--dry-run, plan), or steps are held back (apply). Unlike in dpu-operator, 2 never
       means an invalid command line
  130  interrupted by Ctrl-C
"""
_APPLY_EPILOG = """\
examples:
  dpu-agent apply --dry-run                 show problems, planned steps, held steps, and what could not be observed
  dpu-agent apply                           apply the configuration and exit
  dpu-agent apply --stage early             at boot: eswitches and udev rules only
  dpu-agent apply --retry-for 0             do not wait for a busy eswitch or a missing bridge

On a DPU without a configuration, --dry-run assumes the defaults. Without --dry-run, nothing is changed there.

exit codes:
  0  the DPU is fully configured; with --dry-run: nothing to do
  1  an error, an invalid command line, a failed or blocked step, or a problem that the agent cannot fix
  2  steps are held back for a reboot or approval; with --dry-run: changes are needed; with --stage early, also: a
     slow, unused port was left for `dpu-agent run` to configure
"""
_RUN_EPILOG = """\
endpoints: /livez /readyz /status /plan /metrics, described at /openapi.json

examples:
  dpu-agent run                             listen on http://127.0.0.1:9917, which the ovnkube-node pod polls
  dpu-agent run --socket /run/dpu-agent/http.sock
  curl --fail http://127.0.0.1:9917/readyz

exit codes: 0 stopped by SIGTERM, leaving the network configuration in place; 1 failed to start.
"""
_STATUS_EPILOG = "exit codes: 0 ready, even with a warning; 1 not ready, or an error.\n"
_OBSERVE_EPILOG = (
    "Parts that cannot be observed are listed, and are not an error.\n\nexit codes: 0 observed; 1 an error.\n"
)
_PLAN_EPILOG = """\
examples:
  dpu-agent observe -o json > dpu.json      save the state, on the DPU
  dpu-agent plan --from dpu.json            show its plan, on any machine

exit codes:
  0  nothing to do
  1  an error, an invalid command line, or a problem that the agent cannot fix
  2  changes are needed
"""


class _Parser(argparse.ArgumentParser):
    """Exits with 1 on a usage error, like `terraform plan`, because 2 means that changes are needed."""

    def error(self, message: str) -> NoReturn:
        self.exit(1, f"error: {message[:1].upper()}{message[1:]}.\nSee `{self.prog} --help`.\n")


def command() -> NoReturn:
    """Run `main` as the process entry point, with the shortest possible run time.

    Objects created at startup stay alive, so garbage collection would find nothing. The kernel also frees a process
    faster than Python shuts down. Skipping both saves a seventh of the early stage's run time.
    """
    gc.disable()
    if sys.argv[1:2] in (["apply"], ["observe"], ["status"]):
        from dpu_agent.commands.child_process import run_in_child  # noqa: PLC0415

        code = run_in_child(main)
    else:
        code = main()
    sys.stderr.flush()
    os._exit(code)


def main(arguments: Sequence[str] | None = None) -> int:
    """Run a command line and return the exit code."""
    return finish(lambda: _command(arguments))


def _command(arguments: Sequence[str] | None) -> int:
    arguments = sys.argv[1:] if arguments is None else arguments
    chosen = _parser(next(iter(arguments), "")).parse_args(arguments)
    try:
        code: int = chosen.action(chosen)
    except UserError as error:
        warn(f"error: {error.message}", error.hint)
        _trace(error, wanted=chosen.debug)
        return 1
    except ModuleNotFoundError as error:  # an installation outside the agent's image may lack the service's packages
        warn(f"error: This command needs the Python package {error.name}, which is not installed.")
        warn(INSTALL_LIBRARIES)
        _trace(error, wanted=chosen.debug)
        return 1
    except (BrokenPipeError, KeyboardInterrupt):
        raise
    except Exception as error:  # show a message and a hint instead of a traceback
        if is_full(error):
            raise
        warn(f"error: Internal error in dpu-agent: {type(error).__name__}: {error}")
        warn("Run the command again with --debug, and report the output as a bug.")
        _trace(error, wanted=chosen.debug)
        return 1
    return code


def _trace(error: Exception, *, wanted: bool) -> None:
    if wanted:
        show_traceback(error)


def _parser(first_argument: str = "") -> argparse.ArgumentParser:
    """Build the parser. If the first argument is a known command, add only that one, which starts faster."""
    parser = _Parser(
        prog="dpu-agent",
        description="Configures the host network of a BlueField DPU as specified by the DPU Network Operator.",
        epilog=_EPILOG,
        formatter_class=HelpFormatter,
    )
    parser.add_argument("--version", action="version", version=f"dpu-agent {__version__}")
    commands = parser.add_subparsers(title="commands", required=True, metavar="COMMAND")
    known = {"run": _run, "apply": _apply, "status": _status, "observe": _observe, "plan": _plan}
    for add in [known[first_argument]] if first_argument in known else known.values():
        add(commands)
    if first_argument not in known:
        from dpu_shared import completion  # noqa: PLC0415 - only needed here

        completion.add(commands, parser)
    return parser


def _add(
    commands: "argparse._SubParsersAction[_Parser]", name: str, text: str, *, epilog: str
) -> argparse.ArgumentParser:
    command = commands.add_parser(
        name,
        help=text,
        description=f"{text[:1].upper()}{text[1:]}.",
        epilog=epilog,
        formatter_class=HelpFormatter,
    )
    command.add_argument("--debug", action="store_true", help="show a traceback on errors")
    return command


def _run(commands: "argparse._SubParsersAction[_Parser]") -> None:
    run = _add(commands, "run", "keep this machine configured until SIGTERM", epilog=_RUN_EPILOG)
    _root(run)
    _address(run, "listen")
    run.add_argument("--log-format", choices=("text", "json"), default="text", help="the log format; default: text")
    run.add_argument(
        "--kubelet-kubeconfig", metavar="PATH", type=_absolute_path,
        help="the kubelet's kubeconfig on the machine; default: that of OpenShift, kubeadm, k3s or RKE2",
    )  # fmt: skip
    run.set_defaults(action=_do_run)


def _apply(commands: "argparse._SubParsersAction[_Parser]") -> None:
    apply = _add(commands, "apply", "apply the configuration to this machine once", epilog=_APPLY_EPILOG)
    _root(apply)
    apply.add_argument("--dry-run", action="store_true", help="show the plan without changing anything")
    _stage(apply)
    apply.add_argument(
        "--retry-for", metavar="SECONDS", type=_seconds, default=60.0,
        help="how long to retry transient failures and wait for missing devices or services; default: 60",
    )  # fmt: skip
    _output(apply)
    apply.set_defaults(action=_do_apply)


def _status(commands: "argparse._SubParsersAction[_Parser]") -> None:
    status = _add(commands, "status", "show the status of this DPU", epilog=_STATUS_EPILOG)
    _root(status)
    _address(status, "query the running agent")
    _output(status)
    status.set_defaults(action=_do_status)


def _observe(commands: "argparse._SubParsersAction[_Parser]") -> None:
    observe = _add(commands, "observe", "print the observed state of this machine", epilog=_OBSERVE_EPILOG)
    _root(observe)
    _output(observe)
    observe.set_defaults(action=_do_observe)


def _plan(commands: "argparse._SubParsersAction[_Parser]") -> None:
    plan = _add(commands, "plan", "print the plan for a saved observation", epilog=_PLAN_EPILOG)
    plan.add_argument(
        "--from",
        dest="observation",
        metavar="FILE",
        required=True,
        help="the output of `dpu-agent observe -o json`; - reads standard input",
    )
    _stage(plan)
    _output(plan)
    plan.set_defaults(action=_do_plan)


def _root(command: argparse.ArgumentParser) -> None:
    command.add_argument(
        "--host-root", metavar="DIR",
        help="where the machine's root is mounted; default: /host in the agent's container, else /",
    )  # fmt: skip


def _stage(command: argparse.ArgumentParser) -> None:
    command.add_argument(
        "--stage", choices=("early", "late"), default="late",
        help="early: only eswitches and udev rules, before NetworkManager and Open vSwitch start; "
"late (the default): everything",
    )  # fmt: skip


def _output(command: argparse.ArgumentParser) -> None:
    command.add_argument(
        "-o", "--output", choices=("text", "json"), default="text", help="the output format; default: text"
    )


def _address(command: argparse.ArgumentParser, what: str) -> None:
    command.add_argument(
        "--listen", metavar="[HOST:]PORT", default=f"{address.HOST}:{address.PORT}",
        help=f"{what} on this loopback address; default: {address.HOST}:{address.PORT}",
    )  # fmt: skip
    command.add_argument("--socket", metavar="PATH", default="", help=f"{what} on a Unix socket instead")


def _absolute_path(text: str) -> str:
    if not text.startswith("/"):
        raise argparse.ArgumentTypeError(f"{text!r} is not an absolute path")
    return text


def _seconds(text: str) -> float:
    try:
        seconds = float(text)
    except ValueError:
        seconds = -1.0
    if not 0 <= seconds <= 86400:
        raise argparse.ArgumentTypeError(f"{text!r} is not a number of seconds from 0 to 86400")
    return seconds


# Commands are imported lazily: imports are slow on a DPU's cores, and a dry run needs few of them.


def _do_run(arguments: argparse.Namespace) -> int:
    from dpu_agent.commands import run  # noqa: PLC0415

    return run.main(arguments)


def _do_apply(arguments: argparse.Namespace) -> int:
    from dpu_agent.commands import apply  # noqa: PLC0415

    return apply.main(arguments)


def _do_status(arguments: argparse.Namespace) -> int:
    from dpu_agent.commands import status  # noqa: PLC0415

    return status.main(arguments)


def _do_observe(arguments: argparse.Namespace) -> int:
    from dpu_agent.commands import observe  # noqa: PLC0415

    return observe.main(arguments)


def _do_plan(arguments: argparse.Namespace) -> int:
    from dpu_agent.commands import plan  # noqa: PLC0415

    return plan.main(arguments)


if __name__ == "__main__":
    command()
