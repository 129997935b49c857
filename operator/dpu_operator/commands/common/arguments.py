"""Command-line options and argument types that several commands share."""

import argparse
import dataclasses
import os
import re
from argparse import ArgumentParser
from collections.abc import Callable
from typing import TypeAlias, TypeVar

from dpu_operator.commands.common.options import Options
from dpu_operator.model.selectors import is_label
from dpu_shared import completion
from dpu_shared.help_text import HelpFormatter

Commands: TypeAlias = "argparse._SubParsersAction[ArgumentParser]"  # noqa: SLF001 - argparse has no public name

_Options = TypeVar("_Options", bound=Options)
_INFRA_KUBECONFIG = (
    "the infra cluster's kubeconfig; default: $KUBECONFIG, then ~/.kube/config, then the pod's ServiceAccount"
)
_TENANT_KUBECONFIG = (
    "the tenant administrator's kubeconfig; default: $DPU_TENANT_KUBECONFIG, with the context $DPU_TENANT_CONTEXT"
)
_DURATION = re.compile(r"(?:([0-9]{1,5})d)?(?:([0-9]{1,6})h)?(?:([0-9]{1,8})m)?(?:([0-9]{1,9})(?:(?:\.[0-9]+)?s)?)?")


def add_command(commands: Commands, name: str, *, summary: str, description: str, epilog: str) -> ArgumentParser:
    """Add a subcommand, and return its parser. `summary` is its line in the list of commands."""
    return commands.add_parser(
        name, help=summary, description=description, epilog=epilog, formatter_class=HelpFormatter
    )


def bind(command: ArgumentParser, options: type[_Options], main: Callable[[_Options], int]) -> None:
    """Let the command call `main` with its typed options, after it has rejected their conflicts as usage errors."""

    def action(parsed: argparse.Namespace) -> int:
        values = typed(options, parsed)
        if problem := next(values.conflicts(), ""):
            command.error(problem)
        return main(values)

    command.set_defaults(action=action)


def typed(options: type[_Options], parsed: argparse.Namespace, **instead: object) -> _Options:
    """Fill each field with the parsed option of its name, or else from its environment variable."""
    values = vars(parsed) | instead
    given = options(**{field.name: values[field.name] for field in dataclasses.fields(options)})
    return given.with_environment(os.environ)


def add_filename(command: ArgumentParser, *, required: bool = True) -> None:
    text = "a file with the OVNKubeConfig, or - for standard input"
    text += "" if required else "; default: the resource in the infra cluster"
    command.add_argument("-f", "--filename", metavar="FILE", required=required, type=non_empty, help=text)


def add_resource(command: ArgumentParser, *, released_names: bool = False) -> None:
    """Add the options of `ResourceOptions`."""
    add_both_clusters(command, released_names=released_names)
    add_tenant_filter(command, "the OVNKubeConfig in the infra cluster; required only if the tenant has several")
    add_filename(command, required=False)


def add_both_clusters(command: ArgumentParser, *, released_names: bool = False) -> None:
    """Add the options for both clusters' administrators, if wanted also as --kubeconfig, --infra and --context."""
    add_tenant_cluster(command, alias="--kubeconfig" if released_names else "")
    add_infra_cluster(command, alias="--infra" if released_names else "")


def add_tenant_cluster(command: ArgumentParser, *, alias: str = "", text: str = _TENANT_KUBECONFIG) -> None:
    """Add the options of `TenantOptions`. `alias` is the kubeconfig's option in earlier releases."""
    command.add_argument(*filter(None, ("--tenant-kubeconfig", alias)), metavar="FILE", type=non_empty, help=text)
    command.add_argument(
        "--tenant-context", metavar="NAME", type=non_empty,
        help="the tenant's context in --tenant-kubeconfig if given, else in $KUBECONFIG or ~/.kube/config",
    )  # fmt: skip


def add_infra_cluster(command: ArgumentParser, *, alias: str = "--kubeconfig", text: str = _INFRA_KUBECONFIG) -> None:
    """Add the options of `InfraOptions`. `alias` is the kubeconfig's option in earlier releases, beside --context."""
    command.add_argument(*filter(None, ("--infra-kubeconfig", alias)), metavar="FILE", type=non_empty, help=text)
    command.add_argument(
        "--infra-context", *(["--context"] if alias else []), metavar="NAME", type=non_empty,
        help="the context in the infra cluster's kubeconfig; default: the current context",
    )  # fmt: skip


def add_tenant_filter(command: ArgumentParser, text: str) -> None:
    """Add -n or --tenant, which restricts a command to one tenant. `text` is its help."""
    option = command.add_argument(
        "-n", "--namespace", "--tenant", dest="tenant", metavar="NAMESPACE[/NAME]", type=non_empty, help=text
    )
    completes(option, "tenants")


def add_all_namespaces(command: ArgumentParser) -> None:
    """Add -A, which undoes an earlier -n."""
    command.add_argument(
        "-A", "--all-namespaces", dest="tenant", action="store_const", const=None,
        help="the OVNKubeConfigs of all namespaces, which is the default",
    )  # fmt: skip


def completes(action: argparse.Action, names: str) -> None:
    """Let the shell complete the argument with `tenants`, `hosts`, `dpus` or `nodes` from the clusters."""
    completion.from_command(action, "dpu-operator", names)


def add_host_configuration(command: ArgumentParser) -> None:
    command.add_argument(
        "--host-configuration", choices=("MachineConfig", "DaemonSet"), default="MachineConfig",
        help="how to deliver the host configuration and agent to the DPUs; default: MachineConfig, which needs\n"
        "OpenShift's machine-config-operator",
    )  # fmt: skip


def add_output(command: ArgumentParser, *formats: str, text: str = "the output format; default: %(default)s") -> None:
    """Add -o. The first format is the default, and `text` is the help."""
    command.add_argument("-o", "--output", choices=formats, default=formats[0], help=text)


def add_token_renewal(command: argparse.ArgumentParser, default: str | None = "on") -> None:
    command.add_argument(
        "--token-renewal",
        dest="renewal",
        choices=("on", "off"),
        default=default,
        help=f"whether the operator may renew both accounts' tokens; default: {default or 'unchanged, at first on'}",
    )


def add_yes(command: ArgumentParser) -> None:
    command.add_argument("-y", "--yes", action="store_true", help="do not prompt for confirmation")


def non_empty(text: str) -> str:
    """Reject an empty value. An unset variable in a script could otherwise widen the scope of a command."""
    if not text.strip():
        raise argparse.ArgumentTypeError("is empty; check for an unset shell variable")
    return text


def node_name(text: str) -> str:
    """Parse NAME, or node/NAME as kubectl accepts it and `-o name` prints it."""
    kind, slash, name = text.partition("/")
    if not slash:
        return non_empty(text)
    if kind.lower() not in ("node", "nodes", "no"):
        raise argparse.ArgumentTypeError(f"{text!r} is not a node: use NAME or node/NAME")
    return non_empty(name)


def label(text: str) -> tuple[str, str]:
    if not is_label(text):
        raise argparse.ArgumentTypeError(f"{text!r} is not a valid label; use KEY=VALUE, such as team=network")
    key, _, value = text.partition("=")
    return key, value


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
