"""`dpu-agent observe`: print this machine's state, which `dpu-agent plan` can replay elsewhere."""

import argparse

from dpu_agent.commands.wiring import root_of, this_machine
from dpu_agent.output import replay
from dpu_agent.output.console import world_text
from dpu_shared import console


def main(arguments: argparse.Namespace) -> int:
    """Print the observation. Parts that could not be observed are listed in it, and are not an error."""
    with this_machine(root_of(arguments)) as (_, look):
        observation = look()
    if arguments.output == "json":
        console.show_document(replay.to_json(observation).rstrip("\n") + "\n")
    else:
        console.show_document(world_text(observation))
    return 0
