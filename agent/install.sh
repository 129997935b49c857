#!/bin/bash
# Installs the command dpu-agent from this clone, to inspect a DPU without a cluster; see docs/one-card.md.
#
# It writes PREFIX/lib/dpu-network-operator and the link PREFIX/bin/dpu-agent, and nothing else: no service, no
# configuration and no system package. PREFIX is /usr/local by default. Run it again to upgrade.
set -euo pipefail
umask 022

fail() {
	printf 'error: %s\n%s\n' "$1" "$2" >&2
	exit 1
}

[ $# -eq 0 ] || fail "This script takes no arguments." "Run \`sudo $0\`. The variable PREFIX replaces /usr/local."

prefix=$(realpath --canonicalize-missing "${PREFIX:-/usr/local}")
folder=$prefix/lib/dpu-network-operator
launcher=$folder/venv/bin/dpu-agent
link=$prefix/bin/dpu-agent
cd "$(dirname "$(realpath "$0")")/.."

# NVIDIA's DPF and the operator's MachineConfig both install a command of this name.
if [[ -e $link || -L $link ]] && [ "$(readlink "$link")" != "$launcher" ]; then
	fail "$link exists, and this script did not install it." "Use that command, or set PREFIX to another folder."
fi
python3 -m pip --version >/dev/null 2>&1 ||
	fail "python3 has no pip." "Install it with \`sudo apt-get install python3-pip\`."
if ! mkdir -p "$folder" "$prefix/bin" 2>/dev/null || [ ! -w "$folder" ]; then
	fail "$folder is not writable." "Run this script with sudo."
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Ubuntu 22.04 has only Python 3.10, and the module venv is a separate package. uv makes up for both: it downloads a
# Python if the system has none that is new enough.
echo "Downloading the installer, uv."
python3 -m pip install --quiet --disable-pip-version-check --no-cache-dir --no-deps --require-hashes \
	--target "$work/uv" --requirement requirements/uv.txt 2>"$work/log" ||
	fail "pip could not download uv: $(tail -n 3 "$work/log")" "Check the DPU's route, DNS, clock and proxy."
uv=$work/uv/bin/uv
export UV_CACHE_DIR=$work/cache UV_PYTHON_INSTALL_DIR=$folder/python UV_LINK_MODE=copy UV_COMPILE_BYTECODE=1

python='>=3.11'
if ! "$uv" python find --system --no-project "$python" >/dev/null 2>&1; then
	# That of Ubuntu 24.04. uv would otherwise take the newest release, with which the agent is not tested.
	python=3.12
	echo "Downloading Python $python, because this system has no Python 3.11 or newer."
fi
"$uv" venv --quiet --clear --no-project --python "$python" "$folder/venv" ||
	fail "There is no Python 3.11 or newer." "Let the DPU reach GitHub, or put such a Python into PATH."

echo "Installing the agent and its libraries."
install=("$uv" pip install --quiet --python "$folder/venv" --no-deps --build-constraints requirements/uv.txt)
if ! "${install[@]}" --require-hashes --requirements requirements/agent.txt ||
	! "${install[@]}" --no-sources ./shared ./agent; then
	fail "The installation failed." "Correct the error above, and run this script again."
fi

ln -sfn "$launcher" "$link"
echo "Installed $("$link" --version) as $link."
