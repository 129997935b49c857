"""Renders the ConfigMap with the pods' start scripts and probes.

The kubelet updates a mounted ConfigMap in all running pods, where a faulty probe would restart every DPU's ovnkube. So
the name has the content's hash, and other scripts reach a DPU only with a new pod.
"""

import re
from functools import cache

from dpu_operator.model.clusters import InfraCluster
from dpu_operator.model.kinds import CONFIG_MAP, Obj
from dpu_operator.model.objects import OWNER_ANNOTATION, SCRIPTS_OWNER_ANNOTATION, Ref
from dpu_operator.plan.objects import content_hash, meta, scripts, stamp

SCRIPTS = "ovnkube-node-scripts"
"""The start of the name. Up to 0.4.0, it was the whole name."""
_HASH_DIGITS = 10
_NAME = re.compile(rf"{SCRIPTS}(-[0-9a-f]{{{_HASH_DIGITS}}})?")


@cache
def scripts_name() -> str:
    return f"{SCRIPTS}-{content_hash(scripts())[:_HASH_DIGITS]}"


def scripts_map(infra: InfraCluster) -> Obj:
    metadata = meta(infra, scripts_name())
    annotations = metadata["annotations"]
    annotations[SCRIPTS_OWNER_ANNOTATION] = annotations.pop(OWNER_ANNOTATION)
    return stamp({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": scripts()})


def existing_refs(infra: InfraCluster) -> frozenset[Ref]:
    """Return the ConfigMaps with the scripts of any release."""
    return frozenset(ref for ref in infra.live if ref.kind == CONFIG_MAP and _NAME.fullmatch(ref.name))
