"""The operator and the commands agree on each DPU's host."""

from pathlib import Path

import dpu_operator
from dpu_operator.hosts.plan.discovery import serving_dpus
from dpu_operator.model.objects import TENANT_NODE_ANNOTATION
from dpu_operator.plan.layout import build_layout
from tests.unit.operator.certificates import annotate_dpu
from tests.unit.operator.example_world import healthy


def test_served_host_keeps_its_dpu_when_another_one_claims_it():
    world = healthy()
    annotate_dpu(world, "dpu-1", {TENANT_NODE_ANNOTATION: "dpu-host-0"})
    planned = build_layout(world.infra(), world.tenant).mapping.dpus
    assert planned == {"dpu-host-0": "dpu-0", "dpu-host-2": "dpu-2"}
    assert serving_dpus(world.infra(), world.tenant).keys() == planned.keys()


def test_only_the_entry_point_calls_map_nodes():
    sources = Path(dpu_operator.__file__).parent.rglob("*.py")
    assert {path.name for path in sources if "map_nodes(" in path.read_text()} == {"mapping.py", "pool_mapping.py"}
