"""The command line of `dpu-operator hosts` and its verbs."""

import argparse
from argparse import ArgumentParser

from dpu_operator.commands.common.arguments import (
    Commands,
    add_command,
    add_output,
    add_resource,
    add_tenant_cluster,
    add_yes,
    bind,
    completes,
    duration,
    label,
    node_name,
    non_empty,
    number,
)
from dpu_operator.commands.hosts.options import (
    ChangeOptions,
    ListOptions,
    ManifestsOptions,
    MoveOptions,
    PrepareOptions,
    PreviewOptions,
    WorkloadOptions,
)

_DESCRIPTION = """\
Prepare the hosts of a tenant, hand their network over to their DPUs, and take it back.

The recommended way is to list the hosts in spec.hosts of the OVNKubeConfig, and let the operator move them. Apply the
output of `manifests` in the tenant, check a change with `preview`, and follow it with `list`.

The verbs `prepare`, `hand-over` and `take-back` do that work from your terminal. They are for repairs and exceptions,
such as a tenant that does not permit the operator to reboot its hosts.
"""
_EPILOG = """\
All verbs except `manifests` need the kubeconfig or context of the tenant's administrator. A verb shows its changes and
prompts before it makes them. Without a terminal, it changes nothing unless you add --yes.

The options of earlier releases, such as --apply and --hand-over, still work. Add --help to any of them.

examples:
  dpu-operator hosts manifests -f config.yaml --release 4.23           print what the tenant needs for spec.hosts
  dpu-operator hosts preview -f config.yaml --tenant-context tenant-1  show what the operator would do
  dpu-operator hosts list --tenant-context tenant-1 --watch            follow its progress
  dpu-operator hosts take-back dpu-host-0 --tenant-context tenant-1    take a host back from your terminal
"""
_LIST_EPILOG = """\
examples:
  dpu-operator hosts list --tenant-context tenant-1 --selector rack=r7
  dpu-operator hosts list --tenant-context tenant-1 --watch      follow the operator, or another command
"""
_PREPARE_EPILOG = """\
The command reads both clusters to find which tenant node is the host of which DPU, and the port and virtual functions
of each card, as the tenant's SR-IOV network operator reports them. It applies, in this order:

- MachineConfigPool dpu-host, and a MachineConfig that switches off Open vSwitch on its nodes
- settings of the SR-IOV network operator and of OpenShift's network operator
- NetworkAttachmentDefinition default/dpu, the network of the hosts' pods
- from OpenShift 4.23 and 5.0 on, admission policies that give pods their virtual function, where their namespace has
  the label dpu.openshift.io/virtual-functions
- a label on each host, and SriovNetworkNodePolicies that divide the virtual functions of its card

No host loses its network through these objects. If a host cannot be prepared, the cause and remedy go to standard
error, and the exit code is 3. Run the command again after fixing the cause, or after adding a host with a DPU. Never
`kubectl delete` the printed objects: they include the tenant's Nodes. Use `dpu-operator hosts remove` instead.

examples:
  dpu-operator hosts prepare --tenant-context tenant-1                 show the changes, prompt, and apply them
  dpu-operator hosts prepare --tenant-context tenant-1 --print yaml    print the objects, for example for Git
  dpu-operator hosts prepare --tenant-context tenant-1 --print json | jq .obstacles
"""
_MOVE_EPILOG = """\
This verb is for repairs and exceptions. Normally, edit spec.hosts and let the operator move the hosts.

The command first checks that the hosts can move. Then it cordons, drains and reboots each host, and uncordons it when
its network works. One host goes first, then up to --max-unavailable at a time, as far as their MachineConfigPool
allows. After a failure no further host starts. An interrupted command resumes when you run it again, and a finished
one changes nothing.{more}

exit codes:
  0    done
  1    error
  2    invalid command line
  3    a check failed, or another command began to move a host in the opposite direction
  4    --timeout expired
  130  interrupted by Ctrl-C

examples:
  dpu-operator hosts {verb} dpu-host-0 --tenant-context tenant-1 --dry-run
  dpu-operator hosts {verb} --selector rack=r7 --max-unavailable 10 --timeout 45m --tenant-context tenant-1
"""
_WITHOUT_INFRA = " With -f, it does not need the infra cluster."
_REMOVE_EPILOG = f"""\
The exit code is 3 while a host is handed over, even partly, or while spec.hosts of any OVNKubeConfig of the tenant
would hand one over.{_WITHOUT_INFRA}

examples:
  dpu-operator hosts remove --tenant-context tenant-1 --dry-run
"""
_WORKLOAD_EPILOG = """\
The patch tolerates the hosts' taint, requests a virtual function and its network, and selects hosts that a DPU serves.
A DaemonSet gets only the toleration. The workload then replaces its pods.

examples:
  dpu-operator hosts workload shop/deployment/web --tenant-context tenant-1
  dpu-operator hosts workload shop/deployment/web --tenant-context tenant-1 --undo --dry-run
"""
_MANIFESTS_EPILOG = """\
The command reads no cluster, so the output can be kept in Git. It has two parts:

  settings     what `hosts prepare` applies for all hosts: their pool, their MachineConfig and a network. The
               pool's maxUnavailable, which also applies to upgrades, is that of spec.hosts. Comments have the commands
               that add the hosts' fields to two of the tenant's own objects
  permissions  roles that let the operator's account prepare, admit, drain, reboot and verify hosts, and admission
               policies that keep it from doing more. Applying them is the consent of the tenant's administrator

A tenant has one consent, and applying another replaces it. If several OVNKubeConfigs share the tenant, give them all.

examples:
  dpu-operator hosts manifests -f config.yaml --release 4.23
  dpu-operator hosts manifests -f config.yaml --only permissions      if `hosts prepare` maintains the settings
  dpu-operator hosts manifests -f a.yaml -f b.yaml --named-hosts      two OVNKubeConfigs of one tenant
"""
_PREVIEW_EPILOG = """\
The command changes nothing, and ignores spec.hosts.paused. It checks all hosts, and prints each failure and warning
on standard error, or under `checks` in JSON. A failed check does not change the exit code.

examples:
  dpu-operator hosts preview -f changed.yaml --tenant-context tenant-1      before you merge a change
"""
SUMMARY = "prepare a tenant's hosts, and hand them over to their DPUs"


def add(commands: Commands) -> None:
    command = add_command(commands, "hosts", summary=SUMMARY, description=_DESCRIPTION, epilog=_EPILOG)
    verbs = command.add_subparsers(title="verbs", required=True, metavar="VERB")
    _add_list(_add_verb(verbs, "list", "show which hosts use their DPUs", _LIST_EPILOG))
    _add_prepare(_add_verb(verbs, "prepare", "apply what the tenant needs for the hosts of its DPUs", _PREPARE_EPILOG))
    for verb, network, more in (
        ("hand-over", "the network of their DPUs", ""),
        ("take-back", "their own network back", _WITHOUT_INFRA),
    ):
        _add_move(_add_verb(verbs, verb, f"give hosts {network}", _MOVE_EPILOG.format(verb=verb, more=more)), verb)
    _add_remove(_add_verb(verbs, "remove", "delete what prepare created, once no host depends on it", _REMOVE_EPILOG))
    _add_workload(_add_verb(verbs, "workload", "let the pods of a workload run on hosts", _WORKLOAD_EPILOG))
    _add_manifests(_add_verb(verbs, "manifests", "print what the tenant needs for spec.hosts", _MANIFESTS_EPILOG))
    _add_preview(
        _add_verb(verbs, "preview", "show which hosts the operator would move, and check them", _PREVIEW_EPILOG)
    )


def _add_verb(verbs: Commands, name: str, summary: str, epilog: str) -> ArgumentParser:
    description = f"{summary[0].upper()}{summary[1:]}."
    return add_command(verbs, name, summary=summary, description=description, epilog=epilog)


def _add_list(command: ArgumentParser) -> None:
    _add_selector(command, "show only the hosts")
    command.add_argument("-w", "--watch", action="store_true", help="keep running, and show each change")
    add_resource(command)
    add_output(command, "text", "json")
    bind(command, ListOptions, list_hosts)


def _add_prepare(command: ArgumentParser) -> None:
    add_settings(command)
    command.add_argument(
        "--print", dest="print_as", choices=("yaml", "json"),
        help="change nothing, and print the objects; json: one object with `objects`, `hosts`, `obstacles` and `notes`",
    )  # fmt: skip
    add_confirmation(command, "the changes")
    add_resource(command)
    bind(command, PrepareOptions, prepare)


def _add_move(command: ArgumentParser, direction: str) -> None:
    hosts = command.add_argument("hosts", metavar="HOST", nargs="*", type=node_name, help="a node of the tenant")
    completes(hosts, "hosts")
    add_rollout(command)
    if direction == "hand-over":
        add_verification(command)
        # This abbreviation was released before --namespace made it ambiguous.
        command.add_argument("--n", dest="verify", action="store_false", default=None, help=argparse.SUPPRESS)
    add_confirmation(command, "the checks and steps")
    add_resource(command)
    add_output(command, "text", "json")
    command.set_defaults(direction=direction, verify=None, verify_label=[])
    bind(command, MoveOptions, move)


def _add_remove(command: ArgumentParser) -> None:
    add_confirmation(command, "what would be deleted")
    add_resource(command)
    bind(command, ChangeOptions, remove)


def _add_workload(command: ArgumentParser) -> None:
    command.add_argument(
        "workload", metavar="WORKLOAD", type=workload, help="NAMESPACE/KIND/NAME, such as shop/deployment/web"
    )
    command.add_argument("--undo", action="store_true", help="remove what the command has added")
    add_confirmation(command, "the patch")
    add_tenant_cluster(command)
    bind(command, WorkloadOptions, _patch_workload)


def _add_manifests(command: ArgumentParser) -> None:
    command.add_argument(
        "-f", "--filename", metavar="FILE", required=True, type=non_empty, action="append",
        help="a file with one or more OVNKubeConfigs of the tenant, or - for standard input; can be repeated",
    )  # fmt: skip
    command.add_argument(
        "--release", metavar="VERSION", type=non_empty,
        help="the tenant's OpenShift version, such as 5.0; required from 4.23 and 5.0 on, for two more policies",
    )  # fmt: skip
    command.add_argument("--only", choices=("settings", "permissions"), help="print only this part")
    command.add_argument(
        "--host-label", metavar="KEY=VALUE", type=label, default="network.operator.openshift.io/dpu-host=",
        help="the Node label that marks hosts with a DPU in the tenant; default: %(default)s",
    )  # fmt: skip
    command.add_argument(
        "--keep-firmware-plugin", action="store_true",
        help="do not disable the SR-IOV operator's plugin mellanox, which other Mellanox cards may need",
    )  # fmt: skip
    command.add_argument(
        "--named-hosts", action="store_true",
        help="limit the permissions to the hosts that spec.hosts names now; default: all workers",
    )  # fmt: skip
    bind(command, ManifestsOptions, _print_manifests)


def _add_preview(command: ArgumentParser) -> None:
    add_resource(command)
    add_output(command, "text", "json")
    bind(command, PreviewOptions, _preview)


def add_confirmation(command: ArgumentParser, shown: str) -> None:
    command.add_argument("--dry-run", action="store_true", help=f"change nothing, and show {shown}")
    add_yes(command)


def add_settings(command: ArgumentParser) -> None:
    command.add_argument(
        "--ip-forwarding", action="store_true",
        help="also let the tenant's nodes forward packets. A host's NodePorts need that in local gateway mode, or if\n"
        "its address is not on the DPU's port. It applies to every node of the tenant, and restarts ovnkube on each",
    )  # fmt: skip
    command.add_argument(
        "--primary-networks", metavar="NUMBER", type=number(0, 999),
        help="prepare the hosts for this many primary user-defined networks (from OpenShift 4.23 and 5.0 on).\n"
        "Each takes a virtual function of every host. It can change only while no host is handed over;\n"
        "default: unchanged, at first 0",
    )  # fmt: skip


def add_rollout(command: ArgumentParser) -> None:
    which = command.add_mutually_exclusive_group()
    which.add_argument("--all", action="store_true", help="select all hosts, instead of naming them")
    _add_selector(which, "select the hosts")
    command.add_argument(
        "--max-unavailable", metavar="NUMBER", type=number(1),
        help="how many hosts to move at a time, after the first; default: 1",
    )  # fmt: skip
    command.add_argument(
        "--timeout", metavar="DURATION", type=duration,
        help="the time that each host may take, such as 90s, 45m or 1h30m; default: no limit",
    )  # fmt: skip
    command.add_argument(
        "--allow-stranded", metavar="WORKLOAD", nargs="+", type=_stranded, action="extend", default=[],
        help="continue even if these workloads, such as shop/statefulset/db, are left Pending or without a\n"
        "network; `all` accepts that for every workload",
    )  # fmt: skip


def _add_selector(command: "argparse._ActionsContainer", which: str) -> None:
    command.add_argument(
        "-l", "--selector", metavar="LABELS", type=non_empty,
        help=f"{which} whose Nodes match this label selector, such as rack=r7",
    )  # fmt: skip


def add_verification(command: ArgumentParser) -> None:
    command.add_argument(
        "--verify", action=argparse.BooleanOptionalAction,
        help="test each host as `dpu-operator verify` does, before it is uncordoned; default: on if several hosts\n"
        "are selected, and for a host whose verification has failed or was interrupted",
    )  # fmt: skip
    command.add_argument(
        "--verify-label", metavar="KEY=VALUE", type=label, action="append", default=[],
        help="a label for the objects of the verification, if a policy requires one; can be repeated",
    )  # fmt: skip


def workload(text: str) -> object:
    from dpu_operator.commands.hosts.workload_patch import KINDS, parse  # noqa: PLC0415

    try:
        return parse(text)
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


def list_hosts(options: ListOptions) -> int:
    from dpu_operator.commands.hosts import host_list  # noqa: PLC0415

    return host_list.main(options)


def prepare(options: PrepareOptions) -> int:
    from dpu_operator.commands.hosts import prepare_hosts  # noqa: PLC0415

    return prepare_hosts.main(options)


def move(options: MoveOptions) -> int:
    from dpu_operator.commands.hosts import move_hosts  # noqa: PLC0415

    return move_hosts.main(options)


def remove(options: ChangeOptions) -> int:
    from dpu_operator.commands.hosts import remove as removal  # noqa: PLC0415

    return removal.main(options)


def _patch_workload(options: WorkloadOptions) -> int:
    from dpu_operator.commands.hosts import workload_patch  # noqa: PLC0415

    return workload_patch.main(options)


def _print_manifests(options: ManifestsOptions) -> int:
    from dpu_operator.commands.hosts import manifests  # noqa: PLC0415

    return manifests.main(options)


def _preview(options: PreviewOptions) -> int:
    from dpu_operator.commands.hosts import preview  # noqa: PLC0415

    return preview.main(options)
