"""Lists the DPUs' pods, which are most of what `status` reads.

Nine tenths of each pod are its spec and its managedFields, and an API server can't leave them out. msgspec skips them
without building their objects, which is eight times as fast as `json`.
"""

from typing import Any, TypedDict

import msgspec

from dpu_operator.kube.client import Cluster
from dpu_operator.model.kinds import POD
from dpu_operator.model.objects import Ref
from dpu_operator.observe.clusters import Listing
from dpu_operator.observe.once import listed
from dpu_operator.observe.scope import OPERAND_METADATA, OPERAND_SELECTOR, operand_pod

# The operator keeps the same fields. mypy accepts only literal ones.
_Metadata = TypedDict("_Metadata", dict.fromkeys(OPERAND_METADATA, Any), total=False)  # type: ignore[misc]


class _Spec(TypedDict, total=False):
    nodeName: Any


class _Pod(TypedDict, total=False):
    metadata: _Metadata
    spec: _Spec
    status: Any


class _Page(TypedDict, total=False):
    kind: Any
    metadata: Any
    items: list[_Pod] | None  # Go writes an empty list as null


_DECODER = msgspec.json.Decoder(_Page)


async def read(cluster: Cluster, namespace: str) -> Listing:
    """Return the ovnkube-node pods of a namespace, with the same fields as the operator keeps."""
    pods = await listed(cluster, Ref(POD, namespace, ""), labels=OPERAND_SELECTOR, parse=_DECODER.decode)
    return pods.reduced(operand_pod)
