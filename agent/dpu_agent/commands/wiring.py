"""What several commands need: the machine, its root, and how it is observed, planned for and judged.

Imports are late and few here: on a DPU's cores each costs a person's time.
"""

import argparse
import functools
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from dpu_agent import config
from dpu_agent.machine import Machine
from dpu_agent.model.decision import DpuPlan, DpuVerdict, Failure, Stage
from dpu_agent.model.observation import Configuration, Observation
from dpu_agent.observe import observe
from dpu_agent.paths import default_root
from dpu_agent.plan.compose import plan
from dpu_agent.plan.verdict import verdict
from dpu_shared.errors import UserError


@dataclass(frozen=True, slots=True)
class Pipeline:
    """`executor.Pipeline` with the agent's own functions, for one stage."""

    stage: Stage = Stage.LATE

    def observe(self, machine: Machine, configuration: Configuration) -> Observation:
        """See `observe.observe`."""
        return observe(machine, configuration, at_boot=self.stage is Stage.EARLY)

    def plan(self, observation: Observation) -> DpuPlan:
        """See `compose.plan`."""
        return plan(observation, self.stage)

    def verdict(self, plan: DpuPlan, failures: tuple[Failure, ...] = ()) -> DpuVerdict:
        """See `verdict.verdict`."""
        return verdict(plan, failures)


def root_of(arguments: argparse.Namespace) -> Path:
    """Where the machine's root is.

    Raises:
        UserError: the command line names a folder that is not there.

    """
    if arguments.host_root is None:
        return default_root()
    root = Path(arguments.host_root)
    if not root.is_dir():
        raise UserError(f"{root} is no folder.", "Name the folder at which the machine's root is mounted.")
    return root


@contextmanager
def this_machine(root: Path) -> Iterator[tuple[Machine, Callable[[], Observation]]]:
    """The machine whose file system is at `root`, and how to look at it."""
    from dpu_agent.dpu import real  # noqa: PLC0415 - `plan --from` needs no machine

    machine = real.machine(root)
    try:
        yield machine, functools.partial(_look, machine, root)
    finally:
        machine.ovsdb.close()


def _look(machine: Machine, root: Path) -> Observation:
    return observe(machine, config.read(root))
