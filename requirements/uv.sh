#!/usr/bin/env bash
# Prints the path of uv: the machine's own if it is new enough, otherwise one that is installed into the cache.
set -euo pipefail
here=$(dirname "$0")
wanted=$(sed -nE 's/^uv==([0-9.]+).*/\1/p' "$here/uv.txt")
if have=$(uv --version 2>/dev/null | cut -d' ' -f2) && [[ $(printf '%s\n' "$wanted" "$have" | sort -V | head -1) == "$wanted" ]]; then
	command -v uv
	exit
fi

install_into() { # FOLDER
	local python
	python=$("$here/python.sh")
	local pip=(-m pip install --quiet --disable-pip-version-check --no-cache-dir --require-hashes -r "$here/uv.txt")
	if "$python" -c 'import ensurepip' 2>/dev/null; then
		"$python" -m venv "$1"
		"$1/bin/python" "${pip[@]}"
	elif "$python" -c 'import pip' 2>/dev/null; then
		"$python" "${pip[@]}" --target "$1"
	else
		# Only Debian and its derivatives ship Python without ensurepip.
		echo "error: $python has neither venv nor pip. Run \`sudo apt-get install ${python##*/}-venv\`," \
			"or put uv $wanted or newer in PATH."
		exit 1
	fi
}

place=${DPU_LAB_CACHE:-$HOME/.cache/dpu-network-operator}/uv-$wanted
if [[ ! -x $place/bin/uv ]]; then
	mkdir -p "$place/bin"
	scratch=$(mktemp -d "$place/new.XXXXXX")
	trap 'rm -rf "$scratch"' EXIT
	install_into "$scratch" >&2
	mv -f "$scratch/bin/uv" "$place/bin/uv" # atomic, because another clone may be installing it too
fi
echo "$place/bin/uv"
