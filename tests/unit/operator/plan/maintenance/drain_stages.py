"""Simulations that have reached each stage of a DPU's drain."""

from tests.unit.operator.plan.maintenance.drain_simulation import Simulation


def draining(dpu="dpu-0", *, mco=False):
    """Return a simulation in which a DPU's drain is waiting for its gate."""
    world = Simulation()
    for _ in range(2 + mco):
        world.run_event("drain", dpu, int(mco))
    return world


def iterate(world):
    """Run one iteration of the operator, and return its steps and their targets."""
    todo = world.plan().steps
    for step in todo:
        world.do(step)
    return [f"{type(step).__name__} {step.ref.name}" for step in todo]


def emptied(*, mco=False):
    """Return a simulation in which the host is held and empty, so its DPU may go down."""
    world = draining(mco=mco)
    for _ in range(3):
        iterate(world)
        world.run_event("kubelet", "dpu-0", 0)
    assert world.plan().steps == ()
    return world


def returned():
    """Return a simulation in which the DPU serves again and its host is still held."""
    world = emptied()
    for event in ("drain", "drain", "ovnkube", "agent", "drain", "gates", "gates", "gates"):
        world.run_event(event, "dpu-0", 1)
    return world
