#!/bin/bash
# The postStart hook of the southbound database. It sets a probe interval that is long enough for a busy ovn-controller.
set -euo pipefail
HERE=$(dirname "${BASH_SOURCE[0]}")
# shellcheck source=lib.sh
source "${HERE}/lib.sh"
# shellcheck source=chassis.sh
source "${HERE}/chassis.sh"

hook_begins
retry 60 ovn-sbctl -t 5 --inactivity-probe=180000 set-connection "punix:${RUN_OVN}/ovnsb_db.sock"
if [[ -n "${CHASSIS_ID:-}" ]]; then retry 5 delete_stale_chassis "${CHASSIS_ID}"; fi
