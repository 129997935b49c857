"""The command line of `dpu-operator add-tenant`."""

from dpu_operator.commands.add_tenant.options import SetupOptions
from dpu_operator.commands.common.arguments import (
    Commands,
    add_both_clusters,
    add_command,
    add_filename,
    add_output,
    add_token_renewal,
    add_yes,
    bind,
    completes,
    non_empty,
    number,
)

_EPILOG = """\
The command checks both clusters, shows its changes and, on a terminal, prompts for confirmation. Then it applies:

- in the tenant, the two accounts of `dpu-operator tenant-rbac`, for the tenant's release and the DPUs' hosts
- in infra, the namespace, the operator's binding there, a Secret with a new token for each account, and the resource

The tokens go straight into the Secrets: they are never printed or written to disk. The operator renews them twice a
day. Run the command again after adding hosts, or after an interruption. It then replaces the tokens too, keeps your
earlier choices, and admits a new host only at the prompt, or with --admit.

With --grant-consent, it also prepares the tenant for spec.hosts, so that the operator hands the hosts over. It adds
fields to SriovOperatorConfig default and ConfigMap hardware-offload-config, keeps their other fields, and then applies
the output of `dpu-operator hosts manifests` for all OVNKubeConfigs of the tenant. These permissions amount to root on
the tenant's workers, so without a terminal the option needs --yes.

exit codes: 0 done; 1 an error; 3 a prerequisite is missing, and nothing was changed

examples:
  dpu-operator add-tenant -f config.yaml --tenant-kubeconfig tenant-admin.kubeconfig   show changes, confirm, apply
  dpu-operator add-tenant -f config.yaml --tenant-kubeconfig tenant-admin.kubeconfig --dry-run   print the objects
  dpu-operator add-tenant -f config.yaml --tenant-kubeconfig tenant-admin.kubeconfig --days 30 --yes -o json
  dpu-operator add-tenant -f config.yaml --tenant-context tenant-1 --grant-consent    also let the hand-overs begin
  dpu-operator add-tenant -f config.yaml --tenant-context tenant-1 --shut-out dpu-2   revoke the access of a stolen DPU
"""


def add(commands: Commands) -> None:
    command = add_command(
        commands,
        "add-tenant",
        summary="set up a tenant in both clusters, or renew its tokens",
        description="Set up a tenant in both clusters, as the administrator of both, or renew its tokens.",
        epilog=_EPILOG,
    )
    add_filename(command)
    add_both_clusters(command, released_names=True)
    command.add_argument(
        "--grant-consent", action="store_true",
        help="also apply the settings and permissions with which the operator hands over the hosts of spec.hosts",
    )  # fmt: skip
    command.add_argument(
        "--named-hosts", action="store_true",
        help="limit that consent to the hosts that spec.hosts names now; default: unchanged, at first all workers",
    )  # fmt: skip
    command.add_argument(
        "--server", metavar="URL", type=non_empty,
        help="the address at which the operator and the DPUs reach the tenant; default: the one in your kubeconfig",
    )  # fmt: skip
    command.add_argument(
        "--certificate-authority", metavar="FILE", type=non_empty,
        help="the CA of the tenant's API server; default: the CA in the existing Secret if it still works, "
"else the one in your kubeconfig",
    )  # fmt: skip
    for option, name, text in (
        ("--admit", "HOST", "confirm that the DPUs may act for this new host"),
        ("--remove-host", "HOST", "no longer let the DPUs act for this host"),
        ("--shut-out", "DPU", "delete this DPU's Node and pods, stop its renewals, and revoke all earlier tokens"),
    ):
        action = command.add_argument(
            option, metavar=name, type=non_empty, action="append", default=[], help=f"{text}; can be repeated"
        )
        completes(action, "dpus" if name == "DPU" else "hosts")
    command.add_argument("--revoke", action="store_true", help="make all earlier tokens of both accounts invalid")
    command.add_argument(
        "--rebuilt",
        action="store_true",
        help="accept a reinstalled tenant, whose cluster ID has changed; the old cluster loses its DPUs",
    )
    command.add_argument(
        "--dpu-credential", choices=("certificate", "token"),
        help="whether each DPU gets a certificate for its own host, or all share a token; default: unchanged, or "
        "certificate for a new tenant with node identity",
    )  # fmt: skip
    add_token_renewal(command, default=None)
    command.add_argument(
        "--days",
        type=number(1, 3650),
        help="how many days each token is valid; default: unchanged, at first 90, or 365 with --token-renewal off",
    )
    command.add_argument("--dry-run", action="store_true", help="change nothing, and print the objects without tokens")
    add_yes(command)
    add_output(
        command, "text", "json",
        text="json: one object with `applied`, `checks`, `warnings`, `hosts`, `changes`, `objects`, `tokensExpire`,\n"
        "and with --grant-consent `consent`",
    )  # fmt: skip
    bind(command, SetupOptions, _run)


def _run(options: SetupOptions) -> int:
    from dpu_operator.commands.add_tenant import add_tenant  # noqa: PLC0415

    return add_tenant.main(options)
