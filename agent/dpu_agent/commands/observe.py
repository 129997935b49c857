"""`dpu-agent observe`: all that the agent sees of this machine, for a replay elsewhere."""

import argparse

from dpu_agent.commands.wiring import root_of, this_machine
from dpu_agent.output import replay
from dpu_agent.output.console import world_text
from dpu_shared import console


def main(arguments: argparse.Namespace) -> int:
    """Print the observation. What could not be seen is a part of it and no error."""
    with this_machine(root_of(arguments)) as (_, look):
        observation = look()
    if arguments.output == "json":
        console.show_document(replay.to_json(observation).rstrip("\n") + "\n")
    else:
        console.show_document(world_text(observation))
    return 0
