#!/bin/bash
# Sourced by the start scripts: the variables of this DPU, restarts when they change, waiting in words.
#
# A script that sources this sets USES to the names of the variables that its program depends on, and may set
# WATCHED_FILES. Where things are can be changed by the environment.
ENV_DIR=${ENV_DIR:-/env}
RUN_OVN=${RUN_OVN:-/var/run/ovn}
ETC_OVN=${ETC_OVN:-/etc/ovn}
POLL_SECONDS=${POLL_SECONDS:-5}
STOP_SECONDS=${STOP_SECONDS:-20}
RETRY_SECONDS=${RETRY_SECONDS:-2}
OVN_CTL=${OVN_CTL:-/usr/share/ovn/scripts/ovn-ctl}
LOG_PATTERN='PATTERN:console:%D{%Y-%m-%dT%H:%M:%S.###Z}|%05N|%c%T|%p|%m'
WAITING=${WAITING:-/tmp/waiting-for-tenant-node}
# shellcheck disable=SC2034 # of ovnkube.sh and probe.sh
NO_HEALTHZ=${WAITING%/*}/ovnkube-has-no-healthz
USES=(${USES[@]+"${USES[@]}"})
WATCHED_FILES=(${WATCHED_FILES[@]+"${WATCHED_FILES[@]}"})
: "${K8S_NODE:?must be the node name of this DPU}"

say() {
  printf '%s %s\n' "$(date -u +%Y-%m-%dT%H:%M:%SZ)" "$*"
}

# Read this DPU's variables, if it has any. The operator has written and quoted them. What they were is noted before they
# are used, so that a change while the program is being prepared is not missed.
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

# What must stay as it is while the program runs: its variables' lines, and the watched files.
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

# Wait until the operator has said which tenant node's host this DPU sits in. The arguments are a
# command to run in each iteration without a tenant node.
await_tenant_node() {
  local turns=0
  load_variables
  until [[ -n "${TENANT_K8S_NODE:-}" ]]; do
    # The kubelet takes up to a minute to bring a change here; say it now and then every five minutes.
    if ((turns++ % 60 == 0)); then
      say "DPU ${K8S_NODE} waits: it has no tenant node. See the condition NodesMapped of the OVNKubeConfig."
    fi
    touch "${WAITING}"
    "$@"
    sleep "${POLL_SECONDS}"
    load_variables
  done
}

# A postStart hook must not wait for a tenant node: until it ends the kubelet does nothing else for the pod, older ones not
# even end it. It says instead that it has not run, and the container's program ends to be started with a hook again.
hook_begins() {
  load_variables
  if [[ -z "${TENANT_K8S_NODE:-}" ]]; then
    touch "${WAITING}"
    exit 0
  fi
}

# Run a program until it ends, the pod ends, or one of its inputs changes; then the kubelet starts it anew with the new
# ones. That way a change of one DPU's variables restarts that DPU's containers and no others.
supervise() {
  local program watcher status stopping=
  trap 'stopping=yes' TERM INT
  "$@" &
  program=$!
  # shellcheck disable=SC2064 # the process id is known now
  trap "kill -TERM ${program} 2>/dev/null" TERM INT
  # The pod may have ended when there was nobody to pass that on to.
  [[ -z "${stopping}" ]] || kill -TERM "${program}"
  (
    trap - TERM INT
    # A signal that comes before the line above has no effect here: then the program's end is what ends this.
    while sleep "${POLL_SECONDS}" && kill -0 "${program}" 2>/dev/null; do
      if [[ "$(inputs)" != "${BEFORE}" ]]; then
        say "What this container's program was started with has changed: it ends, to be started anew."
        kill -TERM "${program}" 2>/dev/null
        sleep "${STOP_SECONDS}"
        kill -KILL "${program}" 2>/dev/null
        break
      fi
    done
  ) &
  watcher=$!
  # A trapped signal interrupts wait, so ask until the program is really gone.
  while :; do
    status=0
    wait "${program}" || status=$?
    kill -0 "${program}" 2>/dev/null || break
  done
  kill "${watcher}" 2>/dev/null || true
  exit "${status}"
}

# An interconnect database holds the zone of one tenant node, and all of it is made anew from the tenant's API. What is
# left of another node's, of another tenant's, or of the time when this machine was an ordinary node of the infra
# cluster must not be merged into it; what can't be read after a power failure would keep the server from starting.
own_database() {
  local file=$1 owner="${DPU_OWNER} ${TENANT_K8S_NODE}" before="nobody known"
  if [[ -r "${file}.owner" ]]; then before=$(<"${file}.owner"); fi
  if [[ -e "${file}" && "${before}" != "${owner}" ]]; then
    say "${file} belonged to ${before:-nobody known}: starting with an empty one for ${owner}."
    rm -f "${file}"
  elif [[ -e "${file}" ]] && ! ovsdb-tool db-name "${file}" >/dev/null; then
    say "${file} can't be read: starting with an empty one."
    rm -f "${file}"
  fi
  printf '%s\n' "${owner}" >"${file}.owner"
}

# Run a database of the tenant node's zone: nb or sb, and its name in words.
run_database() {
  local name="ovn$1_db"
  # A hook that was too early for its work leaves this.
  WATCHED_FILES=("${WAITING}")
  await_tenant_node true
  if [[ -e "${WAITING}" ]]; then
    say "The tenant's node is ${TENANT_K8S_NODE} now: starting anew."
    exit 0
  fi
  own_database "${ETC_OVN}/${name}.db"
  # With hostPID a stale number may be another process's, and ovn-ctl would take that for the database.
  rm -f "${RUN_OVN}/${name}.pid"
  say "Starting the $2 database."
  # Where ovn-ctl has its files by itself differs between builds of OVN; the folder that outlives the pod is this one.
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

# Try a command so often, with a pause between.
retry() {
  local tries=$1
  shift
  until "$@"; do
    ((tries--)) || return 1
    sleep "${RETRY_SECONDS}"
  done
}

# GET a path of a port of this machine. Sets HTTP_STATUS (empty where nothing answers) and HTTP_BODY.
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
