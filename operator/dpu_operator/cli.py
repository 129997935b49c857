"""The `dpu-operator` command line: its entry point, and the list of commands."""

import argparse
import sys
from collections.abc import Sequence

from dpu_operator import __version__
from dpu_operator.commands.add_tenant import arguments as add_tenant
from dpu_operator.commands.check import arguments as check
from dpu_operator.commands.delete_all import arguments as delete_all
from dpu_operator.commands.gather import arguments as gather
from dpu_operator.commands.hosts import arguments as hosts
from dpu_operator.commands.hosts import superseded_flags
from dpu_operator.commands.render import arguments as render
from dpu_operator.commands.run import arguments as run
from dpu_operator.commands.status import arguments as status
from dpu_operator.commands.tenant_rbac import arguments as tenant_rbac
from dpu_operator.commands.verify import arguments as verify
from dpu_shared import completion, console
from dpu_shared.errors import UserError
from dpu_shared.help_text import HelpFormatter

_EPILOG = """\
examples:
  dpu-operator render                                    render the built-in example tenant
  dpu-operator render --tenant DIR                       render a tenant from a folder of YAML files
  dpu-operator check -f config.yaml                      check the prerequisites in both clusters
  dpu-operator check --tenant-kubeconfig FILE            check a tenant kubeconfig's permissions and expiry
  dpu-operator add-tenant -f FILE --tenant-context NAME  set up a tenant in both clusters, or renew its tokens
  dpu-operator tenant-rbac -f config.yaml                print the accounts and roles to create in the tenant
  dpu-operator hosts list --tenant-context NAME          show which hosts use their DPUs
  dpu-operator verify HOST --tenant-context NAME         prove the network of a host with real traffic
  dpu-operator gather                                    collect support data from both clusters and the DPUs
  dpu-operator run                                       run the operator, with the pod's ServiceAccount
  dpu-operator delete-all                                delete every OVNKubeConfig before uninstalling

exit codes: 0 success; 1 error; 2 invalid command line; 3 the command ran, but found that something the DPUs need
is missing.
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
    hidden = completion.NAMES_COMMAND in argv[:1]
    return _parser(host_flags=superseded_flags.is_used(argv), hidden=hidden).parse_args(argv)


def _parser(*, host_flags: bool = False, hidden: bool = False) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="dpu-operator",
        description="Joins BlueField-2 DPUs of this infra cluster to the OVN-Kubernetes of tenant clusters.",
        epilog=_EPILOG,
        formatter_class=HelpFormatter,
    )
    parser.add_argument("--version", action="version", version=f"dpu-operator {__version__}")
    parser.add_argument("--debug", action="store_true", help="show a traceback with an error")
    commands = parser.add_subparsers(required=True, metavar="COMMAND")
    of_hosts = superseded_flags if host_flags else hosts
    for command in (run, render, check, status, gather, add_tenant, tenant_rbac, of_hosts, verify, delete_all):
        command.add(commands)
    completion.add(commands, parser)
    if hidden:
        status.add_names(commands)
    return parser


if __name__ == "__main__":
    sys.exit(main())
