"""Run the hand-over of docs/quickstart.md as printed. `test_demo.py` runs the page's demo."""

import pytest

from tests.install import commands
from tests.unit.docpages import ROOT, blocks, page, section


@pytest.mark.long
def test_quickstart_serves_one_host(tmp_path_factory):
    folder = tmp_path_factory.mktemp("quickstart")  # under `tmp_path`, the paths of the lab's sockets are too long
    found = list(blocks(section(page("quickstart.md"), "## Hand over a host yourself")))
    script = "trap 'dpu-lab down' ERR\n" + "".join(text for language, text in found if language == "sh")
    done = commands.run("bash", "-eo", "pipefail", "-c", script, cwd=ROOT, TMPDIR=str(folder))
    assert dict(found)["text"] in done.stdout
