#!/bin/bash
# The containers' probes. Each one queries the program itself.
set -euo pipefail
HERE=$(dirname "${BASH_SOURCE[0]}")
K8S_NODE=${K8S_NODE:-probe}
# shellcheck source=lib.sh
source "${HERE}/lib.sh"
# shellcheck source=switch.sh
source "${HERE}/switch.sh"
METRICS_PORT=${METRICS_PORT:-29103}

ask() {
  ovn-appctl --timeout=4 -t "$@"
}

# Check that this container's ovnkube listens on a port of 127.0.0.1. Any program on the DPU may have the port, in which
# case ovnkube keeps retrying, and another ovnkube would send the same response.
owns_port() {
  local wanted address state inode sockets
  # In a pod of version 0.2.0, nothing may have recorded the PID. A failure would restart ovnkube on all DPUs at once.
  [[ -n "${HEALTHZ_PORT:-}" ]] || return 0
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

# Check that ovnkube has finished starting or, if it has no port for that, that it serves its metrics.
ovnkube_answers() {
  if [[ -e "${NO_HEALTHZ}" ]]; then
    owns_port "${METRICS_PORT}"
    http_get "${METRICS_PORT}" /
    [[ -n "${HTTP_STATUS}" ]]
  else
    local port=${HEALTHZ_PORT:-${USUAL_HEALTHZ_PORT}}
    owns_port "${port}"
    http_get "${port}" /healthz
    [[ "${HTTP_STATUS}" == 200 ]]
  fi
}

# A reboot of the host recreates the representor of the management port under its original name. Up to 4.22, an ovnkube
# that found it already renamed at its start only looks for ovn-k8s-mp0, and stays healthy without a management port
# (ovn-kubernetes, pkg/node/managementport/port_dpu_linux.go, checkRepresentorPortHealth). A restart repairs that. While
# the host is down, neither name exists and a restart would not help.
check_management_port() {
  local original
  if ip link show dev ovn-k8s-mp0 &>/dev/null; then return 0; fi
  original=$(ovs-vsctl --timeout=4 --if-exists get Interface ovn-k8s-mp0 external_ids:ovn-orig-mgmt-port-rep-name) ||
    return 0
  original=${original//\"/}
  if [[ -z "${original}" ]] || ! ip link show dev "${original}" &>/dev/null; then return 0; fi
  log "The host has recreated its virtual functions, and ovnkube has not renamed ${original} to ovn-k8s-mp0."
  return 1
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
  # A container that waits for a tenant node or a certificate must not be killed.
  [[ -e "${WAITING}" ]] && exit 0
  ovnkube_answers
  check_management_port
  ;;
ovnkube-ready)
  ovnkube_answers
  if cat "${NOT_READY}" 2>/dev/null; then exit 1; fi
  check_management_port
  # The management port is one of the last things that ovnkube creates.
  if [[ -e "${NO_HEALTHZ}" ]]; then [[ "$(ovs-vsctl --timeout=4 port-to-br ovn-k8s-mp0)" == br-int ]]; fi
  ;;
*)
  log "There is no probe $1." >&2
  exit 2
  ;;
esac
