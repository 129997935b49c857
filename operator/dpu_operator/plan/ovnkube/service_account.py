"""The infra cluster's ServiceAccount for the pods on the DPUs, and its RoleBinding."""

from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.kinds import Obj
from dpu_operator.plan.objects import manifest, meta, stamp

SERVICE_ACCOUNT_NAME = "ovn-kubernetes-node"
ROLE_BINDING_NAME = "ovn-kubernetes-node-privileged"
CLUSTER_ROLE_NAME = "dpu-network-operator-ovnkube-node"
"""Installed with the operator: `use` of the SecurityContextConstraints `privileged`. The operator may only bind it."""


def service_account(infra: InfraCluster) -> Obj:
    """Render the pods' ServiceAccount. Its only permission in the infra cluster is to run privileged pods."""
    account = manifest("service-account")
    account["metadata"] = meta(infra, SERVICE_ACCOUNT_NAME)
    return stamp(account)


def role_binding(infra: InfraCluster) -> Obj:
    """Render the RoleBinding that lets the account run privileged pods in this namespace."""
    binding = manifest("role-binding")
    binding["metadata"] = meta(infra, ROLE_BINDING_NAME)
    binding["roleRef"]["name"] = CLUSTER_ROLE_NAME
    binding["subjects"][0] |= {"name": SERVICE_ACCOUNT_NAME, "namespace": infra.namespace}
    return stamp(binding)
