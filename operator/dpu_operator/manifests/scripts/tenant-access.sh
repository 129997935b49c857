#!/bin/bash
# Sourced after certificate.sh: what a change of the DPUs' kubeconfig means for ovnkube and its certificate.
#
# ovnkube reads the tenant's address and CA only at its start. All DPUs see a change at once, so they leave the restart
# to the operator's rollout, unless tenant_access.py finds that they are already cut off.
STARTED_WITH=${WAITING%/*}/started-with
ACCESS_TEST_SECONDS=${ACCESS_TEST_SECONDS:-20}
NEXT_ACCESS_TEST=0
if [[ "${OVN_IDENTITY}" == bootstrap ]]; then
  ACCESS_FILES=("${BOOTSTRAP_DIR}/server" "${BOOTSTRAP_DIR}/ca.crt")
  NODE_PAIR=${CURRENT_PAIR}
else
  ACCESS_FILES=("${KUBECONFIG_FILE}")
  NODE_PAIR=""
fi
ACCESS_DIR=${ACCESS_FILES[0]%/*}

test_access() {
  (exec_python "${HERE}/tenant_access.py" "$@")
}

access_checksum() {
  cat "${ACCESS_FILES[@]}" 2>/dev/null | cksum
}

remember_access() {
  STARTED_CHECKSUM=$(access_checksum)
  install -D -m 0600 -t "${STARTED_WITH}" "${ACCESS_FILES[@]}"
}

is_cut_off() {
  # client-go reloads the token, and keeps the last one if its file is removed (transport/token_source.go).
  if [[ -z "${NODE_PAIR}" && -e "${ACCESS_DIR}/token" ]]; then cp -f "${ACCESS_DIR}/token" "${STARTED_WITH}"; fi
  if ((SECONDS < NEXT_ACCESS_TEST)) || [[ "$(access_checksum)" == "${STARTED_CHECKSUM}" ]]; then return 1; fi
  NEXT_ACCESS_TEST=$((SECONDS + ACCESS_TEST_SECONDS))
  [[ -n "$(test_access cut-off "${STARTED_WITH}" "${ACCESS_DIR}" "${NODE_PAIR}")" ]] || return 1
  log "The DPUs' kubeconfig has changed, and the earlier one no longer works. Restarting the container."
}

discard_certificates() {
  if [[ -e "${CERT_DIR}" ]]; then log "The certificates in ${CERT_DIR} $1. Deleting them."; fi
  rm -rf "${CERT_DIR}"
  mkdir -m 0700 "${CERT_DIR}"
}

# Replace a file, so that a power cut leaves either its old or its new line.
record() {
  printf '%s\n' "$2" >"$1.new"
  sync "$1.new"
  mv "$1.new" "$1"
}

# Delete certificates of another tenant node or tenant, and those that the tenant rejects after a change of its CA.
# The tenant's ID may be unknown. It has its own file, because 0.4.0 deletes the certificates if .owner differs at all.
own_certificates() {
  local holder="${DPU_OWNER} ${TENANT_K8S_NODE}" owner tenant issuer
  owner=$(cat "${CERT_DIR}/.owner" 2>/dev/null) || true
  issuer=$(cat "${CERT_DIR}/.tenant" 2>/dev/null) || true
  tenant=$(cat "${BOOTSTRAP_DIR}/tenant-id" 2>/dev/null) || true
  if [[ "${owner}" != "${holder} "* ]] || [[ -n "${issuer}" && -n "${tenant}" && "${issuer}" != "${tenant}" ]]; then
    discard_certificates "were not issued for ${TENANT_K8S_NODE} by this tenant"
  elif [[ "${owner}" != "${holder} ${STARTED_CHECKSUM}" && -e "${CURRENT_PAIR}" ]]; then
    case "$(test_access certificate "${BOOTSTRAP_DIR}" "${CURRENT_PAIR}")" in
    accepted) ;;
    unauthorized) discard_certificates "are no longer accepted by the tenant" ;;
    *) return 0 ;; # the next start tests them again
    esac
  fi
  record "${CERT_DIR}/.owner" "${holder} ${STARTED_CHECKSUM}"
  if [[ -n "${tenant}" ]]; then record "${CERT_DIR}/.tenant" "${tenant}"; fi
}
