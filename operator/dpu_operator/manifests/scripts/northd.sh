#!/bin/bash
# ovn-northd: compiles this zone's northbound database into its southbound one.
set -euo pipefail
USES=(OVN_LOG_LEVEL)
HERE=$(dirname "${BASH_SOURCE[0]}")
# shellcheck source=lib.sh
source "${HERE}/lib.sh"
load_variables

log "Starting ovn-northd."
supervise ovn-northd \
  --no-chdir \
  -vconsole:"${OVN_LOG_LEVEL}" \
  -vfile:off \
  -v"${LOG_PATTERN}" \
  --pidfile="${RUN_OVN}/ovn-northd.pid" \
  --n-threads=1
