"""Command-line options and argument types that several commands share."""

import argparse
import os
import re


def non_empty(text: str) -> str:
    """Reject an empty value. An unset variable in a script could otherwise widen the scope of a command."""
    if not text.strip():
        raise argparse.ArgumentTypeError("is empty; check for an unset shell variable")
    return text


def deployment(text: str) -> str:
    """Validate a NAMESPACE/NAME reference to a Deployment."""
    namespace, slash, name = text.partition("/")
    if not (namespace and slash and name) or "/" in name:
        raise argparse.ArgumentTypeError(
            f"{text!r} is not a valid Deployment: use NAMESPACE/NAME, such as dpu-network-operator/dpu-network-operator"
        )
    return text


def infra_kubeconfig(command: argparse.ArgumentParser, *, option: str = "--kubeconfig") -> None:
    """Add the option that names the infra cluster's kubeconfig, and --context."""
    command.add_argument(
        option,
        metavar="FILE",
        type=non_empty,
        default=os.environ.get("KUBECONFIG") or None,
        help="the infra cluster's kubeconfig; default: $KUBECONFIG, then ~/.kube/config, then the pod's ServiceAccount",
    )
    infra_context(command)


def infra_context(command: argparse.ArgumentParser) -> None:
    command.add_argument(
        "--context",
        metavar="NAME",
        type=non_empty,
        help="the context in the infra cluster's kubeconfig; default: the current context",
    )


def tenant(command: argparse.ArgumentParser, what: str) -> None:
    """Add --tenant, which restricts a command to one tenant. `what` is its help text."""
    command.add_argument("--tenant", metavar="NAMESPACE[/NAME]", type=non_empty, help=what)


def duration(text: str) -> int:
    """Parse a duration in kubectl's format into seconds. A bare number means seconds."""
    match = re.fullmatch(r"(?:([0-9]{1,4})h)?(?:([0-9]{1,6})m)?(?:([0-9]{1,8})s?)?", text)
    if not text or match is None:
        raise argparse.ArgumentTypeError(f"{text!r} is not a valid duration: write one such as 90s, 45m or 1h30m")
    hours, minutes, seconds = (int(part or 0) for part in match.groups())
    return hours * 3600 + minutes * 60 + seconds
