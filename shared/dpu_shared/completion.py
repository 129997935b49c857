"""The `completion` command, which generates a shell completion script from a program's argument parser."""

import argparse
from typing import Any

from dpu_shared import console

SHELLS = ("bash", "zsh")
NAMES_COMMAND = "__names"
"""The hidden command that prints names to complete. Its arguments are their kind, and the words typed so far."""


def add(commands: Any, parser: argparse.ArgumentParser) -> None:
    """Add the `completion` command. `parser` must be the program's top-level parser."""
    program = parser.prog
    command = commands.add_parser(
        "completion",
        help="print a shell completion script",
        description="Print a shell completion script.",
        epilog=f"""\
examples:
  source <({program} completion bash)        for this shell; add the line to ~/.bashrc to keep it
  {program} completion zsh > "${{fpath[1]}}/_{program}"
""",
        formatter_class=parser.formatter_class,
    )
    command.add_argument("shell", choices=SHELLS, help="the shell to generate the script for")
    command.set_defaults(action=lambda arguments: _print(parser, arguments.shell), debug=False)


def from_command(action: argparse.Action, program: str, kind: str) -> None:
    """Complete an argument with the names that the program prints. They must contain nothing that a shell expands."""
    function = f"_{program.replace('-', '_')}_{kind}"
    command = f"{program} {NAMES_COMMAND} {kind} --"
    bash = f'compgen -W "$({command} "${{COMP_WORDS[@]}}" 2>/dev/null)" -- "$1"'
    zsh = f"compadd -- $({command} ${{(z)LBUFFER}} 2>/dev/null)"
    preamble = {"bash": f"{function}() {{ {bash}; }}", "zsh": f"{function}() {{ {zsh} }}"}
    action.complete = {"bash": function, "zsh": function, "preamble": preamble}  # type: ignore[attr-defined]


def _print(parser: argparse.ArgumentParser, shell: str) -> int:
    import shtab  # noqa: PLC0415 - no other command needs it

    _complete_paths(parser, {"FILE": shtab.FILE, "DIR": shtab.DIRECTORY, "PATH": shtab.FILE})
    console.show_document(shtab.complete(parser, shell=shell))
    return 0


def _complete_paths(parser: argparse.ArgumentParser, kinds: dict[str, Any]) -> None:
    """Enable file or directory completion for options, based on their metavar."""
    for action in parser._actions:  # noqa: SLF001 - argparse has no public API for this; shtab does the same
        if isinstance(action, argparse._SubParsersAction):  # noqa: SLF001
            for command in action.choices.values():
                _complete_paths(command, kinds)
        elif action.metavar in kinds:
            action.complete = kinds[str(action.metavar)]  # type: ignore[attr-defined]
