"""Runs the command behind `make images`."""

import os
import subprocess
import sys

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
