#!/bin/bash
# The containers' probes. Each one queries the program itself.
set -euo pipefail
HERE=$(dirname "${BASH_SOURCE[0]}")
K8S_NODE=${K8S_NODE:-probe}
# shellcheck source=lib.sh
source "${HERE}/lib.sh"

ask() {
  ovn-appctl --timeout=4 -t "$@"
}

# Check that this container's ovnkube listens on a port of 127.0.0.1. Any program on the DPU may have the port, in which
# case ovnkube keeps retrying, and another ovnkube would send the same response.
owns_port() {
  local wanted address state inode sockets
  if [[ -s "${PID_FILE}" ]]; then
    printf -v wanted '0100007F:%04X' "$1"
    sockets=$(readlink "/proc/$(<"${PID_FILE}")/fd/"* 2>/dev/null) || true
    # 0A is the state LISTEN.
    while read -r _ address _ state _ _ _ _ _ inode _; do
      if [[ "${address} ${state}" == "${wanted} 0A" && "${sockets}" == *"socket:[${inode}]"* ]]; then return 0; fi
    done < <(grep -F " ${wanted} " /proc/net/tcp)
  fi
  log "ovnkube does not listen on 127.0.0.1:$1. It is still starting, or another program has that port."
  return 1
}

# Check that ovnkube responds on its health port or, if it has none, that it serves its metrics.
ovnkube_answers() {
  if [[ -e "${NO_HEALTHZ}" ]]; then
    owns_port "${METRICS_PORT}"
    http_get "${METRICS_PORT}" /
    [[ -n "${HTTP_STATUS}" ]]
  else
    owns_port "${HEALTHZ_PORT}"
    http_get "${HEALTHZ_PORT}" /healthz
    [[ "${HTTP_STATUS}" == 200 ]]
  fi
}

case "$1" in
ovn-controller)
  pid=$(<"${RUN_OVN}/ovn-controller.pid")
  state=$(ask "${RUN_OVN}/ovn-controller.${pid}.ctl" connection-status)
  [[ "${state}" == connected ]]
  ;;
northd)
  pid=$(<"${RUN_OVN}/ovn-northd.pid")
  state=$(ask "${RUN_OVN}/ovn-northd.${pid}.ctl" status)
  [[ "${state}" == "Status: active" ]]
  ;;
nbdb | sbdb)
  state=$(ask "${RUN_OVN}/ovn${1%db}_db.ctl" ovsdb-server/sync-status)
  [[ "${state}" == *"state: active"* ]]
  ;;
ovnkube-alive)
  # A container that waits for a tenant node, a certificate or its host must not be killed.
  [[ -e "${WAITING}" ]] && exit 0
  ovnkube_answers
  ;;
ovnkube-ready)
  if cat "${NOT_READY}" 2>/dev/null; then exit 1; fi
  ovnkube_answers
  ;;
*)
  log "There is no probe $1." >&2
  exit 2
  ;;
esac
