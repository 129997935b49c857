"""The command line of `dpu-operator init`."""

import argparse
import re

from dpu_operator.commands.common.arguments import (
    Commands,
    add_command,
    add_infra_cluster,
    add_output,
    add_yes,
    bind,
    duration,
    non_empty,
)
from dpu_operator.commands.init.options import InitOptions

_NODE = r"[a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?"
_NAME = r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?"

_EPILOG = """\
The command needs only the infra cluster: the operator may be installed later, and the hosts may join the tenant later.
It shows its changes, and prompts for confirmation. Then it:

- writes the OVNKubeConfig to a file, with the hosts in spec.hosts, and with deletionProtection, drainHosts,
  taintHosts and recreatePods enabled. It never overwrites a file
- creates the DPUs' MachineConfigPool, if the cluster has that type and the pool does not exist
- taints the DPUs, and evicts the pods that can't work there. It respects PodDisruptionBudgets
- labels the DPUs, which takes them off the infra cluster's pod network, and annotates each with its host

Next, run `dpu-operator add-tenant` with the file. Run init again after an interruption, or for further DPUs.

exit codes: 0 done; 1 an error; 3 an obstacle, and nothing was changed; 4 pods were still there after --timeout

examples:
  dpu-operator init dpu-0=dpu-host-0 dpu-1=dpu-host-1     show changes, confirm, apply, and write tenant-1.yaml
  dpu-operator init dpu-0=dpu-host-0 --dry-run            print the pool, the resource and the commands for the Nodes
  dpu-operator init dpu-7=db-0 -n tenant-2 --pool dpu-2   for a second tenant
"""


def add(commands: Commands) -> None:
    command = add_command(
        commands,
        "init",
        summary="prepare the DPUs for a tenant, and write its OVNKubeConfig to a file",
        description="Put DPUs into a pool, taint, empty and label them, and write an OVNKubeConfig for their hosts.",
        epilog=_EPILOG,
    )
    command.add_argument(
        "pairs", metavar="DPU=HOST", nargs="+", type=_pair,
        help="a DPU's Node in the infra cluster, and the Node in the tenant of the server that it is plugged into",
    )  # fmt: skip
    command.add_argument(
        "-n", "--namespace", metavar="NAME", type=_name, default="tenant-1",
        help="the namespace of the OVNKubeConfig; each tenant needs its own; default: %(default)s",
    )  # fmt: skip
    command.add_argument(
        "--pool", metavar="NAME", type=_name, default="dpu",
        help="the DPUs' MachineConfigPool and node role; each tenant needs its own; default: %(default)s",
    )  # fmt: skip
    command.add_argument(
        "-f", "--filename", metavar="FILE", type=non_empty,
        help="the file to write the OVNKubeConfig to; default: the namespace's name with .yaml",
    )  # fmt: skip
    add_infra_cluster(command)
    command.add_argument(
        "--timeout", metavar="DURATION", type=duration, default="20m",
        help="how long to wait for the evicted pods; 0 means no limit; default: %(default)s",
    )  # fmt: skip
    command.add_argument("--dry-run", action="store_true", help="change nothing, and print the objects and commands")
    add_yes(command)
    add_output(
        command, "text", "json",
        text="json: one object with `applied`, `file`, `obstacles`, `warnings`, `changes`, `objects`, `commands`",
    )  # fmt: skip
    bind(command, InitOptions, _run)


def _pair(text: str) -> tuple[str, str]:
    match = re.fullmatch(f"({_NODE})=({_NODE})", text)
    if match is None:
        raise argparse.ArgumentTypeError(
            f"{text!r} is not a valid pair: write the names of two Nodes, such as dpu-0=dpu-host-0"
        )
    return match[1], match[2]


def _name(text: str) -> str:
    if not re.fullmatch(_NAME, text):
        raise argparse.ArgumentTypeError(
            f"{text!r} is not a valid name: write at most 63 lower-case letters, digits and '-'"
        )
    return text


def _run(options: InitOptions) -> int:
    from dpu_operator.commands.init import init  # noqa: PLC0415

    return init.main(options)
