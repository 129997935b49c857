"""The command line of `dpu-operator add-tenant`."""

import argparse
from functools import partial

from dpu_operator.commands.common.arguments import infra_kubeconfig, non_empty
from dpu_shared.help_text import HelpFormatter

_MOST_DAYS = 3650

_EPILOG = """\
It checks both clusters, shows what it will change and, on a terminal, prompts for confirmation. Then it applies:

- in the tenant, the two accounts of `dpu-operator tenant-rbac`, for the tenant's release and the DPUs' hosts
- in infra, the namespace, the operator's binding there, a Secret with a new token for each account, and the resource

The tokens go straight into the Secrets: they are never printed or written to disk. Run the command again to renew them,
after adding hosts, or after an interruption. It never removes a host's permission, and does not revoke earlier tokens.

exit codes: 0 done; 1 an error; 3 a prerequisite is missing, and nothing was changed

examples:
  dpu-operator add-tenant -f config.yaml --kubeconfig tenant-admin.kubeconfig             show changes, confirm, apply
  dpu-operator add-tenant -f config.yaml --kubeconfig tenant-admin.kubeconfig --dry-run   print the objects
  dpu-operator add-tenant -f config.yaml --kubeconfig tenant-admin.kubeconfig --days 90 --yes -o json
"""


def add(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    command = commands.add_parser(
        "add-tenant",
        help="set up a tenant in both clusters, or renew its tokens",
        description="Set up a tenant in both clusters, as the administrator of both, or renew its tokens.",
        epilog=_EPILOG,
        formatter_class=HelpFormatter,
    )
    command.add_argument(
        "-f",
        "--filename",
        metavar="FILE",
        required=True,
        type=non_empty,
        help="the OVNKubeConfig; - for standard input",
    )
    command.add_argument(
        "--kubeconfig", metavar="FILE", required=True, type=non_empty, help="the tenant administrator's kubeconfig"
    )
    infra_kubeconfig(command, option="--infra")
    command.add_argument(
        "--server", metavar="URL", type=non_empty,
        help="the address at which the operator and the DPUs reach the tenant; default: the one in --kubeconfig",
    )  # fmt: skip
    command.add_argument("--days", type=_days, default=365, help="how long the tokens are valid; default: 365")
    command.add_argument("--dry-run", action="store_true", help="change nothing, and print the objects without tokens")
    command.add_argument("-y", "--yes", action="store_true", help="do not prompt for confirmation")
    command.add_argument(
        "-o", "--output", choices=("text", "json"), default="text",
        help="json: one object with `applied`, `checks`, `hosts`, `changes`, `objects` and `tokensExpire`",
    )  # fmt: skip
    command.set_defaults(action=partial(_run, command))


def _days(text: str) -> int:
    if not (text.isascii() and text.isdigit() and len(text) < 5 and 1 <= int(text) <= _MOST_DAYS):
        raise argparse.ArgumentTypeError(f"{text!r} is not a number of days from 1 to {_MOST_DAYS}")
    return int(text)


def _run(parser: argparse.ArgumentParser, arguments: argparse.Namespace) -> int:
    from dpu_operator.commands.add_tenant import add_tenant  # noqa: PLC0415

    if arguments.filename == "-" and not (arguments.yes or arguments.dry_run):
        parser.error("the OVNKubeConfig takes up standard input, so you can't confirm: add --yes, or name a file")
    return add_tenant.main(arguments)
