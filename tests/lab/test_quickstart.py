"""Run the hand-over of docs/quickstart.md as printed. `test_demo.py` runs the page's demo."""

import contextlib
import os
import re
import subprocess

import pytest

from tests.unit.docpages import ROOT, blocks, page, section


def run_on_terminal(script, **variables):
    """Return what a script has written to a terminal of 80 columns, without colors and trailing spaces."""
    inherited = {name: text for name, text in os.environ.items() if not name.startswith(("PYTHON", "VIRTUAL_ENV"))}
    env = inherited | {"TERM": "xterm", "COLUMNS": "80", "LINES": "24"} | variables
    screen, terminal = os.openpty()
    shown = b""
    argv = ["bash", "-eo", "pipefail", "-c", script]
    with subprocess.Popen(argv, cwd=ROOT, env=env, stdin=subprocess.DEVNULL, stdout=terminal, stderr=terminal) as shell:
        os.close(terminal)
        with contextlib.suppress(OSError):  # the last process has closed the terminal
            while part := os.read(screen, 4096):
                shown += part
        os.close(screen)
    text = re.sub(r"\x1b\[[0-9;?]*[A-Za-z]", "", shown.decode())
    assert shell.returncode == 0, text
    return "".join(f"{line.rstrip()}\n" for line in text.splitlines())


@pytest.mark.long
def test_quickstart_serves_one_host(tmp_path_factory):
    folder = tmp_path_factory.mktemp("quickstart")  # under `tmp_path`, the paths of the lab's sockets are too long
    found = list(blocks(section(page("quickstart.md"), "## Hand over a host yourself")))
    script = "trap 'dpu-lab down' ERR\n" + "".join(text for language, text in found if language == "sh")
    assert dict(found)["text"] in run_on_terminal(script, TMPDIR=str(folder))
