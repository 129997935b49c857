"""`dpu-agent observe`: print this machine's state, which `dpu-agent plan` can replay elsewhere."""

import argparse

from dpu_agent.commands.wiring import open_machine, resolve_root
from dpu_agent.output import replay
from dpu_agent.output.console import observation_text
from dpu_shared import console


def main(arguments: argparse.Namespace) -> int:
    """Print the observation. Parts that could not be observed are listed in it, and are not an error."""
    with open_machine(resolve_root(arguments)) as (_, observe):
        observation = observe()
    if arguments.output == "json":
        console.show_document(replay.to_json(observation).rstrip("\n") + "\n")
    else:
        console.show_document(observation_text(observation))
    return 0
