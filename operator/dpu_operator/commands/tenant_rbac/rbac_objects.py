"""Renders the ServiceAccounts, roles and bindings that `dpu-operator tenant-rbac` prints.

The operator's account reads only nodes, pods, namespaces, networks and objects listed by name, and renews both tokens.
The DPUs' account is separate, because its token may be on every DPU. With node identity, it may only impersonate the
kubelet of an admitted host, to request a certificate.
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
    EVENT,
    LEASE,
    NAMESPACE,
    NETWORK_ATTACHMENT,
    NODE,
    NODE_MAINTENANCE,
    POD,
    ROLE_BINDING,
    SERVICE_ACCOUNT,
    SRIOV_NODE_STATE,
    Kind,
    Obj,
)
from dpu_operator.model.objects import (
    ACCOUNTS_NAMESPACE,
    DPUS_ACCOUNT,
    OPERATOR_ACCOUNT,
    TAINTED_BY,
    UNSERVED_TAINT,
)
from dpu_operator.plan.tenant import dpu_role

MAINTENANCE = "dpu-operator-maintenance"
"""The name of the roles that allow the operator to drain hosts."""
TAINTS = "dpu-operator-taints"
"""The name of the roles that allow the operator to taint hosts, and of the policy that limits them to that."""
WATCH = ("list", "watch")
"""The verbs that a watch needs."""
READ = ("get", "list")
"""For objects that are not watched: they are listed, or read by name where that is enough."""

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
    maintenance = _maintenance() if purpose.maintenance else []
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
    here = [key for key in purpose.keys if key.kind.namespaced]
    cluster_wide = [key for key in purpose.keys if not key.kind.namespaced]
    # These show network features that affect hosts.
    features = [_rule(NETWORK_ATTACHMENT, WATCH), _rule(NAMESPACE, ("list",))]
    tokens = [_rule(SERVICE_ACCOUNT, ("create",), [DPUS_ACCOUNT, OPERATOR_ACCOUNT], subresource="token")]
    places: list[tuple[str | None, list[Obj]]] = [
        # Watching its own account and binding lets the operator detect revocation without polling.
        (
            ACCOUNTS_NAMESPACE,
            [_rule(SERVICE_ACCOUNT, WATCH, [OPERATOR_ACCOUNT]), *(tokens if purpose.token_renewal else ())],
        ),
        (purpose.tenant_namespace, [*_named(here), _rule(ROLE_BINDING, WATCH, [OPERATOR_ACCOUNT]), _rule(LEASE, READ)]),
        # Pods lose their network when their host's DPU reboots, and no other component reports that.
        (None, [_rule(NODE, WATCH), _rule(POD, WATCH), *_named(cluster_wide), *features]),
    ]
    if purpose.sriov_namespace:
        places.append((purpose.sriov_namespace, [_rule(SRIOV_NODE_STATE, WATCH)]))
    return [obj for namespace, rules in places for obj in _granted(OPERATOR_ACCOUNT, namespace, rules)]


def _maintenance() -> list[Obj]:
    """Return the roles for draining, directly or through a NodeMaintenance. They can be revoked separately."""
    rules = [
        _rule(NODE, ("patch",)),
        _rule(POD, ("create",), subresource="eviction"),
        _rule(NODE_MAINTENANCE, (*WATCH, "create", "delete")),
    ]
    return _with_events(MAINTENANCE, rules)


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
    return [*policy, *_with_events(TAINTS, [_rule(NODE, ("patch",))])]


def _with_events(name: str, rules: list[Obj]) -> list[Obj]:
    """Return a ClusterRole of the operator with these rules, a Role for Events on Nodes, and their bindings."""
    return [
        obj
        for namespace, each in ((None, rules), ("default", [_rule(EVENT, ("create",))]))
        for obj in (_role(name, namespace, each), _binding(name, namespace, name, account=OPERATOR_ACCOUNT))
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


def _named(keys: Iterable[TenantKey]) -> list[Obj]:
    """Return one rule per kind, restricted to the names of its objects."""
    by_kind: dict[Kind, list[str]] = {}
    for key in keys:
        names = by_kind.setdefault(key.kind, [])
        if key.object_name not in names:
            names.append(key.object_name)
    return [_rule(kind, WATCH, sorted(names)) for kind, names in by_kind.items()]


def _rule(kind: Kind, verbs: Sequence[str], names: Sequence[str] = (), *, subresource: str = "") -> Obj:
    limit = {"resourceNames": list(names)} if names else {}
    resource = f"{kind.plural}/{subresource}" if subresource else kind.plural
    return {"apiGroups": [kind.group], "resources": [resource], **limit, "verbs": list(verbs)}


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
