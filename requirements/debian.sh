#!/usr/bin/env bash
# Installs the Debian packages in its arguments, if any.
set -euo pipefail
(($#)) || exit 0
sudo=()
((EUID == 0)) || sudo=(sudo)
if ! command -v apt-get >/dev/null; then
	echo "error: $* missing, and there is no apt-get. Install them with this system's package manager." >&2
	exit 1
fi
echo "installing $* …" >&2
"${sudo[@]}" apt-get update -qq >/dev/null
DEBIAN_FRONTEND=noninteractive "${sudo[@]}" apt-get install -y -qq --no-install-recommends -o DPkg::Lock::Timeout=300 "$@" >/dev/null
