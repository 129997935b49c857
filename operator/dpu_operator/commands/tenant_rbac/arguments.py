"""The command line of `dpu-operator tenant-rbac`."""

from dpu_operator.commands.common.arguments import (
    Commands,
    add_command,
    add_filename,
    add_infra_cluster,
    add_output,
    add_token_renewal,
    bind,
    non_empty,
)
from dpu_operator.commands.tenant_rbac.options import RbacOptions

_EPILOG = """\
The output defines two ServiceAccounts with minimal permissions in namespace dpu-network-operator of the tenant:

- dpu-operator, for spec.kubeConfigFile. It watches nodes and the named objects that the DPUs need. It may request
  tokens for these two accounts, writes nothing else, and cannot read Secret ovn-ca. If the file enables
  spec.maintenance.taintHosts, it may also set that taint.
- dpu-ovnkube, for spec.nodeKubeConfigFile. If the tenant uses node identity (the default since 4.14), it may only
  impersonate the kubelet of each mapped tenant node, to request that node's certificate, which an admission policy
  limits. Print and apply it again after adding a host with a DPU. Without node identity, it is bound to the tenant's
  own role for ovnkube on nodes.

The tenant nodes come from --node. --infra-kubeconfig adds the hosts that are handed over or in env-overrides, and warns
about those that only a DPU claims. The release comes from --release or the resource's status; without either, 4.20 or
later is assumed. The command writes nothing to any cluster. For tokens and kubeconfigs, see "Permissions in the tenant"
in docs/tenant-accounts.md.

examples:
  dpu-operator tenant-rbac -f config.yaml --node dpu-host-0 --node dpu-host-1 | kubectl apply -f -
  dpu-operator tenant-rbac -f config.yaml --infra-kubeconfig infra.kubeconfig   with the mapping of a running cluster
  dpu-operator tenant-rbac -f config.yaml --release 4.13                      central OVN, before node identity
  dpu-operator tenant-rbac -f config.yaml --node-identity off -o json
"""


def add(commands: Commands) -> None:
    command = add_command(
        commands,
        "tenant-rbac",
        summary="print the accounts and roles that the tenant's administrator has to apply",
        description="Print the ServiceAccounts, Roles and bindings that the tenant's administrator has to apply.",
        epilog=_EPILOG,
    )
    add_filename(command)
    command.add_argument(
        "--node", metavar="NAME", action="append", help="a tenant node whose host has a DPU; can be repeated"
    )
    add_infra_cluster(command, text="the infra cluster's kubeconfig, to include the hosts that its DPUs serve")
    command.add_argument(
        "--release", metavar="VERSION", type=non_empty, help="the tenant's OpenShift version, such as 4.13 or 4.20.3"
    )
    command.add_argument(
        "--node-identity",
        choices=("on", "off"),
        default="on",
        help="whether ovnkube in the tenant has a certificate for each node, as it does since 4.14; default: on",
    )
    command.add_argument(
        "--card-macs", action="store_true",
        help="let the operator find a DPU's host by the MAC addresses that the tenant's SR-IOV operator reports",
    )  # fmt: skip
    command.add_argument(
        "--maintenance", action="store_true",
        help="let the operator drain hosts before their DPUs go down, for spec.maintenance.drainHosts",
    )  # fmt: skip
    add_token_renewal(command)
    add_output(command, "yaml", "json", text="yaml: a stream of objects; json: one List")
    bind(command, RbacOptions, _run)


def _run(options: RbacOptions) -> int:
    from dpu_operator.commands.tenant_rbac import tenant_rbac  # noqa: PLC0415

    return tenant_rbac.main(options)
