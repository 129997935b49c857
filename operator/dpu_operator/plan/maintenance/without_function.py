"""Pods that wait on a DPU's host for ever: they ask for no virtual function, without which ovnkube there gives none a network."""

import datetime as dt
from collections.abc import Mapping, Sequence

from dpu_operator.kinds import Obj
from dpu_operator.model.clusters import TenantCluster
from dpu_operator.model.fields import condition, dig, list_at, map_at, moment, name_of, text_at
from dpu_operator.model.objects import HOST_LABEL
from dpu_operator.model.shell import quoted
from dpu_operator.plan.maintenance.pods import is_going
from dpu_operator.plan.maintenance.reboots import is_device
from dpu_operator.plan.nodes.host_label import dpu_host_label

_PATIENCE = dt.timedelta(minutes=2)
"""Others start within this, or wait for their image."""


def without_function(tenant: TenantCluster, now: dt.datetime) -> Mapping[str, Sequence[Obj]]:
    """Host → its pods that wait so, for each host that has any."""
    if not tenant.starting_pods:
        return {}
    key = text_at(dpu_host_label(tenant), "key")
    hosts = {name_of(node) for node in tenant.nodes if key in map_at(node, "metadata", "labels")}
    found: dict[str, list[Obj]] = {}
    for pod in tenant.starting_pods:
        host = text_at(pod, "spec", "nodeName")
        if host in hosts and not dig(pod, "spec", "hostNetwork") and not _asks(pod) and _waits(pod, now):
            found.setdefault(host, []).append(pod)
    return {host: found[host] for host in sorted(found)}


def has_hosts(tenant: TenantCluster) -> bool:
    """Whether some nodes have left their network to a DPU."""
    key = text_at(dpu_host_label(tenant), "key")
    return any(key in map_at(node, "metadata", "labels") for node in tenant.nodes)


def sentence(host: str, pods: Sequence[Obj]) -> str:
    """How many pods wait on a host, and which, for example."""
    first = f"{text_at(pods[0], 'metadata', 'namespace')}/{name_of(pods[0])}"
    if len(pods) == 1:
        return f"Pod {first} on {host} gets no network, because it asks for no virtual function."
    return f"{len(pods)} pods on {host} get no network, because they ask for no virtual function, such as {first}."


def remedy(host: str) -> str:
    """What keeps them from coming there."""
    return (
        f"Keep such pods off it, then delete them: "
        f"run `kubectl taint node {quoted(host)} {HOST_LABEL}:NoSchedule` in the tenant. "
        "Or let them ask for one, as docs/hosts.md shows."
    )


def _asks(pod: Obj) -> bool:
    requests = (map_at(each, "resources", "requests") for each in list_at(pod, "spec", "containers"))
    return any(is_device(resource) for found in requests for resource in found)


def _waits(pod: Obj, now: dt.datetime) -> bool:
    since = moment(text_at(condition(pod, "PodScheduled"), "lastTransitionTime"))
    return since is not None and now - since > _PATIENCE and not is_going(pod)
