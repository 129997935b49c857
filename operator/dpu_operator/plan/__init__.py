"""Pure: what should be, from what is. No I/O, no clock, no randomness, no logging.

`plan()` is the whole of it: both clusters in, steps and conditions out. Its parts are packages, each of which rests
only on those after it: conditions, hosts, pods, ovnkube, nodes, tenant.
"""

from dpu_operator.plan.compose import copy_step, plan, with_failures
from dpu_operator.plan.delivery.machineconfig import machine_config_name
from dpu_operator.plan.drains import all_gates_opened, in_removal
from dpu_operator.plan.missed_copies import missed_copies
from dpu_operator.plan.partial.replan import Basis, full_plan, partial_plan
from dpu_operator.plan.removal import drained_removal, removal

__all__ = [
    "Basis", "all_gates_opened", "copy_step", "drained_removal", "full_plan", "in_removal", "machine_config_name",
    "missed_copies", "partial_plan", "plan", "removal", "with_failures",
]  # fmt: skip
