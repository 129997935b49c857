"""Help text fits an 80-column serial console, and keeps its original layout on wider terminals."""

import argparse

import pytest

from dpu_agent import cli as agent
from dpu_operator import cli as operator
from dpu_shared.help_text import HelpFormatter, narrowed

PROGRAMS = {
    "dpu-operator": (
        operator.main,
        ("", "run", "render", "check", "add-tenant", "verify", "tenant-rbac", "hosts", "delete-all"),
    ),
    "dpu-agent": (agent.main, ("", "run", "apply", "status", "observe", "plan")),
}


def shown(capsys, main, verb):
    with pytest.raises(SystemExit):
        main([*verb.split(), "--help"])
    return capsys.readouterr().out.splitlines()


@pytest.mark.parametrize("program", PROGRAMS)
def test_help_fits_80_columns_except_commands(capsys, monkeypatch, program):
    main, verbs = PROGRAMS[program]
    for verb in verbs:
        monkeypatch.setenv("COLUMNS", "80")
        narrow = shown(capsys, main, verb)
        assert [line for line in narrow if len(line) > 80 and program not in line and "oc " not in line] == []
        monkeypatch.setenv("COLUMNS", "200")
        wide = shown(capsys, main, verb)
        assert "".join("".join(narrow).split()) == "".join("".join(wide).split()), "no word is lost"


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
        "  tool --option",
        "      what it does",
    ]


def test_argparse_still_calls_the_overridden_method():
    parser = argparse.ArgumentParser(prog="x", description="word " * 60, formatter_class=HelpFormatter)
    assert max(map(len, parser.format_help().splitlines())) <= 80
