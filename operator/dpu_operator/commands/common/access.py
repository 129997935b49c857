"""Loads the kubeconfigs that a command's options name."""

import os

from dpu_operator.commands.common.options import InfraOptions, TenantOptions
from dpu_operator.kube.access import Access
from dpu_operator.kube.kubeconfig.admin_access import admin_access
from dpu_shared import console


def infra_access(options: InfraOptions) -> Access:
    return admin_access(options.infra_kubeconfig or os.environ.get("KUBECONFIG"), options.infra_context or "")


def tenant_access(options: TenantOptions) -> Access:
    """Show the program that the kubeconfig runs, or the file that it sends: someone else may have written it."""
    return admin_access(
        options.tenant_kubeconfig or os.environ.get("KUBECONFIG"),
        options.tenant_context or "",
        announce=lambda use: console.warn(f"The tenant's kubeconfig {use}"),
    )
