#!/bin/bash
# Sourced after lib.sh: notices when the DPU's switch no longer is what ovnkube found or made at its start.
#
# ovnkube reads the host's port and sets up Open vSwitch once. Later it checks only the numbers of the uplink and the
# patch port (ovn-kubernetes, pkg/node/openflow_manager.go, checkPorts), and stays healthy whatever else changes. A
# restart repairs everything, and interrupts no traffic that still passes.
#
# The checks compare the switch with its own earlier state, not with what ovnkube should have made of it. So a wrong
# guess about a release costs one restart, and can't cause a loop.
SYS_NET=${SYS_NET:-/sys/class/net}
OVNKUBE_CONF=${OVNKUBE_CONF:-/run/ovnkube-config/ovnkube.conf}
# While this file exists, the readiness probe prints it and fails.
NOT_READY=${WAITING%/*}/ovnkube-not-ready
# By description: what ovnkube has read, what it has written, and the earlier values of both.
declare -A READ=() WRITTEN=() EARLIER=()
# By name: the ifindex, MTU and phys_port_name of each port that ovnkube has plugged into br-int.
declare -A PLUGGED=()
# The VLAN and MAC address of the host's static entry in the bridge.
HOST_ENTRY=()
HAS_STARTED="" SUSPECTED=""

vsctl() {
  ovs-vsctl --timeout=4 "$@" 2>/dev/null
}

# Print the last value of a key of ovnkube.conf. Only the section [gateway] has the keys that are read here.
gateway_setting() {
  sed -n "s/^ *$1 *= *\"\{0,1\}\([^\" ]*\).*/\1/p" "${OVNKUBE_CONF}" 2>/dev/null | tail -n 1 || true
}

# Print the first of these netdevs whose port name matches the pattern $1.
find_port() {
  local pattern=$1 name port
  shift
  for name in "$@"; do
    if read -r port 2>/dev/null <"${SYS_NET}/${name}/phys_port_name" && [[ "${port}" =~ ${pattern} ]]; then
      printf '%s' "${name}"
      return
    fi
  done
  return 1
}

# Set BRIDGE, HOST_PORT, HOST_NUMBER, HOST_MAC, READ and WRITTEN. Fails unless the host's port is known to work.
read_switch() {
  local output values next_hop
  BRIDGE=$(vsctl port-to-br "${GATEWAY}") || BRIDGE=${GATEWAY}
  output=$(vsctl list-ifaces "${BRIDGE}") || return
  mapfile -t values <<<"${output}"
  # As ovnkube finds it (pkg/util/ovs.go, GetDPUHostInterface).
  HOST_PORT=$(find_port '^(c[0-9]+)?pf[0-9]+$' "${values[@]}") || return
  output=$(vsctl get Interface "${HOST_PORT}" ofport \
    -- get Bridge "${BRIDGE}" _uuid -- --if-exists get Bridge "${BRIDGE}" external_ids:dpu-host-mac \
    -- --if-exists get Open_vSwitch . other_config:hw-offload external_ids:system-id external_ids:hostname \
    external_ids:ovn-remote external_ids:ovn-encap-type external_ids:ovn-encap-ip external_ids:ovn-bridge-mappings \
    -- get Port "${HOST_PORT}" tag) || return
  mapfile -t values <<<"${output//\"/}"
  HOST_NUMBER=${values[0]} HOST_MAC=${values[2]}
  [[ "${HOST_NUMBER}" =~ ^[1-9] ]] || return
  read -r _ _ next_hop _ < <(ip -4 route show default dev "${BRIDGE}" 2>/dev/null) || true
  READ=(
    ["The OpenFlow number of the host's port"]=${HOST_NUMBER}
    ["The UUID of the bridge"]=${values[1]}
    ["The host's MAC address"]=${HOST_MAC}
    ["The setting hw-offload"]=${values[3]:-false}
    ["The default gateway"]=${next_hop}
  )
  # Other programs add their own bridge mappings.
  [[ ",${values[9]}" =~ ,(physnet:[^,]*) ]] && values[9]=${BASH_REMATCH[1]} || values[9]=""
  WRITTEN=(
    ["The chassis ID"]=${values[4]:-none}
    ["The hostname in Open vSwitch"]=${values[5]:-none}
    ["The address of the southbound database"]=${values[6]:-none}
    ["The tunnel type"]=${values[7]:-none}
    ["The tunnel address"]=${values[8]:-none}
    ["The bridge mapping"]=${values[9]:-none}
    ["The VLAN tag of the host's port"]=${values[10]/\[\]/none}
  )
}

# Set CHANGE if the fact $1 had another value than $2. An empty value is unknown.
compare() {
  [[ -n "$2" ]] || return 0
  : "${EARLIER[$1]:=$2}"
  if [[ "${EARLIER[$1]}" != "$2" ]]; then CHANGE="$1 has changed from ${EARLIER[$1]} to $2."; fi
}

# Set CHANGE if a port of a pod, or a management port, has stopped working although its representor exists.
check_plugged_ports() {
  local output line name number index mtu port other
  local -A opened=() indexes=() mtus=() is_up=()
  output=$(vsctl --format=csv --data=bare --no-headings --columns=name,ofport \
    find Interface 'external_ids:iface-id!=""') || return
  while IFS=, read -r name number; do
    if [[ -n "${name}" ]]; then opened[${name}]=${number:-0}; fi
  done <<<"${output}"
  output=$(ip -o link show) || return
  while read -r line; do
    [[ "${line}" =~ ^([0-9]+):\ ([^:@]+)[^\<]*\<([^\>]*)\>\ mtu\ ([0-9]+) ]] || continue
    name=${BASH_REMATCH[2]}
    indexes[${name}]=${BASH_REMATCH[1]} mtus[${name}]=${BASH_REMATCH[4]}
    if [[ ",${BASH_REMATCH[3]}," == *,UP,* ]]; then is_up[${name}]=yes; fi
  done <<<"${output}"

  for name in "${!opened[@]}" "${!PLUGGED[@]}"; do
    read -r index mtu port <<<"${PLUGGED[${name}]:-}"
    if ((${opened[${name}]:-0} > 0)) && [[ -n "${is_up[${name}]:-}" && "${mtus[${name}]}" -ge "${mtu:-0}" ]]; then
      [[ -n "${port}" ]] || read -r port 2>/dev/null <"${SYS_NET}/${name}/phys_port_name"
      PLUGGED[${name}]="${indexes[${name}]} ${mtu:-${mtus[${name}]}} ${port}"
    elif [[ -z "${index}" ]]; then
      continue # ovnkube is still plugging it in
    elif [[ -z "${indexes[${name}]:-}" ]]; then
      # After a reboot of the host, a management port returns under its original name. While it is gone, the host is
      # down, and a restart would not help.
      if other=$(find_port "^${port}\$" "${!indexes[@]}"); then CHANGE="${name} now has the name ${other}."; fi
    elif [[ "${indexes[${name}]}" != "${index}" ]]; then
      CHANGE="The driver has recreated ${name}."
    elif [[ -n "${opened[${name}]:-}" ]]; then
      CHANGE="${name} is down, has a smaller MTU than ${mtu}, or can't be opened."
    elif [[ -n "${is_up[${name}]:-}" ]]; then
      CHANGE="${name} has been removed from br-int."
    else
      # ovnkube sets the port of a deleted pod down (pkg/node/base_node_network_controller_dpu.go, delRepPort).
      unset "PLUGGED[${name}]"
    fi
  done
}

# The host and OVN's router share a MAC address, so ovnkube pins it to a port for plain switching. OVN-Kubernetes 1.1 to
# 1.3 choose the bridge's own port, and no ARP reply then reaches the host (pkg/node/gateway.go, fixed by 7fd7daf49).
# Move that entry to the host's port. Also restore it, since Open vSwitch forgets it with the port and at a restart.
pin_host_mac() {
  local table own port vlan mac age is_pinned=""
  table=$(ovs-appctl --timeout=4 fdb/show "${BRIDGE}" 2>/dev/null) || return 0
  own=$(vsctl get Interface "${BRIDGE}" mac_in_use) || return 0
  while read -r port vlan mac age; do
    [[ "${age}" == static && "${own}" != *"${mac}"* && "${mac}" == "${HOST_MAC:-${mac}}" ]] || continue
    if [[ "${port}" == LOCAL ]]; then
      HOST_ENTRY=("${vlan}" "${mac}") is_pinned=""
      break
    elif [[ "${port}" == "${HOST_NUMBER}" ]]; then
      HOST_ENTRY=("${vlan}" "${mac}") is_pinned=yes
    fi
  done <<<"${table}"
  if ((${#HOST_ENTRY[@]})) && [[ -z "${is_pinned}" ]]; then
    log "Pinning the host's MAC address ${HOST_ENTRY[1]} to ${HOST_PORT}."
    ovs-appctl --timeout=4 fdb/add "${BRIDGE}" "${HOST_PORT}" "${HOST_ENTRY[@]}" >/dev/null || true
  fi
}

has_gateway_vlan() {
  [[ -n "${GATEWAY_VLANID}$(gateway_setting vlan-id)" ]]
}

# northd keeps the localnet port's tag when ovnkube withdraws the request for it. Call this after ovnkube's start,
# during which it still follows the Node's earlier annotation. With central OVN, the port is in the tenant's database.
remove_stale_localnet_tag() {
  if [[ "${OVN_TOPOLOGY}" != interconnect ]] || has_gateway_vlan; then return; fi
  ovn-nbctl --timeout=4 --if-exists clear Logical_Switch_Port "${BRIDGE}_${TENANT_K8S_NODE}" tag tag_request || true
}

# Wait for the host's port, and record what ovnkube is about to read. ovnkube would exit without that port, and the
# kubelet would then delay its next start by up to five minutes. The argument is the gateway interface, if known.
prepare_switch() {
  local turns=0 fact netdevs=("${SYS_NET}"/*)
  # Without a card there is nothing to wait for, and ovnkube's own error is clearer.
  find_port '^p[0-9]+$' "${netdevs[@]##*/}" >/dev/null || return 0
  GATEWAY=${1:-$(gateway_setting interface)}
  until read_switch; do
    if ((turns++ % 150 == 0)); then log "Waiting for the host's port on ${GATEWAY}. See \`dpu-agent status\`."; fi
    sleep "${RETRY_SECONDS}"
  done
  for fact in "${!READ[@]}"; do compare "${fact}" "${READ[${fact}]}"; done
  # ovnkube sets the tag of a gateway VLAN, but never removes one.
  has_gateway_vlan || vsctl --no-wait clear Port "${HOST_PORT}" tag || true
  log "ovnkube is starting." >"${NOT_READY}"
  # shellcheck disable=SC2034 # used by lib.sh
  NEEDS_RESTART=switch_has_changed
}

# Succeed if ovnkube has to restart. That takes two checks in a row, because it makes its own changes in several steps.
switch_has_changed() {
  local fact suspected=${SUSPECTED}
  CHANGE="" SUSPECTED=""
  if [[ -z "${HAS_STARTED}" ]] && bash "${HERE}/probe.sh" ovnkube-alive &>/dev/null; then
    HAS_STARTED=yes
    remove_stale_localnet_tag
  fi
  if ! read_switch || ! check_plugged_ports; then
    log "The host's port on ${BRIDGE} does not work, or can't be read. See \`dpu-agent status\`." >"${NOT_READY}"
    return 1
  fi
  pin_host_mac
  for fact in "${!READ[@]}"; do compare "${fact}" "${READ[${fact}]}"; done
  if [[ -n "${HAS_STARTED}" ]]; then
    for fact in "${!WRITTEN[@]}"; do compare "${fact}" "${WRITTEN[${fact}]}"; done
  fi
  if [[ -z "${CHANGE}" ]]; then
    if [[ -n "${HAS_STARTED}" ]]; then rm -f "${NOT_READY}"; fi
    return 1
  fi
  SUSPECTED=yes
  [[ -n "${suspected}" ]] || return 1
  log "${CHANGE}" >"${NOT_READY}"
  has_virtual_functions || return 1
  log "${CHANGE} Restarting the container, because ovnkube handles that only at its start."
}

# ovnkube can't start without the representor of its management port, which is gone while the host is down.
has_virtual_functions() {
  local netdevs=("${SYS_NET}"/*)
  find_port 'pf[0-9]+vf[0-9]+$' "${netdevs[@]##*/}" >/dev/null
}
