"""Finds the tenant's policies that may have caused a check to fail."""

from collections.abc import Collection, Iterator

from dpu_operator.hosts.verify import probe_objects
from dpu_operator.hosts.verify.probe_objects import Check
from dpu_operator.kube.client import Cluster
from dpu_operator.model.clusters import Visibility
from dpu_operator.model.fields import dig, labels_of, list_at, map_at, name_of
from dpu_operator.model.kinds import (
    ADMIN_POLICY,
    BASELINE_POLICY,
    EGRESS_FIREWALL,
    NAMESPACE,
    NETWORK_POLICY,
    POD,
    Kind,
    Obj,
)
from dpu_operator.model.objects import Ref
from dpu_operator.model.selectors import matches
from dpu_operator.observe.once import listed


async def find_suspects(tenant: Cluster, space: str, failed: Collection[str]) -> dict[str, list[str]]:
    """Return what may block the traffic of each failed check. The peers and ports of rules are not evaluated."""
    namespace = await tenant.get(Ref(NAMESPACE, None, space))
    pods, _ = await tenant.list(POD, space)

    async def denying(kind: Kind) -> list[str]:
        found = await listed(tenant, Ref(kind, space if kind.namespaced else None, ""))
        if found.visibility is Visibility.FORBIDDEN:
            return [f"any {kind.kind} (this account may not list them)"]
        return [f"{kind.kind} {name_of(each)}" for each in found.objects if _may_deny(each, namespace, pods)]

    suspects = await denying(ADMIN_POLICY)
    # NetworkPolicies add up, and override the baseline. So these matter only if ours was rejected or deleted.
    if not (await listed(tenant, Ref(NETWORK_POLICY, space, probe_objects.NAME))).objects:
        suspects += await denying(NETWORK_POLICY) + await denying(BASELINE_POLICY)
    suspects += sorted({each for pod in pods for each in _injected_containers(pod)})
    # An EgressFirewall applies to the nodes' addresses, but not to pods and Services.
    firewalls = await denying(EGRESS_FIREWALL)
    return {check: suspects + (firewalls if check in (Check.NODE_PORT, Check.EXISTING) else []) for check in failed}


def describe_mutations(pod: Obj) -> str:
    """Describe what admission has added to a pod that can keep it from starting, or return an empty string."""
    added = list(_injected_containers(pod))
    added += [f"the node selector {key}={value}" for key, value in map_at(pod, "spec", "nodeSelector").items()]
    if dig(pod, "spec", "affinity", "nodeAffinity", "requiredDuringSchedulingIgnoredDuringExecution"):
        added.append("a required node affinity")
    if not added:
        return ""
    return f"A policy of the tenant gave it {', '.join(added)}. First exempt the namespaces dpu-verify-* from that."


def _injected_containers(pod: Obj) -> Iterator[str]:
    for container in (*list_at(pod, "spec", "initContainers"), *list_at(pod, "spec", "containers")):
        if container["name"] != probe_objects.CONTAINER:
            yield f"the injected container {container['name']}"


def _may_deny(policy: Obj, namespace: Obj, pods: Collection[Obj]) -> bool:
    spec = map_at(policy, "spec")
    if policy["kind"] == NETWORK_POLICY.kind:
        return any(_matches(spec.get("podSelector"), pod) for pod in pods)
    rules = (*list_at(spec, "ingress"), *list_at(spec, "egress"))
    subject = map_at(spec, "subject")
    return (
        any("Deny" in (rule.get("action"), rule.get("type")) for rule in rules)
        and _matches(subject.get("namespaces") or dig(subject, "pods", "namespaceSelector"), namespace)
        and any(_matches(dig(subject, "pods", "podSelector"), pod) for pod in pods)
    )


def _matches(selector: Obj | None, obj: Obj) -> bool:
    return matches(selector or {}, labels_of(obj))
