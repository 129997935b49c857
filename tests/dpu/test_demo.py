"""`make demo DPU=vm` end to end: from an OVNKubeConfig to a host whose packets pass its DPU."""

import os
import re
import subprocess
import sys

import pytest

from tools.images.archives import agent_archive
from tools.programs import binaries, directories
from tools.virtual_dpu.image import build


@pytest.mark.long
def test_demo_configures_the_virtual_dpu():
    for made in (binaries.find, build.parts, agent_archive):  # the first build takes minutes
        made()
    kept = {key: value for key, value in os.environ.items() if key not in {"KEEP", "COLUMNS", "DPU_LAB_DIR"}}
    done = subprocess.run(
        [sys.executable, "-m", "tools.lab.demo"], cwd=directories.REPOSITORY, env=kept | {"DPU": "vm"},
        stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False,
    )  # fmt: skip
    assert done.returncode == 0, done.stdout + done.stderr
    assert "reports Ready: switchdev mode, hardware offload, c1pf0hpf in br-ex" in done.stdout
    assert re.search("ping fails on the cold card.*ping passes with the resource applied", done.stdout, re.DOTALL)
    assert "the ping passes the same flows" in done.stdout
    assert re.search("tenant-1 +cluster +Ready", done.stdout)
