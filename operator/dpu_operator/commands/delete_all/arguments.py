"""The command line of `dpu-operator delete-all`."""

import argparse

from dpu_operator.commands.common.arguments import Commands, add_command, add_infra_cluster, add_yes, bind
from dpu_operator.commands.delete_all.options import DeleteOptions

_EPILOG = """\
Run this before uninstalling the operator; `helm uninstall` runs it automatically. The operator must be running, and
each DPU reboots once. If you interrupt the command, deletions that have started continue.

It first shows which cluster it will change, and warns about hosts that are still handed over. On a terminal, it
prompts for confirmation. If a resource with such hosts has spec.deletionProtection, it deletes nothing and exits
with 3.

examples:
  dpu-operator delete-all --infra-kubeconfig infra.kubeconfig
  dpu-operator delete-all --infra-context infra --yes         in a script
"""


def add(commands: Commands) -> None:
    command = add_command(
        commands,
        "delete-all",
        summary="delete every OVNKubeConfig, and wait until the operator has cleaned up",
        description="Delete every OVNKubeConfig of the infra cluster, and wait until the operator has removed its\n"
        "MachineConfigs from the DPUs, which reboot one after another.",
        epilog=_EPILOG,
    )
    add_infra_cluster(command)
    command.add_argument(
        "--operator", metavar="NAMESPACE/DEPLOYMENT", type=_deployment,
        help="the operator being uninstalled: wait until it is running, and delete nothing if another one is the "
        "leader",
    )  # fmt: skip
    add_yes(command)
    bind(command, DeleteOptions, _run)


def _deployment(text: str) -> str:
    """Validate a NAMESPACE/NAME reference to a Deployment."""
    namespace, slash, name = text.partition("/")
    if not (namespace and slash and name) or "/" in name:
        raise argparse.ArgumentTypeError(
            f"{text!r} is not a valid Deployment: use NAMESPACE/NAME, such as dpu-network-operator/dpu-network-operator"
        )
    return text


def _run(options: DeleteOptions) -> int:
    from dpu_operator.commands.delete_all import delete_all  # noqa: PLC0415

    return delete_all.main(options)
