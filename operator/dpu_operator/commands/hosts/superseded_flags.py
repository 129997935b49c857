"""The flags by which `dpu-operator hosts` selected its action before it had verbs. Each maps to one verb.

They differ from the verbs in three ways: -f is required, there is no prompt without a terminal, and --workload prints a
command instead of running it. They have a parser of their own, so that no flag can be mistaken for a verb's option.
"""

import argparse
from collections.abc import Iterator, Sequence
from functools import partial

from dpu_operator.commands.common.arguments import (
    Commands,
    add_both_clusters,
    add_command,
    add_filename,
    add_output,
    non_empty,
    typed,
)
from dpu_operator.commands.common.options import STDIN_IS_TAKEN, TenantOptions
from dpu_operator.commands.common.prompt import is_unattended
from dpu_operator.commands.hosts import arguments as verbs
from dpu_operator.commands.hosts.options import ChangeOptions, ListOptions, MoveOptions, PrepareOptions


def is_used(argv: Sequence[str]) -> bool:
    """Return whether a command line has an option other than --help where `hosts` expects a verb."""
    begins_with_debug = bool(argv) and argv[0].startswith("--d")  # argparse accepts abbreviations
    words = argv[1:] if begins_with_debug else argv
    if len(words) < 2:
        return False
    command, following = words[:2]
    return command == "hosts" and following.startswith("-") and following not in ("-h", "--help")


def add(commands: Commands) -> None:
    command = add_command(
        commands,
        "hosts",
        summary=verbs.SUMMARY,
        description="The options of earlier releases. Without an action, this prints the objects of --apply.",
        epilog="`dpu-operator hosts --help` lists the verbs that replace them.",
    )
    add_filename(command)
    add_both_clusters(command, released_names=True)
    what = command.add_mutually_exclusive_group()
    for option, verb in (("--apply", "prepare"), ("--remove", "remove"), ("--list", "list")):
        what.add_argument(option, action="store_true", help=f"superseded by `hosts {verb}`")
    for verb in ("hand-over", "take-back"):
        what.add_argument(
            f"--{verb}",
            metavar="HOST",
            nargs="*",
            type=non_empty,
            action="extend",
            help=f"superseded by `hosts {verb}`",
        )
    command.add_argument(
        "--workload",
        metavar="WORKLOAD",
        type=verbs.workload,
        help="print a command that patches this workload so that its pods can run on hosts",
    )
    command.add_argument("--undo", action="store_true", help="with --workload: print the command that reverses it")
    verbs.add_settings(command)
    verbs.add_rollout(command)
    verbs.add_verification(command)
    verbs.add_confirmation(command, "the checks, steps or changes")
    add_output(command, "yaml", "json")
    command.set_defaults(action=partial(_run, command), tenant=None, watch=False)


def _run(parser: argparse.ArgumentParser, arguments: argparse.Namespace) -> int:
    moves_hosts = arguments.hand_over is not None or arguments.take_back is not None
    tenant = typed(TenantOptions, arguments)
    if problem := next(tenant.conflicts(), "") or next(_conflicts(arguments, moves_hosts=moves_hosts), ""):
        parser.error(problem)
    if arguments.workload:
        from dpu_operator.commands.hosts import workload_patch  # noqa: PLC0415

        return workload_patch.print_command(tenant, arguments.workload, undo=arguments.undo)
    if arguments.list:
        return verbs.list_hosts(typed(ListOptions, arguments))
    if not (arguments.apply or arguments.remove or moves_hosts):
        return verbs.prepare(typed(PrepareOptions, arguments, print_as=arguments.output))
    yes = is_unattended(yes=arguments.yes)
    if arguments.apply:
        return verbs.prepare(typed(PrepareOptions, arguments, yes=yes, print_as=None))
    if arguments.remove:
        return verbs.remove(typed(ChangeOptions, arguments, yes=yes))
    direction = "take-back" if arguments.hand_over is None else "hand-over"
    hosts = arguments.hand_over or arguments.take_back or []
    return verbs.move(typed(MoveOptions, arguments, yes=yes, direction=direction, hosts=hosts))


def _conflicts(arguments: argparse.Namespace, *, moves_hosts: bool) -> Iterator[str]:
    """Yield a message for each combination of options that is not valid."""
    changes_setup = arguments.apply or arguments.remove
    writes = changes_setup or moves_hosts
    if arguments.workload and (writes or arguments.list):
        yield "--workload only prints a command: do not combine it with another action, such as --apply"
    yield from _options_without_action(arguments, moves_hosts=moves_hosts)
    yield from _selection_conflicts(arguments, moves_hosts=moves_hosts)
    if arguments.output == "json" and changes_setup:
        yield "-o json is for the printed objects, and for --list, --hand-over and --take-back"
    prompts = writes and not (arguments.yes or arguments.dry_run)
    if prompts and arguments.filename == "-":
        yield STDIN_IS_TAKEN
    yield from _misplaced_settings(arguments, moves_hosts=moves_hosts)


def _options_without_action(arguments: argparse.Namespace, *, moves_hosts: bool) -> Iterator[str]:
    hands_over = arguments.hand_over is not None
    if arguments.verify is not None and not hands_over:
        yield "--verify and --no-verify are for --hand-over"
    if arguments.verify_label and not hands_over:
        yield "--verify-label is for --hand-over"
    if arguments.allow_stranded and not moves_hosts:
        yield "--allow-stranded is for --hand-over and --take-back"
    if arguments.undo and not arguments.workload:
        yield "--undo is for --workload"


def _selection_conflicts(arguments: argparse.Namespace, *, moves_hosts: bool) -> Iterator[str]:
    has_selector = arguments.all or arguments.selector is not None
    has_names = bool(arguments.hand_over or arguments.take_back)
    has_exactly_one = has_selector != has_names
    if moves_hosts and not has_exactly_one:
        yield "--hand-over and --take-back need either the names of hosts, or --selector, or --all"
    if has_selector and not (moves_hosts or arguments.list):
        yield "--all and --selector are for --hand-over, --take-back and --list"


def _misplaced_settings(arguments: argparse.Namespace, *, moves_hosts: bool) -> Iterator[str]:
    if moves_hosts or arguments.list or arguments.remove:
        if arguments.ip_forwarding:
            yield "--ip-forwarding affects all hosts: use it with --apply"
        if arguments.primary_networks is not None:
            yield "--primary-networks affects all hosts: use it with --apply"
    if not moves_hosts:
        if arguments.timeout is not None:
            yield "--timeout is for --hand-over and --take-back"
        if arguments.max_unavailable is not None:
            yield "--max-unavailable is for --hand-over and --take-back"
