#!/bin/bash
# Sourced after lib.sh: runs the switch watcher beside ovnkube. __main__.py describes how the two communicate.
SYS_NET=${SYS_NET:-/sys/class/net}
OVNKUBE_CONF=${OVNKUBE_CONF:-/run/ovnkube-config/ovnkube.conf}

# Print the last value of a key of ovnkube.conf. Only the section [gateway] has the keys that are read here.
gateway_setting() {
  sed -n "s/^ *$1 *= *\"\{0,1\}\([^\" ]*\).*/\1/p" "${OVNKUBE_CONF}" 2>/dev/null | tail -n 1 || true
}

run_watcher() {
  GATEWAY=${1:-$(gateway_setting interface)}
  GATEWAY_VLANID=${GATEWAY_VLANID:-$(gateway_setting vlan-id)}
  export ACCESS_DIR GATEWAY GATEWAY_VLANID FAILURE METRICS_PORT NODE_PAIR NOT_READY RETRY_SECONDS RUN_OVN SYS_NET
  # The folder of the scripts is the watcher's package.
  cd "${HERE}/.." && exec_python -m "${HERE##*/}"
}

# Read the watcher's lines up to its latest. There is no timeout, because `read` loses a line that arrives just then.
may_start() {
  local line
  while read -r -u "${WATCHER}" line; do
    if [[ "${line}" == start ]]; then return 0; fi
    read -r -t 0 -u "${WATCHER}" || return 1
  done
  exit 1 # the watcher has exited, and has logged why
}

has_watcher_exited() {
  read -r -t 0 -u "${WATCHER}" || return
  [[ -e "${FAILURE}" ]] || log "The switch watcher has failed." >"${FAILURE}" || true
}

# Start the watcher, and wait until it lets ovnkube start. The argument is the gateway interface, if known.
prepare_switch() {
  exec {WATCHER}< <(run_watcher "$1")
  await may_start
  restart_after_wait "The host has its port and its virtual functions."
}
