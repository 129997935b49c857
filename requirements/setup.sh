#!/usr/bin/env bash
# Creates .venv from the lock. PYTHON selects the interpreter of a new .venv; the default is python3.
set -euo pipefail
cd "$(dirname "$0")/.."
say() { printf '%s\n' "$*" >&2; }

# Show progress: apt, the downloads and the compilation print nothing for a long time.
set -m # so that it can be killed together with its sleep
interval=$([[ -t 2 ]] && echo 8 || echo 30)
(while sleep "$interval" && kill -0 $$ 2>/dev/null; do say "… still working, ${SECONDS} s"; done) &
alive=$!
set +m
trap 'kill -- -$alive 2>/dev/null || true' EXIT

python3 -c 'import ensurepip' 2>/dev/null || requirements/debian.sh python3-venv
if ! python3 -c 'import sys; sys.exit(sys.version_info < (3, 11))'; then
	say "error: python3 is $(python3 -V 2>&1 | cut -d' ' -f2), and 3.11 or newer is needed. Put a newer python3 first in PATH."
	exit 1
fi
uv=$(requirements/uv.sh)
say "making .venv …"
python=$(command -v "${PYTHON:-python3}")
[[ -x .venv/bin/python ]] || "$uv" venv --quiet --no-python-downloads --python "$python" .venv
export VIRTUAL_ENV=$PWD/.venv
# Compile once now, so that every command and every program that the tests start is faster.
"$uv" pip sync --quiet --require-hashes --compile-bytecode requirements/dev.txt
"$uv" pip install --quiet --no-deps --no-build-isolation --editable .
ln -sfn "$PWD/tools/lab/dpu-lab" .venv/bin/dpu-lab
touch .venv/.ready
