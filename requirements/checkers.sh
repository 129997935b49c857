#!/usr/bin/env bash
# Installs the checkers that pip can't provide. `make lint` and the unit tests need them; the demo does not.
set -euo pipefail
cd "$(dirname "$0")"
missing=()
command -v shellcheck >/dev/null || missing+=(shellcheck)
command -v systemd-analyze >/dev/null || missing+=(systemd)
./debian.sh "${missing[@]}"
