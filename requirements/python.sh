#!/usr/bin/env bash
# Prints the path of the Python for .venv: PYTHON if it is set, otherwise the first one that is new enough.
set -euo pipefail
repository=$(cd "$(dirname "$0")/.." && pwd)

# Prints the interpreter behind a command, which may be a shim or belong to a virtual environment.
resolve() {
	"$1" -c '
import os, sys
if sys.version_info < (3, 11):
    sys.exit(1)
print(os.path.realpath(sys.executable))' 2>/dev/null
}

if [[ -n ${PYTHON:-} ]]; then
	resolve "$PYTHON" && exit
	found=$("$PYTHON" -V 2>&1) || found="not a program that runs"
	echo "error: PYTHON=$PYTHON is $found. Set it to Python 3.11 or newer, or unset it." >&2
	exit 1
fi

# An existing .venv keeps its Python. Of the others, older ones come first, because more packages have wheels for them.
for candidate in "$repository/.venv/bin/python" python3 python3.{11..20}; do
	resolve "$candidate" && exit
done
cat >&2 <<'END'
error: Python 3.11 or newer is not in PATH. Install it, or set PYTHON to its path.
  RHEL 9:        sudo dnf install python3.12
  Without root:  uv python install 3.12, or conda create --name dpu python=3.12
END
exit 1
