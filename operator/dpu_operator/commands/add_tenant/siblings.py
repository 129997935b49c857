"""The tenant's other OVNKubeConfigs, which share its two accounts and their roles."""

from collections.abc import Iterable

from dpu_operator.commands.add_tenant.choices import stored_credential, stored_endpoint
from dpu_operator.commands.add_tenant.options import SetupOptions
from dpu_operator.hosts.plan.discovery import serving_dpus
from dpu_operator.kube.addresses import server_url
from dpu_operator.model.clusters import InfraCluster, TenantCluster
from dpu_operator.model.shell import quoted
from dpu_operator.plan.nodes.variables import current_assignments
from dpu_operator.plan.tenant.token_renewal import ACCOUNTS


def served_hosts(siblings: Iterable[InfraCluster]) -> dict[str, str]:
    """Return the hosts that their DPUs serve, each with its resource's name."""
    return {
        assignment.tenant_node: sibling.owner
        for sibling in siblings
        for assignment in current_assignments(sibling).values()
    }


def mapped_hosts(siblings: Iterable[InfraCluster], tenant: TenantCluster) -> set[str]:
    """Return the hosts of their DPUs, including those that have not been handed over yet."""
    return {host for sibling in siblings for host in serving_dpus(sibling, tenant)}


def renewal_commands(siblings: Iterable[InfraCluster], options: SetupOptions, admin_server: str) -> dict[str, str]:
    """Return the command that gives new tokens to each resource that a revocation locks out, by its name."""
    return {
        sibling.owner: _renewal_command(sibling, options, admin_server)
        for sibling in siblings
        if any(stored_credential(sibling, name).account in ACCOUNTS for name in sibling.spec.secrets)
    }


def _renewal_command(sibling: InfraCluster, options: SetupOptions, admin_server: str) -> str:
    """Take the resource from the cluster, because its file is not known. Its Secrets keep their address."""
    endpoints = (stored_endpoint(sibling, name) for name in sibling.spec.secrets)
    servers = {server_url(each["server"]) for each in endpoints if each}
    # With two addresses, the command fails and lets the administrator choose.
    server = servers.pop() if len(servers) == 1 else None
    of_kubectl = {"-n": sibling.namespace, "--kubeconfig": options.infra_kubeconfig, "--context": options.infra_context}
    of_command = {
        "--infra-kubeconfig": options.infra_kubeconfig,
        "--infra-context": options.infra_context,
        "--tenant-kubeconfig": options.tenant_kubeconfig,
        "--tenant-context": options.tenant_context,
        "--server": server if server != admin_server else None,
    }
    export = ["kubectl get ovnkubeconfig", quoted(sibling.name), *_quote_options(of_kubectl), "-o yaml"]
    renew = ["dpu-operator add-tenant -f -", *_quote_options(of_command), "--yes"]
    return " ".join([*export, "|", *renew])


def _quote_options(values: dict[str, str | None]) -> list[str]:
    return [f"{option} {quoted(value)}" for option, value in values.items() if value]
