"""The command line of `dpu-operator gather`."""

import argparse
import datetime as dt

from dpu_operator.commands.common.arguments import (
    Commands,
    add_all_namespaces,
    add_command,
    add_infra_cluster,
    add_tenant_cluster,
    add_tenant_filter,
    bind,
    completes,
    duration,
    node_name,
    non_empty,
    number,
)
from dpu_operator.commands.gather.options import GatherOptions
from dpu_operator.model.fields import parse_time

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


def add(commands: Commands) -> None:
    command = add_command(
        commands,
        "gather",
        summary="collect support data from both clusters and the DPUs, with secrets redacted",
        description="Collect the state of both clusters and the DPUs for a support case. It changes nothing.",
        epilog=_EPILOG,
    )
    command.add_argument(
        "--dest", metavar="PATH", type=non_empty,
        help="a new folder, or a new file that ends in .tar.gz; default: a folder ./dpu-gather-<time>",
    )  # fmt: skip
    add_infra_cluster(command)
    add_tenant_filter(command, "collect only this namespace or OVNKubeConfig, and its DPUs")
    add_all_namespaces(command)
    add_tenant_cluster(
        command,
        text="the kubeconfig of the tenant's administrator, to also collect the pools, SR-IOV policies and card\n"
        "states of its hosts; with several tenants, it needs --tenant",
    )  # fmt: skip
    times = command.add_mutually_exclusive_group()
    times.add_argument(
        "--since", metavar="DURATION", type=_since, help="only logs newer than this, such as 30m, 2h or 1d"
    )
    times.add_argument(
        "--since-time", metavar="TIME", type=_time, help="only logs after this time, such as 2026-12-21T08:00:00Z"
    )
    dpu = command.add_argument(
        "--dpu", metavar="NODE", action="append", type=node_name, default=[],
        help="collect logs only from this DPU, given by its own or its host's name; can be repeated",
    )  # fmt: skip
    completes(dpu, "nodes")
    command.add_argument(
        "--max-dpus", metavar="NUMBER", type=number(0), default=20,
        help="collect logs from at most this many DPUs, unhealthy ones first; default: %(default)s",
    )  # fmt: skip
    command.add_argument(
        "--log-mib",
        metavar="MIB",
        type=number(1),
        default=5,
        help="how much to keep from the end of each log; default: %(default)s",
    )
    command.add_argument(
        "--hide-names",
        action="store_true",
        help="replace node names, IP addresses and MAC addresses with consistent pseudonyms",
    )
    bind(command, GatherOptions, _run)


def _since(text: str) -> dt.timedelta:
    if text[-1:].isdigit():  # read as seconds, `--since 30` would silently lose the logs
        raise argparse.ArgumentTypeError(f"{text!r} is not a valid duration: add a unit, as in 30m, 2h or 1d")
    return dt.timedelta(seconds=duration(text))


def _time(text: str) -> dt.datetime:
    if (time := parse_time(text)) is None:
        raise argparse.ArgumentTypeError(f"{text!r} is not a valid time: use one such as 2026-12-21T08:00:00Z")
    return time


def _run(options: GatherOptions) -> int:
    from dpu_operator.commands.gather import gather  # noqa: PLC0415

    return gather.main(options)
