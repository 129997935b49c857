"""The watcher's loop. manifests/scripts/switch.sh starts it, and sets its environment variables.

| signal to the scripts | meaning |
| --- | --- |
| the line `wait` after each pass, and finally `start` | whether ovnkube may start |
| its exit | ovnkube has to restart |
| the file `NOT_READY` | the readiness probe prints it and fails |
| the file `FAILURE` | the exit is intended. Unless the file is empty, the container fails with this error |
"""

import contextlib
import logging
import os
import select
import sys
import time
from pathlib import Path

from .apply import apply_step
from .model import SwitchPlan, WatcherMemory, WatcherOptions
from .observe import observe
from .plan import add_restart, describe_repetition, plan_pass

logger = logging.getLogger(__name__)


def main() -> None:
    logging.Formatter.converter = time.gmtime
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s", datefmt="%Y-%m-%dT%H:%M:%SZ")
    options = WatcherOptions(
        gateway=os.environ["GATEWAY"],
        has_gateway_vlan=bool(os.environ["GATEWAY_VLANID"]),
        tenant_node=os.environ["TENANT_K8S_NODE"],
        has_own_zone=os.environ["OVN_TOPOLOGY"] == "interconnect",
    )
    previous = SwitchPlan(WatcherMemory())
    while True:
        plan = _run_pass(options, previous.memory)
        if plan.problem != previous.problem:
            _report_readiness(plan.problem)
        if plan.must_restart:
            _report_restart(plan.problem)
            return
        if not previous.memory.may_start:
            os.write(sys.stdout.fileno(), b"start\n" if plan.memory.may_start else b"wait\n")
        if _wait_for_script_exit(float(os.environ["RETRY_SECONDS"])):
            return
        previous = plan


def _run_pass(options: WatcherOptions, memory: WatcherMemory) -> SwitchPlan:
    try:
        plan = plan_pass(options, memory, observe(options, memory))
    except Exception as error:  # noqa: BLE001 - an exit would restart a healthy ovnkube
        problem = f"The switch can't be read ({type(error).__name__}: {error}). See `dpu-agent status`."
        return SwitchPlan(memory._replace(sightings={}), problem=problem)
    for step in plan.steps:
        try:
            apply_step(step)
        except Exception as error:  # noqa: BLE001 - as above; the tenant's responses can be anything
            logger.warning("The step %s has failed: %s.", type(step).__name__, error)
    return plan


def _report_readiness(problem: str) -> None:
    logger.info("%s", problem or "ovnkube is ready.")
    not_ready = Path(os.environ["NOT_READY"])
    # With a full disk, even an empty file fails the probe.
    with contextlib.suppress(OSError):
        if problem:
            not_ready.write_text(problem + "\n", encoding="utf-8")
        else:
            not_ready.unlink()


def _report_restart(change: str) -> None:
    logger.info("%s Restarting the container, because ovnkube handles that only at its start.", change)
    # This folder outlives the container, and is empty after a boot, which also resets the clock.
    history = Path(os.environ["RUN_OVN"], "ovnkube-restarts")
    try:
        earlier = [float(word) for word in history.read_text(encoding="utf-8").split()]
    except (OSError, ValueError):
        earlier = []
    restarts = add_restart(earlier, time.monotonic())
    history.write_text(" ".join(map(str, restarts)), encoding="utf-8")
    Path(os.environ["FAILURE"]).write_text(describe_repetition(restarts, change), encoding="utf-8")


def _wait_for_script_exit(seconds: float) -> bool:
    """Return whether the start script has closed its end of the pipe within that time."""
    pipe = select.poll()
    pipe.register(sys.stdout, select.POLLERR)
    return bool(pipe.poll(seconds * 1000))


if __name__ == "__main__":
    main()
