#!/bin/bash
# Prints ovn-controller's ACL audit log, and rotates its files within the tenant's limits.
set -euo pipefail
HERE=$(dirname "${BASH_SOURCE[0]}")
# shellcheck source=lib.sh
source "${HERE}/lib.sh"
LOG_DIR=${LOG_DIR:-/var/log/ovn}
LOG=${LOG_DIR}/acl-audit-log.log
ROTATE_SECONDS=${ROTATE_SECONDS:-30}
tailing=""
# Without this trap, stopping the pod would wait for the sleep below and leave tail running.
trap 'kill ${tailing} $(jobs -p) 2>/dev/null; exit 0' TERM INT

pause() {
  sleep "$1" &
  wait $!
}

reopen() {
  local pid
  pid=$(<"${RUN_OVN}/ovn-controller.pid") || return 0
  ovn-appctl -t "${RUN_OVN}/ovn-controller.${pid}.ctl" vlog/reopen || true
}

log "Waiting for ovn-controller."
until [[ -s "${RUN_OVN}/ovn-controller.pid" ]]; do pause "${RETRY_SECONDS}"; done
tail -F "${LOG}" 2>/dev/null &
tailing=$!

while :; do
  size=$(stat -c %s "${LOG}" 2>/dev/null) || size=""
  if [[ -z "${size}" ]]; then
    reopen
  elif ((size > ACL_LOG_MAX_MB * 1000000)); then
    mv -n "${LOG}" "${LOG_DIR}/acl-audit-log.$(date +%Y-%m-%dT%H-%M-%S).log"
    reopen
  fi
  # The names contain the time, so they sort by age. The current file sorts last.
  files=("${LOG_DIR}"/acl-audit-log.*.log)
  surplus=$((${#files[@]} + 1 - ACL_LOG_MAX_FILES))
  for ((i = 0; i < surplus && i < ${#files[@]}; i++)); do rm -f "${files[i]}"; done
  pause "${ROTATE_SECONDS}"
done
