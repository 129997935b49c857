"""The DPUs of one OVNKubeConfig for somebody who asks once: the nodes of its pool, and the pods of ovnkube-node on them.

A pod in full is 30 kB, of which all but its state is the same for each. So the API server prints them, as for `kubectl get`,
and those that are well are not read in full.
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
from dpu_operator.kube.tables import Row, Tables
from dpu_operator.kube.turns import few_at_once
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
"""What is printed of all pods, by node."""

PATIENCE = 10.0
"""Seconds after which they are read in full instead."""
FEW_PODS = 8
"""So many are read one by one; where more are not well, all of that DaemonSet together."""
_GENERATION, _GENERATION_LABEL = "deprecated.daemonset.template.generation", "pod-template-generation"


async def printed(access: Access | None) -> Rows:
    """What the API server prints of all pods of ovnkube-node; nothing where it does not, or is not asked."""
    rows: defaultdict[str, list[Row]] = defaultdict(list)
    if access is None:
        return rows
    with contextlib.suppress(ClusterError):
        async with Tables(access, request_timeout=PATIENCE) as tables:
            for row in await tables.rows(POD, label_selector=OPERAND_SELECTOR):
                rows[str(row.get("Node"))].append(row)
    return rows


async def read(cluster: Cluster, infra: InfraCluster, rows: Awaitable[Rows]) -> InfraCluster:
    """The same with its nodes and pods."""
    nodes: list[Obj] = []
    if selector := label_selector(map_at(infra.pool.object, "spec", "nodeSelector")):
        # The server chooses them: so the first tenant is shown as soon in a large cluster as in a small one.
        nodes, _ = await cluster.list(NODE, label_selector=selector, keep=infra_node)
    infra = dataclasses.replace(infra, nodes=Nodes(nodes), nodes_visibility=Visibility.PRESENT)
    space, daemon_set = infra.namespace, infra.live.get(daemon_set_ref(infra.namespace))
    pods = pods_of(daemon_set, infra.nodes, await rows)
    if pods is not None and len(pods.others) <= FEW_PODS:
        found = await few_at_once(lambda name: listed(cluster, Ref(POD, space, name)), pods.others)
        others = (operand_pod(pod) for each in found for pod in each.objects)
        return dataclasses.replace(infra, pods=(*pods.well, *others), pods_visibility=Visibility.PRESENT)
    every = (await listed(cluster, Ref(POD, space, ""), labels=OPERAND_SELECTOR)).reduced(operand_pod)
    revisions = Listing()  # at rest nobody needs them
    if has_earlier_pods(daemon_set, every.objects):
        revisions = await listed(cluster, Ref(CONTROLLER_REVISION, space, ""), labels=OPERAND_SELECTOR)
    return dataclasses.replace(infra, pods=every.objects, pods_visibility=every.visibility, revisions=revisions.objects)


def label_selector(selector: Obj) -> str:
    """A LabelSelector as a request has it; '' where it says nothing, by which a pool selects no node."""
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
    """Those of one DaemonSet, by what is printed of them."""

    well: tuple[Obj, ...]
    """Each with its name, its place and its revision; it runs and is ready."""
    others: tuple[str, ...]
    """The names of the rest."""


def pods_of(daemon_set: Obj | None, nodes: Iterable[Obj], rows: Rows) -> Pods | None:
    """The DaemonSet's pods; None where what is printed does not tell enough of them.

    Args:
        daemon_set: ours, as it is.
        nodes: those that it is for.
        rows: what is printed of all such pods.

    """
    status = map_at(daemon_set, "status")
    wanted = status.get("desiredNumberScheduled")
    if (
        daemon_set is None
        or serving.notes_of(daemon_set) is not None
        or status.get("observedGeneration") != daemon_set["metadata"].get("generation")
        or status.get("updatedNumberScheduled") != wanted
    ):
        return None  # it is rolled out, and the revision of a pod is not printed
    well: list[Row] = []
    others: list[Row] = []
    for node in nodes:
        for row in rows.get(name_of(node), ()):
            (well if _is_well(row) and is_ready(node) else others).append(row)
    if len(well) + len(others) != wanted or len(well) > status.get("numberAvailable", 0):
        return None  # one has just come or become ready, or another DaemonSet has pods there, too
    revision = text_at(daemon_set, "metadata", "annotations", _GENERATION)
    return Pods(
        tuple(_pod(row, daemon_set["metadata"]["namespace"], revision) for row in well),
        tuple(str(row.get("Name")) for row in others),
    )


def _is_well(row: Row) -> bool:
    """Whether the pod runs, and all of its containers are ready: `6/6`."""
    ready, _, containers = str(row.get("Ready")).partition("/")
    return row.get("Status") == "Running" and ready == containers


def _pod(row: Row, namespace: str, revision: str) -> Obj:
    return {
        "metadata": {"name": row.get("Name"), "namespace": namespace, "labels": {_GENERATION_LABEL: revision}},
        "spec": {"nodeName": row.get("Node")},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    }
