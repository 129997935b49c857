"""Finds the evicted workloads whose replacements have not started, which covers what the forecast can't know."""

from dpu_operator.hosts.model import Inventory
from dpu_operator.hosts.plan.host_state import HostState
from dpu_operator.hosts.plan.placement.replicas import workload_name
from dpu_operator.hosts.plan.workloads import controller_name
from dpu_operator.model.fields import condition, text_at
from dpu_operator.model.kinds import POD, Obj
from dpu_operator.plan.maintenance.pods import is_terminating
from dpu_operator.plan.maintenance.reboots import SANDBOX


def pending(host: HostState, inventory: Inventory) -> dict[str, Obj]:
    """Return a pod without a node or a network for each workload that was evicted from the host.

    A pod that has its sandbox only waits for its image or its init containers.
    """
    evicted = host.evicted
    return {
        workload_name(pod, inventory): pod
        for pod in inventory.all(POD)
        if text_at(pod, "status", "phase") == "Pending"
        and controller_name(pod) in evicted
        and text_at(condition(pod, SANDBOX), "status") != "True"
        and not is_terminating(pod)
    }
