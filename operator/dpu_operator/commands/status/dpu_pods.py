"""Lists the DPUs' pods, which are most of what `status` reads.

Nine tenths of each pod are its spec and its managedFields, and an API server can't leave them out. pydantic's parser
skips them, which halves the time for all JSON of a large fleet. The kubeconfig loader imports it anyway.
"""

from pydantic_core import SchemaValidator, core_schema

from dpu_operator.kube.client import Cluster
from dpu_operator.model.kinds import POD
from dpu_operator.model.objects import Ref
from dpu_operator.observe.clusters import Listing
from dpu_operator.observe.once import listed
from dpu_operator.observe.scope import OPERAND_METADATA, OPERAND_SELECTOR, operand_pod


def _only(*whole: str, **parts: core_schema.CoreSchema) -> core_schema.CoreSchema:
    """Return the schema of an object of which only these fields are kept. Each may be missing."""
    schemas = dict.fromkeys(whole, core_schema.any_schema()) | parts
    fields = {name: core_schema.typed_dict_field(schema) for name, schema in schemas.items()}
    return core_schema.typed_dict_schema(fields, total=False, extra_behavior="ignore")


_POD = _only("status", metadata=_only(*OPERAND_METADATA), spec=_only("nodeName"))
_ITEMS = core_schema.nullable_schema(core_schema.list_schema(_POD))  # Go writes an empty list as null
_PAGE = SchemaValidator(_only("kind", "metadata", items=_ITEMS))


async def read(cluster: Cluster, namespace: str) -> Listing:
    """Return the ovnkube-node pods of a namespace, with the same fields as the operator keeps."""
    pods = await listed(cluster, Ref(POD, namespace, ""), labels=OPERAND_SELECTOR, parse=_PAGE.validate_json)
    return pods.reduced(operand_pod)
