#!/bin/bash
# ovnkube in DPU mode for the tenant's node. The arguments that are the same on every DPU come as this script's own;
# cluster-wide settings are in the mounted ovnkube.conf.
set -euo pipefail
USES=(TENANT_K8S_NODE NODE_IP OVN_KUBE_LOG_LEVEL MGMT_IFNAME GATEWAY_NEXTHOP GATEWAY_VLANID GATEWAY_ROUTER_SUBNET
  HOST_NEXTHOP HOST_SUBNET CHASSIS_ID TUNNEL_ADDRESS_MISSING)
KUBECONFIG_FILE=${KUBECONFIG_FILE:-/tenant-kubeconfig/config}
BOOTSTRAP_DIR=${BOOTSTRAP_DIR:-/tenant-bootstrap}
BOOTSTRAP_FILE=${BOOTSTRAP_FILE:-/tmp/bootstrap.kubeconfig}
# On the host, so that a restart of the pod needs no new certificate.
CERT_DIR=${CERT_DIR:-/etc/ovn/ovnkube-node-certs}
# kubeconfig: the pods' own. bootstrap: to get a certificate of the tenant node's name, where the tenant has node identity.
OVN_IDENTITY=${OVN_IDENTITY:-kubeconfig}
# ovnkube reads these at its start only. Token and key beside the bootstrap kubeconfig it reads again by itself.
case "${OVN_IDENTITY}" in
bootstrap) WATCHED_FILES=("${BOOTSTRAP_DIR}/kubeconfig" "${BOOTSTRAP_DIR}/server" "${BOOTSTRAP_DIR}/ca.crt") ;;
*) WATCHED_FILES=("${KUBECONFIG_FILE}") ;;
esac
HERE=$(dirname "${BASH_SOURCE[0]}")
# shellcheck source=lib.sh
source "${HERE}/lib.sh"
# shellcheck source=chassis.sh
source "${HERE}/chassis.sh"
# shellcheck source=take-back.sh
source "${HERE}/take-back.sh"
SYS_NET=${SYS_NET:-/sys/class/net}

# Whether this ovnkube knows a flag. Its --help does not list them all, but with --version it reads them and ends.
accepts() {
  ovnkube "--$1" --version >/dev/null 2>&1
}

# Keep geneve out of connection tracking: each packet of a tunnel would be one entry more. Idempotent.
no_conntrack() {
  local tool chain
  if [[ "${NOTRACK_TOOL}" == nft ]]; then
    nft -f - <<END
add table inet ovn_notrack
flush table inet ovn_notrack
add chain inet ovn_notrack prerouting { type filter hook prerouting priority raw; policy accept; }
add chain inet ovn_notrack output { type filter hook output priority raw; policy accept; }
add rule inet ovn_notrack prerouting udp dport ${ENCAP_PORT} notrack
add rule inet ovn_notrack output udp dport ${ENCAP_PORT} notrack
END
    return
  fi
  for tool in iptables ip6tables; do
    for chain in PREROUTING OUTPUT; do
      rule=("${chain}" -p udp --dport "${ENCAP_PORT}" -j NOTRACK)
      "${tool}" -t raw -C "${rule[@]}" 2>/dev/null || "${tool}" -t raw -A "${rule[@]}"
    done
  done
}

# The address that other nodes send tunnels to; it must be this DPU's own. What the administrator set for this DPU wins,
# then what OVS was provisioned with (if this machine still has it), then the kubelet's address of this node. ovnkube writes
# into OVS what it is told here, so an administrator's word is marked: taken back, it must not stay as if provisioned.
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

# A certificate that was made for another tenant node, or by another tenant, must not be shown to this one.
own_certificates() {
  local owner
  owner="${DPU_OWNER} ${TENANT_K8S_NODE} $(cat "${BOOTSTRAP_DIR}/server" "${BOOTSTRAP_DIR}/ca.crt" | cksum)"
  if [[ -r "${CERT_DIR}/.owner" && "$(<"${CERT_DIR}/.owner")" == "${owner}" ]]; then return; fi
  if [[ -e "${CERT_DIR}" ]]; then
    say "The certificates in ${CERT_DIR} are not of ${TENANT_K8S_NODE} in this tenant: they are removed."
  fi
  rm -rf "${CERT_DIR}"
  mkdir -m 0700 "${CERT_DIR}"
  printf '%s\n' "${owner}" >"${CERT_DIR}/.owner"
}

# The bootstrap kubeconfig of this DPU: it acts as the kubelet of the tenant's node, and nobody but root may read it.
write_bootstrap_kubeconfig() {
  local text
  text=$(<"${BOOTSTRAP_DIR}/kubeconfig")
  rm -f "${BOOTSTRAP_FILE}"
  (umask 077 && printf '%s\n' "${text//@TENANT_K8S_NODE@/"${TENANT_K8S_NODE}"}" >"${BOOTSTRAP_FILE}")
}

# How ovnkube reaches the tenant's API server, and as whom: sets `program` to how it is run and `identity` to the arguments.
prove_identity() {
  local flag
  program=(ovnkube)
  if [[ "${OVN_IDENTITY}" != bootstrap ]]; then
    identity=(--k8s-kubeconfig="${KUBECONFIG_FILE}")
    return
  fi
  # Not --k8s-kubeconfig beside them: it would win, and the tenant's webhook would refuse what it writes.
  identity=(
    --bootstrap-kubeconfig="${BOOTSTRAP_FILE}"
    --cert-dir="${CERT_DIR}"
    --cert-duration=24h
    --k8s-apiserver="$(<"${BOOTSTRAP_DIR}/server")"
    --k8s-cacert="${BOOTSTRAP_DIR}/ca.crt"
  )
  for flag in "${identity[@]}"; do
    if ! accepts "${flag#--}"; then
      say "This ovnkube does not know ${flag%%=*}, so that it can't join a tenant with node identity." \
        "See the condition TenantObjectsSynced of the OVNKubeConfig."
      exit 1
    fi
  done
  own_certificates
  write_bootstrap_kubeconfig
  # Before K8S_NODE_DPU came (4.18), ovnkube took the name in its certificate from K8S_NODE. To our own scripts that is
  # the DPU's, so ovnkube alone gets to see the tenant's.
  program=(env "K8S_NODE=${TENANT_K8S_NODE}" "K8S_NODE_DPU=${TENANT_K8S_NODE}" ovnkube)
}

kubelet_ip=${NODE_IP}
await_tenant_node clean_up_after_take_back
if [[ -e "${WAITING}" ]]; then
  # The startup probe has run out while waiting; only a new container gets its time.
  rm -f "${WAITING}"
  say "The tenant's node is ${TENANT_K8S_NODE} now: starting anew."
  exit 0
fi

prove_identity
no_conntrack
# ovnkube of 4.18 to 4.21 matches a port's requested chassis by this name and, in DPU mode, does not set it itself.
ovs-vsctl --timeout=15 --no-wait set Open_vSwitch . "external_ids:hostname=${TENANT_K8S_NODE}"

# The mode is in ovnkube.conf too. Were that file unreadable, a full ovnkube would take over the DPU's own CNI.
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
  # Gone from upstream in 2026; without it the older ones would not join the zone.
  if accepts "zone=${TENANT_K8S_NODE}"; then args+=(--zone "${TENANT_K8S_NODE}"); fi
  ;;
single-zone)
  if accepts zone=global; then args+=(--zone global); fi
  ;;
central)
  # Required up to 4.13 and refused later: there the host says it in an annotation.
  args+=(--ovnkube-node-mgmt-port-netdev "${MGMT_IFNAME:-c1pf0vf0}")
  ;;
esac
# ovnkube does not read these external IDs itself. The bridge is in ovnkube.conf; an argument overrides that.
gateway_interface=$(external_id ovn-gw-interface)
if [[ -n "${gateway_interface}" && -e "${SYS_NET}/${gateway_interface}" ]]; then
  args+=(--gateway-interface "${gateway_interface}")
fi
GATEWAY_NEXTHOP=${GATEWAY_NEXTHOP:-$(external_id ovn-gw-nexthop)}
GATEWAY_VLANID=${GATEWAY_VLANID:-$(external_id ovn-gw-vlanid)}
GATEWAY_ROUTER_SUBNET=${GATEWAY_ROUTER_SUBNET:-$(external_id ovn-gw-router-subnet)}
# Where the host is in another subnet than this DPU, the operator has found the host's.
if [[ -z "${GATEWAY_NEXTHOP}${GATEWAY_ROUTER_SUBNET}" ]]; then
  GATEWAY_NEXTHOP=${HOST_NEXTHOP:-}
  GATEWAY_ROUTER_SUBNET=${HOST_SUBNET:-}
fi
if [[ -n "${GATEWAY_NEXTHOP}" ]]; then args+=(--gateway-nexthop "${GATEWAY_NEXTHOP}"); fi
if [[ -n "${GATEWAY_VLANID}" ]]; then args+=(--gateway-vlanid "${GATEWAY_VLANID}"); fi
if [[ -n "${GATEWAY_ROUTER_SUBNET}" ]]; then args+=(--gateway-router-subnet "${GATEWAY_ROUTER_SUBNET}"); fi
# ovnkube ends where it is told of a bridge that is not there.
if [[ -d "${SYS_NET}/br-ex1" ]]; then args+=(--exgw-interface br-ex1); fi

# ovnkube of the first central releases answers on no such port; the probes then ask for other signs.
if accepts healthz-bind-address=0.0.0.0:10256; then rm -f "${NO_HEALTHZ}"; else touch "${NO_HEALTHZ}"; fi

say "Starting ovnkube for the tenant's node ${TENANT_K8S_NODE}."
supervise "${program[@]}" "${args[@]}" "$@"
