#!/bin/bash
# Runs ovnkube in DPU mode for the tenant node. This script's arguments are those that all DPUs share. Cluster-wide
# settings are in the mounted ovnkube.conf.
set -euo pipefail
USES=(TENANT_K8S_NODE NODE_IP OVN_KUBE_LOG_LEVEL MGMT_IFNAME GATEWAY_NEXTHOP GATEWAY_VLANID GATEWAY_ROUTER_SUBNET
  HOST_NEXTHOP HOST_SUBNET CHASSIS_ID TUNNEL_ADDRESS_MISSING)
KUBECONFIG_FILE=${KUBECONFIG_FILE:-/tenant-kubeconfig/config}
BOOTSTRAP_DIR=${BOOTSTRAP_DIR:-/tenant-bootstrap}
BOOTSTRAP_FILE=${BOOTSTRAP_FILE:-/tmp/bootstrap.kubeconfig}
# On the host, so that a restart of the pod needs no new certificate.
CERT_DIR=${CERT_DIR:-/etc/ovn/ovnkube-node-certs}
# kubeconfig: use the pods' kubeconfig. bootstrap: request a certificate for the tenant node (node identity).
OVN_IDENTITY=${OVN_IDENTITY:-kubeconfig}
HERE=$(dirname "${BASH_SOURCE[0]}")
# shellcheck source=lib.sh
source "${HERE}/lib.sh"
# shellcheck source=chassis.sh
source "${HERE}/chassis.sh"
# shellcheck source=take-back.sh
source "${HERE}/take-back.sh"
# shellcheck source=switch.sh
source "${HERE}/switch.sh"
# shellcheck source=certificate.sh
source "${HERE}/certificate.sh"
# shellcheck source=tenant-access.sh
source "${HERE}/tenant-access.sh"

# Check whether this ovnkube accepts a flag. --help does not list all of them, but --version parses them and exits.
accepts() {
  ovnkube "--$1" --version >/dev/null 2>&1
}

notrack_by_nft() {
  nft -f - <<END
add table inet ovn_notrack
flush table inet ovn_notrack
add chain inet ovn_notrack prerouting { type filter hook prerouting priority raw; policy accept; }
add chain inet ovn_notrack output { type filter hook output priority raw; policy accept; }
add rule inet ovn_notrack prerouting udp dport ${ENCAP_PORT} notrack
add rule inet ovn_notrack output udp dport ${ENCAP_PORT} notrack
END
}

notrack_by_iptables() {
  local tool chain rule
  for tool in iptables ip6tables; do
    for chain in PREROUTING OUTPUT; do
      rule=("${chain}" -p udp --dport "${ENCAP_PORT}" -j NOTRACK)
      "${tool}" -t raw -C "${rule[@]}" 2>/dev/null || "${tool}" -t raw -A "${rule[@]}" || return
    done
  done
}

# Exempt Geneve from connection tracking, which would otherwise add entries for tunnel packets. Idempotent.
# The tenant's release selects the tool, but the kernel is infra's, and may have no modules for iptables.
no_conntrack() {
  if [[ "${NOTRACK_TOOL}" == iptables ]]; then
    if notrack_by_iptables; then return; fi
    log "iptables can't exempt Geneve from connection tracking on this DPU. Using nftables."
  fi
  if ! notrack_by_nft; then
    log "nftables can't exempt Geneve from connection tracking. Check that the DPU's kernel has nf_tables and nft_ct."
    exit 1
  fi
}

# Print this DPU's tunnel endpoint address: the administrator's setting, else the address that OVS was provisioned with
# (if this machine still has it), else the kubelet's node address. ovnkube writes the result into OVS, so an
# administrator's setting is marked there. Otherwise it would look provisioned after its removal.
encap_ip() {
  local address
  if [[ "${NODE_IP}" != "${kubelet_ip}" ]]; then
    ovs-vsctl --timeout=15 --no-wait set Open_vSwitch . "external_ids:dpu-encap-override=${NODE_IP}"
  else
    address=$(external_id ovn-encap-ip)
    if [[ -n "${address}" && "${address}" != "$(external_id dpu-encap-override)" ]] &&
      [[ -n "$(ip -o addr show to "${address}" 2>/dev/null)" ]]; then
      printf '%s' "${address}"
      return
    fi
  fi
  printf '%s' "${NODE_IP}"
}

# Write this DPU's bootstrap kubeconfig. With a token, it impersonates the tenant node's kubelet.
write_bootstrap_kubeconfig() {
  local text
  if has_token; then text=$(<"${BOOTSTRAP_DIR}/kubeconfig"); else text=$(<"${BOOTSTRAP_DIR}/anonymous"); fi
  rm -f "${BOOTSTRAP_FILE}"
  (umask 077 && printf '%s\n' "${text//@TENANT_K8S_NODE@/"${TENANT_K8S_NODE}"}" >"${BOOTSTRAP_FILE}")
}

# Choose how ovnkube authenticates to the tenant. Sets `program` to its command and `identity` to the arguments.
prove_identity() {
  local flag
  program=(ovnkube)
  if [[ "${OVN_IDENTITY}" != bootstrap ]]; then
    identity=(--k8s-kubeconfig="${KUBECONFIG_FILE}")
    return
  fi
  # Do not add --k8s-kubeconfig: it would take precedence, and the tenant's webhook would reject ovnkube's writes.
  identity=(
    --bootstrap-kubeconfig="${BOOTSTRAP_FILE}"
    --cert-dir="${CERT_DIR}"
    --cert-duration=@LIFETIME_HOURS@h
    --k8s-apiserver="$(<"${BOOTSTRAP_DIR}/server")"
    --k8s-cacert="${BOOTSTRAP_DIR}/ca.crt"
  )
  for flag in "${identity[@]}"; do
    if ! accepts "${flag#--}"; then
      log "This ovnkube does not know ${flag%%=*}, so it can't join a tenant with node identity." \
        "See the condition TenantObjectsSynced of the OVNKubeConfig."
      exit 1
    fi
  done
  own_certificates
  await_certificate
  write_bootstrap_kubeconfig
  # Before K8S_NODE_DPU (4.18), ovnkube took the name in its certificate from K8S_NODE. Our scripts need the DPU's name
  # in that variable, so only ovnkube gets the tenant node's name.
  program=(env "K8S_NODE=${TENANT_K8S_NODE}" "K8S_NODE_DPU=${TENANT_K8S_NODE}" ovnkube)
}

# A wait has used up the startup probe's time, and only a new container gets it back. The argument is what has ended it.
restart_after_wait() {
  [[ -e "${WAITING}" ]] || return 0
  rm -f "${WAITING}"
  log "$1 Restarting the container."
  exit 0
}

# shellcheck disable=SC2329 # called by supervise
needs_restart() {
  has_watcher_exited || is_cut_off
}

kubelet_ip=${NODE_IP}
await_tenant_node clean_up_after_take_back
restart_after_wait "This DPU is now mapped to tenant node ${TENANT_K8S_NODE}."

remember_access
prove_identity
no_conntrack
# ovnkube of 4.18 to 4.21 matches a port's requested chassis by this name and, in DPU mode, does not set it itself.
ovs-vsctl --timeout=15 --no-wait set Open_vSwitch . "external_ids:hostname=${TENANT_K8S_NODE}"

# ovnkube.conf has the mode too. But if that file were unreadable, a full ovnkube would take over the DPU's own CNI.
args=(
  --init-node "${TENANT_K8S_NODE}"
  --ovnkube-node-mode dpu
  --config-file=/run/ovnkube-config/ovnkube.conf
  "${identity[@]}"
  --encap-ip "$(encap_ip)"
  --loglevel "${OVN_KUBE_LOG_LEVEL}"
)
case "${OVN_TOPOLOGY}" in
interconnect)
  adopt_chassis_id
  args+=(--init-ovnkube-controller "${TENANT_K8S_NODE}")
  # Upstream removed this flag in 2026. Older releases do not join the zone without it.
  if accepts "zone=${TENANT_K8S_NODE}"; then args+=(--zone "${TENANT_K8S_NODE}"); fi
  ;;
single-zone)
  if accepts zone=global; then args+=(--zone global); fi
  ;;
central)
  # Required up to 4.13. Later releases reject it, and read it from an annotation of the host.
  args+=(--ovnkube-node-mgmt-port-netdev "${MGMT_IFNAME:-c1pf0vf0}")
  ;;
esac
# ovnkube does not read these external IDs itself. The bridge is in ovnkube.conf; an argument overrides that.
gateway_interface=$(external_id ovn-gw-interface)
if [[ -n "${gateway_interface}" && -e "${SYS_NET}/${gateway_interface}" ]]; then
  args+=(--gateway-interface "${gateway_interface}")
else
  gateway_interface=""
fi
GATEWAY_NEXTHOP=${GATEWAY_NEXTHOP:-$(external_id ovn-gw-nexthop)}
GATEWAY_VLANID=${GATEWAY_VLANID:-$(external_id ovn-gw-vlanid)}
GATEWAY_ROUTER_SUBNET=${GATEWAY_ROUTER_SUBNET:-$(external_id ovn-gw-router-subnet)}
# If the host is in another subnet than this DPU, the operator provides the host's subnet.
if [[ -z "${GATEWAY_NEXTHOP}${GATEWAY_ROUTER_SUBNET}" ]]; then
  GATEWAY_NEXTHOP=${HOST_NEXTHOP:-}
  GATEWAY_ROUTER_SUBNET=${HOST_SUBNET:-}
fi
if [[ -n "${GATEWAY_NEXTHOP}" ]]; then args+=(--gateway-nexthop "${GATEWAY_NEXTHOP}"); fi
if [[ -n "${GATEWAY_VLANID}" ]]; then args+=(--gateway-vlanid "${GATEWAY_VLANID}"); fi
if [[ -n "${GATEWAY_ROUTER_SUBNET}" ]]; then args+=(--gateway-router-subnet "${GATEWAY_ROUTER_SUBNET}"); fi
# ovnkube exits if it is given a bridge that does not exist.
if [[ -d "${SYS_NET}/br-ex1" ]]; then args+=(--exgw-interface br-ex1); fi

# An argument, because it overrides the tenant's ovnkube.conf and belongs to this pod, like the probes' port. The first
# central releases of ovnkube have no such port. The probes then use other checks.
healthz="healthz-bind-address=127.0.0.1:${HEALTHZ_PORT}"
if accepts "${healthz}"; then
  args+=("--${healthz}")
  rm -f "${NO_HEALTHZ}"
else
  touch "${NO_HEALTHZ}"
fi

prepare_switch "${gateway_interface}"
NEEDS_RESTART=needs_restart
log "Starting ovnkube for the tenant's node ${TENANT_K8S_NODE}."
supervise "${program[@]}" "${args[@]}" "$@"
