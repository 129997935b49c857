"""The command line of `dpu-operator hosts`, which prepares a tenant's hosts for their DPUs."""

import argparse
from collections.abc import Iterator
from functools import partial

from dpu_operator.commands.common.arguments import (
    Commands,
    add_both_clusters,
    add_command,
    add_output,
    add_yes,
    duration,
    non_empty,
    number,
)
from dpu_operator.commands.hosts.verify.arguments import label

_EPILOG = """\
The command reads both clusters to find which tenant node is the host of which DPU, and the port and virtual functions
of each card, as the tenant's SR-IOV network operator reports them. It outputs, in this order:

- MachineConfigPool dpu-host, and a MachineConfig that switches off Open vSwitch on its nodes
- settings of the SR-IOV network operator and of OpenShift's network operator
- NetworkAttachmentDefinition default/dpu, the network of the hosts' pods
- from 4.23 on, admission policies that give pods their virtual function, where their namespace has the label
  dpu.openshift.io/virtual-functions
- a label on each host, and SriovNetworkNodePolicies that divide the virtual functions of its card

No host loses its network through these objects. If a host cannot be prepared, the cause and remedy go to standard
error, and the exit code is 3. Run the command again after fixing the cause, or after adding a host with a DPU. Apply
the output, but never `kubectl delete` it: it contains the tenant's Nodes. Use --remove instead.

--hand-over then gives hosts the network of their DPUs, and --take-back their own again. Both first check whether that
can succeed, then cordon, drain and reboot each host, and uncordon it when its network works. One host goes first, then
up to --max-unavailable at a time, as far as their MachineConfigPool allows. After a failure no further host starts. An
interrupted command resumes when you run it again, and a finished one changes nothing.

exit codes: 0 done; 1 an error; 3 a check failed, or an opposite command took over; 4 --timeout expired; 130 interrupted

examples:
  dpu-operator hosts -f config.yaml --kubeconfig tenant-admin.kubeconfig              print what would be applied
  dpu-operator hosts -f config.yaml --kubeconfig tenant-admin.kubeconfig --apply      show changes, confirm, apply
  dpu-operator hosts -f config.yaml --kubeconfig tenant-admin.kubeconfig --apply --yes    in a script
  dpu-operator hosts -f config.yaml --kubeconfig tenant-admin.kubeconfig -o json | jq '.obstacles'
  dpu-operator hosts -f config.yaml --kubeconfig tenant-admin.kubeconfig --hand-over dpu-host-0 --dry-run
  dpu-operator hosts -f config.yaml --kubeconfig tenant-admin.kubeconfig --hand-over dpu-host-0 --timeout 45m
  dpu-operator hosts -f config.yaml --kubeconfig tenant-admin.kubeconfig --hand-over --all --max-unavailable 10
  dpu-operator hosts -f config.yaml --kubeconfig tenant-admin.kubeconfig --take-back --selector rack=r7
  dpu-operator hosts -f config.yaml --kubeconfig tenant-admin.kubeconfig --list
  dpu-operator hosts -f config.yaml --kubeconfig tenant-admin.kubeconfig --workload shop/deployment/web
"""


def add(commands: Commands) -> None:
    command = add_command(
        commands,
        "hosts",
        summary="print or apply what a tenant needs for the hosts of its DPUs",
        description="Print the objects that the tenant needs for its DPUs' hosts, or apply them as its administrator.",
        epilog=_EPILOG,
    )
    add_both_clusters(command)
    command.add_argument(
        "--ip-forwarding", action="store_true",
        help="also let the tenant's nodes forward packets. A host's NodePorts need that in local gateway mode, or if\n"
        "its address is not on the DPU's port. It applies to every node of the tenant, and restarts ovnkube on each",
    )  # fmt: skip
    command.add_argument(
        "--primary-networks", metavar="NUMBER", type=number(0, 999),
        help="from 4.23 on: prepare the hosts for this many primary user-defined networks. Each takes a virtual\n"
        "function of every host. It can change only while no host is handed over; default: unchanged, at first 0",
    )  # fmt: skip
    what = command.add_mutually_exclusive_group()
    what.add_argument("--apply", action="store_true", help="show what would change in the tenant, and apply it")
    what.add_argument("--remove", action="store_true", help="delete what --apply created, once no host depends on it")
    for option, text in (("--hand-over", "the network of their DPUs"), ("--take-back", "their own network back")):
        what.add_argument(option, metavar="HOST", nargs="*", type=non_empty, action="extend", help=f"give hosts {text}")
    what.add_argument("--list", action="store_true", help="show where each host stands")
    which = command.add_mutually_exclusive_group()
    which.add_argument("--all", action="store_true", help="instead of names: hand over or take back all hosts")
    which.add_argument(
        "-l", "--selector", metavar="LABELS", type=non_empty,
        help="instead of names: the hosts whose Nodes match this label selector, such as rack=r7",
    )  # fmt: skip
    command.add_argument(
        "--max-unavailable", metavar="NUMBER", type=number(1),
        help="how many hosts to hand over or take back at a time, after the first; default: 1",
    )  # fmt: skip
    command.add_argument(
        "--verify", action=argparse.BooleanOptionalAction,
        help="test each host as `dpu-operator verify` does, before it is uncordoned; default: for several hosts,\n"
        "and for one whose verification has failed or was interrupted",
    )  # fmt: skip
    command.add_argument(
        "--verify-label", metavar="KEY=VALUE", type=label, action="append", default=[],
        help="a label for the objects of the verification, if a policy requires one; can be repeated",
    )  # fmt: skip
    command.add_argument(
        "--allow-stranded", metavar="WORKLOAD", nargs="+", type=_stranded, action="extend", default=[],
        help="go on although these workloads, such as shop/statefulset/db, are left Pending or without a\n"
        "network; `all` accepts that for every workload",
    )  # fmt: skip
    command.add_argument(
        "--dry-run", action="store_true",
        help="change nothing: show the checks and steps of --hand-over or --take-back, or the changes of\n"
        "--apply or --remove",
    )  # fmt: skip
    command.add_argument(
        "--timeout", metavar="DURATION", type=duration,
        help="the time that --hand-over or --take-back may take for each host, such as 90s, 45m or 1h30m;\n"
        "default: no limit",
    )  # fmt: skip
    command.add_argument(
        "--workload", metavar="WORKLOAD", type=_workload,
        help="print the command that lets the pods of a workload, such as shop/deployment/web, run on hosts",
    )  # fmt: skip
    command.add_argument("--undo", action="store_true", help="with --workload: print the command that reverses it")
    add_yes(command)
    add_output(
        command, "yaml", "json",
        text="yaml: a stream of objects; json: one object with `objects`, `hosts`, `obstacles` and `notes`,\n"
        "or the result of --list, --hand-over or --take-back",
    )  # fmt: skip
    command.set_defaults(action=partial(_run, command))


def _workload(text: str) -> object:
    from dpu_operator.commands.hosts.workload_patch import KINDS, workload  # noqa: PLC0415

    try:
        return workload(text)
    except (ValueError, KeyError):
        kinds = ", ".join(KINDS)
        raise argparse.ArgumentTypeError(
            f"{text!r} is not a valid workload: use <namespace>/<kind>/<name> with one of the kinds {kinds}"
        ) from None


def _stranded(text: str) -> str:
    parts = text.split("/")
    if text != "all" and not (len(parts) == 3 and all(parts)):
        raise argparse.ArgumentTypeError(f"{text!r} is not a valid workload: use <namespace>/<kind>/<name>, or all")
    return text.lower()


def _run(parser: argparse.ArgumentParser, arguments: argparse.Namespace) -> int:
    from dpu_operator.commands.hosts import host_list, hosts, move_hosts, remove, workload_patch  # noqa: PLC0415

    moves_hosts = arguments.hand_over is not None or arguments.take_back is not None
    if problem := next(_conflicts(arguments, moves_hosts=moves_hosts), ""):
        parser.error(problem)
    if arguments.workload:
        return workload_patch.main(arguments)
    if arguments.remove:
        return remove.main(arguments)
    if arguments.list:
        return host_list.main(arguments)
    return move_hosts.main(arguments) if moves_hosts else hosts.main(arguments)


def _conflicts(arguments: argparse.Namespace, *, moves_hosts: bool) -> Iterator[str]:
    """Yield a message for each combination of options that is not valid."""
    writes = arguments.apply or arguments.remove or moves_hosts
    selects = arguments.all or arguments.selector is not None
    if arguments.workload and (writes or arguments.list):
        yield "--workload only prints a command: do not combine it with another action, such as --apply"
    if arguments.verify is not None and arguments.hand_over is None:
        yield "--verify and --no-verify are for --hand-over"
    if arguments.verify_label and arguments.hand_over is None:
        yield "--verify-label is for --hand-over"
    if arguments.allow_stranded and not moves_hosts:
        yield "--allow-stranded is for --hand-over and --take-back"
    if arguments.undo and not arguments.workload:
        yield "--undo is for --workload"
    if moves_hosts and selects == bool(arguments.hand_over or arguments.take_back):
        yield "--hand-over and --take-back need either the names of hosts, or --selector, or --all"
    if selects and not (moves_hosts or arguments.list):
        yield "--all and --selector are for --hand-over, --take-back and --list"
    if arguments.output == "json" and (arguments.apply or arguments.remove):
        yield "-o json is for the printed objects, and for --list, --hand-over and --take-back"
    if writes and arguments.filename == "-" and not (arguments.yes or arguments.dry_run):
        yield "the OVNKubeConfig takes up standard input, so you can't confirm: add --yes, or name a file"
    settings = {
        "--ip-forwarding": arguments.ip_forwarding,
        "--primary-networks": arguments.primary_networks is not None,
    }
    if moves_hosts or arguments.list or arguments.remove:
        yield from (f"{option} affects all hosts: use it with --apply" for option, given in settings.items() if given)
    for option, value in (("--timeout", arguments.timeout), ("--max-unavailable", arguments.max_unavailable)):
        if value is not None and not moves_hosts:
            yield f"{option} is for --hand-over and --take-back"
