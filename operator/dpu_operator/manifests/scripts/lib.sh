#!/bin/bash
# Shared by the start scripts: loads this DPU's variables, waits for them, and restarts a program when they change.
# A script that sources this file sets USES to the names of the variables that its program depends on, and may set
# WATCHED_FILES, and NEEDS_RESTART to a function that checks for other changes. Environment variables can override the
# paths.
ENV_DIR=${ENV_DIR:-/env}
RUN_OVN=${RUN_OVN:-/var/run/ovn}
ETC_OVN=${ETC_OVN:-/etc/ovn}
POLL_SECONDS=${POLL_SECONDS:-5}
STOP_SECONDS=${STOP_SECONDS:-20}
RETRY_SECONDS=${RETRY_SECONDS:-2}
LONG_WAIT_SECONDS=${LONG_WAIT_SECONDS:-60}
OVN_CTL=${OVN_CTL:-/usr/share/ovn/scripts/ovn-ctl}
LOG_PATTERN='PATTERN:console:%D{%Y-%m-%dT%H:%M:%S.###Z}|%05N|%c%T|%p|%m'
WAITING=${WAITING:-/tmp/waiting-for-tenant-node}
# shellcheck disable=SC2034 # used by ovnkube.sh and probe.sh
NO_HEALTHZ=${WAITING%/*}/ovnkube-has-no-healthz
# shellcheck disable=SC2034 # used by switch.sh and probe.sh
NOT_READY=${WAITING%/*}/ovnkube-not-ready
METRICS_PORT=${METRICS_PORT:-29103}
# The error with which the container exits after NEEDS_RESTART has succeeded, if any.
FAILURE=${WAITING%/*}/failure
PID_FILE=${WAITING%/*}/program.pid
TERMINATION_LOG=${TERMINATION_LOG:-/dev/termination-log}
USES=(${USES[@]+"${USES[@]}"})
WATCHED_FILES=(${WATCHED_FILES[@]+"${WATCHED_FILES[@]}"})
NEEDS_RESTART=false
: "${K8S_NODE:?must be the node name of this DPU}"

log() {
  printf '%s %s\n' "$(date -u +%Y-%m-%dT%H:%M:%SZ)" "$*"
}

# Load this DPU's variables, if it has any. The operator has quoted their values. They are recorded before they are
# used, so that a change during the program's preparation is not missed.
load_variables() {
  BEFORE=$(inputs)
  # The operator withdraws these by removing their lines, so a value from an earlier call must not stay.
  unset CHASSIS_ID HOST_WITH_OWN_NETWORK
  if [[ -r "${ENV_DIR}/${K8S_NODE}" ]]; then
    set -o allexport
    # shellcheck disable=SC1090 # a file of the pod
    source "${ENV_DIR}/${K8S_NODE}"
    set +o allexport
  fi
}

# Print the inputs that must not change while the program runs: its variables and the watched files.
inputs() {
  local line name
  if [[ -r "${ENV_DIR}/${K8S_NODE}" ]]; then
    while IFS= read -r line; do
      for name in "${USES[@]}"; do
        if [[ "${line}" == "${name}="* ]]; then printf '%s\n' "${line}"; fi
      done
    done <"${ENV_DIR}/${K8S_NODE}"
  fi
  if ((${#WATCHED_FILES[@]})); then
    cksum "${WATCHED_FILES[@]}" 2>/dev/null || true
  fi
}

have_inputs_changed() {
  [[ "$(inputs)" != "${BEFORE}" ]] || return 1
  log "A variable or file that this container uses has changed. Restarting the container."
}

# Wait until the operator has mapped this DPU to a tenant node. The arguments are a command to run in each iteration
# until then.
await_tenant_node() {
  local turns=0
  load_variables
  until [[ -n "${TENANT_K8S_NODE:-}" ]]; do
    # Log this at once, and then every five minutes. The kubelet needs up to a minute to update the mounted variables.
    if ((turns++ % 60 == 0)); then
      log "DPU ${K8S_NODE} waits: it has no tenant node. See the condition NodesMapped of the OVNKubeConfig."
    fi
    touch "${WAITING}"
    "$@"
    sleep "${POLL_SECONDS}"
    load_variables
  done
}

# Wait until a command succeeds, for any length of time. Call restart_after_wait afterwards.
await() {
  until "$@"; do
    if have_inputs_changed; then exit 0; fi
    # Otherwise the startup probe would kill this container, and the kubelet's back-off would delay the recovery.
    if ((SECONDS >= LONG_WAIT_SECONDS)); then touch "${WAITING}"; fi
    sleep "${RETRY_SECONDS}"
  done
}

# A postStart hook must not wait for a tenant node: while it runs, the kubelet does nothing else for the pod, and older
# kubelets can't even stop it. So the hook records that it was skipped, and the container later exits to run it again.
hook_begins() {
  load_variables
  if [[ -z "${TENANT_K8S_NODE:-}" ]]; then
    touch "${WAITING}"
    exit 0
  fi
}

# Copy the input to the log, and when it ends, write its last lines to a file. Go's stack traces are left out of the
# file, because they follow the line that explains a crash.
#
# The kubelet would take the last 2,048 bytes of the log, but it divides 12 KiB among a pod's containers, and keeps the
# beginning of each message (kubernetes pkg/kubelet/status/status_manager.go, normalizeStatus).
keep_last_output() {
  local entry='^[IWEF][0-9]\{4\} '
  trap '' TERM INT
  { tee -p /dev/fd/4 4>&1 >&3 | LC_ALL=C sed "/^goroutine [0-9].*\]:\$/,/${entry}/{/${entry}/!d}" | tail -c 1500 >"$1"; } 3>&1
}

# Run a program until it exits, the pod is stopped, or one of its inputs changes. The kubelet then restarts the
# container, so a change to one DPU's variables restarts only that DPU's containers. Only a crash or a FAILURE gives
# an exit code other than 0, and a termination message.
supervise() {
  local program watcher keeper status tries stopping=
  local pipe=${WAITING%/*}/output last=${WAITING%/*}/last-output changed=${WAITING%/*}/inputs-changed
  rm -f "${pipe}" "${changed}" "${FAILURE}"
  mkfifo "${pipe}"
  trap 'stopping=yes' TERM INT
  keep_last_output "${last}" <"${pipe}" &
  keeper=$!
  "$@" &>"${pipe}" &
  program=$!
  # shellcheck disable=SC2064 # the process id is known now
  trap "stopping=yes; kill -TERM ${program} 2>/dev/null || true" TERM INT
  # The pod may have been stopped before there was a program to forward the signal to.
  [[ -z "${stopping}" ]] || kill -TERM "${program}"
  printf '%s\n' "${program}" >"${PID_FILE}"
  (
    trap - TERM INT
    # A signal that arrives before the line above is missed here. The program's exit then stops this loop.
    while sleep "${POLL_SECONDS}" && kill -0 "${program}" 2>/dev/null; do
      if have_inputs_changed || "${NEEDS_RESTART}"; then
        touch "${changed}"
        kill -TERM "${program}" 2>/dev/null
        sleep "${STOP_SECONDS}"
        kill -KILL "${program}" 2>/dev/null
        break
      fi
    done
  ) &
  watcher=$!
  # A trapped signal interrupts wait, so repeat it until the program has exited.
  while :; do
    status=0
    wait "${program}" || status=$?
    kill -0 "${program}" 2>/dev/null || break
  done
  kill "${watcher}" 2>/dev/null || true
  # Wait for the last output, but not for a child of the program that keeps the pipe open. With an empty termination
  # message, the kubelet uses the log.
  for ((tries = 0; tries < 40; tries++)); do
    kill -0 "${keeper}" 2>/dev/null || break
    sleep 0.05
  done
  if [[ -s "${FAILURE}" ]]; then
    cat "${FAILURE}" >"${TERMINATION_LOG}" || true
    exit 1
  fi
  if [[ -e "${changed}" ]] || [[ -n "${stopping}" && "${status}" == 143 ]]; then exit 0; fi
  if ((status)); then cat "${last}" >"${TERMINATION_LOG}" || true; fi
  exit "${status}"
}

# An interconnect database holds the zone of one tenant node, and can be rebuilt from the tenant's API. Delete it if it
# belongs to another node or tenant, or dates from when this machine was an ordinary infra node. Also delete it if a
# power failure has made it unreadable, because the server would not start.
own_database() {
  local file=$1 owner="${DPU_OWNER} ${TENANT_K8S_NODE}" before="an unknown owner"
  if [[ -r "${file}.owner" ]]; then before=$(<"${file}.owner"); fi
  if [[ -e "${file}" && "${before}" != "${owner}" ]]; then
    log "${file} belonged to ${before:-an unknown owner}: starting with an empty one for ${owner}."
    rm -f "${file}"
  elif [[ -e "${file}" ]] && ! ovsdb-tool db-name "${file}" >/dev/null; then
    log "${file} can't be read: starting with an empty one."
    rm -f "${file}"
  fi
  printf '%s\n' "${owner}" >"${file}.owner"
}

# Run a database of the tenant node's zone. The arguments are nb or sb, and its name for log messages.
run_database() {
  local name="ovn$1_db"
  # A postStart hook that was skipped leaves this file.
  WATCHED_FILES=("${WAITING}")
  await_tenant_node true
  if [[ -e "${WAITING}" ]]; then
    log "This DPU is now mapped to tenant node ${TENANT_K8S_NODE}. Restarting the container."
    exit 0
  fi
  own_database "${ETC_OVN}/${name}.db"
  # With hostPID, a stale PID may belong to another process, which ovn-ctl would mistake for the database.
  rm -f "${RUN_OVN}/${name}.pid"
  log "Starting the $2 database."
  # The default paths of ovn-ctl differ between builds of OVN. Use the directory that outlives the pod.
  supervise "${OVN_CTL}" \
    --no-monitor \
    "--db-$1-file=${ETC_OVN}/${name}.db" \
    "--db-$1-sock=${RUN_OVN}/${name}.sock" \
    "--ovn-$1-log=-vconsole:${OVN_LOG_LEVEL} -vfile:off -v${LOG_PATTERN}" \
    "run_$1_ovsdb"
}

# Print an external ID of Open vSwitch, or nothing if it is not set.
external_id() {
  ovs-vsctl --timeout=15 --if-exists get Open_vSwitch . "external_ids:$1" | tr -d '"' || true
}

# Replace this shell with the image's Python. Every release of OpenShift runs platform-python in this image itself
# (cluster-network-operator, bindata/network/ovn-kubernetes, the manifests for IPsec).
exec_python() {
  local python
  if ! python=$(command -v python3 || command -v /usr/libexec/platform-python); then
    log "The ovnkube image has no python3." >&2
    exit 1
  fi
  exec "${python}" -BES "$@"
}

# Retry a command a given number of times, with a pause between attempts.
retry() {
  local tries=$1
  shift
  until "$@"; do
    ((tries--)) || return 1
    sleep "${RETRY_SECONDS}"
  done
}

# Send a GET request to a local port. Sets HTTP_STATUS (empty if there is no response) and HTTP_BODY.
http_get() {
  local reply
  # shellcheck disable=SC2016 # expanded by the inner shell, which has a time limit
  reply=$(timeout 5 bash -c '
    exec 3<>"/dev/tcp/127.0.0.1/$1" || exit 1
    printf "GET %s HTTP/1.0\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n" "$2" >&3
    cat <&3
  ' bash "$1" "$2" 2>/dev/null) || true
  reply=${reply//$'\r'/}
  read -r _ HTTP_STATUS _ <<<"${reply%%$'\n'*}" || true
  HTTP_BODY=""
  if [[ "${reply}" == *$'\n\n'* ]]; then HTTP_BODY=${reply#*$'\n\n'}; fi
  export HTTP_STATUS HTTP_BODY
}
