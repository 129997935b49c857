"""The `make images` command."""

import os
import subprocess
import sys

import pytest

from tools.programs import directories


def images(*programs, **variables):
    return subprocess.run(
        [sys.executable, "-m", "tools.images", *programs],
        cwd=directories.REPOSITORY,
        env=os.environ | variables,
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.mark.parametrize(
    ("platform", "message"),
    [
        ("arm64", "PLATFORM is 'arm64'. Use linux/amd64 or linux/arm64."),
        ("windows/amd64", "PLATFORM is 'windows/amd64'. Use linux/amd64 or linux/arm64."),
    ],
)
def test_unsupported_platform_is_rejected(platform, message):
    done = images(PLATFORM=platform)
    assert (done.returncode, done.stderr) == (1, f"error: {message}\n")
