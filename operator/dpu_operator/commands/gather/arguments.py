"""The command line of `dpu-operator gather`."""

import argparse
import datetime as dt
import re

from dpu_operator.commands.common.arguments import given, infra_kubeconfig, tenant
from dpu_shared.help_text import HelpFormatter

_EPILOG = """\
It only reads: in infra by your kubeconfig, and in the tenants by the operator's. Secrets, keys, tokens and passwords are
replaced before anything is written, in objects, files and logs; equal ones by the same word. Look through it all the
same before you send it: nobody can know every secret.

infra and each tenant have a folder as `oc adm inspect` writes it, which `omc` opens and `dpu-operator render` reads. What
the DPUs say of themselves is in `dpus`, and a summary in summary.json and index.html.

exit codes: 0 all is there; 3 something could not be read, and is named at the end and in the summary; 1 and 2 as ever.

examples:
  dpu-operator gather
  dpu-operator gather --dest case-01234567.tar.gz --since 2h --hide-names
  dpu-operator gather --tenant tenant-1 --dpu dpu-host-1
"""

_DURATION = re.compile(r"(?:(\d+)d)?(?:(\d+)h)?(?:(\d+)m)?(?:(\d+)(?:\.\d+)?s)?")


def add(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    """Add the command."""
    gather = commands.add_parser(
        "gather",
        help="save what support asks for, of both clusters and the DPUs, without secrets",
        description="Save what both clusters and the agents know, for support. It only reads.",
        epilog=_EPILOG,
        formatter_class=HelpFormatter,
    )
    gather.add_argument(
        "--dest", metavar="PATH", type=given,
        help="a new folder, or a new file that ends in .tar.gz; default: a folder dpu-gather-<time> here",
    )  # fmt: skip
    infra_kubeconfig(gather)
    tenant(gather, "only that namespace or OVNKubeConfig, and its DPUs")
    times = gather.add_mutually_exclusive_group()
    times.add_argument(
        "--since", metavar="DURATION", type=duration, help="only logs of that time, such as 30m, 2h or 1d"
    )
    times.add_argument(
        "--since-time", metavar="TIME", type=moment, help="only logs since then, as 2026-12-21T08:00:00Z"
    )
    gather.add_argument(
        "--dpu", metavar="NODE", action="append", type=given, default=[],
        help="logs of this DPU alone, by its name or its host's; may be given often",
    )  # fmt: skip
    gather.add_argument(
        "--max-dpus", metavar="NUMBER", type=_number, default=20,
        help="logs of so many DPUs, those first that are not well; default: %(default)s",
    )  # fmt: skip
    gather.add_argument(
        "--log-mib", metavar="MIB", type=_positive, default=5, help="of the end of each log; default: %(default)s"
    )
    gather.add_argument(
        "--hide-names",
        action="store_true",
        help="replace names of nodes, and IP and MAC addresses, the same everywhere",
    )
    gather.set_defaults(action=_do_gather)


def duration(text: str) -> dt.timedelta:
    """A duration as kubectl takes it, and days."""
    match = _DURATION.fullmatch(text)
    if not match or not any(match.groups()):
        raise argparse.ArgumentTypeError(f"{text!r} is no duration: write one such as 30m, 2h or 1d")
    days, hours, minutes, seconds = (int(each or 0) for each in match.groups())
    return dt.timedelta(days=days, hours=hours, minutes=minutes, seconds=seconds)


def moment(text: str) -> dt.datetime:
    """A time with its zone."""
    try:
        found = dt.datetime.fromisoformat(text)
    except ValueError:
        found = None
    if found is None or found.tzinfo is None:
        raise argparse.ArgumentTypeError(f"{text!r} is no time: write one such as 2026-12-21T08:00:00Z")
    return found


def _number(text: str) -> int:
    if not text.isascii() or not text.isdigit():
        raise argparse.ArgumentTypeError(f"{text!r} is no number")
    return int(text)


def _positive(text: str) -> int:
    if not _number(text):
        raise argparse.ArgumentTypeError("it must be 1 at least")
    return int(text)


def _do_gather(arguments: argparse.Namespace) -> int:
    from dpu_operator.commands.gather import gather  # noqa: PLC0415

    return gather.main(arguments)
