"""The command line of `dpu-operator gather`."""

import argparse
import datetime as dt
import re

from dpu_operator.commands.common.arguments import infra_kubeconfig, non_empty, tenant
from dpu_shared.help_text import HelpFormatter

_EPILOG = """\
The command changes nothing. It reads the infra cluster with your kubeconfig, and the tenants with the operator's.
Secrets, keys, tokens and passwords in objects, files and logs are redacted before anything is written; equal secrets
get the same placeholder. Review the output before you share it, because no tool can recognize every secret.

The infra cluster and each tenant get a folder in the layout of `oc adm inspect`, which `omc` and `dpu-operator render`
can read. The DPUs' diagnostics are in `dpus`, and a summary is in summary.json and index.html.

exit codes: 0 complete; 1 error; 2 invalid command line; 3 some data could not be read (listed at the end and in the
summary).

examples:
  dpu-operator gather
  dpu-operator gather --dest case-01234567.tar.gz --since 2h --hide-names
  dpu-operator gather --tenant tenant-1 --dpu dpu-host-1
  dpu-operator gather --tenant tenant-1 --tenant-kubeconfig tenant-admin.kubeconfig
"""

_DURATION = re.compile(r"(?:(\d+)d)?(?:(\d+)h)?(?:(\d+)m)?(?:(\d+)(?:\.\d+)?s)?")


def add(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    gather = commands.add_parser(
        "gather",
        help="collect support data from both clusters and the DPUs, with secrets redacted",
        description="Collect the state of both clusters and the DPUs for a support case. It changes nothing.",
        epilog=_EPILOG,
        formatter_class=HelpFormatter,
    )
    gather.add_argument(
        "--dest", metavar="PATH", type=non_empty,
        help="a new folder, or a new file that ends in .tar.gz; default: a folder ./dpu-gather-<time>",
    )  # fmt: skip
    infra_kubeconfig(gather)
    tenant(gather, "collect only this namespace or OVNKubeConfig, and its DPUs")
    gather.add_argument(
        "--tenant-kubeconfig", metavar="FILE", type=non_empty,
        help="the kubeconfig of the tenant's administrator, to also collect the pools, SR-IOV policies and card\n"
        "states of its hosts; with several tenants, it needs --tenant",
    )  # fmt: skip
    times = gather.add_mutually_exclusive_group()
    times.add_argument(
        "--since", metavar="DURATION", type=duration, help="only logs newer than this, such as 30m, 2h or 1d"
    )
    times.add_argument(
        "--since-time", metavar="TIME", type=timestamp, help="only logs after this time, such as 2026-12-21T08:00:00Z"
    )
    gather.add_argument(
        "--dpu", metavar="NODE", action="append", type=non_empty, default=[],
        help="collect logs only from this DPU, given by its own or its host's name; can be repeated",
    )  # fmt: skip
    gather.add_argument(
        "--max-dpus", metavar="NUMBER", type=_number, default=20,
        help="collect logs from at most this many DPUs, unhealthy ones first; default: %(default)s",
    )  # fmt: skip
    gather.add_argument(
        "--log-mib",
        metavar="MIB",
        type=_positive,
        default=5,
        help="how much to keep from the end of each log; default: %(default)s",
    )
    gather.add_argument(
        "--hide-names",
        action="store_true",
        help="replace node names, IP addresses and MAC addresses with consistent pseudonyms",
    )
    gather.set_defaults(action=_do_gather)


def duration(text: str) -> dt.timedelta:
    """Parse a duration in kubectl's format, extended by days."""
    match = _DURATION.fullmatch(text)
    if not match or not any(match.groups()):
        raise argparse.ArgumentTypeError(f"{text!r} is not a valid duration: use one such as 30m, 2h or 1d")
    days, hours, minutes, seconds = (int(each or 0) for each in match.groups())
    return dt.timedelta(days=days, hours=hours, minutes=minutes, seconds=seconds)


def timestamp(text: str) -> dt.datetime:
    """Parse an ISO 8601 time that includes a time zone."""
    try:
        found = dt.datetime.fromisoformat(text)
    except ValueError:
        found = None
    if found is None or found.tzinfo is None:
        raise argparse.ArgumentTypeError(f"{text!r} is not a valid time: use one such as 2026-12-21T08:00:00Z")
    return found


def _number(text: str) -> int:
    if not text.isascii() or not text.isdigit():
        raise argparse.ArgumentTypeError(f"{text!r} is not a number")
    return int(text)


def _positive(text: str) -> int:
    if not _number(text):
        raise argparse.ArgumentTypeError("must be at least 1")
    return int(text)


def _do_gather(arguments: argparse.Namespace) -> int:
    from dpu_operator.commands.gather import gather  # noqa: PLC0415

    return gather.main(arguments)
