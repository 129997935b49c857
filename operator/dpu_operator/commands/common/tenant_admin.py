"""Loads the kubeconfig of a tenant's administrator, which someone else may have written."""

from dpu_operator.kube.access import Access
from dpu_operator.kube.kubeconfig.admin_access import admin_access
from dpu_shared import console


def tenant_admin_access(paths: str) -> Access:
    """Show the program that the kubeconfig runs, or the file that it sends, and then load it."""
    return admin_access(paths, announce=lambda use: console.warn(f"The tenant's kubeconfig {use}"))
