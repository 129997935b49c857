"""The `dpu-operator` command line: its entry point, and the list of commands."""

import argparse
import sys
from collections.abc import Sequence

from dpu_operator import __version__
from dpu_operator.commands.add_tenant import arguments as add_tenant
from dpu_operator.commands.check import arguments as check
from dpu_operator.commands.common import global_options
from dpu_operator.commands.common.arguments import add_command
from dpu_operator.commands.delete_all import arguments as delete_all
from dpu_operator.commands.gather import arguments as gather
from dpu_operator.commands.hosts import arguments as hosts
from dpu_operator.commands.hosts import superseded_flags
from dpu_operator.commands.init import arguments as init
from dpu_operator.commands.render import arguments as render
from dpu_operator.commands.run import arguments as run
from dpu_operator.commands.status import arguments as status
from dpu_operator.commands.tenant_rbac import arguments as tenant_rbac
from dpu_operator.commands.verify import arguments as verify
from dpu_shared import completion, console
from dpu_shared.errors import UserError
from dpu_shared.help_text import HelpFormatter

_VERSION = f"dpu-operator {__version__}"
_DESCRIPTION = """\
Joins NVIDIA BlueField-2 and -3 DPUs to the OVN-Kubernetes network of their hosts. The DPUs are nodes of the infra
cluster, and their hosts are nodes of a tenant cluster. One OVNKubeConfig in the infra cluster describes each tenant.

commands by task:
  setup        init, check, add-tenant (or tenant-rbac), hosts manifests
  daily use    status, explain, hosts list, hosts preview
  repairs      verify, gather, hosts take-back, hosts hand-over
  other        render, run, delete-all, completion, version
"""
_EPILOG = """\
Run `dpu-operator COMMAND --help` for the options of a command. Those that select a cluster or a tenant may also come
before the command: -n, -A, --kubeconfig, --context, --tenant-kubeconfig and --tenant-context.

environment:
  KUBECONFIG             the infra cluster's kubeconfig
  DPU_TENANT_KUBECONFIG  the default of --tenant-kubeconfig
  DPU_TENANT_CONTEXT     the default of --tenant-context

examples:
  dpu-operator render                                    try it without a cluster, on the built-in example
  dpu-operator check -f config.yaml                      check the prerequisites in both clusters
  dpu-operator add-tenant -f FILE --tenant-context NAME  set up a tenant in both clusters
  dpu-operator status                                    show the health of every DPU and host
  dpu-operator status --wait                             follow a change until it is done, or needs you
  dpu-operator explain dpu-host-1                        find out why a host has no network
  dpu-operator verify HOST --tenant-context NAME         test the network of a host with real traffic
  dpu-operator gather                                    collect data for a support case

exit codes:
  0    success
  1    error
  2    invalid command line (unlike dpu-agent, where 2 means that changes are needed)
  3    the command ran, but found a problem, such as a missing prerequisite or an unhealthy DPU
  4    --timeout expired (status --wait, init, hosts hand-over and take-back)
  130  interrupted by Ctrl-C
"""


def main(argv: Sequence[str] | None = None) -> int:
    """Run the command line and return the exit code."""
    return console.finish(lambda: _command(argv))


def _command(argv: Sequence[str] | None) -> int:
    arguments = _parse(sys.argv[1:] if argv is None else argv)
    try:
        code: int = arguments.action(arguments)
    except UserError as error:
        console.warn(f"error: {error.message}", error.hint)
        if arguments.debug:
            console.show_traceback(error)
        return 1
    return code


def _parse(argv: Sequence[str]) -> argparse.Namespace:
    argv = global_options.move_behind_command(argv)
    hidden = completion.NAMES_COMMAND in argv[:1]
    return _parser(host_flags=superseded_flags.is_used(argv), hidden=hidden).parse_args(argv)


def _parser(*, host_flags: bool = False, hidden: bool = False) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="dpu-operator",
        description=_DESCRIPTION,
        epilog=_EPILOG,
        formatter_class=HelpFormatter,
    )
    parser.add_argument("--version", action="version", version=_VERSION)
    parser.add_argument("--debug", action="store_true", help="show a traceback with an error")
    commands = parser.add_subparsers(title="commands", required=True, metavar="COMMAND")
    of_hosts = superseded_flags if host_flags else hosts
    for command in (init, check, add_tenant, tenant_rbac, of_hosts, status, verify, gather, render, run, delete_all):
        command.add(commands)
    completion.add(commands, parser)
    version = add_command(
        commands,
        "version",
        summary="print the version of this command",
        description="Print the version of this command. It does not contact a cluster.",
        epilog="examples:\n  dpu-operator version\n",
    )
    version.set_defaults(action=_print_version)
    if hidden:
        status.add_names(commands)
    return parser


def _print_version(_: argparse.Namespace) -> int:
    console.show(_VERSION)
    return 0


if __name__ == "__main__":
    sys.exit(main())
