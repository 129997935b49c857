"""Renders the DPUs' variables from the entries of `env-overrides`."""

from dpu_operator.plan.nodes.mapping import MappedNode, NodeMapping
from dpu_operator.plan.nodes.variables import node_env
from tests.unit.operator.plan.plan_inputs import ABSENT, example_infra, infra_with, seen

MAPPING = NodeMapping(
    {"dpu-0": MappedNode("dpu-host-0", "annotation"), "dpu-1": MappedNode("dpu-host-1", "annotation")}
)


def render_env(**lines):
    infra = example_infra()
    text = "".join(f"{name}={value}\n" for name, value in lines.items())
    overrides = seen({"data": {"dpu-0": text}}) if lines else ABSENT
    found = node_env(infra_with(infra.config, env_overrides=overrides), MAPPING)
    return found.config_map, found.problems


def env_in(around, mapping=MAPPING, **texts):
    infra = example_infra()
    overrides = seen({"data": {dpu.replace("_", "-"): text for dpu, text in texts.items()}})
    return node_env(infra_with(infra.config, env_overrides=overrides), mapping, around)
