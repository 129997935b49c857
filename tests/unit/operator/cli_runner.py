"""Runs the `dpu-operator` command line in the test's process."""

from functools import cache
from unittest import mock

from dpu_operator import cli
from tests.unit.operator.example_world import EXAMPLES

CONFIG = str(EXAMPLES / "ovnkubeconfig.yaml")
_parser = cache(cli._parser)
"""Building the parser of all commands takes longer than most commands do. Parsing does not change it."""


def run(capsys, *arguments):
    try:
        with mock.patch.object(cli, "_parser", _parser):
            code = cli.main(arguments)
    except SystemExit as end:
        code = int(str(end.code or 0))
    out = capsys.readouterr()
    return code, out.out, out.err


def is_error_with_hint(error):
    """Return whether the error has two lines: what is wrong, and what to do about it."""
    lines = error.rstrip("\n").split("\n")
    return len(lines) == 2 and lines[0].startswith("error: ") and all(line.endswith(".") for line in lines)
