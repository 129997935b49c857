"""The permissions of the operator's and the DPUs' accounts in a tenant. `hosts.permissions` adds those of `spec.hosts`.

`tenant-rbac` and `add-tenant` grant each list, and another module checks it. So a new permission is one more entry.

| List                      | Checked by                                                                |
| ------------------------- | ------------------------------------------------------------------------- |
| `of_operator`             | `commands.check.check`                                                    |
| `DRAINS`, `MAINTENANCES`  | `observe.watches.drain_permissions`                                       |
| `of_dpus`                 | `observe.watches.dpu_permissions`                                         |
| `TAINTS`                  | a dry run of the write, because an admission policy may reject it as well |
| `EVENTS`                  | nothing, because a rejected Event blocks nothing                          |
"""

from collections.abc import Iterator, Sequence

from dpu_operator.model import kinds
from dpu_operator.model.kinds import Kind
from dpu_operator.model.objects import Ref
from dpu_operator.model.permission import WATCH, Need, Permission, every
from dpu_operator.plan.maintenance.reboots import EVICT
from dpu_operator.plan.ovnkube.bootstrap_kubeconfig import GROUPS, node_user
from dpu_operator.plan.tenant.token_renewal import ACCOUNTS

USER = Kind("", "v1", "users", "User", namespaced=False)
_GROUP = Kind("", "v1", "groups", "Group", namespaced=False)
_ANY_KIND = Kind("*", "*", "*", "*", namespaced=False)

READ_NODES = Permission(every(kinds.NODE), WATCH, need=Need.ALWAYS, action="read nodes")
WATCH_PODS = Permission(every(kinds.POD), WATCH, action="watch pods")
"""Pods lose their network when their host's DPU reboots, and no other component reports that."""
PATCH_NODES = Permission(every(kinds.NODE), ("patch",), action="cordon nodes")
EVICT_PODS = Permission(every(kinds.POD), ("create",), "eviction", action=EVICT)

DRAINS = (READ_NODES, PATCH_NODES, WATCH_PODS, EVICT_PODS)
MAINTENANCES = Permission(every(kinds.NODE_MAINTENANCE), (*WATCH, "create", "delete"), action="manage NodeMaintenances")
"""Needed if the tenant has a node maintenance operator that we can see, because drains are then delegated to it."""
TAINTS = (PATCH_NODES,)
EVENTS = Permission(every(kinds.EVENT, "default"), ("create",))
"""For the Events of drains and taints. Those of a Node are in the namespace `default`."""

ACT_IN_NODE_GROUPS = tuple(Permission(Ref(_GROUP, None, group), ("impersonate",)) for group in GROUPS)

# Only the tenant's own roles grant these.
SERVE_NODES = Permission(every(kinds.NODE), ("patch",), "status")
REQUEST_CERTIFICATES = Permission(every(kinds.SIGNING_REQUEST), ("create",))
EVERYTHING = Permission(every(_ANY_KIND), ("*",))


def of_operator(
    namespace: str, *, account: Ref | None, renews_tokens: bool, sriov_namespace: str, watched: Sequence[Ref] = ()
) -> Iterator[Permission]:
    """Yield what the operator needs without drains and taints, in the order of its roles' rules.

    Args:
        namespace: that of the tenant's OVN-Kubernetes.
        account: the operator's ServiceAccount, or None if it has another kind of credential.
        renews_tokens: whether it requests the tokens of both accounts.
        sriov_namespace: where it reads the hosts' cards, or '' if it does not.
        watched: the objects that it watches by name.

    """
    yield from (Permission(ref, WATCH) for ref in watched if ref.kind.namespaced)
    yield READ_NODES
    yield from (Permission(ref, WATCH) for ref in own_objects(account, namespace))
    if renews_tokens:
        yield from map(request_token, ACCOUNTS)
    # Leases are polled: listed, or read by name where that is enough.
    yield Permission(every(kinds.LEASE, namespace), ("get", "list"))
    yield WATCH_PODS
    yield from (Permission(ref, WATCH) for ref in watched if not ref.kind.namespaced)
    # These two show network features that affect hosts.
    yield Permission(every(kinds.NETWORK_ATTACHMENT), WATCH)
    yield Permission(every(kinds.NAMESPACE), ("list",))
    if sriov_namespace:
        yield Permission(every(kinds.SRIOV_NODE_STATE, sriov_namespace), WATCH, need=Need.MAC_ADDRESSES)


def of_dpus(hosts: Sequence[str]) -> list[Permission]:
    """Return what the DPUs' account needs with node identity: to act as the kubelet of each of these hosts."""
    if not hosts:
        return []
    users = [Permission(Ref(USER, None, node_user(host)), ("impersonate",)) for host in hosts]
    return [*users, *ACT_IN_NODE_GROUPS]


def request_token(account: Ref) -> Permission:
    return Permission(account, ("create",), "token")


def own_objects(account: Ref | None, namespace: str) -> tuple[Ref, ...]:
    """Return the objects whose change signals a revocation: the account, and the RoleBinding of the same name."""
    return (account, Ref(kinds.ROLE_BINDING, namespace, account.name)) if account else ()
