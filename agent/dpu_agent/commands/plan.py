"""`dpu-agent plan`: print the plan for a saved observation. It reads only that file."""

import argparse
import sys

from dpu_agent.commands.printing import exit_code, show
from dpu_agent.model.decision import Stage
from dpu_agent.output import replay
from dpu_agent.output.console import plan_text
from dpu_agent.output.documents import plan_document
from dpu_agent.paths import user_file
from dpu_agent.plan.compose import plan
from dpu_agent.plan.defaults import with_defaults
from dpu_shared.errors import UserError

LIMIT = 64 << 20
"""Maximum size of an observation in bytes. A real one has tens of kilobytes."""


def main(arguments: argparse.Namespace) -> int:
    """Print the plan for a saved observation."""
    stage = Stage(arguments.stage)
    observation = with_defaults(replay.from_json(_read(arguments.observation)))
    document = plan_document(plan(observation, stage), observation, stage=stage)
    show(document, output=arguments.output, text=plan_text)
    return exit_code(document)


def _read(name: str) -> str:
    again = "Write one with `dpu-agent observe -o json > FILE`."
    try:
        if name == "-":
            data = sys.stdin.buffer.read(LIMIT + 1)
        else:
            with user_file(name).open("rb") as file:
                data = file.read(LIMIT + 1)
    except OSError as error:
        raise UserError(f"The observation {name} cannot be read: {error.strerror}.", again) from error
    if len(data) > LIMIT:
        raise UserError(f"The observation {name} is larger than {LIMIT >> 20} MiB.", again)
    try:
        return data.decode("utf-8")
    except UnicodeDecodeError as error:
        raise UserError(f"The observation {name} is not UTF-8 text.", again) from error
