"""The entry point of the agent's image on a node without a card: the real agent, on the unit tests' model of a DPU.

The loop, the HTTP server and the reports with the kubelet's credentials are real. `test_agent_pod.py` has a card.
"""

import sys
import threading
import time
from dataclasses import replace
from pathlib import Path

from dpu_agent import cli
from dpu_agent.commands import run
from dpu_agent.dpu import real
from tests.unit.agent import example_machines, fakes

HOST_OFF = "/etc/host-is-off"
"""While the node has this file, the card has no representor of the host, and the agent is not ready."""


def current_world():
    # The pod's own /proc has the boot ID of the machine that runs the tests.
    world = replace(example_machines.healthy(), boot_id=Path("/run/boot_id").read_text().strip())
    return example_machines.without_host_pf(world, example_machines.F0) if Path(f"/host{HOST_OFF}").exists() else world


def follow(part):
    while True:
        if (world := current_world()) != part.world and "devlink" in part.watches:
            part.world = world
            part.emit("devlink")
        time.sleep(1)


if __name__ == "__main__":
    card = fakes.Part(current_world())
    real.machine = lambda _root: card.machine()
    run.Pipeline = lambda: fakes.Pipeline(card)
    threading.Thread(target=follow, args=(card,), daemon=True).start()
    sys.exit(cli.command())
