#!/bin/bash
# The postStart hook of the northbound database. It names the zone after the tenant node, never after the DPU.
set -euo pipefail
HERE=$(dirname "${BASH_SOURCE[0]}")
# shellcheck source=lib.sh
source "${HERE}/lib.sh"
SOCKET=${RUN_OVN}/ovnnb_db.sock

hook_begins
retry 60 ovn-nbctl -t 5 --inactivity-probe=60000 set-connection "punix:${SOCKET}"
# The cluster-network-operator's values: northd's probe interval, and a delay between its runs that saves CPU time.
retry 20 ovn-nbctl -t 5 set nb_global . \
  "name=\"${TENANT_K8S_NODE}\"" \
  "options:name=\"${TENANT_K8S_NODE}\"" \
  options:northd_probe_interval=10000 \
  options:northd-backoff-interval-ms=300 \
  "options:use_ct_inv_match=${DROP_INVALID}" \
  ipsec=false \
  options:ipsec_encapsulation=false
