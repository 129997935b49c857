"""Run ShellCheck on the project's scripts, for `make lint`."""

import subprocess
import sys

from tools.programs import directories, packages
from tools.programs.errors import LabError

_FOLDERS = ("agent", "operator", "requirements", "shared", "systemd", "tests", "tools")
_WITHOUT_SUFFIX = (".ci/run", "tools/lab/dpu-lab")


def main() -> int:
    """Return ShellCheck's exit code."""
    try:
        program = packages.packaged_or_own("shellcheck")
    except LabError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    root = directories.REPOSITORY
    scripts = sorted(path.relative_to(root) for folder in _FOLDERS for path in (root / folder).rglob("*.sh"))
    options = ("--external-sources", "--source-path=SCRIPTDIR")
    return subprocess.run([program, *options, *scripts, *_WITHOUT_SUFFIX], cwd=root, check=False).returncode


if __name__ == "__main__":
    sys.exit(main())
