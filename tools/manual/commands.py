"""The commands of both programs, from their parsers. `--help` itself varies with the terminal and with Python."""

import argparse
import re
import textwrap
from collections.abc import Callable, Iterator

from dpu_agent import cli as agent
from dpu_operator import cli as operator
from tools.manual.markdown import code_list, from_plain, paragraph, table

_PARSERS: dict[str, Callable[[], argparse.ArgumentParser]] = {
    "dpu-operator": operator._parser,
    "dpu-agent": agent._parser,
}


def render(program: str) -> str:
    return "\n\n".join(_blocks(program, _PARSERS[program]()))


def _blocks(command: str, parser: argparse.ArgumentParser) -> Iterator[str]:
    yield f"{'##' if command.count(' ') < 2 else '###'} {command}"
    yield from _text(parser.description or "")
    groups = [each for each in parser._actions if isinstance(each, argparse._SubParsersAction)]
    arguments = [each for each in parser._actions if each not in groups and each.dest != "help"]
    if rows := [_argument(each) for each in arguments if each.help != argparse.SUPPRESS]:
        yield table(("Argument", "Description"), rows)
    yield from _text(parser.epilog or "")
    for group in groups:
        for name, child in group.choices.items():
            yield from _blocks(f"{command} {name}", child)


def _argument(action: argparse.Action) -> tuple[str, str]:
    value = str(action.metavar or "|".join(map(str, action.choices or ())) or action.dest.upper())
    value = "" if action.nargs == 0 else f"{value}…" if action.nargs in ("*", "+") else value
    *aliases, name = action.option_strings or [""]
    required = " (required)" if action.required and name else ""
    return code_list([*aliases, f"{name} {value}".strip()]), from_plain((action.help or "") % vars(action)) + required


def _text(text: str) -> Iterator[str]:
    """Convert a description or an epilog, which has paragraphs, lists, and indented lines that keep their layout."""
    for block in re.findall(r"(?m)(?:^(?:- |  ).*\n?)+|(?:^(?!- )\S.*\n?)+", text):
        if block.startswith("  "):
            yield f"```text\n{textwrap.dedent(block).rstrip()}\n```"
        elif block.startswith("- "):
            yield "\n".join(f"- {from_plain(item)}" for item in re.split(r"(?m)^- ", block)[1:])
        else:
            yield paragraph(from_plain(re.sub(r"^[a-z ]+:", lambda label: label[0].capitalize(), block)))
