#!/usr/bin/env bash
# Creates .venv from the lock. python.sh selects its interpreter.
set -euo pipefail
cd "$(dirname "$0")/.."
say() { printf '%s\n' "$*" >&2; }

python=$(requirements/python.sh)

# Show progress: the downloads and the compilation print nothing for a long time.
set -m # so that it can be killed together with its sleep
interval=$([[ -t 2 ]] && echo 8 || echo 30)
(while sleep "$interval" && kill -0 $$ 2>/dev/null; do say "… still working, ${SECONDS} s"; done) &
alive=$!
set +m
trap 'kill -- -$alive 2>/dev/null || true' EXIT

uv=$(requirements/uv.sh)
export UV_CACHE_DIR=${UV_CACHE_DIR:-${DPU_LAB_CACHE:-$HOME/.cache/dpu-network-operator}/uv}
say "making .venv with $python …"
rm -f .venv/.ready
if [[ ! .venv/bin/python -ef $python ]]; then
	rm -rf .venv
	"$uv" venv --quiet --no-python-downloads --python "$python" .venv
fi
export VIRTUAL_ENV=$PWD/.venv
# Compile once now, so that every command and every program that the tests start is faster.
"$uv" pip sync --quiet --require-hashes --compile-bytecode requirements/dev.txt
"$uv" pip install --quiet --no-deps --no-build-isolation --editable .
ln -sfn "$PWD/tools/lab/dpu-lab" .venv/bin/dpu-lab
touch .venv/.ready
