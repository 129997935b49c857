"""Computes the desired state from the observed state, with no I/O, clock, randomness or logging.

`plan()` takes a snapshot of both clusters and returns the steps to perform and the conditions to report. Because it is
pure, the operator, the commands and the tests all run the same code. It first computes a `layout` (which DPU serves
which host, and the objects for their pods), and `compose` then adds everything that depends on health and time. Each of
these subpackages uses only those after it: conditions, pods, ovnkube, nodes, tenant.
"""

from dpu_operator.plan.compose import copy_step, plan, with_failures, with_hosts
from dpu_operator.plan.delivery.machineconfig import machine_config_name
from dpu_operator.plan.maintenance.host_drains import all_gates_opened, in_removal
from dpu_operator.plan.missed_copies import missed_copies
from dpu_operator.plan.partial.replan import Basis, full_plan, partial_plan
from dpu_operator.plan.removal import drained_removal, removal

__all__ = [
    "Basis", "all_gates_opened", "copy_step", "drained_removal", "full_plan", "in_removal", "machine_config_name",
    "missed_copies", "partial_plan", "plan", "removal", "with_failures", "with_hosts",
]  # fmt: skip
