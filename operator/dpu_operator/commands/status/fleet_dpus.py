"""Reads the nodes of one OVNKubeConfig's pool and their ovnkube-node pods, for a command.

A full pod object is 30 kB, and only its status differs between DPUs. The pods are therefore listed as a table, as
`kubectl get` does, and only unhealthy ones are read in full.
"""

import contextlib
import dataclasses
from collections import defaultdict
from collections.abc import Awaitable, Iterable, Mapping
from typing import NamedTuple

from dpu_operator.commands.status.plan.releases import has_earlier_pods
from dpu_operator.kinds import CONTROLLER_REVISION, NODE, POD, Obj
from dpu_operator.kube.access import Access
from dpu_operator.kube.client import Cluster, ClusterError
from dpu_operator.kube.concurrency import map_concurrently
from dpu_operator.kube.tables import Row, Tables
from dpu_operator.model.clusters import InfraCluster, Visibility
from dpu_operator.model.fields import is_ready, list_at, map_at, name_of, text_at
from dpu_operator.model.objects import Ref
from dpu_operator.observe.clusters import Listing
from dpu_operator.observe.once import listed
from dpu_operator.observe.scope import OPERAND_SELECTOR, infra_node, operand_pod
from dpu_operator.plan.node_index import Nodes
from dpu_operator.plan.ovnkube.image import daemon_set_ref
from dpu_operator.plan.pods import serving

Rows = Mapping[str, list[Row]]
"""The table rows of all pods, by node."""

REQUEST_TIMEOUT = 10.0
"""The timeout for the table, in seconds. After it, the pods are read in full."""
FEW_PODS = 8
"""Up to this many unhealthy pods are read individually. If there are more, all pods are listed."""
_GENERATION, _GENERATION_LABEL = "deprecated.daemonset.template.generation", "pod-template-generation"


async def pod_rows(access: Access | None) -> Rows:
    """Return the table rows of all ovnkube-node pods, or none if `access` is None or the request fails."""
    rows: defaultdict[str, list[Row]] = defaultdict(list)
    if access is None:
        return rows
    with contextlib.suppress(ClusterError):
        async with Tables(access, request_timeout=REQUEST_TIMEOUT) as tables:
            for row in await tables.rows(POD, label_selector=OPERAND_SELECTOR):
                rows[str(row.get("Node"))].append(row)
    return rows


async def read(cluster: Cluster, infra: InfraCluster, rows: Awaitable[Rows]) -> InfraCluster:
    """Return `infra` with the pool's Nodes and ovnkube-node pods. `rows` is the table of all such pods, by node."""
    nodes: list[Obj] = []
    if selector := label_selector(map_at(infra.pool.object, "spec", "nodeSelector")):
        # Filter on the server, so that the time to the first tenant does not depend on the cluster's size.
        nodes, _ = await cluster.list(NODE, label_selector=selector, keep=infra_node)
    infra = dataclasses.replace(infra, nodes=Nodes(nodes), nodes_visibility=Visibility.PRESENT)
    space, daemon_set = infra.namespace, infra.live.get(daemon_set_ref(infra.namespace))
    pods = pods_of(daemon_set, infra.nodes, await rows)
    if pods is not None and len(pods.others) <= FEW_PODS:
        found = await map_concurrently(lambda name: listed(cluster, Ref(POD, space, name)), pods.others)
        others = (operand_pod(pod) for each in found for pod in each.objects)
        return dataclasses.replace(infra, pods=(*pods.well, *others), pods_visibility=Visibility.PRESENT)
    every = (await listed(cluster, Ref(POD, space, ""), labels=OPERAND_SELECTOR)).reduced(operand_pod)
    revisions = Listing()  # only needed during a rollout
    if has_earlier_pods(daemon_set, every.objects):
        revisions = await listed(cluster, Ref(CONTROLLER_REVISION, space, ""), labels=OPERAND_SELECTOR)
    return dataclasses.replace(infra, pods=every.objects, pods_visibility=every.visibility, revisions=revisions.objects)


def label_selector(selector: Obj) -> str:
    """Format a LabelSelector as a query parameter. An empty result means that the pool selects no node."""
    parts = [f"{key}={value}" for key, value in map_at(selector, "matchLabels").items()]
    for each in list_at(selector, "matchExpressions"):
        key, values = text_at(each, "key"), ",".join(map(str, list_at(each, "values")))
        match text_at(each, "operator"):
            case "In":
                parts.append(f"{key} in ({values})")
            case "NotIn":
                parts.append(f"{key} notin ({values})")
            case "Exists":
                parts.append(key)
            case "DoesNotExist":
                parts.append(f"!{key}")
    return ",".join(parts)


class Pods(NamedTuple):
    """The pods of one DaemonSet, according to their table rows."""

    well: tuple[Obj, ...]
    """Minimal objects for the pods that are running and ready."""
    others: tuple[str, ...]
    """The names of the rest."""


def pods_of(daemon_set: Obj | None, nodes: Iterable[Obj], rows: Rows) -> Pods | None:
    """Classify the DaemonSet's pods on these nodes, or return None if the table rows are not sufficient."""
    status = map_at(daemon_set, "status")
    wanted = status.get("desiredNumberScheduled")
    if (
        daemon_set is None
        or serving.notes_of(daemon_set) is not None
        or status.get("observedGeneration") != daemon_set["metadata"].get("generation")
        or status.get("updatedNumberScheduled") != wanted
    ):
        return None  # a rollout is in progress, and the table does not show a pod's revision
    well: list[Row] = []
    others: list[Row] = []
    for node in nodes:
        for row in rows.get(name_of(node), ()):
            (well if _is_healthy(row) and is_ready(node) else others).append(row)
    if len(well) + len(others) != wanted or len(well) > status.get("numberAvailable", 0):
        return None  # a pod has just changed, or another DaemonSet also has pods on these nodes
    revision = text_at(daemon_set, "metadata", "annotations", _GENERATION)
    return Pods(
        tuple(_pod(row, daemon_set["metadata"]["namespace"], revision) for row in well),
        tuple(str(row.get("Name")) for row in others),
    )


def _is_healthy(row: Row) -> bool:
    """Whether the pod runs, and all of its containers are ready: `6/6`."""
    ready, _, containers = str(row.get("Ready")).partition("/")
    return row.get("Status") == "Running" and ready == containers


def _pod(row: Row, namespace: str, revision: str) -> Obj:
    return {
        "metadata": {"name": row.get("Name"), "namespace": namespace, "labels": {_GENERATION_LABEL: revision}},
        "spec": {"nodeName": row.get("Node")},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    }
