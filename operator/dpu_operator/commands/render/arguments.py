"""The command line of `dpu-operator render`."""

import argparse

from dpu_operator.commands.common.arguments import (
    Commands,
    add_command,
    add_host_configuration,
    add_output,
    bind,
    non_empty,
)
from dpu_operator.commands.render.options import RenderOptions

_EPILOG = """\
The objects are printed to standard output, after a summary in comments. Problems also go to standard error, and
the exit code is then 3.

examples:
  dpu-operator render                                    render the built-in example
  oc adm inspect ns/openshift-ovn-kubernetes networks.operator.openshift.io/cluster \\
      clusterversions.config.openshift.io/version nodes --dest-dir=tenant
  dpu-operator render --tenant-dir tenant                render the objects for that tenant's DPUs
  dpu-operator render -f config.yaml --tenant-dir tenant --infra-dir infra -o json
"""


def add(commands: Commands) -> None:
    command = add_command(
        commands,
        "render",
        summary="print the objects that would be applied for a tenant, from YAML files instead of clusters",
        description="Print the objects that would be applied for a tenant, without contacting a cluster. The input is\n"
        "folders of YAML files, such as the output of `oc adm inspect`. By default, render the built-in example.",
        epilog=_EPILOG,
    )
    command.add_argument(
        "-f",
        "--filename",
        metavar="FILE",
        type=non_empty,
        help="a file with the OVNKubeConfig, or - for standard input; default: the example",
    )
    _add_folder(command, "tenant", "a folder with the tenant cluster's objects; default: the example")
    _add_folder(command, "infra", "a folder with the infra cluster's objects, such as Nodes; default: a typical pool")
    add_host_configuration(command)
    add_output(
        command, "yaml", "json",
        text="yaml: a stream of objects; json: one object with `objects`, `conditions` and `facts`",
    )  # fmt: skip
    command.add_argument(
        "--private-keys", action=argparse.BooleanOptionalAction,
        help="show the private keys of central OVN, which `kubectl apply` needs; default: hidden on a terminal",
    )  # fmt: skip
    bind(command, RenderOptions, _run)


def _add_folder(command: argparse.ArgumentParser, cluster: str, text: str) -> None:
    """Add --CLUSTER-dir, with --CLUSTER of earlier releases and its abbreviations, which would now be ambiguous."""
    command.add_argument(f"--{cluster}-dir", f"--{cluster}", dest=cluster, metavar="DIR", type=non_empty, help=text)
    for length in range(1, len(cluster)):
        command.add_argument(f"--{cluster[:length]}", dest=cluster, type=non_empty, help=argparse.SUPPRESS)


def _run(options: RenderOptions) -> int:
    from dpu_operator.commands.render import render  # noqa: PLC0415

    return render.main(options)
