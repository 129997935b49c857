"""Reads the tenant's additional OVN networks, and the namespaces that use multicast.

UserDefinedNetworks need not be read, because OVN-Kubernetes renders each as a NetworkAttachmentDefinition.
"""

import dataclasses
import json
from collections.abc import Callable, Iterable

from dpu_operator.kube.client import ApiError, Cluster, ClusterError
from dpu_operator.model.clusters import OvnNetwork, TenantCluster
from dpu_operator.model.fields import list_at, name_of, text_at
from dpu_operator.model.kinds import NAMESPACE, NETWORK_ATTACHMENT, Kind, Obj
from dpu_operator.model.objects import RESOURCE_ANNOTATION

MULTICAST_ANNOTATION = "k8s.ovn.org/multicast-enabled"
_PLUGIN = "ovn-k8s-cni-overlay"
_TOPOLOGIES = ("layer2", "layer3", "localnet")
_RESOURCE_LIMIT = 317
"""Characters in the longest valid name of a resource."""


def attachment(obj: Obj) -> Obj:
    """Reduce a NetworkAttachmentDefinition, as `ParseNetConf` in ovn-kubernetes pkg/config/cni.go reads it."""
    try:
        config = json.loads(text_at(obj, "spec", "config"))
    except (ValueError, RecursionError):  # ovnkube ignores it too
        config = None
    plugin = next(iter(list_at(config, "plugins")), config)
    topology = text_at(plugin, "topology")
    spec = {
        "topology": topology,
        "primary": text_at(plugin, "role") == "primary",
        "network": text_at(config, "name"),
        "resource": text_at(obj, "metadata", "annotations", RESOURCE_ANNOTATION)[:_RESOURCE_LIMIT],
        "has_uplink": bool(text_at(plugin, "uplink")),
    }
    return {
        "metadata": {key: text_at(obj, "metadata", key) for key in ("name", "namespace", "resourceVersion")},
        "spec": spec if text_at(plugin, "type") == _PLUGIN and topology in _TOPOLOGIES else {},
    }


def ovn_networks(attachments: Iterable[Obj]) -> tuple[OvnNetwork, ...]:
    """Return the networks of OVN-Kubernetes among these reduced attachments."""
    return tuple(
        OvnNetwork(f"{each['metadata']['namespace']}/{name_of(each)}", **each["spec"])
        for each in attachments
        if each["spec"]
    )


def has_multicast(namespace: Obj) -> bool:
    return text_at(namespace, "metadata", "annotations", MULTICAST_ANNOTATION) == "true"


def _namespace(obj: Obj) -> Obj:
    return {"metadata": {"name": name_of(obj)}, "multicast": has_multicast(obj)}


async def with_networks(cluster: Cluster, tenant: TenantCluster) -> TenantCluster:
    """Return the tenant with its networks and multicast namespaces. What can't be listed stays unknown."""
    attachments = await _list(cluster, NETWORK_ATTACHMENT, attachment)
    namespaces = await _list(cluster, NAMESPACE, _namespace)
    multicast = tuple(name_of(each) for each in namespaces or () if each["multicast"])
    return dataclasses.replace(
        tenant,
        networks=None if attachments is None else ovn_networks(attachments),
        multicast_namespaces=None if namespaces is None else multicast,
    )


async def _list(cluster: Cluster, kind: Kind, keep: Callable[[Obj], Obj]) -> list[Obj] | None:
    try:
        return (await cluster.list(kind, keep=keep))[0]
    except ApiError as error:
        return [] if error.status == 404 else None
    except ClusterError:
        return None
