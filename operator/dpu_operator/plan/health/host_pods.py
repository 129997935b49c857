"""The facts about pods that have no network on a host."""

import datetime as dt
from collections.abc import Iterable, Mapping, Sequence

from dpu_operator.model.clusters import TenantCluster
from dpu_operator.model.fields import (
    dig,
    full_name,
    labels_of,
    list_at,
    map_at,
    name_of,
    text_at,
)
from dpu_operator.model.health import Fact, State, Subject
from dpu_operator.model.kinds import Obj
from dpu_operator.model.objects import HOST_LABEL
from dpu_operator.model.prose import counted, listed
from dpu_operator.model.reasons import Reason
from dpu_operator.model.shell import quoted
from dpu_operator.plan.health.pod_connections import is_overdue
from dpu_operator.plan.maintenance.pods import is_terminating
from dpu_operator.plan.maintenance.reboots import EVICT, Rebooted, Reboots, is_device, is_hosts_ovnkube, is_recreatable
from dpu_operator.plan.nodes.host_label import dpu_host_label

NAMED = 20
"""The most pods or hosts that one message names."""
GRANT_EVICTIONS = "Ask the tenant's administrator to apply the output of `dpu-operator tenant-rbac --maintenance`."


def after_reboots(tenant: TenantCluster, reboots: Reboots | None) -> dict[str, Fact]:
    """Return a fact for each DPU whose reboot has, or may have, left pods on its host without a network."""
    if reboots is None or reboots.hidden:
        return {}
    return {name_of(each.dpu): _lost(each, tenant, reboots) for each in reboots.hosts if each.lost != ()}


def not_observable(reboots: Reboots | None) -> Fact | None:
    """Return why the operator can't recreate pods although the resource requests it, or None."""
    if reboots is None or not reboots.recreate:
        return None
    if reboots.hidden:
        message = "The tenant's kubeconfig may not read pods, so none is recreated."
        return Fact(Subject.PODS, State.UNKNOWN, message, Reason.DRAIN_NOT_PERMITTED, GRANT_EVICTIONS)
    if not reboots.reported:
        message = "No agent has reported when its DPU booted."
        remedy = "Wait for the agents, or upgrade them."
        return Fact(Subject.PODS, State.UNKNOWN, message, Reason.NOT_OBSERVED_YET, remedy)
    return None


def without_function(tenant: TenantCluster, now: dt.datetime) -> Mapping[str, Fact]:
    """Return a fact for each host with pods that wait forever, because they request no virtual function."""
    if not tenant.starting_pods:
        return {}
    key = text_at(dpu_host_label(tenant), "key")
    hosts = {name_of(node) for node in tenant.nodes if key in labels_of(node)}
    found: dict[str, list[Obj]] = {}
    for pod in tenant.starting_pods:
        if (host := text_at(pod, "spec", "nodeName")) in hosts and _lacks_function(pod, now):
            found.setdefault(host, []).append(pod)
    return {host: _without_function(host, found[host]) for host in sorted(found)}


def _lacks_function(pod: Obj, now: dt.datetime) -> bool:
    requests = (map_at(each, "resources", "requests") for each in list_at(pod, "spec", "containers"))
    if (
        dig(pod, "spec", "hostNetwork")
        or is_terminating(pod)
        or any(is_device(name) for each in requests for name in each)
    ):
        return False
    return is_overdue(pod, now)


def _without_function(host: str, pods: Sequence[Obj]) -> Fact:
    first = full_name(pods[0])
    message = f"Pod {first} on {host} gets no network, because it requests no virtual function."
    if len(pods) > 1:
        message = f"{len(pods)} pods on {host}, such as {first}, get no network: they request no virtual function."
    remedy = (
        f"Keep such pods off it, then delete them: run `kubectl taint node {quoted(host)} {HOST_LABEL}:NoSchedule` in "
        "the tenant. Or let them request one, as docs/workloads.md shows."
    )
    return Fact(Subject.PODS, State.UNHEALTHY, message, Reason.NO_VIRTUAL_FUNCTION, remedy)


def _lost(host: Rebooted, tenant: TenantCluster, reboots: Reboots) -> Fact:
    dpu = name_of(host.dpu)
    if host.lost is None:
        message = f"The pods on {host.host} have not been read since {dpu} rebooted."
        return Fact(Subject.PODS, State.UNKNOWN, message, Reason.NOT_OBSERVED_YET, "Wait a moment.")
    loss = (
        f"{counted(len(host.lost), 'pod')} on {host.host} {'has' if len(host.lost) == 1 else 'have'} had no network "
        f"since its DPU {dpu} rebooted at {host.booted:%Y-%m-%d %H:%M} UTC."
    )
    if not host.serves:
        message = f"{loss} They can be recreated once {dpu} serves its host again."
        return Fact(Subject.PODS, State.CHANGING, message, Reason.WAITING_FOR_DPU)
    reason = Reason.NETWORK_LOST
    obstacle = ""
    if reboots.recreate and EVICT in (tenant.drain_permissions.missing or ()):
        reason = Reason.DRAIN_NOT_PERMITTED
        obstacle = f"The operator may not evict them. {GRANT_EVICTIONS}"
    elif reboots.recreate and not (obstacle := _eviction_obstacle(host, tenant)):
        return Fact(Subject.PODS, State.CHANGING, f"{loss} The operator recreates them.", Reason.RECREATING_PODS)
    return Fact(Subject.PODS, State.UNHEALTHY, f"{loss} {obstacle}".strip(), reason, _remedy(host.lost))


def _eviction_obstacle(host: Rebooted, tenant: TenantCluster) -> str:
    """Return why the operator can't recreate any more pods of a host, or an empty string while it can."""
    recreatable = [pod for pod in host.lost or () if is_recreatable(pod)]
    refused = [(pod, why) for pod in recreatable if (why := tenant.refusals.get(text_at(pod, "metadata", "uid")))]
    if host.ending or len(refused) < len(recreatable):
        return ""
    if not refused:
        return "The operator leaves them alone."
    pod, why = refused[0]
    return f"Pod {full_name(pod)} can't be evicted ({why.rstrip('.')})."


def _remedy(lost: Sequence[Obj]) -> str:
    """Return the commands that recreate exactly the pods without a network.

    A selector for all pods of the host would also delete those that started after the reboot.
    """
    # The host's ovnkube goes first: until it has restarted, the kubelet's probes reach no pod.
    recreated = sorted(filter(is_recreatable, lost), key=lambda pod: not is_hosts_ovnkube(pod))
    named = [(text_at(pod, "metadata", "namespace"), name_of(pod)) for pod in recreated[:NAMED]]
    parts = [f"Run in the tenant: `{delete_command(named)}`."] if recreated else []
    if len(recreated) > NAMED:
        parts.append("This message then names the next pods.")
    if alone := [full_name(pod) for pod in lost if not is_recreatable(pod)]:
        parts.append(
            f"Recreate {listed(alone, NAMED)} yourself. "
            "Static pods, virtual machines and pods without a controller are not recreated automatically."
        )
    return " ".join(parts)


def delete_command(pods: Iterable[tuple[str, str]]) -> str:
    """Return the command that deletes these pods, each given by its namespace and name."""
    namespaces: dict[str, list[str]] = {}
    for namespace, name in pods:
        namespaces.setdefault(namespace, []).append(name)
    return " && ".join(
        f"kubectl delete pod -n {quoted(each)} {' '.join(map(quoted, names))}" for each, names in namespaces.items()
    )
