#!/bin/bash
# Init container: waits until this DPU has a tenant node, which the other containers need.
set -euo pipefail
HERE=$(dirname "${BASH_SOURCE[0]}")
# shellcheck source=lib.sh
source "${HERE}/lib.sh"
# shellcheck source=chassis.sh
source "${HERE}/chassis.sh"
# shellcheck source=take-back.sh
source "${HERE}/take-back.sh"

await_tenant_node clean_up_after_take_back
log "DPU ${K8S_NODE} serves the tenant's node ${TENANT_K8S_NODE}."
