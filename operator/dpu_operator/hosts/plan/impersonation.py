"""The rules by which the DPUs' account may act as the kubelet of each admitted host."""

from collections.abc import Iterable, Iterator, Sequence

from dpu_operator.model.fields import list_at
from dpu_operator.model.kinds import CLUSTER_ROLE, Obj
from dpu_operator.model.objects import DPUS_ACCOUNT, Ref
from dpu_operator.plan.ovnkube.bootstrap_kubeconfig import GROUPS, node_user

ROLE_REF = Ref(CLUSTER_ROLE, None, DPUS_ACCOUNT)


def impersonation_rules(hosts: Iterable[str]) -> list[Obj]:
    users = [node_user(host) for host in sorted(set(hosts))]
    # A rule with empty resourceNames would allow impersonating anyone, so omit it if there are no hosts.
    return [_impersonation("users", users), _impersonation("groups", GROUPS)] if users else []


def admitted_hosts(role: Obj | None) -> Iterator[str]:
    for rule in list_at(role, "rules"):
        if "users" in (rule.get("resources") or ()):
            names = rule.get("resourceNames") or ()
            yield from (name.removeprefix(node_user("")) for name in names if name.startswith(node_user("")))


def _impersonation(resource: str, names: Sequence[str]) -> Obj:
    return {"apiGroups": [""], "resources": [resource], "resourceNames": list(names), "verbs": ["impersonate"]}
