#!/bin/bash
# Sourced after lib.sh and chassis.sh: cleans up after a host that runs its own ovnkube again.
#
# ovnkube leaves its flows in the external bridge when it exits (ovn-kubernetes, pkg/node/openflow_manager.go). They
# keep pods connected during a restart, but after a take-back they send the host's NodePort traffic into the stopped
# zone. The cleanup follows cleanupSharedGateway in pkg/node/gateway_shared_intf.go.

# ovnkube v1.1 pins the host's MAC address to the bridge's own port (pkg/util/ovs.go, SetStaticFDBEntry). With plain
# switching, that entry would send all of the host's traffic to the DPU.
delete_static_mac_entries() {
  local table vlan mac age
  table=$(ovs-appctl --timeout=15 fdb/show "$1") || return
  while read -r _ vlan mac age; do
    if [[ "${age}" == static ]]; then ovs-appctl --timeout=15 fdb/del "$1" "${vlan}" "${mac}" || return; fi
  done <<<"${table}"
}

# Replace ovnkube's flows with plain switching, and disconnect its bridges from br-int.
reset_gateway_bridges() {
  local mapping port kept="" commands=() mappings ports
  IFS=, read -ra mappings <<<"$(external_id ovn-bridge-mappings)"
  for mapping in "${mappings[@]}"; do
    # The names are PhysicalNetworkName and PhysicalNetworkExGwName in pkg/types/const.go.
    if [[ "${mapping}" != physnet:* && "${mapping}" != exgwphysnet:* ]]; then
      kept+="${kept:+,}${mapping}"
    elif ovs-vsctl --timeout=15 br-exists "${mapping#*:}"; then
      log "Tenant node ${HOST_WITH_OWN_NETWORK} has its own network: resetting ${mapping#*:} to plain switching."
      delete_static_mac_entries "${mapping#*:}" || return
      # A bundle is atomic. An empty table would cut off both the host and the DPU.
      ovs-ofctl --timeout=15 -O OpenFlow13 --bundle replace-flows "${mapping#*:}" - \
        <<<"table=0,priority=0,actions=NORMAL" || return
    fi
  done
  [[ "${kept}" != "$(external_id ovn-bridge-mappings)" ]] || return 0
  ports=$(ovs-vsctl --timeout=15 --bare --columns=name find Port 'external_ids:ovn-localnet-port!=_') || return
  for port in ${ports}; do commands+=(-- --if-exists del-port "${port}"); done
  # One transaction, because ovn-controller recreates the patch ports while the mapping exists. It comes last, so that
  # an interrupted cleanup is repeated.
  ovs-vsctl --timeout=15 set Open_vSwitch . "external_ids:ovn-bridge-mappings=\"${kept}\"" "${commands[@]}"
}

# Clean up if the operator reports that the node which this DPU last served has its own network. A missing variable is
# no such report: the ConfigMap may have been deleted while the host's pods still depend on the flows. Idempotent.
clean_up_after_take_back() {
  local ports
  [[ -n "${HOST_WITH_OWN_NETWORK:-}" ]] || return 0
  # ovnkube.sh sets the hostname. It differs if the DPU was mapped to an ordinary node by mistake.
  [[ "$(external_id hostname)" == "${HOST_WITH_OWN_NETWORK}" ]] || return 0
  # A patch port with the DPU's own node name belongs to the ovnkube of the infra cluster.
  ports=$(ovs-vsctl --timeout=15 --bare --columns=name find Interface type=patch) || return 0
  [[ "${ports}" != *"_${K8S_NODE}-to-br-int"* ]] || return 0
  { reset_gateway_bridges && restore_chassis_id; } || log "The cleanup of Open vSwitch failed and will be retried."
}
