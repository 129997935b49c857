"""Tests for console output: characters that are unsafe or cannot be encoded are escaped, and the rest is shown."""

import io
import json
import re
import subprocess
import sys

import pytest

from dpu_operator.switch_watcher import tenant_access
from dpu_shared import console
from dpu_shared.console import finish
from tests.unit.docpages import ROOT


@pytest.mark.parametrize(("encoding", "shown"), [("latin-1", b"\xe4\\u2026"), ("utf-8", "ä…".encode())])
def test_unencodable_character_is_escaped(monkeypatch, encoding, shown):
    written = io.BytesIO()
    monkeypatch.setattr(sys, "stdout", io.TextIOWrapper(written, encoding=encoding))
    assert finish(lambda: print("ä…", end="") or 0) == 0
    assert written.getvalue() == shown


HOSTILE = "a\x1b[2J\r\nb\x00\x7f\x9b\u202e\u2066\u2028\ud800ä"
ESCAPED = r"a\x1b[2J\r\nb\x00\x7f\x9b\u202e\u2066\u2028\ud800ä"


def test_each_argument_is_one_line_without_control_characters(capsys):
    console.show(HOSTILE, "next")
    console.warn(HOSTILE)
    assert capsys.readouterr() == (f"{ESCAPED}\nnext\n", f"{ESCAPED}\n")


def test_only_our_own_colour_reaches_a_terminal(monkeypatch):
    terminal = io.StringIO()
    monkeypatch.setattr(terminal, "isatty", lambda: True)
    monkeypatch.delenv("NO_COLOR", raising=False)
    console.show(HOSTILE, file=terminal, red=True)
    monkeypatch.setenv("NO_COLOR", "1")
    console.show("plain", file=terminal, red=True)
    assert terminal.getvalue() == f"\033[31m{ESCAPED}\033[0m\nplain\n"


def test_json_output_is_faithful(capsys):
    console.show_json({HOSTILE: [HOSTILE]})
    out = capsys.readouterr().out
    assert json.loads(out) == {HOSTILE: [HOSTILE]}
    assert out.replace("\n", "").isprintable()


def test_a_document_keeps_only_line_feeds_and_tabs(capsys):
    console.show_document("a\n\tb\x1b\r\n")
    assert capsys.readouterr().out == "a\n\tb\\x1b\\r\n"


def test_an_uncaught_exception_is_escaped():
    code = f"import dpu_shared.console\ndef fail(): raise ValueError({HOSTILE[:-1]!a})\ndpu_shared.console.finish(fail)"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert done.stderr.startswith("Traceback (most recent call last):\n  File ")
    assert done.stderr.endswith(f"\nValueError: {ESCAPED[:-1]}\n")


def test_no_other_module_writes_to_the_standard_streams():
    direct = re.compile(r"\bprint\(|\bprint_exc|\bstd(out|err)\.(write|buffer)|dump(_all)?\(.*sys\.std")
    modules = [path for folder in ("operator", "agent", "shared") for path in (ROOT / folder).rglob("*.py")]
    found = [path for path in modules if direct.search(path.read_text(encoding="utf-8"))]
    # tenant_access.py runs in ovnkube's image, which lacks our packages. It prints only its own constants.
    assert [str(path) for path in found] == [tenant_access.__file__, console.__file__]


@pytest.mark.parametrize("encoding", ["ascii", "latin-1"])
def test_piped_document_is_utf8_in_every_locale(monkeypatch, encoding):
    pipe = io.BytesIO()
    monkeypatch.setattr(sys, "stdout", io.TextIOWrapper(pipe, encoding=encoding, errors="backslashreplace"))
    console.show_document("site: Zürich…\n")
    assert pipe.getvalue().decode() == "site: Zürich…\n"


@pytest.mark.parametrize(
    ("is_terminal", "no_color", "expected"),
    [(True, False, "a\x1b[32m\\x1b\x1b[0m\n"), (True, True, "a\\x1b\n"), (False, False, "a\\x1b\n")],
)
def test_colored_text_is_escaped(capsys, monkeypatch, is_terminal, no_color, expected):
    monkeypatch.setattr(sys.stdout, "isatty", lambda: is_terminal)
    monkeypatch.delenv("NO_COLOR", raising=False)
    if no_color:
        monkeypatch.setenv("NO_COLOR", "1")
    console.show_colored([("a", ""), ("\x1b", "green")])
    assert capsys.readouterr().out == expected
