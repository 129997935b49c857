"""The command line of `dpu-operator status` and `explain`."""

import argparse
import gc

from dpu_operator.commands.common.arguments import (
    Commands,
    add_all_namespaces,
    add_command,
    add_infra_cluster,
    add_output,
    add_tenant_filter,
    bind,
    completes,
    duration,
    node_name,
    non_empty,
)
from dpu_operator.commands.status.options import ExplainOptions, StatusOptions
from dpu_shared.completion import NAMES_COMMAND

_STATUS_EPILOG = """\
On a terminal, a summary of each tenant comes first, and -o wide adds columns. In a pipe, the table has all columns, and
the problems of whole tenants go to standard error. As a kubectl plugin, this command is `kubectl dpu status`.

exit codes:
  0    all is healthy. A host that waits for its hand-over counts as healthy; with --wait, only if it is not selected
  1    error
  3    a tenant, DPU or host is unhealthy, changing or in an unknown state; with --wait, you have to act
  4    --timeout expired

examples:
  dpu-operator status -n tenant-1 --wait --timeout 2h        follow a change to its end
  dpu-operator status --unwell -o wide                       which DPUs are not healthy, and why
  dpu-operator status -A -w
  dpu-operator status -o json | jq -r '.dpus[] | select(.ok | not) | .dpu'
"""


_EXPLAIN_EPILOG = """\
The exit code is 3 unless the DPU is healthy or only waits for the hand-over of its host.

examples:
  dpu-operator explain dpu-host-1                            a host without network, by its name in the tenant
  dpu-operator explain node/worker-0 -n tenant-2
  dpu-operator explain dpu-1 -o json
"""


def add(commands: Commands) -> None:
    """Add the commands `status` and `explain`."""
    _status(commands)
    _explain(commands)


def add_names(commands: Commands) -> None:
    """Add the hidden command that the completion scripts call."""
    command = commands.add_parser(NAMES_COMMAND)
    command.add_argument("kind", choices=("tenants", "hosts", "dpus", "nodes"))
    command.add_argument("words", nargs="*")
    command.set_defaults(action=_do_names)


def _status(commands: Commands) -> None:
    command = add_command(
        commands,
        "status",
        summary="show the health of every DPU and host",
        description="Show one line for each DPU: its host, its agent, its ovnkube-node, and what is wrong.\n"
        "The command only reads: infra with your kubeconfig, and the tenants with the operator's.",
        epilog=_STATUS_EPILOG,
    )
    add_infra_cluster(command)
    add_tenant_filter(command, "only the DPUs of that namespace or OVNKubeConfig")
    add_all_namespaces(command)
    command.add_argument("--unwell", action="store_true", help="only the DPUs and hosts that are not healthy")
    how_long = command.add_mutually_exclusive_group()
    how_long.add_argument("-w", "--watch", action="store_true", help="keep running, and show each change")
    how_long.add_argument(
        "--wait", action="store_true", help="show the progress until all work is done, or until you have to act"
    )
    command.add_argument(
        "--for", dest="goal", choices=("all", "dpus"),
        help="with --wait: dpus waits only until the DPUs are configured, so that their hosts can join; default: all",
    )  # fmt: skip
    command.add_argument(
        "--timeout", metavar="DURATION", type=duration,
        help="with --wait: give up after this time, such as 90s, 45m or 1h30m; default: no limit",
    )  # fmt: skip
    # These abbreviations were released before --wait and --timeout made them ambiguous.
    how_long.add_argument("--w", "--wa", dest="watch", action="store_true", help=argparse.SUPPRESS)
    command.add_argument("--t", dest="tenant", type=non_empty, help=argparse.SUPPRESS)
    add_output(command, "text", "wide", "json", "yaml")
    bind(command, StatusOptions, _do_status)


def _explain(commands: Commands) -> None:
    command = add_command(
        commands,
        "explain",
        summary="show why a DPU does not serve its host, and how to fix it",
        description="Show each fact about a DPU and its host, then each independent cause and its remedy.\n"
        "The command only reads.",
        epilog=_EXPLAIN_EPILOG,
    )
    node = command.add_argument("node", metavar="NODE", type=node_name, help="the DPU, or its host in the tenant")
    completes(node, "nodes")
    add_infra_cluster(command)
    add_tenant_filter(command, "where to look for it; required if several tenants have a host of that name")
    add_all_namespaces(command)
    add_output(command, "text", "json")
    bind(command, ExplainOptions, _do_explain)


def _do_status(options: StatusOptions) -> int:
    if options.wait:
        from dpu_operator.commands.status import wait  # noqa: PLC0415

        return wait.main(options)
    if not options.watch:
        # The process is short-lived. Collection would slow the imports, and take a fifth of the time for 1,000 DPUs.
        gc.disable()
    from dpu_operator.commands.status import status  # noqa: PLC0415

    return status.main(options)


def _do_explain(options: ExplainOptions) -> int:
    from dpu_operator.commands.status import explain  # noqa: PLC0415

    return explain.main(options)


def _do_names(parsed: argparse.Namespace) -> int:
    from dpu_operator.commands.status import names  # noqa: PLC0415

    return names.main(parsed.kind, parsed.words)
