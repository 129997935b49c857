"""The example on an infra cluster without OpenShift, where a DaemonSet delivers the agent."""

from dpu_operator.model.clusters import Seen, Visibility
from dpu_operator.model.kinds import DAEMON_SET
from dpu_operator.model.objects import Ref
from dpu_operator.plan.delivery import pool_state
from tests.unit.operator.example_world import NAMESPACE, World

PODS = Ref(DAEMON_SET, NAMESPACE, "dpu-agent")


def plain():
    """Return a world with DaemonSet delivery, in which no machine-config-operator objects are read."""
    return World(infra_changes={"delivery": DAEMON_SET, "pool": Seen(Visibility.PRESENT, pool_state.of_role("dpu"))})


def running():
    """Return a fully reconciled world in which every condition is healthy."""
    world = plain()
    world.converge()
    world.daemon_set_controller()
    world.daemon_set_controller(PODS)
    world.agents()
    return world
