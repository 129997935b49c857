#!/bin/bash
# ovn-controller: translates this node's part of the southbound database into OpenFlow.
set -euo pipefail
USES=(OVN_LOG_LEVEL)
if [[ "${OVN_TOPOLOGY}" == interconnect ]]; then USES+=(CHASSIS_ID TENANT_K8S_NODE); fi
HERE=$(dirname "${BASH_SOURCE[0]}")
# shellcheck source=lib.sh
source "${HERE}/lib.sh"
# shellcheck source=chassis.sh
source "${HERE}/chassis.sh"
load_variables

options=()
if [[ "${OVN_TOPOLOGY}" != interconnect ]]; then
  options=(-p /ovn-cert/tls.key -c /ovn-cert/tls.crt -C /ovn-ca/ca-bundle.crt)
else
  read_chassis_ids
  if [[ -n "${WANTED_ID}" ]]; then
    # As an argument, because ovs-ctl resets system-id whenever it starts ovsdb-server (utilities/ovs-ctl.in).
    options=(-n "${WANTED_ID}")
    release_tunnel_ports "${WANTED_ID}"
    # If the database is not running yet, its postStart hook does this.
    delete_stale_chassis "${WANTED_ID}" 2>/dev/null || true
  fi
fi
log "Starting ovn-controller."
supervise ovn-controller unix:/var/run/openvswitch/db.sock \
  -vfile:off \
  --no-chdir \
  --pidfile="${RUN_OVN}/ovn-controller.pid" \
  --syslog-method="${ACL_LOG_DESTINATION}" \
  --log-file=/var/log/ovn/acl-audit-log.log \
  -vFACILITY:"${ACL_LOG_FACILITY}" \
  "${options[@]}" \
  -vconsole:"${OVN_LOG_LEVEL}" \
  -vconsole:acl_log:off \
  -v"${LOG_PATTERN}" \
  -vsyslog:acl_log:info \
  -vfile:acl_log:info
