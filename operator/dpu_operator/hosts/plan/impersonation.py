"""The rules by which the DPUs' account may act as the kubelet of each admitted host."""

from collections.abc import Iterable, Iterator

from dpu_operator.model.fields import list_at
from dpu_operator.model.kinds import CLUSTER_ROLE, Obj
from dpu_operator.model.objects import DPUS_ACCOUNT, Ref
from dpu_operator.model.permission import build_rules
from dpu_operator.plan import tenant_permissions
from dpu_operator.plan.ovnkube.bootstrap_kubeconfig import node_user

ROLE_REF = Ref(CLUSTER_ROLE, None, DPUS_ACCOUNT)


def impersonation_rules(hosts: Iterable[str]) -> list[Obj]:
    return build_rules(tenant_permissions.of_dpus(sorted(set(hosts))))


def admitted_hosts(role: Obj | None) -> Iterator[str]:
    for rule in list_at(role, "rules"):
        if "users" in (rule.get("resources") or ()):
            names = rule.get("resourceNames") or ()
            yield from (name.removeprefix(node_user("")) for name in names if name.startswith(node_user("")))
