"""The arm64 agent image from `make images PLATFORM=linux/arm64`, run under QEMU emulation."""

import json
import time

import pytest

from tests.images import containers
from tests.images.build_command import images
from tests.images.containers import AS_ON_A_DPU, DRY_RUN, outside, service
from tools.images import archives, debian

pytestmark = pytest.mark.long

REGISTRY = "localhost/for-a-dpu"
IMAGE = f"{REGISTRY}/dpu-agent"
AGENT = ("/opt/app/bin/python", "/opt/app/bin/dpu-agent")
"""The interpreter is explicit, because the emulator does not handle `#!`."""


@pytest.fixture(scope="module", autouse=True)
def _built_for_a_dpu():
    chosen = {"PLATFORM": "linux/arm64", "REGISTRY": REGISTRY, "SOURCE_DATE_EPOCH": "0"}
    with archives.store().building():
        done = images("dpu-agent", **archives.store().environment(), **archives.bases_for_a_dpu(), **chosen)
    assert done.returncode == 0, done.stderr
    assert "linux/arm64, " in done.stdout


def emulated():
    """Return options that run a container through the emulator, without needing binfmt_misc on this machine."""
    image = ("--platform=linux/arm64", "--pull=never")
    return *image, f"--volume={debian.emulator()}:/emulator:ro", "--entrypoint=/emulator"


def test_dry_run_matches_native_agent():
    inside = containers.podman("run", "--rm", *AS_ON_A_DPU, *emulated(), IMAGE, *AGENT, *DRY_RUN)
    assert inside.stderr == ""
    assert json.loads(inside.stdout) == json.loads(outside("dpu-agent", *DRY_RUN).stdout)


def test_agent_service_responds():
    """Unlike a dry run, the service loads every package that has native code."""
    options = ("--network=none", "--read-only", *emulated())
    with service(*AGENT, "run", options=options, image=IMAGE) as container:
        deadline = time.monotonic() + 120
        while "Listening on" not in (log := containers.podman("logs", container).stderr):
            assert time.monotonic() < deadline, log
        status = containers.podman("exec", container, "/emulator", *AGENT, "status")
        assert "Reported by the running agent" in status.stdout
