"""Help text fits an 80-column serial console, and keeps its original layout on wider terminals."""

import argparse
import os
import re

import pytest

from dpu_agent import cli as agent
from dpu_operator import cli as operator
from dpu_shared.help_text import HelpFormatter, narrowed


def parsers(parser):
    yield parser
    for action in parser._actions:
        if isinstance(action, argparse._SubParsersAction):
            for command in action.choices.values():
                yield from parsers(command)


PARSERS = {parser.prog: parser for program in (agent, operator) for parser in parsers(program._parser())}
(PARSERS["superseded flags"],) = (each for each in parsers(operator._parser(host_flags=True)) if "hosts" in each.prog)


@pytest.mark.parametrize("command", PARSERS)
def test_help_is_well_wrapped_at_80_columns(monkeypatch, command):
    monkeypatch.setenv("COLUMNS", "80")
    narrow = PARSERS[command].format_help()
    assert [line for line in narrow.splitlines() if len(line) > 80 or re.search(r"\w-$", line)] == []
    monkeypatch.setenv("COLUMNS", "200")
    wide = PARSERS[command].format_help()
    assert sorted(word for word in narrow.split() if word not in ("#", "\\")) == sorted(wide.replace("\\", "").split())


@pytest.mark.parametrize("terminal", [0, 80, 120])
def test_width_is_that_of_the_terminal(monkeypatch, terminal):
    """A serial console reports 0 columns."""
    with monkeypatch.context() as patch:
        patch.delenv("COLUMNS", raising=False)
        patch.setattr(os, "get_terminal_size", lambda: os.terminal_size((terminal, 24)))
        text = argparse.ArgumentParser(prog="x", description="a " * 200, formatter_class=HelpFormatter).format_help()
    assert max(map(len, text.splitlines())) == (terminal or 80) - 3


def test_table_rows_wrap_within_their_column():
    text = ["  one  a row that is too long", "       by far", "  two  short"]
    assert narrowed(text, 22) == ["  one  a row that is", "       too long by far", "  two  short"]


def test_wrapped_example_can_be_pasted():
    text = ["examples:", "  tool list --tenant one | jq '.a | .b | .c'"]
    assert narrowed(text, 20)[1:] == [
        "  tool list \\",
        "      --tenant one \\",
        "      | jq \\",
        "      '.a | .b | .c'",
    ]


def test_text_that_fits_is_unchanged():
    text = ["One.", "Two.", "", "  a   b"]
    assert narrowed(text, 80) == text


def test_paragraphs_lists_and_examples_wrap_differently():
    text = [
        "A sentence that is",
        "too long.",
        "- an item that is",
        "  long, too",
        "",
        "examples:",
        "  tool --option   what it does",
    ]
    assert narrowed(text, 20) == [
        "A sentence that is",
        "too long.",
        "- an item that is",
        "  long, too",
        "",
        "examples:",
        "  # what it does",
        "  tool --option",
    ]


def test_argparse_still_calls_the_overridden_method():
    parser = argparse.ArgumentParser(prog="x", description="word " * 60, formatter_class=HelpFormatter)
    assert max(map(len, parser.format_help().splitlines())) <= 80
