"""The `dpu-operator` command line: its argument parser, help texts and entry point."""

import argparse
import re
import sys
from collections.abc import Sequence
from functools import partial

from dpu_operator import __version__
from dpu_operator.commands.add_tenant import arguments as add_tenant_arguments
from dpu_operator.commands.common.arguments import deployment, infra_context, infra_kubeconfig, non_empty
from dpu_operator.commands.gather import arguments as gather_arguments
from dpu_operator.commands.hosts import arguments as hosts_arguments
from dpu_operator.commands.hosts.verify import arguments as verify_arguments
from dpu_operator.commands.status import arguments as status_arguments
from dpu_shared import completion, console
from dpu_shared.errors import UserError
from dpu_shared.help_text import HelpFormatter

_EPILOG = """\
examples:
  dpu-operator render                                    render the built-in example tenant
  dpu-operator render --tenant DIR                       render a tenant from a folder of YAML files
  dpu-operator check -f config.yaml                      check the prerequisites in both clusters
  dpu-operator check --kubeconfig tenant.kubeconfig      check a tenant kubeconfig's permissions and expiry
  dpu-operator add-tenant -f config.yaml --kubeconfig admin   set up a tenant in both clusters, or renew its tokens
  dpu-operator tenant-rbac -f config.yaml                print the accounts and roles to create in the tenant
  dpu-operator hosts -f config.yaml --kubeconfig admin   print the tenant objects that hosts with DPUs need
  dpu-operator verify -f config.yaml --kubeconfig admin HOST  prove the network of a host with real traffic
  dpu-operator gather                                    collect support data from both clusters and the DPUs
  dpu-operator run                                       run the operator, with the pod's ServiceAccount
  dpu-operator delete-all                                delete every OVNKubeConfig before uninstalling

exit codes: 0 success; 1 error; 2 invalid command line; 3 the command ran, but found that something the DPUs need
is missing.
"""

_RUN_EPILOG = """\
environment:
  RELATED_IMAGE_AGENT       the agent's image for the DPUs, by digest
  RELATED_IMAGE_OVNKUBE     an ovnkube image to use for every tenant (default: found by the tenant's version)
  TENANT_MEMORY_BUDGET_MIB  memory limit for the objects of one tenant (default: 32)
  OPERATOR_CONDITION_NAME   set by OLM: the object in which the operator reports whether it can be upgraded

examples:
  dpu-operator run --log-format json                     in the cluster, with the pod's own ServiceAccount
  dpu-operator run --kubeconfig infra.kubeconfig         outside the cluster
"""
_RENDER_EPILOG = """\
The objects are printed to standard output, after a summary in comments. Problems also go to standard error, and
the exit code is then 3.

examples:
  dpu-operator render                                    render the built-in example
  oc adm inspect ns/openshift-ovn-kubernetes networks.operator.openshift.io/cluster \\
      clusterversions.config.openshift.io/version nodes --dest-dir=tenant
  dpu-operator render --tenant tenant                    render the objects for that tenant's DPUs
  dpu-operator render -f config.yaml --tenant tenant --infra infra -o json
"""
_CHECK_EPILOG = """\
With -f, it checks the prerequisites of that OVNKubeConfig in both clusters; the resource need not exist yet. Each line
is `ok`, `missing` with a remedy, or `unknown` if it could not be checked. With --kubeconfig, it tests only that file.
With --upgrade-to, it also looks up the image that the DPUs would run in the infra cluster's registries, from this
machine and through its HTTPS_PROXY. Check each intermediate release separately.

It changes nothing. The exit code is 3 if a required prerequisite is missing, or one that the DPUs need to follow an
upgrade. `unknown` results do not affect the exit code.

examples:
  dpu-operator check -f config.yaml --infra infra.kubeconfig
  dpu-operator check -f config.yaml --upgrade-to 4.21.3      before the tenant is upgraded
  dpu-operator check --kubeconfig tenant.kubeconfig
  oc extract secret/tenant-kubeconfig -n tenant-1 --keys=config --to=- | dpu-operator check --kubeconfig -
  dpu-operator check --kubeconfig tenant.kubeconfig -o json | jq '.objects[] | select(.missing != [])'
"""
_RBAC_EPILOG = """\
It defines two ServiceAccounts with minimal permissions in namespace dpu-network-operator of the tenant:

- dpu-operator, for spec.kubeConfigFile. It watches nodes and the named objects that the DPUs need. It writes nothing
  and cannot read Secret ovn-ca.
- dpu-ovnkube, for spec.nodeKubeConfigFile, which every DPU receives. If the tenant uses node identity (the default
  since 4.14), it may only impersonate the kubelet of each mapped tenant node, to request that node's certificate.
  Print and apply it again after adding a host with a DPU. Without node identity, it is bound to the tenant's own
  role for ovnkube on nodes.

The tenant nodes come from --node and, with --kubeconfig, from the mapping of the infra cluster's DPUs. The release
comes from --release or the resource's status; without either, 4.20 or later is assumed. The command writes nothing
to any cluster. For tokens and kubeconfigs, see "Permissions in the tenant" in docs/install.md.

examples:
  dpu-operator tenant-rbac -f config.yaml --node dpu-host-0 --node dpu-host-1 | kubectl apply -f -
  dpu-operator tenant-rbac -f config.yaml --kubeconfig infra.kubeconfig       with the mapping of a running cluster
  dpu-operator tenant-rbac -f config.yaml --release 4.13                      central OVN, before node identity
  dpu-operator tenant-rbac -f config.yaml --node-identity off -o json
"""
_DELETE_ALL_EPILOG = """\
Run this before uninstalling the operator; `helm uninstall` runs it automatically. The operator must be running, and
each DPU reboots once. If you interrupt the command, deletions that have started continue.

It first shows which cluster it will change. On a terminal, it prompts for confirmation.

examples:
  dpu-operator delete-all --kubeconfig infra.kubeconfig
  dpu-operator delete-all --context infra --yes               in a script
"""


_CERTIFICATE = "/var/run/secrets/dpu-network-operator/metrics"
"""The directory where the Deployment mounts the metrics certificate."""

TENANT_NAMESPACE = "openshift-ovn-kubernetes"
"""The default, also used if the option is empty, because an empty namespace would mean all namespaces."""


def main(argv: Sequence[str] | None = None) -> int:
    """Run the command line and return the exit code."""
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
    add_tenant_arguments.add(commands)
    _tenant_rbac(commands)
    hosts_arguments.add(commands)
    verify_arguments.add(commands)
    _delete_all(commands)
    completion.add(commands, parser)
    return parser


def _run(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    run = commands.add_parser(
        "run",
        help="reconcile every OVNKubeConfig of the infra cluster, until SIGTERM",
        description="Reconcile every OVNKubeConfig of the infra cluster, until SIGTERM. If another operator is\n"
        "already the leader, wait until it stops.",
        epilog=_RUN_EPILOG,
        formatter_class=HelpFormatter,
    )
    infra_kubeconfig(run)
    _host_configuration(run)
    run.add_argument("--log-format", choices=("text", "json"), default="text", help="default: text")
    run.add_argument("--verbose", action="store_true", help="enable debug logging")
    run.add_argument(
        "--liveness",
        metavar="URL",
        help="serve liveness probes at URL (e.g. http://0.0.0.0:8080/healthz), and readiness probes at /readyz",
    )
    run.add_argument(
        "--metrics", metavar="HOST:PORT", type=_address, help="serve Prometheus metrics at https://HOST:PORT/metrics"
    )
    run.add_argument(
        "--metrics-certificate", metavar="DIR", default=_CERTIFICATE,
        help="directory with tls.crt and tls.key; metrics are served once both exist. Default: %(default)s",
    )  # fmt: skip
    run.set_defaults(action=_do_run)


def _address(text: str) -> tuple[str, int]:
    host, _, port = text.rpartition(":")
    if not host or not port.isdigit() or not 0 < int(port) < 65536:
        raise argparse.ArgumentTypeError(f"{text!r} is not a valid address: use HOST:PORT, such as 0.0.0.0:8443")
    return host.strip("[]"), int(port)


def _release(text: str) -> str:
    if not re.fullmatch(r"[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.-]+)?", text):
        raise argparse.ArgumentTypeError(f"{text!r} is not a valid release: use a full version, such as 4.21.3")
    return text


def _host_configuration(command: argparse.ArgumentParser) -> None:
    command.add_argument(
        "--host-configuration", choices=("MachineConfig", "DaemonSet"), default="MachineConfig",
        help="how to deliver the host configuration and agent to the DPUs; default: MachineConfig, which needs\n"
        "OpenShift's machine-config-operator",
    )  # fmt: skip


def _render(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    render = commands.add_parser(
        "render",
        help="print the objects that would be applied for a tenant, from YAML files instead of clusters",
        description="Print the objects that would be applied for a tenant, without contacting a cluster. The input is\n"
        "folders of YAML files, such as the output of `oc adm inspect`. By default, render the built-in example.",
        epilog=_RENDER_EPILOG,
        formatter_class=HelpFormatter,
    )
    render.add_argument(
        "-f",
        "--filename",
        metavar="FILE",
        type=non_empty,
        help="the OVNKubeConfig, - for standard input; default: the example",
    )
    render.add_argument(
        "--tenant", metavar="DIR", type=non_empty, help="the tenant cluster's objects; default: the example"
    )
    render.add_argument(
        "--infra", metavar="DIR", type=non_empty, help="the infra cluster's objects (pool, Nodes, …); default: assumed"
    )
    _host_configuration(render)
    render.add_argument(
        "-o", "--output", choices=("yaml", "json"), default="yaml",
        help="yaml: a stream of objects; json: one object with `objects`, `conditions` and `facts`",
    )  # fmt: skip
    render.add_argument(
        "--private-keys", action=argparse.BooleanOptionalAction,
        help="show the private keys of central OVN, which `kubectl apply` needs; default: hidden on a terminal",
    )  # fmt: skip
    render.set_defaults(action=_do_render)


def _check(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    check = commands.add_parser(
        "check",
        help="check the prerequisites in both clusters, or test a tenant's kubeconfig",
        description="Check a tenant's prerequisites in both clusters, or test a tenant's kubeconfig: whether it is\n"
        "accepted, reaches the API server and may list and watch what the operator needs, and when it expires.",
        epilog=_CHECK_EPILOG,
        formatter_class=HelpFormatter,
    )
    what = check.add_mutually_exclusive_group(required=True)
    what.add_argument(
        "-f",
        "--filename",
        metavar="FILE",
        type=non_empty,
        help="the OVNKubeConfig whose prerequisites to check; - for standard input",
    )
    what.add_argument(
        "--kubeconfig", metavar="FILE", type=non_empty, help="a tenant's kubeconfig; - reads it from standard input"
    )
    infra_kubeconfig(check, option="--infra")
    check.add_argument(
        "--tenant-namespace", metavar="NAME", default=TENANT_NAMESPACE, type=lambda text: text or TENANT_NAMESPACE,
        help="default: openshift-ovn-kubernetes",
    )  # fmt: skip
    check.add_argument(
        "--upgrade-to", metavar="RELEASE", type=_release,
        help="with -f: also check that the DPUs can follow the tenant to this release (e.g. 4.21.3); show the image",
    )  # fmt: skip
    check.add_argument("-o", "--output", choices=("text", "json"), default="text", help="default: text")
    check.set_defaults(action=partial(_do_check, check))


def _tenant_rbac(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    rbac = commands.add_parser(
        "tenant-rbac",
        help="print the accounts and roles that the tenant's administrator has to apply",
        description="Print the ServiceAccounts, Roles and bindings that the tenant's administrator has to apply.",
        epilog=_RBAC_EPILOG,
        formatter_class=HelpFormatter,
    )
    rbac.add_argument(
        "-f",
        "--filename",
        metavar="FILE",
        required=True,
        type=non_empty,
        help="the OVNKubeConfig; - for standard input",
    )
    rbac.add_argument(
        "--node", metavar="NAME", action="append", help="a tenant node whose host has a DPU; can be repeated"
    )
    rbac.add_argument(
        "--kubeconfig",
        metavar="FILE",
        type=non_empty,
        help="the infra cluster's kubeconfig, to include the nodes that its DPUs are mapped to",
    )
    infra_context(rbac)
    rbac.add_argument(
        "--release", metavar="VERSION", type=non_empty, help="the tenant's release, such as 4.13 or 4.20.3"
    )
    rbac.add_argument(
        "--node-identity",
        choices=("on", "off"),
        default="on",
        help="whether the tenant uses it; default: on, since 4.14",
    )
    rbac.add_argument(
        "--card-macs", action="store_true",
        help="let the operator find a DPU's host by the MAC addresses that the tenant's SR-IOV operator reports",
    )  # fmt: skip
    rbac.add_argument(
        "--maintenance", action="store_true",
        help="let the operator drain hosts before their DPUs go down, for spec.maintenance.drainHosts",
    )  # fmt: skip
    rbac.add_argument(
        "-o", "--output", choices=("yaml", "json"), default="yaml", help="yaml: a stream of objects; json: one List"
    )
    rbac.set_defaults(action=_do_tenant_rbac)


def _delete_all(commands: "argparse._SubParsersAction[argparse.ArgumentParser]") -> None:
    delete_all = commands.add_parser(
        "delete-all",
        help="delete every OVNKubeConfig, and wait until the operator has cleaned up",
        description="Delete every OVNKubeConfig of the infra cluster, and wait until the operator has removed its\n"
        "MachineConfigs from the DPUs, which reboot one after another.",
        epilog=_DELETE_ALL_EPILOG,
        formatter_class=HelpFormatter,
    )
    infra_kubeconfig(delete_all)
    delete_all.add_argument(
        "--operator", metavar="NAMESPACE/DEPLOYMENT", type=deployment,
        help="the operator being uninstalled: wait until it is running, and delete nothing if another one is the "
"leader",
    )  # fmt: skip
    delete_all.add_argument("-y", "--yes", action="store_true", help="do not prompt for confirmation")
    delete_all.set_defaults(action=_do_delete_all)


# Commands are imported lazily, so `--help` and `render` start without loading kopf or an API client.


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
