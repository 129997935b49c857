"""dpu-operator: run it in a cluster, render without one, check a tenant's kubeconfig."""

import argparse
import re
import sys
from collections.abc import Sequence
from functools import partial

from dpu_operator import __version__
from dpu_operator.commands.common.arguments import deployment, given, infra_context, infra_kubeconfig
from dpu_operator.commands.gather import arguments as gather_arguments
from dpu_operator.commands.hosts import arguments as hosts_arguments
from dpu_operator.commands.status import arguments as status_arguments
from dpu_shared import completion, console
from dpu_shared.errors import UserError
from dpu_shared.help_text import HelpFormatter

_EPILOG = """\
examples:
  dpu-operator render                                    the example tenant that comes with this program
  dpu-operator render --tenant DIR                       what would be applied for a tenant, from a folder of YAML
  dpu-operator check -f config.yaml                      what both clusters must have for a tenant, one line each
  dpu-operator check --kubeconfig tenant.kubeconfig      what a tenant's kubeconfig can and cannot do, and until when
  dpu-operator tenant-rbac -f config.yaml                the accounts and rights to make in the tenant
  dpu-operator hosts -f config.yaml --kubeconfig admin   what the tenant needs for the hosts of its DPUs
  dpu-operator gather                                    what support asks for, of both clusters and the DPUs
  dpu-operator run                                       in the cluster, with the pod's own ServiceAccount
  dpu-operator delete-all                                before the operator goes: every OVNKubeConfig, and what it made

exit codes: 0 all is well; 1 an error, in two sentences; 2 the command line is wrong; 3 checked, rendered or printed,
and something is missing for the DPUs to run.
"""

_RUN_EPILOG = """\
environment:
  RELATED_IMAGE_AGENT       the agent's image for the DPUs, by digest
  RELATED_IMAGE_OVNKUBE     an ovnkube image to use for every tenant (default: found by the tenant's version)
  TENANT_MEMORY_BUDGET_MIB  how much memory one tenant's objects may take (default: 32)
  OPERATOR_CONDITION_NAME   set by OLM: where the operator says whether it may be upgraded now

examples:
  dpu-operator run --log-format json                     in the cluster, with the pod's own ServiceAccount
  dpu-operator run --kubeconfig infra.kubeconfig         from outside of it
"""
_RENDER_EPILOG = """\
The objects go to standard output, under a summary in comments; what is in the way goes to standard error, too, and
the exit code is then 3.

examples:
  dpu-operator render                                    the example that comes with this program
  oc adm inspect ns/openshift-ovn-kubernetes networks.operator.openshift.io/cluster \\
      clusterversions.config.openshift.io/version nodes --dest-dir=tenant
  dpu-operator render --tenant tenant                    what the DPUs of that tenant would get
  dpu-operator render -f config.yaml --tenant tenant --infra infra -o json
"""
_CHECK_EPILOG = """\
With -f it looks at what both clusters must have for that OVNKubeConfig, which need not exist yet, one line each: `ok`,
`missing` with what to do, or `unknown` where it could not be looked at. With --kubeconfig it tries that file alone.
With --upgrade-to it also asks infra's registries for the image that the DPUs would get, from this machine and through its
HTTPS_PROXY. Each release on the way has to be checked by itself.
It only reads. The exit code is 3 where something is missing that is always needed, or without which the DPUs could not
follow an upgrade. What is `unknown` does not change it.

examples:
  dpu-operator check -f config.yaml --infra infra.kubeconfig
  dpu-operator check -f config.yaml --upgrade-to 4.21.3      before the tenant is upgraded
  dpu-operator check --kubeconfig tenant.kubeconfig
  oc extract secret/tenant-kubeconfig -n tenant-1 --keys=config --to=- | dpu-operator check --kubeconfig -
  dpu-operator check --kubeconfig tenant.kubeconfig -o json | jq '.objects[] | select(.missing != [])'
"""
_RBAC_EPILOG = """\
Two ServiceAccounts in namespace dpu-network-operator of the tenant, each with the least that its work needs:

- dpu-operator, for spec.kubeConfigFile. It watches the named objects that the DPUs need, and nodes; it writes nothing,
  and never sees Secret ovn-ca.
- dpu-ovnkube, for spec.nodeKubeConfigFile: what every DPU has. Where the tenant has node identity (on by default from
  4.14) it may impersonate the kubelet of each mapped tenant node, to ask for a certificate of that node's name, and
  nothing else. Print and apply it again when a host with a DPU is added. Where node identity is off it has the
  tenant's own role for ovnkube on nodes.

The tenant's nodes are those of --node, and with --kubeconfig those that the infra cluster's DPUs are mapped to. The
release is that of --release, or what the resource's status says; without either, 4.20 or later is taken. Nothing is
written to any cluster. Tokens and kubeconfigs: "Rights in the tenant" of docs/install.md.

examples:
  dpu-operator tenant-rbac -f config.yaml --node dpu-host-0 --node dpu-host-1 | kubectl apply -f -
  dpu-operator tenant-rbac -f config.yaml --kubeconfig infra.kubeconfig       with the mapping of a running cluster
  dpu-operator tenant-rbac -f config.yaml --release 4.13                      central OVN, before node identity
  dpu-operator tenant-rbac -f config.yaml --node-identity off -o json
"""
_DELETE_ALL_EPILOG = """\
Run it before the operator is uninstalled; `helm uninstall` does so by itself. The operator has to be there, and each
DPU reboots once. What is interrupted goes on by itself.

It says which cluster it is about to empty. On a terminal it asks first.

examples:
  dpu-operator delete-all --kubeconfig infra.kubeconfig
  dpu-operator delete-all --context infra --yes               in a script
"""


_CERTIFICATE = "/var/run/secrets/dpu-network-operator/metrics"
"""Where the Deployment mounts it."""

TENANT_NAMESPACE = "openshift-ovn-kubernetes"
"""Also where a script's variable is empty: no namespace would mean all of them."""


def main(argv: Sequence[str] | None = None) -> int:
    """The command's entry point; returns its exit code."""
    return console.finish(lambda: _command(argv))


def _command(argv: Sequence[str] | None) -> int:
    arguments = _parser().parse_args(argv)
    try:
        code: int = arguments.action(arguments)
    except UserError as error:
        console.warn(f"error: {error.message}", error.hint)
        if arguments.debug:
            console.show_traceback(error)
        return 1
    return code


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="dpu-operator",
        description="Joins BlueField-2 DPUs of this infra cluster to the OVN-Kubernetes of tenant clusters.",
        epilog=_EPILOG,
        formatter_class=HelpFormatter,
    )
    parser.add_argument("--version", action="version", version=f"dpu-operator {__version__}")
    parser.add_argument("--debug", action="store_true", help="show a traceback with an error")
    commands = parser.add_subparsers(required=True, metavar="COMMAND")
    _run(commands)
    _render(commands)
    _check(commands)
    status_arguments.add(commands)
    gather_arguments.add(commands)
    _tenant_rbac(commands)
    hosts_arguments.add(commands)
    _delete_all(commands)
    completion.add(commands, parser)
    return parser


def _run(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    run = commands.add_parser(
        "run",
        help="reconcile every OVNKubeConfig of the infra cluster, until SIGTERM",
        description="Reconcile every OVNKubeConfig of the infra cluster, until SIGTERM. Where another operator acts in the\n"
        "cluster already, this one waits until that is gone.",
        epilog=_RUN_EPILOG,
        formatter_class=HelpFormatter,
    )
    infra_kubeconfig(run)
    _host_configuration(run)
    run.add_argument("--log-format", choices=("text", "json"), default="text", help="default: text")
    run.add_argument("--verbose", action="store_true", help="log what only a developer wants to see")
    run.add_argument(
        "--liveness",
        metavar="URL",
        help="answer liveness probes, e.g. http://0.0.0.0:8080/healthz, and beside it /readyz",
    )
    run.add_argument(
        "--metrics", metavar="HOST:PORT", type=_address, help="answer Prometheus at https://HOST:PORT/metrics"
    )
    run.add_argument(
        "--metrics-certificate", metavar="DIR", default=_CERTIFICATE,
        help="where tls.crt and tls.key for that are; it begins once they are there. Default: %(default)s",
    )  # fmt: skip
    run.set_defaults(action=_do_run)


def _address(text: str) -> tuple[str, int]:
    host, _, port = text.rpartition(":")
    if not host or not port.isdigit() or not 0 < int(port) < 65536:
        raise argparse.ArgumentTypeError(f"{text!r} is no address: write one such as 0.0.0.0:8443")
    return host.strip("[]"), int(port)


def _release(text: str) -> str:
    if not re.fullmatch(r"[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.-]+)?", text):
        raise argparse.ArgumentTypeError(f"{text!r} is no release: write one such as 4.21.3")
    return text


def _host_configuration(command: argparse.ArgumentParser) -> None:
    command.add_argument(
        "--host-configuration", choices=("MachineConfig", "DaemonSet"), default="MachineConfig",
        help="what brings host configuration and agent to the DPUs; default: MachineConfig, which needs OpenShift's\n"
        "machine-config-operator",
    )  # fmt: skip


def _render(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    render = commands.add_parser(
        "render",
        help="print what would be applied for a tenant, from folders of YAML, without any cluster",
        description="Print what would be applied for a tenant, from folders of YAML objects (one file an object, or\n"
        "what `oc adm inspect` writes), without any cluster. Without arguments: the example that comes with it.",
        epilog=_RENDER_EPILOG,
        formatter_class=HelpFormatter,
    )
    render.add_argument(
        "-f",
        "--filename",
        metavar="FILE",
        type=given,
        help="the OVNKubeConfig, - for standard input; default: the example",
    )
    render.add_argument(
        "--tenant", metavar="DIR", type=given, help="the tenant cluster's objects; default: the example"
    )
    render.add_argument(
        "--infra", metavar="DIR", type=given, help="the infra cluster's objects (pool, Nodes, …); default: assumed"
    )
    _host_configuration(render)
    render.add_argument(
        "-o", "--output", choices=("yaml", "json"), default="yaml",
        help="yaml: a stream of objects; json: one object with `objects`, `conditions` and `facts`",
    )  # fmt: skip
    render.add_argument(
        "--private-keys", action=argparse.BooleanOptionalAction,
        help="show the private keys of central OVN, which `kubectl apply` needs; default: not on a terminal",
    )  # fmt: skip
    render.set_defaults(action=_do_render)


def _check(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    check = commands.add_parser(
        "check",
        help="look at what both clusters must have, or try a tenant's kubeconfig",
        description="Look at what both clusters must have for a tenant; or try a tenant's kubeconfig: is it accepted, does the\n"
        "API server answer, may it list and watch each object that the operator needs, and when does it expire.",
        epilog=_CHECK_EPILOG,
        formatter_class=HelpFormatter,
    )
    what = check.add_mutually_exclusive_group(required=True)
    what.add_argument(
        "-f",
        "--filename",
        metavar="FILE",
        type=given,
        help="the OVNKubeConfig whose prerequisites to look at; - for standard input",
    )
    what.add_argument(
        "--kubeconfig", metavar="FILE", type=given, help="a tenant's kubeconfig; - reads it from standard input"
    )
    infra_kubeconfig(check, option="--infra")
    check.add_argument(
        "--tenant-namespace", metavar="NAME", default=TENANT_NAMESPACE, type=lambda text: text or TENANT_NAMESPACE,
        help="default: openshift-ovn-kubernetes",
    )  # fmt: skip
    check.add_argument(
        "--upgrade-to", metavar="RELEASE", type=_release,
        help="with -f: say besides whether the DPUs can follow the tenant to that release, such as 4.21.3, and with which image",
    )  # fmt: skip
    check.add_argument("-o", "--output", choices=("text", "json"), default="text", help="default: text")
    check.set_defaults(action=partial(_do_check, check))


def _tenant_rbac(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    rbac = commands.add_parser(
        "tenant-rbac",
        help="print the accounts and rights that the tenant's administrator has to apply",
        description="Print the ServiceAccounts, Roles and bindings that the tenant's administrator has to apply.",
        epilog=_RBAC_EPILOG,
        formatter_class=HelpFormatter,
    )
    rbac.add_argument(
        "-f", "--filename", metavar="FILE", required=True, type=given, help="the OVNKubeConfig; - for standard input"
    )
    rbac.add_argument(
        "--node", metavar="NAME", action="append", help="a tenant node whose host has a DPU; may be given often"
    )
    rbac.add_argument(
        "--kubeconfig", metavar="FILE", type=given, help="of the infra cluster: take the mapping of its DPUs too"
    )
    infra_context(rbac)
    rbac.add_argument("--release", metavar="VERSION", type=given, help="the tenant's release, such as 4.13 or 4.20.3")
    rbac.add_argument(
        "--node-identity", choices=("on", "off"), default="on", help="whether the tenant has it; default: on, from 4.14"
    )
    rbac.add_argument(
        "--card-macs", action="store_true",
        help="let the operator find a DPU's host by the MAC addresses that the tenant's SR-IOV operator reports",
    )  # fmt: skip
    rbac.add_argument(
        "--maintenance", action="store_true",
        help="let the operator drain hosts before their DPUs go down, as spec.maintenance.drainHosts wants it",
    )  # fmt: skip
    rbac.add_argument(
        "-o", "--output", choices=("yaml", "json"), default="yaml", help="yaml: a stream of objects; json: one List"
    )
    rbac.set_defaults(action=_do_tenant_rbac)


def _delete_all(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    delete_all = commands.add_parser(
        "delete-all",
        help="delete every OVNKubeConfig, and wait until the operator has taken back what it made",
        description="Delete every OVNKubeConfig of the infra cluster, and wait until the operator has taken back what it\n"
        "made: its MachineConfigs, which the DPUs give up one after the other.",
        epilog=_DELETE_ALL_EPILOG,
        formatter_class=HelpFormatter,
    )
    infra_kubeconfig(delete_all)
    delete_all.add_argument(
        "--operator", metavar="NAMESPACE/DEPLOYMENT", type=deployment,
        help="the one that goes: nothing is deleted where another operator acts, and nothing before this one does",
    )  # fmt: skip
    delete_all.add_argument("-y", "--yes", action="store_true", help="don't ask on a terminal")
    delete_all.set_defaults(action=_do_delete_all)


# The imports are late: `--help` and `render` need neither kopf nor a client, and should be instant.


def _do_run(arguments: argparse.Namespace) -> int:
    from dpu_operator.commands import run  # noqa: PLC0415

    return run.main(arguments)


def _do_render(arguments: argparse.Namespace) -> int:
    from dpu_operator.commands.render import render  # noqa: PLC0415

    return render.main(arguments)


def _do_check(parser: argparse.ArgumentParser, arguments: argparse.Namespace) -> int:
    from dpu_operator.commands.check import check, prerequisites  # noqa: PLC0415

    if arguments.upgrade_to and not arguments.filename:
        parser.error("--upgrade-to needs -f, which names the OVNKubeConfig of that tenant")
    return prerequisites.main(arguments) if arguments.filename else check.main(arguments)


def _do_tenant_rbac(arguments: argparse.Namespace) -> int:
    from dpu_operator.commands.tenant_rbac import tenant_rbac  # noqa: PLC0415

    return tenant_rbac.main(arguments)


def _do_delete_all(arguments: argparse.Namespace) -> int:
    from dpu_operator.commands import delete_all  # noqa: PLC0415

    return delete_all.main(arguments)


if __name__ == "__main__":
    sys.exit(main())
