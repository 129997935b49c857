"""The command line of `dpu-operator check`."""

import argparse
import re

from dpu_operator.commands.check.options import CheckOptions
from dpu_operator.commands.common.arguments import Commands, add_command, add_infra_cluster, add_output, bind, non_empty
from dpu_operator.model.spec import DEFAULT_TENANT_NAMESPACE

_EPILOG = """\
With -f, it checks the prerequisites of that OVNKubeConfig in both clusters; the resource need not exist yet. Each line
is `ok`, `missing` with a remedy, or `unknown` if it could not be checked. Before `add-tenant` has run, also name the
tenant administrator's kubeconfig, because the infra cluster has none for the tenant yet.

With --tenant-kubeconfig alone, it tests only that file, as the operator would use it.

With --upgrade-to, it also looks up the image that the DPUs would run in the infra cluster's registries, from this
machine and through its HTTPS_PROXY. Check each intermediate release separately.

It changes nothing. The exit code is 3 if a required prerequisite is missing, or one that the DPUs need to follow an
upgrade. `unknown` results do not affect the exit code.

examples:
  dpu-operator check -f config.yaml --infra-kubeconfig infra.kubeconfig
  dpu-operator check -f config.yaml --tenant-kubeconfig tenant-admin.kubeconfig   before add-tenant
  dpu-operator check -f config.yaml --upgrade-to 4.21.3      before the tenant is upgraded
  dpu-operator check --tenant-kubeconfig tenant.kubeconfig
  oc extract secret/tenant-kubeconfig -n tenant-1 --keys=config --to=- | dpu-operator check --tenant-kubeconfig -
  dpu-operator check --tenant-kubeconfig tenant.kubeconfig -o json | jq '.objects[] | select(.missing != [])'
"""


def add(commands: Commands) -> None:
    command = add_command(
        commands,
        "check",
        summary="check the prerequisites in both clusters, or test a tenant's kubeconfig",
        description="Check a tenant's prerequisites in both clusters, or test a tenant's kubeconfig: whether it is\n"
        "accepted, reaches the API server and may list and watch what the operator needs, and when it expires.",
        epilog=_EPILOG,
    )
    command.add_argument(
        "-f",
        "--filename",
        metavar="FILE",
        type=non_empty,
        help="the OVNKubeConfig whose prerequisites to check; - for standard input",
    )
    command.add_argument(
        "--tenant-kubeconfig",
        "--kubeconfig",
        metavar="FILE",
        type=non_empty,
        help="the kubeconfig to test, or - for standard input; with -f, that of the tenant's administrator",
    )
    command.add_argument(
        "--tenant-context", metavar="NAME", type=non_empty,
        help="with -f: the tenant's context in --tenant-kubeconfig if given, else in $KUBECONFIG or ~/.kube/config",
    )  # fmt: skip
    add_infra_cluster(command, alias="--infra")
    command.add_argument(
        "--tenant-namespace", metavar="NAME", default=DEFAULT_TENANT_NAMESPACE, type=_namespace,
        help="the namespace of OVN-Kubernetes in the tenant; default: %(default)s",
    )  # fmt: skip
    command.add_argument(
        "--upgrade-to", metavar="RELEASE", type=_release,
        help="with -f: also check that the DPUs can follow the tenant to this release (e.g. 4.21.3); show the image",
    )  # fmt: skip
    add_output(command, "text", "json")
    bind(command, CheckOptions, _run)


def _namespace(text: str) -> str:
    """Replace an empty value with the default, because it would mean all namespaces."""
    return text or DEFAULT_TENANT_NAMESPACE


def _release(text: str) -> str:
    if not re.fullmatch(r"[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.-]+)?", text):
        raise argparse.ArgumentTypeError(f"{text!r} is not a valid release: use a full version, such as 4.21.3")
    return text


def _run(options: CheckOptions) -> int:
    from dpu_operator.commands.check import check, prerequisites  # noqa: PLC0415

    if options.filename:
        return prerequisites.main(options.filename, options)
    return check.main(options.tenant_kubeconfig or "", options)
