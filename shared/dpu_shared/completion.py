"""`completion`: a script by which a shell completes a program's commands, options and files, made from its parser."""

import argparse
from typing import Any

from dpu_shared import console

SHELLS = ("bash", "zsh")


def add(commands: Any, parser: argparse.ArgumentParser) -> None:
    """Add the command to a program; the parser is that of the whole program."""
    program = parser.prog
    command = commands.add_parser(
        "completion",
        help="print what makes a shell complete this program's command line",
        description="Print what makes a shell complete this program's command line.",
        epilog=f"""\
examples:
  source <({program} completion bash)        now; the same line in ~/.bashrc does it for every shell
  {program} completion zsh > "${{fpath[1]}}/_{program}"
""",
        formatter_class=parser.formatter_class,
    )
    command.add_argument("shell", choices=SHELLS, help="the shell that reads it")
    command.set_defaults(action=lambda arguments: _print(parser, arguments.shell), debug=False)


def _print(parser: argparse.ArgumentParser, shell: str) -> int:
    import shtab  # noqa: PLC0415 - no other command needs it

    _name_files(parser, {"FILE": shtab.FILE, "DIR": shtab.DIRECTORY, "PATH": shtab.FILE})
    console.show_document(shtab.complete(parser, shell=shell))
    return 0


def _name_files(parser: argparse.ArgumentParser, kinds: dict[str, Any]) -> None:
    """Say which options take a file or a folder, by the word that their help has for the value."""
    for action in parser._actions:  # noqa: SLF001 - argparse has no other way to its options, and shtab goes the same
        if isinstance(action, argparse._SubParsersAction):  # noqa: SLF001
            for command in action.choices.values():
                _name_files(command, kinds)
        elif action.metavar in kinds:
            action.complete = kinds[str(action.metavar)]  # type: ignore[attr-defined]
