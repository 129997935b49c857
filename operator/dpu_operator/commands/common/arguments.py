"""Command-line options and argument types that several commands share."""

import argparse
import os
import re
from argparse import ArgumentParser
from collections.abc import Callable
from typing import TypeAlias

from dpu_shared.help_text import HelpFormatter

Commands: TypeAlias = "argparse._SubParsersAction[ArgumentParser]"  # noqa: SLF001 - argparse has no public name

_DURATION = re.compile(r"(?:([0-9]{1,5})d)?(?:([0-9]{1,6})h)?(?:([0-9]{1,8})m)?(?:([0-9]{1,9})(?:(?:\.[0-9]+)?s)?)?")


def add_command(commands: Commands, name: str, *, summary: str, description: str, epilog: str) -> ArgumentParser:
    """Add a subcommand, and return its parser. `summary` is its line in the list of commands."""
    return commands.add_parser(
        name, help=summary, description=description, epilog=epilog, formatter_class=HelpFormatter
    )


def add_filename(command: ArgumentParser) -> None:
    command.add_argument(
        "-f", "--filename", metavar="FILE", required=True, type=non_empty,
        help="the OVNKubeConfig; - for standard input",
    )  # fmt: skip


def add_both_clusters(command: ArgumentParser) -> None:
    """Add the options of a command that acts as the administrator of both clusters, for one OVNKubeConfig."""
    add_filename(command)
    command.add_argument(
        "--kubeconfig", metavar="FILE", required=True, type=non_empty, help="the tenant administrator's kubeconfig"
    )
    add_infra_kubeconfig(command, option="--infra")


def add_infra_kubeconfig(command: ArgumentParser, *, option: str = "--kubeconfig") -> None:
    """Add the option that names the infra cluster's kubeconfig, and --context."""
    command.add_argument(
        option, metavar="FILE", type=non_empty, default=os.environ.get("KUBECONFIG") or None,
        help="the infra cluster's kubeconfig; default: $KUBECONFIG, then ~/.kube/config, then the pod's ServiceAccount",
    )  # fmt: skip
    add_infra_context(command)


def add_infra_context(command: ArgumentParser) -> None:
    command.add_argument(
        "--context", metavar="NAME", type=non_empty,
        help="the context in the infra cluster's kubeconfig; default: the current context",
    )  # fmt: skip


def add_tenant_filter(command: ArgumentParser, text: str) -> None:
    """Add --tenant, which restricts a command to one tenant. `text` is its help."""
    command.add_argument("--tenant", metavar="NAMESPACE[/NAME]", type=non_empty, help=text)


def add_host_configuration(command: ArgumentParser) -> None:
    command.add_argument(
        "--host-configuration", choices=("MachineConfig", "DaemonSet"), default="MachineConfig",
        help="how to deliver the host configuration and agent to the DPUs; default: MachineConfig, which needs\n"
        "OpenShift's machine-config-operator",
    )  # fmt: skip


def add_output(command: ArgumentParser, *formats: str, text: str = "default: %(default)s") -> None:
    """Add -o. The first format is the default, and `text` is the help."""
    command.add_argument("-o", "--output", choices=formats, default=formats[0], help=text)


def add_token_renewal(command: argparse.ArgumentParser) -> None:
    command.add_argument(
        "--token-renewal",
        dest="renewal",
        choices=("on", "off"),
        default="on",
        help="whether the operator may renew the tokens of both accounts; default: on",
    )


def add_yes(command: ArgumentParser) -> None:
    command.add_argument("-y", "--yes", action="store_true", help="do not prompt for confirmation")


def non_empty(text: str) -> str:
    """Reject an empty value. An unset variable in a script could otherwise widen the scope of a command."""
    if not text.strip():
        raise argparse.ArgumentTypeError("is empty; check for an unset shell variable")
    return text


def number(least: int, most: int = 999_999_999) -> Callable[[str], int]:
    """Return the argument type for a whole number in this range."""

    def parse(text: str) -> int:
        if not (re.fullmatch(r"[0-9]{1,9}", text) and least <= int(text) <= most):
            raise argparse.ArgumentTypeError(f"{text!r} is not a valid number: write one from {least} to {most}")
        return int(text)

    return parse


def duration(text: str) -> int:
    """Parse a duration in kubectl's format, extended by days, into whole seconds. A bare number means seconds."""
    if not (text and (match := _DURATION.fullmatch(text))):
        raise argparse.ArgumentTypeError(f"{text!r} is not a valid duration: write one such as 90s, 1h30m or 2d")
    days, hours, minutes, seconds = (int(part or 0) for part in match.groups())
    return ((days * 24 + hours) * 60 + minutes) * 60 + seconds
