#!/bin/bash
# Sourced after lib.sh: the chassis ID of a DPU that serves a node of an interconnect tenant.
#
# Every worker has the annotation k8s.ovn.org/node-chassis-id from its own ovnkube. The node identity webhook rejects a
# change (ovn-kubernetes, pkg/ovnwebhook/nodeadmission.go), and before 4.23 other nodes may not follow one
# (pkg/ovn/zone_interconnect/zone_ic_handler.go). So the DPU adopts the Node's ID, which the operator passes as
# CHASSIS_ID, and other nodes only see a new tunnel address.
#
# While an ID is adopted, these external IDs of Open vSwitch record it:
#   dpu-own-system-id      the ID that the DPU was provisioned with
#   dpu-adopted-system-id  the adopted ID; ovs-ctl resets system-id itself whenever it starts ovsdb-server
#   dpu-adopted-for        the tenant node that the adopted ID belongs to

# Set OWN_ID to the DPU's own ID, and WANTED_ID to the ID that it must use now.
read_chassis_ids() {
  local output ids
  # One transaction, because another container may be writing them.
  output=$(ovs-vsctl --timeout=15 --retry --if-exists get Open_vSwitch . external_ids:system-id \
    external_ids:dpu-own-system-id external_ids:dpu-adopted-system-id external_ids:dpu-adopted-for) || return
  mapfile -t ids <<<"${output//\"/}"
  local current=${ids[0]} saved=${ids[1]:-} adopted=${ids[2]:-} adopted_for=${ids[3]:-}
  OWN_ID=${current}
  if [[ -n "${saved}" && "${current}" == "${adopted}" ]]; then OWN_ID=${saved}; fi
  if [[ -n "${CHASSIS_ID:-}" ]]; then
    WANTED_ID=${CHASSIS_ID}
  elif [[ -n "${adopted}" && "${adopted_for}" == "${TENANT_K8S_NODE:-${adopted_for}}" ]]; then
    WANTED_ID=${adopted}
  else
    # Two nodes must never share an ID, so an adopted ID is not carried over to another node.
    WANTED_ID=${OWN_ID}
  fi
}

# Set system-id, which ovnkube writes to the Node (pkg/util/util.go, GetNodeChassisID).
adopt_chassis_id() {
  read_chassis_ids
  if [[ "${WANTED_ID}" == "${OWN_ID}" ]]; then
    restore_chassis_id
    return
  fi
  log "Using chassis ID ${WANTED_ID} of tenant node ${TENANT_K8S_NODE}. The DPU's own ID is ${OWN_ID}."
  ovs-vsctl --timeout=15 --no-wait set Open_vSwitch . \
    "external_ids:system-id=\"${WANTED_ID}\"" \
    "external_ids:dpu-own-system-id=\"${OWN_ID}\"" \
    "external_ids:dpu-adopted-system-id=\"${WANTED_ID}\"" \
    "external_ids:dpu-adopted-for=\"${TENANT_K8S_NODE}\""
}

# Go back to the DPU's own ID. Does nothing if none is adopted.
restore_chassis_id() {
  [[ -n "$(external_id dpu-adopted-system-id)" ]] || return 0
  read_chassis_ids || return
  log "Restoring the DPU's own chassis ID ${OWN_ID}."
  ovs-vsctl --timeout=15 --no-wait set Open_vSwitch . "external_ids:system-id=\"${OWN_ID}\"" \
    -- remove Open_vSwitch . external_ids dpu-own-system-id dpu-adopted-system-id dpu-adopted-for
}

# ovn-controller gives each ID that it has seen on a machine an index, and manages only the tunnel ports with its own
# index (OVN, controller/chassis.c and encaps.c). The ports of an earlier ID would stay and block the new tunnels to the
# same addresses. Without the earlier entries, the ID $1 gets the first index and takes these ports over.
release_tunnel_ports() {
  local entry
  for entry in $(ovs-vsctl --timeout=15 --bare --columns=other_config list Open_vSwitch); do
    if [[ "${entry}" == ovn-chassis-idx-* && "${entry%%=*}" != "ovn-chassis-idx-$1" ]]; then
      ovs-vsctl --timeout=15 --no-wait remove Open_vSwitch . other_config "${entry%%=*}"
    fi
  done
}

# Delete every local chassis except $1 from the southbound database. A tunnel address is unique there (OVN,
# ovn-sb.ovsschema, table Encap), so a chassis with an earlier ID would keep ovn-controller from registering.
delete_stale_chassis() {
  local names name
  names=$(ovn-sbctl -t 5 --bare --columns=name find Chassis 'other_config:is-remote{!=}true') || return
  for name in ${names}; do
    if [[ "${name}" != "$1" ]]; then
      log "Deleting the stale chassis ${name} from the southbound database."
      ovn-sbctl -t 5 --if-exists chassis-del "${name}" || return
    fi
  done
}
