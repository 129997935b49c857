"""Renders the ServiceAccounts, roles and bindings that `dpu-operator tenant-rbac` prints.

The operator's account reads only nodes, pods, namespaces, networks and objects listed by name, and renews both tokens.
The DPUs' account is separate, because its token may be on every DPU. With node identity, it may only impersonate the
kubelet of an admitted host, to request a certificate. `plan.tenant_permissions` lists the permissions.
"""

import enum
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from dpu_operator.commands.tenant_rbac import identity_policy
from dpu_operator.hosts.plan import account_policies as limits
from dpu_operator.hosts.plan.account_policies import metadata
from dpu_operator.hosts.plan.impersonation import impersonation_rules
from dpu_operator.model.clusters import TenantKey
from dpu_operator.model.kinds import (
    NODE,
    SERVICE_ACCOUNT,
    Obj,
)
from dpu_operator.model.objects import (
    ACCOUNTS_NAMESPACE,
    DPUS_ACCOUNT,
    OPERATOR_ACCOUNT,
    TAINTED_BY,
    UNSERVED_TAINT,
    Ref,
)
from dpu_operator.model.permission import Permission, build_rules
from dpu_operator.plan import tenant_permissions
from dpu_operator.plan.tenant import dpu_role

MAINTENANCE = "dpu-operator-maintenance"
"""The name of the roles that allow the operator to drain hosts."""
TAINTS = "dpu-operator-taints"
"""The name of the roles that allow the operator to taint hosts, and of the policy that limits them to that."""

_RBAC = "rbac.authorization.k8s.io"


class NodeRole(enum.Enum):
    """The tenant's own Role and ClusterRole for ovnkube on a node, which its network operator maintains."""

    LIMITED = "openshift-ovn-kubernetes-node-limited"
    """From 4.14 on (CNO bindata/network/ovn-kubernetes/common/002-rbac-node.yaml)."""
    WHOLE = "openshift-ovn-kubernetes-node"
    """Up to 4.13."""


@dataclass(frozen=True, slots=True)
class Purpose:
    """The inputs that determine the accounts' permissions.

    `keys` are the tenant objects that the operator watches. `sriov_namespace` is where it reads the hosts' cards, or ''
    if it does not. `node_role` is the tenant's role to bind to the DPUs' account. It is None if the tenant uses node
    identity; the account may then impersonate `nodes` instead.
    """

    keys: Sequence[TenantKey]
    tenant_namespace: str
    node_role: NodeRole | None
    nodes: Sequence[str] = ()
    sriov_namespace: str = ""
    maintenance: bool = False
    """Whether the operator drains hosts before their DPUs go down."""
    taints: bool = False
    """Whether it taints hosts that are not served."""
    has_policies: bool = True
    """Whether the tenant has ValidatingAdmissionPolicies."""
    token_renewal: bool = True
    """Whether the operator may request tokens for both accounts."""
    shut_out: str | None = None
    """The value of `dpu_role.SHUT_OUT`, or None to leave it out."""
    withdrawn: str | None = None
    """The value of `dpu_role.WITHDRAWN`, or None to leave it out."""


def objects(purpose: Purpose) -> list[Obj]:
    """Return all objects, in an order in which they can be applied."""
    maintenance = _maintenance(purpose) if purpose.maintenance else []
    return [
        _namespace(),
        _account(OPERATOR_ACCOUNT),
        _account(DPUS_ACCOUNT),
        *_operator(purpose),
        *_pods(purpose),
        *maintenance,
        *(_taints(limited=purpose.has_policies) if purpose.taints else ()),
    ]


def _operator(purpose: Purpose) -> list[Obj]:
    """Return a role and its binding for each namespace in which the operator has permissions, and for the cluster."""
    # These keys determine the order of the output.
    by_namespace: dict[str | None, list[Permission]] = {ACCOUNTS_NAMESPACE: [], purpose.tenant_namespace: [], None: []}
    for permission in _basic_permissions(purpose):
        by_namespace.setdefault(permission.ref.namespace, []).append(permission)
    roles = []
    for namespace, permissions in by_namespace.items():
        roles += _granted(OPERATOR_ACCOUNT, namespace, build_rules(permissions))
    return roles


def _basic_permissions(purpose: Purpose) -> list[Permission]:
    kinds = [key.kind for key in purpose.keys]
    keys = sorted(set(purpose.keys), key=lambda key: (kinds.index(key.kind), key.object_name))
    permissions = tenant_permissions.of_operator(
        purpose.tenant_namespace,
        account=Ref(SERVICE_ACCOUNT, ACCOUNTS_NAMESPACE, OPERATOR_ACCOUNT),
        renews_tokens=purpose.token_renewal,
        sriov_namespace=purpose.sriov_namespace,
        watched=[key.ref(purpose.tenant_namespace) for key in keys],
    )
    return list(permissions)


def _maintenance(purpose: Purpose) -> list[Obj]:
    """Return the roles for draining, directly or through a NodeMaintenance. They can be revoked separately."""
    basic = _basic_permissions(purpose)
    additional = [each for each in tenant_permissions.DRAINS if each not in basic]
    return _with_events(MAINTENANCE, [*additional, tenant_permissions.MAINTENANCES])


def _taints(*, limited: bool) -> list[Obj]:
    """Return the roles for taints, after their policy. Drains and `spec.hosts` may evict pods, and need to do more."""
    drains = "authorizer.group('').resource('pods').subresource('eviction').check('create').allowed()"
    rest = limits.unchanged("metadata.?labels", "spec.?unschedulable", *limits.NODE_IDENTITY)
    annotations = limits.changes_only("annotations", f"k == '{TAINTED_BY}'")
    only_ours = limits.changes_only_taints(limits.UNSERVED)
    rules = {
        f"may change only the taint {UNSERVED_TAINT} of workers": (
            f"({limits.is_worker()} && {only_ours} && {annotations} && {rest}) || {drains}"
        )
    }
    policy = limits.bound(limits.policy(TAINTS, [NODE], ["UPDATE"], rules)) if limited else ()
    return [*policy, *_with_events(TAINTS, tenant_permissions.TAINTS)]


def _with_events(name: str, permissions: Iterable[Permission]) -> list[Obj]:
    """Return a ClusterRole of the operator with these permissions, a Role for Events on Nodes, and their bindings."""
    events = tenant_permissions.EVENTS
    return [
        _role(name, None, build_rules(permissions)),
        _binding(name, None, name, account=OPERATOR_ACCOUNT),
        _role(name, events.ref.namespace, build_rules([events])),
        _binding(name, events.ref.namespace, name, account=OPERATOR_ACCOUNT),
    ]


def _granted(name: str, namespace: str | None, rules: list[Obj]) -> list[Obj]:
    """Return a role with these rules, and its binding to the account of the same name."""
    return [_role(name, namespace, rules), _binding(name, namespace, name)]


def _pods(purpose: Purpose) -> list[Obj]:
    if purpose.node_role is not None:
        own = purpose.node_role.value
        # Name each binding after its role, because roleRef is immutable.
        name = f"dpu-{own}"
        return [_binding(name, namespace, own, account=DPUS_ACCOUNT) for namespace in (purpose.tenant_namespace, None)]
    role, binding = _granted(DPUS_ACCOUNT, None, impersonation_rules(purpose.nodes))
    records = {dpu_role.SHUT_OUT: purpose.shut_out, dpu_role.WITHDRAWN: purpose.withdrawn}
    if annotations := {key: value for key, value in records.items() if value is not None}:
        role["metadata"]["annotations"] = annotations
    return [*(identity_policy.objects(purpose.tenant_namespace) if purpose.has_policies else ()), role, binding]


def _namespace() -> Obj:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": metadata(ACCOUNTS_NAMESPACE)}


def _account(name: str) -> Obj:
    return {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata(name, ACCOUNTS_NAMESPACE)}


def _role(name: str, namespace: str | None, rules: list[Obj]) -> Obj:
    kind = "Role" if namespace else "ClusterRole"
    return {"apiVersion": f"{_RBAC}/v1", "kind": kind, "metadata": metadata(name, namespace), "rules": rules}


def _binding(name: str, namespace: str | None, role: str, *, account: str = "") -> Obj:
    return {
        "apiVersion": f"{_RBAC}/v1",
        "kind": "RoleBinding" if namespace else "ClusterRoleBinding",
        "metadata": metadata(name, namespace),
        "roleRef": {"apiGroup": _RBAC, "kind": "Role" if namespace else "ClusterRole", "name": role},
        "subjects": [{"kind": "ServiceAccount", "name": account or name, "namespace": ACCOUNTS_NAMESPACE}],
    }
