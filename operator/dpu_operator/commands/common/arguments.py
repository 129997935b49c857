"""What several commands have on their command lines."""

import argparse
import os


def given(text: str) -> str:
    """A value that says something. A script's variable that isn't set would make a command do more than was meant."""
    if not text.strip():
        raise argparse.ArgumentTypeError("is empty, as where a script's variable isn't set")
    return text


def deployment(text: str) -> str:
    """The place of a Deployment."""
    namespace, slash, name = text.partition("/")
    if not (namespace and slash and name) or "/" in name:
        raise argparse.ArgumentTypeError(
            f"{text!r} is no Deployment: write its namespace and name, as dpu-network-operator/dpu-network-operator"
        )
    return text


def infra_kubeconfig(command: argparse.ArgumentParser, *, option: str = "--kubeconfig") -> None:
    """Add the option that names the infra cluster's kubeconfig, and --context."""
    command.add_argument(
        option,
        metavar="FILE",
        type=given,
        default=os.environ.get("KUBECONFIG") or None,
        help="of the infra cluster; default $KUBECONFIG, else ~/.kube/config, or the ServiceAccount of the pod that it runs in",
    )
    infra_context(command)


def infra_context(command: argparse.ArgumentParser) -> None:
    """Add --context."""
    command.add_argument(
        "--context", metavar="NAME", type=given, help="of the infra cluster's kubeconfig; default: its current one"
    )


def tenant(command: argparse.ArgumentParser, what: str) -> None:
    """Add --tenant, which narrows what a command is about."""
    command.add_argument("--tenant", metavar="NAMESPACE[/NAME]", type=given, help=what)
