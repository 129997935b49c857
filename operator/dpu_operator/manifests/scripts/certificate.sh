#!/bin/bash
# Gets ovnkube a certificate if this DPU has no token. dpu-agent passes the request to the operator, and stores the
# response beside it. ovnkube renews a valid certificate by itself, and exits when it has expired (ovn-kubernetes,
# pkg/util/kube.go, StartNodeCertificateManager).
CURRENT_PAIR=${CERT_DIR}/ovnkube-client-current.pem

has_token() {
  [[ ! -e "${BOOTSTRAP_DIR}/anonymous" ]]
}

# Check that the certificate in the first file is for the key in the second, and lasts until ovnkube has started.
is_valid_pair() {
  openssl x509 -noout -checkend 60 -in "$1" &>/dev/null &&
    [[ "$(openssl x509 -noout -pubkey -in "$1")" == "$(openssl pkey -pubout -in "$2" 2>/dev/null)" ]]
}

create_request() (
  umask 077
  openssl ecparam -name prime256v1 -genkey -noout -out "${CERT_DIR}/request.key"
  # OpenSSL limits a common name to 64 characters, and Kubernetes does not.
  openssl req -new -key "${CERT_DIR}/request.key" -out "${CERT_DIR}/request.new" \
    -subj "/O=system:ovn-nodes/CN=system:ovn-node:${TENANT_K8S_NODE}" \
    -config <(printf '%s\n' openssl_conf=init '[init]' stbl_section=limits '[limits]' commonName=max:300 '[req]')
  mv "${CERT_DIR}/request.new" "${CERT_DIR}/request.csr"
)

# client-go renews only a pair that is a symbolic link (util/certificate/certificate_store.go, updateSymlink).
store_pair() (
  umask 077
  cat "${CERT_DIR}/issued.crt" "${CERT_DIR}/request.key" >"${CERT_DIR}/ovnkube-client-first.pem"
  ln -sfn ovnkube-client-first.pem "${CURRENT_PAIR}"
  sync "${CURRENT_PAIR}" "${CERT_DIR}/.owner" "${CERT_DIR}"
)

has_certificate_arrived() {
  if has_token; then exit 0; fi
  # dpu-agent ignores a request that is no longer touched.
  touch "${CERT_DIR}/request.csr"
  is_valid_pair "${CERT_DIR}/issued.crt" "${CERT_DIR}/request.key"
}

await_certificate() {
  if has_token || is_valid_pair "${CURRENT_PAIR}" "${CURRENT_PAIR}"; then return; fi
  create_request
  log "Waiting for a certificate for ${TENANT_K8S_NODE} from the operator. See: dpu-operator explain ${K8S_NODE}"
  await has_certificate_arrived
  store_pair
  rm -f "${CERT_DIR}"/{request.csr,request.key,issued.crt}
  restart_after_wait "The certificate has arrived."
}
