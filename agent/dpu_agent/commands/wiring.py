"""Setup shared by several commands: the machine, its root directory, and the observe-plan-verdict pipeline.

Imports are few and lazy here, because each one is slow on a DPU's cores.
"""

import argparse
import functools
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from dpu_agent import config
from dpu_agent.machine import Machine
from dpu_agent.model.decision import DpuPlan, DpuVerdict, Failure, Stage
from dpu_agent.model.observation import Configuration, Observation
from dpu_agent.observe import observe
from dpu_agent.paths import default_root
from dpu_agent.plan.compose import plan
from dpu_agent.plan.defaults import with_defaults
from dpu_agent.plan.verdict import verdict
from dpu_shared.errors import UserError


class Pipeline(NamedTuple):
    """The real implementation of `executor.Pipeline` for one stage."""

    stage: Stage = Stage.LATE

    def observe(self, machine: Machine, configuration: Configuration) -> Observation:
        return observe(machine, configuration, at_boot=self.stage is Stage.EARLY)

    def plan(self, observation: Observation) -> DpuPlan:
        return plan(observation, self.stage)

    def verdict(self, plan: DpuPlan, failures: tuple[Failure, ...] = ()) -> DpuVerdict:
        return verdict(plan, failures)


def resolve_root(arguments: argparse.Namespace) -> Path:
    """Return the directory where the machine's root file system is mounted.

    Raises:
        UserError: `--host-root` is not a directory.

    """
    if arguments.host_root is None:
        return default_root()
    root = Path(arguments.host_root)
    if not root.is_dir():
        raise UserError(f"{root} is not a directory.", "Specify the directory where the machine's root is mounted.")
    return root


@contextmanager
def open_machine(root: Path) -> Iterator[tuple[Machine, Callable[[], Observation]]]:
    """Yield the machine whose file system is at `root`, and a function that observes it."""
    from dpu_agent.dpu import real  # noqa: PLC0415 - `plan --from` needs no machine

    machine = real.machine(root)
    try:
        yield machine, functools.partial(_observe_machine, machine, root)
    finally:
        machine.ovsdb.close()


def _observe_machine(machine: Machine, root: Path) -> Observation:
    """Observe the machine. The result has its real configuration, but also what a plan for the defaults needs."""
    stored = config.read(root)
    seen = observe(machine, stored)
    effective = with_defaults(seen).configuration
    if not effective.assumed:
        return seen
    # Addresses and flows are read only for the configured bridge, which the first observation had to find.
    return replace(observe(machine, effective), configuration=stored)
