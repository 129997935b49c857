#!/bin/bash
# Runs in a pod on a DPU and prints diagnostics from the agent and Open vSwitch. It changes nothing.
#
# Arguments: a token that does not occur in the output. Each section starts with a line that has the token and the
# section's name, and ends with a line that has the token and the command's exit code.
MARK=$1
AGENT_PORT=${AGENT_PORT:-9917}

answer() {
  local name=$1
  shift
  printf '%s %s\n' "${MARK}" "${name}"
  "$@" 2>&1
  printf '\n%s %s\n' "${MARK}" "$?"
}

agent() {
  # shellcheck disable=SC2016 # expanded by the inner shell, which has a time limit
  timeout 15 bash -c '
    exec 3<>"/dev/tcp/127.0.0.1/$1" || exit 1
    printf "GET %s HTTP/1.0\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n" "$2" >&3
    cat <&3
  ' bash "${AGENT_PORT}" "$1"
}

answer status agent /status
answer plan agent /plan
if [[ -n "$(type -P ovs-vsctl)" ]]; then
  for table in Open_vSwitch Bridge Port Interface; do
    answer "ovsdb-${table}" ovs-vsctl --timeout=10 --format=json list "${table}"
  done
fi
